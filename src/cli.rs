//! Command-line interface. Exit codes: 0 after a graceful shutdown, 1 after a failure, 2 for invalid settings or usage.
//!
//! Flags are generated from the settings table, so `--help` documents each with its default and allowed values, and
//! unknown ones are rejected.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use serverv2_base::system::child::EXIT_WITH_STDIN_FLAG;
use serverv2_base::system::output;
use serverv2_base::system::output::print_error;
use serverv2_battle::scripted;
use serverv2_config::{self as config, Mode, SECRET_FILES, SETTINGS, Settings, Sources};
use serverv2_node::server::shutdown::StopSignal;
use serverv2_node::server::telemetry;

mod advice;
mod any_node;
mod args;
mod backup;
mod ban;
mod certs;
mod cluster;
mod confirm;
mod console;
mod deploy;
mod dev_cluster;
mod drain;
mod engines;
mod erasure;
mod export;
mod files;
mod forward;
mod games;
mod inspect;
mod league;
mod lifecycle;
mod matches;
mod messages;
mod npm;
mod operate;
mod personal;
mod player;
mod progress;
mod ready;
mod rules;
mod serve;
mod server_file;
mod settings;
mod shell;
mod table;
mod version;
mod webhook;

/// Exit code for a failure.
const FAILED: u8 = 1;
/// Exit code for invalid settings.
const BAD_SETTINGS: u8 = 2;

const CONFIG: &str = "CONFIG";
const NODES: &str = "NODES";
/// Settings that `-h` lists. `--help` lists all.
const COMMON_SETTINGS: [&str; 4] = ["PORT", "DATA_DIR", "PACKS_DIR", "LOG_LEVEL"];
/// Maximum line width of the help text.
const HELP_WIDTH: usize = 110;
/// Maximum number of nodes for `dev`, which is also the limit of `PEERS`.
const NODES_MAX: i64 = 7;

/// Timeout for flushing a server's last output.
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Entry point of the program.
pub(crate) fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|word| word == scripted::RUNNER) {
        return run_rules();
    }
    serverv2_platform::limit_kept_memory();
    scripted::run_in_processes();
    output::install_panic_hook();
    let (code, is_server) = match command().try_get_matches() {
        Ok(matches) => (run(&matches), matches!(matches.subcommand_name(), Some("dev" | "run"))),
        Err(clap_error) => (print_clap_error(&clap_error), false),
    };
    // Other commands wait without a timeout, so that their output is complete even when it is piped to a pager.
    match output::finish(is_server.then_some(FINAL_FLUSH_TIMEOUT)) {
        Err(error) if !is_server => {
            print_error(&format!("serverv2: cannot write to standard output: {error}"));
            // Ignore further errors, because the command has already failed.
            let _ = output::finish(Some(FINAL_FLUSH_TIMEOUT));
            ExitCode::from(FAILED)
        }
        // A server does not fail just because its output cannot be written.
        _ => code,
    }
}

/// Runs this process as a rules interpreter for the server that spawned it. It exits when the server closes standard
/// input.
fn run_rules() -> ExitCode {
    // Without the handlers the rules still run, and only a signal to this process ends them early.
    let _ = serverv2_node::server::shutdown::ignore_stop_signals();
    let served = serverv2_rules::serve(std::io::stdin(), std::io::stdout(), true);
    if served.is_ok() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
}

/// Prints a clap result: help and version to standard output, usage errors to standard error.
fn print_clap_error(clap_error: &clap::Error) -> ExitCode {
    let is_error = clap_error.use_stderr();
    let is_terminal =
        if is_error { std::io::stderr().is_terminal() } else { std::io::stdout().is_terminal() };
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_none_or(|kind| kind == "dumb");
    let text = clap_error.render();
    if is_terminal && !is_dumb && !is_set("NO_COLOR") {
        output::print_styled(&text.ansi().to_string(), is_error);
    } else {
        output::print_styled(&text.to_string(), is_error);
    }
    ExitCode::from(u8::try_from(clap_error.exit_code()).unwrap_or(FAILED))
}

