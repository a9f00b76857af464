//! `serverv2 config check|print`: what a server would be started with, without starting it.

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use serde_json::json;
use serverv2_base::system::output::say;
use serverv2_config::{self as config, BadSettings, Mode, Shown};

use super::operate::{failed, is_json, json_flag, told};
use super::table::table;
use super::{BAD_SETTINGS, refused, sources, with_settings};

const FOR_DEV: &str = "FOR_DEV";
const GIVEN: &str = "GIVEN";

pub(super) fn command() -> Command {
    let mode = Arg::new(FOR_DEV)
        .long("dev")
        .action(ArgAction::SetTrue)
        .help("As `serverv2 dev` would take them; else as `serverv2 run`.");
    let given = Arg::new(GIVEN)
        .long("given")
        .action(ArgAction::SetTrue)
        .help("Only settings that somebody has given, not the defaults.");
    let settings =
        |command: Command| with_settings(Mode::Run, command).arg(mode.clone()).arg(json_flag());
    Command::new("config")
        .about("Check settings, or print them with where each comes from; starts nothing")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(settings(Command::new("check").about(
            "Say what is wrong with the settings, as `run` with the same flags would; exit code 2 if anything is",
        )))
        .subcommand(
            settings(
                Command::new("print")
                    .about("Print each setting with its value and its source; secrets are hidden"),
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
            Err(bad) => return said(flags, &bad),
        };
        let mut text = "the settings are fine".to_owned();
        for remark in &settings.remarks {
            text += &format!("\n  {remark}");
        }
        told(flags, &text);
        return ExitCode::SUCCESS;
    }
    let mut shown = config::shown(mode, &sources);
    if flags.get_flag(GIVEN) {
        shown.retain(|it| it.is_given);
    }
    if is_json(flags) {
        let row = |it: &Shown| json!({"name": it.name, "value": it.value, "from": it.origin});
        say(&json!(shown.iter().map(row).collect::<Vec<_>>()).to_string());
    } else {
        let row = |it: Shown| [it.name.to_owned(), it.value.unwrap_or_default(), it.origin];
        say(&table(["setting", "value", "from"], shown.into_iter().map(row).collect()));
    }
    // What is wrong may be why somebody looks.
    loaded.map_or_else(|bad| said(flags, &bad), |_| ExitCode::SUCCESS)
}

/// What is wrong, as whoever asks wants to read it.
fn said(flags: &ArgMatches, bad: &BadSettings) -> ExitCode {
    if is_json(flags) {
        failed("config", flags, bad);
        return ExitCode::from(BAD_SETTINGS);
    }
    refused(bad)
}
