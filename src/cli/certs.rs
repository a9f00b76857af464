//! `serverv2 certs init|node`: certificates for the nodes of a small cluster. Needs no server.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use serverv2_base::certificates::issue::{self, AUTHORITY_KEY, IssueError};

use super::operate::{failed, json_flag, told};

const DIR: &str = "DIR";
const NODE: &str = "NODE";

pub(super) fn command() -> Command {
    let dir = || {
        Arg::new(DIR)
            .long("dir")
            .value_name(DIR)
            .value_parser(value_parser!(PathBuf))
            .default_value("certs")
            .help("The folder of the authority; keep it where no node is.")
    };
    let nodes = Arg::new(NODE)
        .value_name(NODE)
        .num_args(1..)
        .required(true)
        .value_parser(value_parser!(u64).range(1..=u64::from(u32::MAX)))
        .help("The ids of the nodes. One that has certificates gets new ones.");
    Command::new("certs")
        .about("Make the certificates by which the nodes of a cluster know each other")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("init")
                .about("Make an authority for a cluster, once")
                .args([dir(), json_flag()]),
        )
        .subcommand(
            Command::new("node")
                .about("Make a folder for each node, to be copied there and named by PEER_CERTS")
                .args([nodes, dir(), json_flag()]),
        )
}

pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let made = if verb == "init" { init(flags) } else { node(flags) };
    match made {
        Ok(text) => {
            told(flags, &text);
            ExitCode::SUCCESS
        }
        Err(error) => failed(&format!("certs {verb}"), flags, &error),
    }
}

fn init(flags: &ArgMatches) -> Result<String, IssueError> {
    let folder = flags.get_one::<PathBuf>(DIR).cloned().unwrap_or_default();
    issue::found(&folder)?;
    let key = folder.join(AUTHORITY_KEY);
    Ok(format!(
        "The authority is in {}. Whoever has {} can make nodes: keep it safe, and away from them.\n\
         Next: serverv2 certs node 1 2 3",
        folder.display(),
        key.display(),
    ))
}

fn node(flags: &ArgMatches) -> Result<String, IssueError> {
    let folder = flags.get_one::<PathBuf>(DIR).cloned().unwrap_or_default();
    let mut lines = Vec::new();
    for node in flags.get_many::<u64>(NODE).into_iter().flatten() {
        let own = issue::issue(&folder, *node)?;
        lines.push(format!("node {node}: copy {} there, and set PEER_CERTS to it", own.display()));
    }
    Ok(lines.join("\n"))
}