fn run(matches: &ArgMatches) -> ExitCode {
    match matches.subcommand() {
        Some(("dev", flags)) => dev(flags),
        Some(("run", flags)) => match load(Mode::Run, flags) {
            Ok(settings) => serve(settings, flags),
            Err(bad) => reject_settings(&bad),
        },
        Some(("demo", _)) => demo(),
        Some(("cluster", flags)) => flags
            .subcommand()
            .and_then(|(name, sub_flags)| lifecycle::cluster(name, sub_flags))
            .unwrap_or_else(|| cluster::run(flags)),
        Some(("certs", flags)) => certs::run(flags),
        Some(("config", flags)) => settings::run(flags),
        Some(("completions", flags)) => shell::completions(flags, command()),
        Some(("man", flags)) => shell::man(flags, command()),
        Some((name @ ("room" | "player" | "queue" | "battle"), flags)) => inspect::run(name, flags),
        Some(("ban", flags)) => {
            let (verb, sub_flags) = flags.subcommand().unwrap_or(("list", flags));
            operate::command(&format!("ban {verb}"), sub_flags, async |target: &_, flags: &_| {
                ban::run(verb, target, flags).await
            })
        }
        Some(("erasure", flags)) => {
            let (verb, sub_flags) = flags.subcommand().unwrap_or(("status", flags));
            let name = format!("erasure {verb}");
            operate::command(&name, sub_flags, async |target: &_, flags: &_| {
                erasure::run(verb, target, flags).await
            })
        }
        Some(("webhook", flags)) => {
            let (verb, sub_flags) = flags.subcommand().unwrap_or(("list", flags));
            let name = format!("webhook {verb}");
            operate::command(&name, sub_flags, async |target: &_, flags: &_| {
                webhook::run(verb, target, flags).await
            })
        }
        Some(("matches", flags)) => {
            let (verb, sub_flags) = flags.subcommand().unwrap_or(("list", flags));
            let name = format!("matches {verb}");
            operate::command(&name, sub_flags, async |target: &_, flags: &_| {
                matches::run(verb, target, flags).await
            })
        }
        Some(("console", flags)) => operate::command("console", flags, console::console),
        Some(("drain", flags)) => operate::command("drain", flags, drain::drain),
        Some(("ready", flags)) => operate::command("ready", flags, ready::ready),
        Some(("backup", flags)) => operate::command("backup", flags, backup::backup),
        Some(("restore", flags)) => backup::restore(flags),
        Some(("deploy", flags)) => deploy::run(flags),
        Some(("games", flags)) => games::run(flags),
        Some(("rules", flags)) => rules::run(flags),
        _ => unreachable!("a subcommand is required, and all are handled"),
    }
}

fn command() -> Command {
    let nodes = Arg::new(NODES)
        .long("nodes")
        .value_name("NUMBER")
        .value_parser(value_parser!(u16).range(1..=NODES_MAX))
        .help(
            "Start a cluster of this many nodes, each in its own process. They listen on PORT and the following \
             ports, and store their data in node-1, node-2, ... under DATA_DIR (./data). A node that dies is \
             restarted.\n[default: 1] [allowed: an integer from 1 to 7]",
        );
    Command::new("serverv2")
        .about("A replicated server for turn-based games of one to eight players that never loses an acknowledged turn.")
        .version(version::SHORT)
        .long_version(version::LONG.as_str())
        .subcommand_required(true)
        .arg_required_else_help(true)
        // Wider lines are hard to read.
        .max_term_width(HELP_WIDTH)
        .subcommand(with_settings(
            Mode::Dev,
            Command::new("dev")
                .about("Run a self-contained server on loopback, for development and tests")
                .arg(nodes)
                .args(server_file::dev_args()),
        ))
        .subcommand(with_settings(
            Mode::Run,
            Command::new("run").about("Run a production server: one node of a cluster if PEERS is set, otherwise a single node"),
        ))
        .subcommand(cluster::command().subcommands(lifecycle::cluster_commands()))
        .subcommands(inspect::commands())
        .subcommand(matches::command())
        .subcommand(ban::command())
        .subcommand(erasure::command())
        .subcommand(webhook::command())
        .subcommand(rules::command())
        .subcommand(deploy::command())
        .subcommand(games::command())
        .subcommand(operate::with_target(console::command()))
        .subcommand(operate::with_target(drain::command()))
        .subcommand(operate::with_target(ready::command()))
        .subcommand(backup::backup_command())
        .subcommand(backup::restore_command())
        .subcommand(certs::command())
        .subcommand(settings::command())
        .subcommands(shell::commands())
        .subcommand(Command::new("demo").about(
            "Run a battle between two guests on a three-node cluster, and kill the leader midway",
        ))
}

