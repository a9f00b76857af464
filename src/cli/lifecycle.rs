//! The `cluster` subcommands `recover`, `upgrade` and `activate-pack`, and the entry to `engines`.
//!
//! `recover` works offline. The data directory's lock prevents it from running while a node uses the directory.

use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command};
use hyper::Method;
use serverv2_node::control::client::ControlError;
use serverv2_node::control::{FindPackRequest, FoundPack, LevelsState};
use serverv2_node::deploy::Request;
use serverv2_raft::DataDirStatus;

use super::BAD_SETTINGS;
use super::args::switch;
use super::confirm::{ask, yes_flag};
use super::deploy::link::{Failure, Link};
use super::deploy::packs::upload_found;
use super::operate::{self, Target, failed, print_success};

const PACK: &str = "PACK";
const LOSE_THE_OTHERS: &str = "LOSE_THE_OTHERS";

/// Returns the `serverv2 cluster` subcommands defined in this module.
pub(super) fn cluster_commands() -> [Command; 4] {
    let confirm = switch(
        LOSE_THE_OTHERS,
        "lose-the-others",
        "Perform the recovery. The other nodes of the old cluster are permanently excluded, and data that only \
         they had is lost. Without this flag, the command is a dry run.",
    );
    let pack = Arg::new(PACK).value_name("PACK").required(true).help(
        "The pack's id from its pack.json, or a prefix of its digest if two packs have the same id.",
    );
    [
        operate::with_dir(
            Command::new("recover")
                .about(
                    "Turn a surviving node's data directory into a single-node cluster after a majority of nodes \
                     is permanently lost. The node must be stopped",
                )
                .args([confirm, yes_flag()]),
        ),
        operate::with_target(Command::new("upgrade").arg(yes_flag()).about(
            "Raise the feature level once all nodes run the new version; older versions can no longer join",
        )),
        operate::with_target(
            Command::new("activate-pack")
                .about("Deploy a pack from the node's PACKS_DIR as the default game: a data pack must be loaded on all nodes")
                .arg(pack),
        ),
        super::engines::command(),
    ]
}

/// Runs one of the [`cluster_commands`]. Returns `None` for any other subcommand.
pub(super) fn cluster(name: &str, flags: &ArgMatches) -> Option<ExitCode> {
    Some(match name {
        "recover" => recover(flags),
        "engines" => operate::command("cluster engines", flags, super::engines::run),
        "upgrade" => operate::command("cluster upgrade", flags, upgrade),
        "activate-pack" => operate::command("cluster activate-pack", flags, activate_pack),
        _ => return None,
    })
}

async fn upgrade(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    let before: LevelsState = node.request(Method::GET, "/v1/levels", &(), target.timeout).await?;
    if before.in_force < before.known_here {
        let (from, to) = (before.in_force, before.known_here);
        ask(
            flags,
            &format!(
                "Raise the feature level from {from} to {to}? No node can be downgraded afterwards."
            ),
        )?;
        // The node closes a connection that is idle for long.
        node = target.node().await?;
    }
    let now: LevelsState = node.request(Method::POST, "/v1/upgrade", &(), target.timeout).await?;
    let (old_level, new_level) = (before.in_force, now.in_force);
    if old_level == new_level {
        print_success(
            flags,
            &format!(
                "the feature level is already {new_level}, the highest that this version supports"
            ),
        );
    } else {
        print_success(
            flags,
            &format!(
                "raised the feature level from {old_level} to {new_level}: nodes running older versions are now refused"
            ),
        );
    }
    Ok(())
}

/// Deploys a pack that the node finds by its name.
async fn activate_pack(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let request = FindPackRequest { name: flags.get_one(PACK).cloned().unwrap_or_default() };
    let mut node = target.node().await?;
    let FoundPack { game, pack, dir, warnings } =
        node.request(Method::POST, "/v1/packs/find", &request, target.timeout).await?;
    let (link, failed) =
        (Link::local(target, flags), |it: Failure| ControlError::Failed(it.message));
    for warning in &warnings {
        link.warn(warning);
    }
    if let Some(dir) = dir {
        upload_found(&link, &dir, &pack).await.map_err(failed)?;
    }
    let warning: Option<String> =
        link.call(Request::Activate(game, pack.clone())).await.map_err(failed)?;
    print_success(flags, &format!("new battles use {pack}; running battles keep their pack"));
    if let Some(warning) = warning {
        link.warn(&warning);
    }
    Ok(())
}

fn recover(flags: &ArgMatches) -> ExitCode {
    let dir = match operate::dir(flags) {
        Ok(dir) => dir,
        Err(bad) => return super::reject_settings(&bad),
    };
    if !flags.get_flag(LOSE_THE_OTHERS) {
        return match serverv2_raft::inspect(&dir) {
            Ok(status) => {
                print_status(flags, "now", &status);
                print_success(
                    flags,
                    &format!(
                        "Nothing was changed. With --lose-the-others this node becomes a single-node cluster. \
                         Every entry in its Raft log is then committed, including entries after index {}, which \
                         may never have been acknowledged. Data that only other nodes had is lost. The other nodes \
                         are excluded and must start with empty data directories and new ids.",
                        status.committed
                    ),
                );
                ExitCode::from(BAD_SETTINGS)
            }
            Err(error) => failed("cluster recover", flags, &error),
        };
    }
    let question = format!(
        "Exclude all other nodes from the cluster in {} permanently? Data that only they have is lost.",
        dir.display()
    );
    if let Err(error) = ask(flags, &question) {
        return failed("cluster recover", flags, &error);
    }
    match serverv2_raft::recover(&dir) {
        Ok((before, after)) => {
            print_status(flags, "before", &before);
            print_status(flags, "now", &after);
            print_success(
                flags,
                "Start this node, wipe the other nodes, and add them under new ids.",
            );
            ExitCode::SUCCESS
        }
        Err(error) => failed("cluster recover", flags, &error),
    }
}

fn print_status(flags: &ArgMatches, when: &str, status: &DataDirStatus) {
    let DataDirStatus { node, cluster, members, term, last, committed, snapshot } = status;
    let members: Vec<String> = members.iter().map(|member| member.0.to_string()).collect();
    print_success(
        flags,
        &format!(
            "{when}: node {} of cluster {:032x}, members {}; last index {last}, term {term}, committed \
         {committed}, checkpoint {snapshot}",
            node.0,
            u128::from_be_bytes(*cluster),
            members.join(" "),
        ),
    );
}
