//! `serverv2 battle export`: exports a scripted battle, so that the rules' author can replay it.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serde_json::Value as Json;
use serverv2_battle::recording::RECORD_KEY;
use serverv2_node::control::client::ControlError;

use super::files::{Existing, OutputFile, output_name};
use super::operate::Target;

const OUTPUT: &str = "OUTPUT";

/// Defines the `export` command. `id` is the argument that selects the battle.
pub(super) fn command(id: Arg) -> Command {
    let output = Arg::new(OUTPUT)
        .long("output")
        .short('o')
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Output file, or - for standard output.\n[default: the battle's id with .json]");
    Command::new("export")
        .about("Export a scripted battle for `serverv2 rules replay`")
        .args([id, output])
}

/// Writes the battle's replay file.
pub(super) async fn run(
    target: &Target,
    flags: &ArgMatches,
    path: &str,
) -> Result<(), ControlError> {
    let battle: Json = target.node().await?.request(Method::GET, path, &(), target.timeout).await?;
    let Some(record) = battle["state"].get(RECORD_KEY) else {
        if let Some(reason) =
            battle["withoutMessages"].as_str().filter(|reason| reason.contains("rules failed"))
        {
            let reason = super::operate::one_line(reason);
            let room = battle["roomId"].as_str().unwrap_or("ROOM");
            return Err(ControlError::Failed(format!(
                "this battle is stored as failed-battles/{room}.json in the data directory of the node that ended \
                 it: {reason}"
            )));
        }
        if battle["withoutMessages"] == "pending" {
            return Err(ControlError::Failed(
                "this battle's report has not been rendered yet. Try again, on a node that has its engine: \
                 `serverv2 cluster engines` lists them"
                    .to_owned(),
            ));
        }
        return Err(ControlError::Failed(
            "only finished scripted battles can be exported; this one used the built-in rules, is still running, \
             or was not stored"
                .to_owned(),
        ));
    };
    let id = battle["battleId"].as_str().unwrap_or("battle");
    let file = flags.get_one::<PathBuf>(OUTPUT).cloned();
    let file = file.unwrap_or_else(|| PathBuf::from(format!("{id}.json")));
    let message = format!(
        "written to {}\nstep through it with: serverv2 rules replay {} --rules DIR",
        output_name(&file),
        file.display()
    );
    OutputFile::create(&file, Existing::Replace)?.finish_with(
        &format!("{record}\n"),
        flags,
        &message,
    )
}
