//! Shared code for commands that operate on a running node. They find the node by its data directory and connect to its
//! control socket.
//!
//! Results are printed to standard output in human-readable form. Errors go to standard error, with exit code 1.
//!
//! Any string in a response about players or battles may have been chosen by a player. [`Target::request`] escapes them
//! all, so the code that formats a response need not know which.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;
use serverv2_base::system::output::{escape_controls, escape_controls_json, print, print_error};
use serverv2_config::{self as config, InvalidSettings, SETTINGS, Settings, Sources};
use serverv2_node::control::client::{ControlClient, ControlError};
use serverv2_node::control::running_below;
use serverv2_node::operator::ActionResult;

use super::advice::FOR_RESOURCE_LIMIT;
use super::args::switch;
use super::{CONFIG, FAILED, any_node, reject_settings};

pub(super) const DATA_DIR: &str = "DATA_DIR";
/// Data directory of a server installed from a package.
const INSTALLED_DATA_DIR: &str = "/var/lib/serverv2";
pub(super) const TIMEOUT: &str = "TIMEOUT";
const JSON: &str = "JSON";
/// Commands that concern one node rather than its cluster.
const NODE_COMMANDS: [&str; 2] = ["drain", "ready"];

/// The node that a command operates on.
pub(super) struct Target {
    dir: PathBuf,
    /// Whether the directory is the default because none was specified.
    is_default: bool,
    /// Whether any member of a cluster can answer the command.
    accepts_any_member: bool,
    /// Data directory of the node that was found. A command keeps using the same node, even if that node stops.
    found: OnceCell<PathBuf>,
    /// Timeout for the command.
    pub(super) timeout: Duration,
}

impl Target {
    /// Returns the node's data directory.
    pub(super) fn dir(&self) -> &Path {
        self.found.get().unwrap_or(&self.dir)
    }

    /// Connects to the node. If none runs in the directory itself, falls back to the only node under the default
    /// directory, or to one of several that form a cluster.
    pub(super) async fn node(&self) -> Result<ControlClient, ControlError> {
        if let Some(found) = self.found.get() {
            return ControlClient::connect(found).await;
        }
        let mut dir = self.dir.clone();
        let mut node = ControlClient::connect(&dir).await;
        if let Err(ControlError::NotRunning(_)) = node {
            let mut running = running_below(&dir);
            if self.is_default && running.is_empty() {
                // Try the packaged server's directory. If this user lacks permission for it, that error is returned.
                match ControlClient::connect(Path::new(INSTALLED_DATA_DIR)).await {
                    Err(ControlError::NotRunning(_)) => {}
                    found => {
                        let _ = self.found.set(INSTALLED_DATA_DIR.into());
                        return found;
                    }
                }
            }
            if self.is_default && running.len() == 1 {
                dir = running.remove(0);
                node = ControlClient::connect(&dir).await;
            } else if !running.is_empty() {
                let may_pick = self.accepts_any_member && running.len() > 1;
                let picked = if may_pick { any_node::pick(&running).await } else { None };
                let Some(picked) = picked else {
                    return Err(ControlError::Ambiguous(dir, running));
                };
                dir = picked;
                node = ControlClient::connect(&dir).await;
            }
        }
        if node.is_ok() {
            // Cannot fail: `found` was empty above.
            let _ = self.found.set(dir);
        }
        node
    }

    /// Sends a GET request and prints the response.
    pub(super) async fn show<T: DeserializeOwned + Serialize>(
        &self,
        flags: &ArgMatches,
        path: &str,
        describe: impl Fn(&T) -> String,
    ) -> Result<(), ControlError> {
        print_reply(flags, &self.request(flags, Method::GET, path, &()).await?, describe);
        Ok(())
    }

    /// Posts an action and prints the node's message.
    pub(super) async fn act(
        &self,
        flags: &ArgMatches,
        path: &str,
        body: &impl Serialize,
    ) -> Result<(), ControlError> {
        let done: ActionResult = self.request(flags, Method::POST, path, body).await?;
        print_success(flags, &done.message);
        Ok(())
    }

