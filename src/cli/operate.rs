//! Commands to a node that runs: they find it by its data folder and talk to it over its control socket.
//!
//! What they print is for people, on standard output; why something was not done stands on standard error,
//! and the exit code is 1 then.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use serverv2_base::system::output::{complain, say};
use serverv2_config::{self as config, BadSettings, SETTINGS, Settings, Sources};
use serverv2_node::control::client::{ControlError, Node};
use serverv2_node::control::running_below;

use super::advice::AFTER_LIMIT;
use super::{CONFIG, FAILED, refused};

pub(super) const DATA_DIR: &str = "DATA_DIR";
/// Where the data of an installed server is.
const INSTALLED: &str = "/var/lib/serverv2";
const TIMEOUT: &str = "TIMEOUT";
const JSON: &str = "JSON";

/// Which node is meant.
pub(super) struct Target {
    folder: PathBuf,
    /// Nobody has named the folder: it is the default.
    is_guess: bool,
    /// The folder of the node that was found: a command has one node, also when that ends.
    found: OnceCell<PathBuf>,
    /// How long the command may take.
    pub(super) timeout: Duration,
}

impl Target {
    /// Connects to it. Where nobody has named a folder, it is the only node that runs below the usual one.
    pub(super) async fn node(&self) -> Result<Node, ControlError> {
        if let Some(found) = self.found.get() {
            return Node::of(found).await;
        }
        let mut folder = self.folder.clone();
        let mut node = Node::of(&folder).await;
        if let Err(ControlError::Nobody(_)) = node {
            let mut running = running_below(&folder);
            if self.is_guess && running.is_empty() {
                // As packages install it. One that this user may not operate says so.
                match Node::of(Path::new(INSTALLED)).await {
                    Err(ControlError::Nobody(_)) => {}
                    found => {
                        let _ = self.found.set(INSTALLED.into());
                        return found;
                    }
                }
            }
            if self.is_guess && running.len() == 1 {
                folder = running.remove(0);
                node = Node::of(&folder).await;
            } else if !running.is_empty() {
                return Err(ControlError::Others(folder, running));
            }
        }
        if node.is_ok() {
            // Set once: nobody else has been here.
            let _ = self.found.set(folder);
        }
        node
    }
}

/// Adds the flags that say which node is meant.
pub(super) fn with_target(command: Command) -> Command {
    let timeout = Arg::new(TIMEOUT)
        .long("timeout")
        .value_name("SECONDS")
        .value_parser(value_parser!(u64).range(1..=3600))
        .default_value("30")
        .help("How long to wait for the effect.");
    with_folder(command).arg(timeout)
}

/// Adds the flags that say which folder is meant.
pub(super) fn with_folder(command: Command) -> Command {
    let flag = SETTINGS.iter().find(|setting| setting.name == DATA_DIR).map_or("", |it| it.flag);
    let folder = Arg::new(DATA_DIR).long(flag).value_name("FOLDER").help(
        "The data folder of the node, as it was started with. With `dev --nodes 3`: ./data/node-1 and \
         so on.\n[env: DATA_DIR] [default: ./data, or the only one below it with which a node runs, else \
         /var/lib/serverv2]",
    );
    let config = Arg::new(CONFIG)
        .long("config")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("The TOML file of settings that the node was started with.");
    command.args([folder, config, json_flag()]).next_line_help(true)
}

/// The flag of commands that can speak to programs.
pub(super) fn json_flag() -> Arg {
    Arg::new(JSON).long("json").action(ArgAction::SetTrue).help(
        "For programs: one JSON object for each thing that is said, errors on standard error as well.",
    )
}

/// Whether a program asks.
pub(super) fn is_json(flags: &ArgMatches) -> bool {
    flags.get_flag(JSON)
}

/// Says what was done.
pub(super) fn told(flags: &ArgMatches, message: &str) {
    if is_json(flags) {
        say(&serde_json::json!({"success": true, "message": message}).to_string());
    } else {
        say(message);
    }
}

/// Says why something was not done.
pub(super) fn failed(name: &str, flags: &ArgMatches, why: &dyn std::fmt::Display) -> ExitCode {
    if is_json(flags) {
        complain(&serde_json::json!({"success": false, "message": why.to_string()}).to_string());
    } else {
        complain(&format!("serverv2 {name}: {why}"));
    }
    ExitCode::from(FAILED)
}

/// The folder that is meant.
pub(super) fn folder(flags: &ArgMatches) -> Result<PathBuf, BadSettings> {
    named(flags).map(|(folder, _)| folder)
}

/// The same, and whether anybody has named it.
fn named(flags: &ArgMatches) -> Result<(PathBuf, bool), BadSettings> {
    let (settings, given) = settings(flags, &[DATA_DIR])?;
    Ok((settings.data_dir, given.contains(DATA_DIR)))
}

/// These settings as the node has them, and which of them were given.
pub(super) fn settings(
    flags: &ArgMatches,
    names: &[&'static str],
) -> Result<(Settings, BTreeSet<&'static str>), BadSettings> {
    let given =
        names.iter().filter_map(|name| Some((*name, flags.get_one::<String>(name)?.clone())));
    config::only(
        names,
        &Sources {
            flags: given.collect(),
            env: &|name| -> Option<OsString> { std::env::var_os(name) },
            file: flags.get_one(CONFIG).cloned(),
        },
    )
}

/// Runs a command to its end.
pub(super) fn command(
    name: &str,
    flags: &ArgMatches,
    run: impl AsyncFnOnce(&Target, &ArgMatches) -> Result<(), ControlError>,
) -> ExitCode {
    let (folder, is_named) = match named(flags) {
        Ok(named) => named,
        Err(bad) => return refused(&bad),
    };
    let timeout = Duration::from_secs(flags.get_one(TIMEOUT).copied().unwrap_or(30));
    let failed = |why: &dyn std::fmt::Display| failed(name, flags, why);
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return failed(&format!("start its threads: {error}; {AFTER_LIMIT}")),
    };
    let target = Target { folder, is_guess: !is_named, found: OnceCell::new(), timeout };
    match runtime.block_on(run(&target, flags)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(&error),
    }
}