fn demo() -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print_error(&format!(
                "serverv2 demo: cannot start threads: {error}; {}",
                advice::FOR_RESOURCE_LIMIT
            ));
            return ExitCode::from(FAILED);
        }
    };
    runtime.block_on(async {
        let result = crate::demo::run().await;
        if let Err(error) = &result {
            print_error(&format!("serverv2 demo: {error}"));
        }
        // Wait for the output to be written, even to a stopped terminal. The demo has replaced the default signal
        // handlers, so handle the signals that should end this wait.
        if let Ok(mut signal) = StopSignal::listen() {
            tokio::select! {
                () = output::written() => {}
                () = signal.next() => output::give_up(),
            }
        }
        if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
    })
}

/// Adds a flag for each setting.
fn with_settings(mode: Mode, command: Command) -> Command {
    let config = Arg::new(CONFIG)
        .long("config")
        .value_name("FILE")
        .value_parser(value_parser!(std::path::PathBuf))
        .help(
            "TOML file of settings, named like the environment variables but in lower case. Flags override the \
             environment, which overrides the file.",
        );
    let flags = SETTINGS.iter().map(|setting| {
        let flag = Arg::new(setting.name)
            .long(setting.flag)
            .value_name("VALUE")
            .allow_negative_numbers(true)
            .help(setting.summary())
            .long_help(setting.long_help(mode))
            .hide_short_help(!COMMON_SETTINGS.contains(&setting.name))
            .help_heading((!COMMON_SETTINGS.contains(&setting.name)).then_some(setting.section));
        let flag = match setting.short {
            Some(letter) => flag.short(letter),
            None => flag,
        };
        if setting.is_switch() { flag.num_args(0..=1).default_missing_value("true") } else { flag }
    });
    let exit_with_stdin = Arg::new(EXIT_WITH_STDIN_FLAG)
        .long(EXIT_WITH_STDIN_FLAG)
        .hide(true)
        .action(ArgAction::SetTrue)
        .help("Shut down when standard input is closed. For servers started by another process.");
    let files = SECRET_FILES.iter().map(|file| {
        let section =
            SETTINGS.iter().find(|setting| setting.name == file.setting).map(|it| it.section);
        Arg::new(file.name)
            .long(file.flag)
            .value_name("FILE")
            .help(format!(
                "File that contains only the value of {}.\n[env: {}] [default: none]",
                file.setting, file.name
            ))
            .hide_short_help(true)
            .help_heading(section.unwrap_or_default())
    });
    let command = command.arg(config).arg(exit_with_stdin).args(flags).args(files);
    command.after_help("Use --help to list all settings.").after_long_help("")
}

fn serve(settings: Settings, flags: &ArgMatches) -> ExitCode {
    telemetry::init(&settings);
    for warning in &settings.warnings {
        tracing::warn!("{warning}");
    }
    match serve::serve(settings, flags.get_flag(EXIT_WITH_STDIN_FLAG)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(error = %error, "the server failed");
            ExitCode::from(FAILED)
        }
    }
}

