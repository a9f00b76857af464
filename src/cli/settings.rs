//! `serverv2 config check|print|test-email`: validates, prints or tries the settings without starting a server.

use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use hyper::Method;
use serde_json::json;
use serverv2_base::system::output::print;
use serverv2_config::{self as config, EffectiveSetting, MailSettings, Mode, Settings};
use serverv2_machine::SERVED_LEVEL_MIN;
use serverv2_node::control::client::ControlClient;
use serverv2_node::control::{LevelsState, open_guests};
use serverv2_node::mail::Mailer;
use serverv2_node::server::{self, telemetry};
use tracing::warn;

use super::args::{group, switch};
use super::operate::{failed, is_json, json_flag, print_success};
use super::table::table;
use super::{BAD_SETTINGS, load, reject_settings, sources, with_settings};

const FOR_DEV: &str = "FOR_DEV";
const ADDRESS: &str = "ADDRESS";
const GIVEN: &str = "GIVEN";

/// Timeout for the running node to report its feature levels.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn command() -> Command {
    let mode = switch(
        FOR_DEV,
        "dev",
        "Load the settings as `serverv2 dev` would, instead of `serverv2 run`.",
    );
    let given =
        switch(GIVEN, "given", "Print only settings that were set explicitly, not defaults.");
    let settings =
        |command: Command| with_settings(Mode::Run, command).arg(mode.clone()).arg(json_flag());
    group("config", "Check the settings, or print them with their sources, without starting a server")
        .subcommand(settings(Command::new("check").about(
            "Check the settings, and the files and stores that they name, as `run` does; exit code 2 if they are invalid",
        )))
        .subcommand(
            settings(
                Command::new("print")
                    .about("Print each setting with its value and its source; secrets are redacted"),
            )
            .arg(given),
        )
        .subcommand(settings(
            Command::new("test-email")
                .about("Send a test email with these settings; exit code 1 if that fails")
                .arg(Arg::new(ADDRESS).required(true).help("The recipient's email address.")),
        ))
}

pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let mode = if flags.get_flag(FOR_DEV) { Mode::Dev } else { Mode::Run };
    let sources = sources(flags);
    let loaded = load(mode, flags);
    if verb != "print" {
        let mut settings = match loaded {
            Ok(settings) => settings,
            Err(bad) => return report_invalid(flags, &bad),
        };
        let result = match verb {
            "check" => {
                let (problems, warnings) = telemetry::collect_warnings(|| find_problems(&settings));
                settings.warnings.extend(warnings);
                if !problems.is_empty() {
                    let bad = problems.join("\n  ") + &list_warnings(&settings);
                    return report_invalid(
                        flags,
                        &format!("invalid settings, nothing was started:\n  {bad}"),
                    );
                }
                Ok("the settings are valid".to_owned())
            }
            _ => send_test_email(&settings.mail, flags.get_one(ADDRESS).map_or("", String::as_str)),
        };
        let warnings = list_warnings(&settings);
        match result {
            Ok(text) => print_success(flags, &(text + &warnings)),
            Err(error) => return failed("config test-email", flags, &format!("{error}{warnings}")),
        }
        return ExitCode::SUCCESS;
    }
    let mut shown = config::shown(mode, &sources);
    if flags.get_flag(GIVEN) {
        shown.retain(|it| it.is_given);
    }
    if is_json(flags) {
        let row =
            |it: &EffectiveSetting| json!({"name": it.name, "value": it.value, "from": it.origin});
        print(&json!(shown.iter().map(row).collect::<Vec<_>>()).to_string());
    } else {
        let row =
            |it: EffectiveSetting| [it.name.to_owned(), it.value.unwrap_or_default(), it.origin];
        print(&table(["setting", "value", "source"], shown.into_iter().map(row).collect()));
    }
    // Report errors after printing the settings, since the user may be printing them to debug those errors.
    loaded.map_or_else(|bad| report_invalid(flags, &bad), |_| ExitCode::SUCCESS)
}

fn list_warnings(settings: &Settings) -> String {
    settings.warnings.iter().map(|it| format!("\n  warning: {it}")).collect()
}

/// Returns the reasons for which a node would not start.
fn find_problems(settings: &Settings) -> Vec<String> {
    let mut problems = Vec::from_iter(server::check(settings).err().map(|it| it.to_string()));
    let checks = async {
        let (services, guests) = (server::check_services(settings), open_guests::refusal(settings));
        tokio::join!(services, guests, warn_of_older_cluster(&settings.data_dir))
    };
    match block_on(Box::pin(checks)) {
        Ok((services, guests, ())) => problems.extend(services.into_iter().chain(guests)),
        Err(error) => problems.push(format!("cannot check the database and Redis: {error}")),
    }
    problems
}

/// Warns if a node runs in the directory whose cluster needs more steps than a rolling upgrade.
async fn warn_of_older_cluster(dir: &Path) {
    let Ok(mut node) = ControlClient::connect(dir).await else { return };
    let levels = node.request::<LevelsState>(Method::GET, "/v1/levels", &(), NODE_TIMEOUT).await;
    let Ok(levels) = levels else { return };
    if levels.known_here < SERVED_LEVEL_MIN {
        warn!(
            "the running node is too old to share a cluster with this version: stop all nodes before you start the \
             first with it, or upgrade one version at a time"
        );
    }
    if levels.in_force < SERVED_LEVEL_MIN {
        warn!(
            "this version raises the feature level from {} to {SERVED_LEVEL_MIN} when it starts, which cannot be \
             undone: take a backup, and follow the changelog's steps for each version since that level",
            levels.in_force
        );
    }
}

/// Runs a future on this thread.
fn block_on<F: Future>(future: F) -> std::io::Result<F::Output> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let output = runtime.block_on(future);
    // A name lookup may still be running.
    runtime.shutdown_background();
    Ok(output)
}

fn send_test_email(mail: &MailSettings, to: &str) -> Result<String, Box<dyn std::error::Error>> {
    let sent = block_on(Mailer::new(mail)?.send_test(to))?;
    let relay = format!(
        "SMTP_HOST={}, SMTP_PORT={}",
        mail.smtp_host.as_deref().unwrap_or_default(),
        mail.smtp_port
    );
    sent.map_err(|error| format!("{error} ({relay})\n  {}", error.advice()))?;
    Ok(format!("the SMTP relay accepted an email to {to}"))
}

/// Reports invalid settings, as JSON or as text.
fn report_invalid(flags: &ArgMatches, bad: &impl Display) -> ExitCode {
    if is_json(flags) {
        let _ = failed("config", flags, bad);
        return ExitCode::from(BAD_SETTINGS);
    }
    reject_settings(bad)
}
