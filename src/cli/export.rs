//! `serverv2 battle export`: a battle by a studio's own rules goes home with their author.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serde_json::Value as Json;
use serverv2_base::system::output::say;
use serverv2_battle::recording::RECORD_KEY;
use serverv2_node::control::client::ControlError;

use super::operate::Target;

const OUTPUT: &str = "OUTPUT";

/// The command; `id` says which battle.
pub(super) fn command(id: Arg) -> Command {
    let output = Arg::new(OUTPUT)
        .long("output")
        .short('o')
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Where to write it.\n[default: the battle's id with .json]");
    Command::new("export")
        .about("Take home a battle by a studio's own rules, for `serverv2 rules replay`")
        .args([id, output])
}

/// Writes the file from which an author plays a battle again.
pub(super) async fn run(
    target: &Target,
    flags: &ArgMatches,
    path: &str,
) -> Result<(), ControlError> {
    let battle: Json = target.node().await?.ask(Method::GET, path, &(), target.timeout).await?;
    let Some(record) = battle["state"].get(RECORD_KEY) else {
        if let Some(why) =
            battle["withoutMessages"].as_str().filter(|why| why.contains("rules failed"))
        {
            let room = battle["roomId"].as_str().unwrap_or("ROOM");
            return Err(ControlError::Broken(format!(
                "this battle is in the data folder of the node that ended it, as failed-battles/{room}.json: {why}"
            )));
        }
        return Err(ControlError::Broken(
            "only a battle by a studio's own rules that has ended can be taken home; this one was played by the \
             built-in rules, still runs, or was not kept"
                .to_owned(),
        ));
    };
    let id = battle["battleId"].as_str().unwrap_or("battle");
    let file = flags.get_one::<PathBuf>(OUTPUT).cloned();
    let file = file.unwrap_or_else(|| PathBuf::from(format!("{id}.json")));
    let written = std::fs::write(&file, format!("{record}\n"));
    written.map_err(|error| ControlError::Broken(format!("write {}: {error}", file.display())))?;
    let file = file.display();
    say(&format!("written to {file}\nserverv2 rules replay {file} --rules DIR steps through it"));
    Ok(())
}
