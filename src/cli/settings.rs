//! `serverv2 config check|print`: validates or prints the settings without starting a server.

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use serde_json::json;
use serverv2_base::system::output::print;
use serverv2_config::{self as config, EffectiveSetting, InvalidSettings, Mode};

use super::operate::{failed, is_json, json_flag, print_success};
use super::table::table;
use super::{BAD_SETTINGS, reject_settings, sources, with_settings};

const FOR_DEV: &str = "FOR_DEV";
const GIVEN: &str = "GIVEN";

pub(super) fn command() -> Command {
    let mode = Arg::new(FOR_DEV)
        .long("dev")
        .action(ArgAction::SetTrue)
        .help("Load the settings as `serverv2 dev` would, instead of `serverv2 run`.");
    let given = Arg::new(GIVEN)
        .long("given")
        .action(ArgAction::SetTrue)
        .help("Print only settings that were set explicitly, not defaults.");
    let settings =
        |command: Command| with_settings(Mode::Run, command).arg(mode.clone()).arg(json_flag());
    Command::new("config")
        .about("Check the settings, or print them with their sources, without starting a server")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(settings(Command::new("check").about(
            "Validate the settings as `run` would with the same flags; exit code 2 if they are invalid",
        )))
        .subcommand(
            settings(
                Command::new("print")
                    .about("Print each setting with its value and its source; secrets are redacted"),
            )
            .arg(given),
        )
}

pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let mode = if flags.get_flag(FOR_DEV) { Mode::Dev } else { Mode::Run };
    let sources = sources(flags);
    let loaded = config::load(mode, &sources);
    if verb == "check" {
        let settings = match loaded {
            Ok(settings) => settings,
            Err(bad) => return report_invalid(flags, &bad),
        };
        let mut text = "the settings are valid".to_owned();
        for warning in &settings.warnings {
            text += &format!("\n  {warning}");
        }
        print_success(flags, &text);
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

/// Reports invalid settings, as JSON or as text.
fn report_invalid(flags: &ArgMatches, bad: &InvalidSettings) -> ExitCode {
    if is_json(flags) {
        failed("config", flags, bad);
        return ExitCode::from(BAD_SETTINGS);
    }
    reject_settings(bad)
}
