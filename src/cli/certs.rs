//! `serverv2 certs init|node`: creates certificates for the nodes of a small cluster. Does not need a running server.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use serverv2_base::certificates::issue::{self, CA_KEY_FILE, IssueError};

use super::args::group;
use super::operate::{failed, json_flag, print_success};

const DIR: &str = "DIR";
const NODE: &str = "NODE";

pub(super) fn command() -> Command {
    let dir = || {
        Arg::new(DIR)
            .long("dir")
            .value_name(DIR)
            .value_parser(value_parser!(PathBuf))
            .default_value("certs")
            .help("Directory of the CA. Do not keep it on a node.")
    };
    let nodes = Arg::new(NODE)
        .value_name(NODE)
        .num_args(1..)
        .required(true)
        .value_parser(value_parser!(u64).range(1..=u64::from(u32::MAX)))
        .help("Node ids. A node that already has certificates gets new ones.");
    group(
        "certs",
        "Create the certificates with which the nodes of a cluster authenticate each other",
    )
    .subcommand(
        Command::new("init")
            .about("Create the cluster's CA (once per cluster)")
            .args([dir(), json_flag()]),
    )
    .subcommand(
        Command::new("node")
            .about(
                "Create a certificate directory for each node, to copy there and set as PEER_CERTS",
            )
            .args([nodes, dir(), json_flag()]),
    )
}

pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let result = if verb == "init" { init(flags) } else { node(flags) };
    match result {
        Ok(text) => {
            print_success(flags, &text);
            ExitCode::SUCCESS
        }
        Err(error) => failed(&format!("certs {verb}"), flags, &error),
    }
}

fn init(flags: &ArgMatches) -> Result<String, IssueError> {
    let dir = flags.get_one::<PathBuf>(DIR).cloned().unwrap_or_default();
    issue::create_ca(&dir)?;
    let key = dir.join(CA_KEY_FILE);
    Ok(format!(
        "Created the CA in {}. Anyone with {} can issue node certificates: keep it safe, and do not copy it to \
         the nodes.\nNext: serverv2 certs node 1 2 3",
        dir.display(),
        key.display(),
    ))
}

fn node(flags: &ArgMatches) -> Result<String, IssueError> {
    let dir = flags.get_one::<PathBuf>(DIR).cloned().unwrap_or_default();
    let mut lines = Vec::new();
    for node in flags.get_many::<u64>(NODE).into_iter().flatten() {
        let node_dir = issue::issue(&dir, *node)?;
        lines.push(format!(
            "node {node}: copy {} to the node, and set PEER_CERTS to its path",
            node_dir.display()
        ));
    }
    Ok(lines.join("\n"))
}