    /// Sends a request whose response will be printed. Without `--json`, every string in the response or error is
    /// escaped by [`one_line`].
    pub(super) async fn request<T: DeserializeOwned>(
        &self,
        flags: &ArgMatches,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ControlError> {
        let reply = self.node().await?.request::<Json>(method, path, body, self.timeout).await;
        let reply = match reply {
            reply if is_json(flags) => reply?,
            Err(ControlError::Rejected(mut error)) => {
                error.message = one_line(&error.message);
                return Err(ControlError::Rejected(error));
            }
            reply => escape_strings(reply?),
        };
        serde_json::from_value(reply).map_err(|error| {
            ControlError::Failed(format!(
                "cannot read the node's response ({error}); it may run a different version"
            ))
        })
    }
}

/// Escapes tabs, line ends, terminal escape sequences and characters that change the text direction.
pub(super) fn one_line(text: &str) -> String {
    escape_controls(text, |_| false).replace('\t', "\\t")
}

/// Applies [`one_line`] to all strings and keys.
fn escape_strings(value: Json) -> Json {
    match value {
        Json::String(text) => Json::String(one_line(&text)),
        Json::Array(values) => Json::Array(values.into_iter().map(escape_strings).collect()),
        Json::Object(fields) => Json::Object(
            fields.into_iter().map(|(key, it)| (one_line(&key), escape_strings(it))).collect(),
        ),
        other => other,
    }
}

/// Prints a value as one line of JSON, or as text for people.
pub(super) fn print_reply<T: Serialize>(
    flags: &ArgMatches,
    value: &T,
    describe: impl Fn(&T) -> String,
) {
    print(&if is_json(flags) { json_line(value) } else { describe(value) });
}

/// Serialises a value, using JSON's own escapes for the characters that a terminal would interpret.
fn json_line(value: &impl Serialize) -> String {
    escape_controls_json(&serde_json::to_string(value).unwrap_or_default()).into_owned()
}

/// Adds the flags that select the node, and `--timeout`.
pub(super) fn with_target(command: Command) -> Command {
    let timeout = Arg::new(TIMEOUT)
        .long("timeout")
        .value_name("SECONDS")
        .value_parser(value_parser!(u64).range(1..=3600))
        .default_value("30")
        .help("How long to wait for the command to take effect.");
    let help = "Data directory that the node was started with. With `dev --nodes 3`: ./data/node-1 and so on.\n\
        [env: DATA_DIR] [default: ./data, or a subdirectory with a running node, otherwise /var/lib/serverv2]";
    with_dir_flags(command, help).arg(timeout)
}

/// Adds the flags of an offline command, which uses the data directory as given and does not search for a node.
pub(super) fn with_dir(command: Command) -> Command {
    with_dir_flags(command, "Data directory of the node.\n[env: DATA_DIR] [default: ./data]")
}

/// Adds the flags that select the data directory, and `--json`. `help` describes `--data-dir`.
fn with_dir_flags(command: Command, help: &'static str) -> Command {
    let flag = SETTINGS.iter().find(|setting| setting.name == DATA_DIR).map_or("", |it| it.flag);
    let dir = Arg::new(DATA_DIR).long(flag).value_name("DIR").help(help);
    let config = Arg::new(CONFIG)
        .long("config")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("The node's TOML configuration file.");
    command.args([dir, config, json_flag()]).next_line_help(true)
}

/// Returns the `--json` flag.
pub(super) fn json_flag() -> Arg {
    switch(
        JSON,
        "json",
        "Print machine-readable output: one JSON object per message, including errors on standard error.",
    )
}

/// Returns whether `--json` was given.
pub(super) fn is_json(flags: &ArgMatches) -> bool {
    flags.get_flag(JSON)
}

/// Prints a success message.
pub(super) fn print_success(flags: &ArgMatches, message: &str) {
    print_success_to(flags, message, false);
}

/// Prints a success message to standard output or standard error.
pub(super) fn print_success_to(flags: &ArgMatches, message: &str, is_stderr: bool) {
    let print = if is_stderr { print_error } else { print };
    if is_json(flags) {
        print(&json_line(&serde_json::json!({"success": true, "message": message})));
    } else {
        print(message);
    }
}

/// Prints an error and returns the failure exit code.
pub(super) fn failed(name: &str, flags: &ArgMatches, error: &dyn std::fmt::Display) -> ExitCode {
    if is_json(flags) {
        print_error(&json_line(
            &serde_json::json!({"success": false, "message": error.to_string()}),
        ));
    } else {
        print_error(&format!("serverv2 {name}: {error}"));
    }
    ExitCode::from(FAILED)
}

/// Returns the selected data directory.
pub(super) fn dir(flags: &ArgMatches) -> Result<PathBuf, InvalidSettings> {
    resolve_data_dir(flags).map(|(dir, _)| dir)
}

/// Returns the selected data directory and whether it was set explicitly.
fn resolve_data_dir(flags: &ArgMatches) -> Result<(PathBuf, bool), InvalidSettings> {
    let (settings, given) = settings(flags, &[DATA_DIR])?;
    Ok((settings.data_dir, given.contains(DATA_DIR)))
}

/// Loads the named settings as the node would. Also returns those that were set explicitly.
pub(super) fn settings(
    flags: &ArgMatches,
    names: &[&'static str],
) -> Result<(Settings, BTreeSet<&'static str>), InvalidSettings> {
    let given =
        names.iter().filter_map(|name| Some((*name, flags.get_one::<String>(name)?.clone())));
    config::load_only(
        names,
        &Sources {
            flags: given.collect(),
            env: &|name| -> Option<OsString> { std::env::var_os(name) },
            file: flags.get_one(CONFIG).cloned(),
        },
    )
}

/// Runs a command to completion.
pub(super) fn command(
    name: &str,
    flags: &ArgMatches,
    command: impl AsyncFnOnce(&Target, &ArgMatches) -> Result<(), ControlError>,
) -> ExitCode {
    run(name, flags, async |target: &Target| match command(target, flags).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failed(name, flags, &error),
    })
}

/// Like [`command`], for one that prints its own error and chooses its exit code.
pub(super) fn run(
    name: &str,
    flags: &ArgMatches,
    command: impl AsyncFnOnce(&Target) -> ExitCode,
) -> ExitCode {
    let (dir, is_explicit) = match resolve_data_dir(flags) {
        Ok(resolved) => resolved,
        Err(bad) => return reject_settings(&bad),
    };
    let timeout = Duration::from_secs(flags.get_one(TIMEOUT).copied().unwrap_or(30));
    let fail = |error: &dyn std::fmt::Display| failed(name, flags, error);
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("start threads: {error}; {FOR_RESOURCE_LIMIT}")),
    };
    let accepts_any_member = !NODE_COMMANDS.contains(&name);
    let target = Target {
        dir,
        is_default: !is_explicit,
        accepts_any_member,
        found: OnceCell::new(),
        timeout,
    };
    runtime.block_on(command(&target))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FORGED: &str = "a\n\r\t\u{1b}[2J\u{85}\u{202e}\u{2028}b";

    #[test]
    fn nested_strings_and_keys_are_escaped() {
        let shown = r"a\n\r\t\u{1b}[2J\u{85}\u{202e}\u{2028}b";
        let value = |text: &str| json!({ text: [{ "name": text }, 1, null] });
        assert_eq!(escape_strings(value(FORGED)), value(shown));
    }

    #[test]
    fn json_output_is_plain_and_decodes_to_the_original() {
        let line = json_line(&json!([FORGED]));
        assert_eq!(one_line(&line), line);
        assert_eq!(serde_json::from_str::<Json>(&line).unwrap(), json!([FORGED]));
    }
}