fn dev(flags: &ArgMatches) -> ExitCode {
    let failed = |error: &dyn std::fmt::Display| {
        print_error(&format!("serverv2 dev: {error}"));
        ExitCode::from(FAILED)
    };
    let nodes = flags.get_one::<u16>(NODES).copied().unwrap_or(1);
    let site = match server_file::DevSite::start(flags, nodes) {
        Ok(site) => site,
        Err(error) => return failed(&error),
    };
    let mut sources = sources(flags);
    for (name, value) in site.iter().flat_map(|it| &it.settings) {
        if *name == "PACKS_DIR" || std::env::var_os(name).is_none() {
            sources.flags.entry(name).or_insert_with(|| value.clone());
        }
    }
    let settings = match load_from(Mode::Dev, &sources) {
        Ok(settings) => settings,
        Err(bad) => return reject_settings(&bad),
    };
    let api_port = site.as_ref().and_then(|it| it.api_port).filter(|it| *it != settings.port);
    if let Some(site) = &site {
        let lobby = api_port.map(|it| format!(", with the lobby also on port {it}"));
        output::print(&format!("serving {}{}", site.games, lobby.unwrap_or_default()));
        let dir = settings.data_dir.display();
        output::print(&format!("matches outlast a restart: to start without them, delete {dir}"));
    }
    if nodes > 1 {
        let front = site.as_ref().map(|_| dev_cluster::Front { port: settings.port, api_port });
        let port = front.as_ref().map_or(settings.port, dev_cluster::Front::first_node_port);
        let settings = Settings { port, ..settings };
        if let Err(bad) = settings.check_for_dev_cluster(nodes) {
            return reject_settings(&bad);
        }
        let given = dev_cluster::ParentArgs { flags: sources.flags, file: sources.file, front };
        let served = dev_cluster::serve(&settings, &given, nodes);
        return served.map_or_else(|error| failed(&error), |()| ExitCode::SUCCESS);
    }
    let at = |port| std::net::SocketAddr::new(settings.bind_host, port);
    let forwarded = api_port.map(|port| match settings.port {
        0 => Err("the lobby's own port needs a --port other than 0".to_owned()),
        node => forward::start(at(port), "--api-port", vec![at(node)]),
    });
    match forwarded {
        Some(Err(error)) => failed(&error),
        _ => serve(settings, flags),
    }
}

fn reject_settings(bad: &impl std::fmt::Display) -> ExitCode {
    print_error(&format!("serverv2: {bad}"));
    ExitCode::from(BAD_SETTINGS)
}

fn given(flags: &ArgMatches) -> BTreeMap<&'static str, String> {
    let names = SETTINGS.iter().map(|setting| setting.name);
    names
        .chain(SECRET_FILES.iter().map(|file| file.name))
        .filter_map(|name| Some((name, flags.get_one::<String>(name)?.clone())))
        .collect()
}

fn sources(flags: &ArgMatches) -> Sources<'static> {
    Sources {
        flags: given(flags),
        env: &|name| -> Option<OsString> { std::env::var_os(name) },
        file: flags.get_one(CONFIG).cloned(),
    }
}

fn load(mode: Mode, flags: &ArgMatches) -> Result<Settings, config::InvalidSettings> {
    load_from(mode, &sources(flags))
}

fn load_from(mode: Mode, sources: &Sources<'_>) -> Result<Settings, config::InvalidSettings> {
    let mut settings = config::load(mode, sources)?;
    let variables: Vec<_> =
        std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).collect();
    settings.warnings.extend(config::misspelt_variables(&variables));
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_setting_with_name_default_and_range() {
        for name in ["dev", "run"] {
            let mut all = command();
            let help = all.find_subcommand_mut(name).unwrap().render_long_help().to_string();
            // Lines may wrap at any space.
            let help = Vec::from_iter(help.split_whitespace()).join(" ");
            for setting in SETTINGS {
                assert!(help.contains(&format!("--{} ", setting.flag)), "{}", setting.flag);
                assert!(help.contains(&format!("[env: {}] [default: ", setting.name)));
            }
            assert!(help.contains("[default: 8102] [allowed: an integer from 0 to 65535"));
        }
    }

    #[test]
    fn short_help_of_every_command_fits_one_screen() {
        let mut root = command();
        root.build();
        let mut commands = vec![root];
        while let Some(mut command) = commands.pop() {
            let help = command.render_help().to_string();
            assert!(help.lines().count() <= 40, "{help}");
            commands.extend(command.get_subcommands().cloned());
        }
    }

    #[test]
    fn command_definition_is_valid() {
        command().debug_assert();
    }

    #[test]
    fn switch_works_with_or_without_a_value() {
        for (line, expected) in [
            (&["serverv2", "dev", "--cluster-enabled"][..], Some("true")),
            (&["serverv2", "dev", "--cluster-enabled", "false"][..], Some("false")),
            (&["serverv2", "dev"][..], None),
        ] {
            let matches = command().try_get_matches_from(line).unwrap();
            let (_, flags) = matches.subcommand().unwrap();
            let given = flags.get_one::<String>("CLUSTER_ENABLED").map(String::as_str);
            assert_eq!(given, expected);
        }
    }
}
