//! The `backup` and `restore` commands, and the `cluster` subcommands `recover`, `upgrade` and `activate-pack`.
//!
//! `recover` and `restore` work offline. The data directory's lock prevents them from running while a node uses it.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use hyper::Method;
use serverv2_base::system::output::print_error;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{NodeId, WallTime};
use serverv2_node::control::client::ControlError;
use serverv2_node::control::space::SparingWriter;
use serverv2_node::control::{ActivatePackRequest, ActivePack, LevelsState};
use serverv2_node::rest::apply_erasures_at_start;
use serverv2_raft::{BackupMetadata, DataDirStatus};

use super::BAD_SETTINGS;
use super::confirm::{ask, yes_flag};
use super::operate::{self, Target, failed, print_success};
use super::progress::Progress;

const TO: &str = "TO";
const FROM: &str = "FROM";
const NODE_ID: &str = "NODE_ID";
const PEERS: &str = "PEERS";
const ERASURES: &str = "ERASURES";
const PACK: &str = "PACK";
const LOSE_THE_OTHERS: &str = "LOSE_THE_OTHERS";

pub(super) fn file_arg(id: &'static str, flag: &'static str, help: &'static str) -> Arg {
    Arg::new(id)
        .long(flag)
        .value_name("FILE")
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help(help)
}

pub(super) fn backup_command() -> Command {
    let to = file_arg(TO, "to", "File to create. An existing file is not overwritten.");
    operate::with_target(
        Command::new("backup")
            .about("Back up the whole state of a running cluster to one file, through any of its nodes")
            .arg(to),
    )
}

pub(super) fn restore_command() -> Command {
    let from = file_arg(FROM, "from", "Backup file to restore.");
    let node = Arg::new(NODE_ID)
        .long("node-id")
        .value_name("NUMBER")
        .help("Id of the node that will use the data directory.\n[env: NODE_ID] [default: 1]");
    let peers = Arg::new(PEERS)
        .long("peers")
        .value_name("LIST")
        .help(
            "Peer list that the node will be started with. It gives the node's own peer address.\n[env: PEERS]",
        );
    let help = "List from `serverv2 erasure export`. The node erases these players before it serves clients.";
    let erasures = file_arg(ERASURES, "erasures", help).required(false);
    operate::with_dir(
        Command::new("restore")
            .about("Restore a backup into a new data directory, as the first node of a new cluster")
            .args([from, erasures, node, peers]),
    )
}

/// Returns the `serverv2 cluster` subcommands defined in this module.
pub(super) fn cluster_commands() -> [Command; 3] {
    let confirm = Arg::new(LOSE_THE_OTHERS).long("lose-the-others").action(ArgAction::SetTrue).help(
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
                .about("Use this pack for new battles: a data pack must be loaded on all nodes, scripted rules on one")
                .arg(pack),
        ),
    ]
}

/// Runs one of the [`cluster_commands`]. Returns `None` for any other subcommand.
pub(super) fn cluster(name: &str, flags: &ArgMatches) -> Option<ExitCode> {
    Some(match name {
        "recover" => recover(flags),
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

async fn activate_pack(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let pack = flags.get_one::<String>(PACK).cloned().unwrap_or_default();
    let mut node = target.node().await?;
    let request = ActivatePackRequest { pack };
    let active: ActivePack =
        node.request(Method::POST, "/v1/packs/activate", &request, target.timeout).await?;
    print_success(
        flags,
        &format!("new battles use {}; running battles keep their pack", active.pack),
    );
    Ok(())
}

pub(super) async fn backup(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let to = flags.get_one::<PathBuf>(TO).cloned().unwrap_or_default();
    let failed = |error: &dyn std::fmt::Display| {
        ControlError::Failed(format!(
            "write {}: {error}; check the directory, its permissions and its free space, or choose another file \
             with --to",
            to.display()
        ))
    };
    if to.exists() {
        let text = format!(
            "write {}: the file already exists and was left unchanged: choose another file",
            to.display()
        );
        return Err(ControlError::Failed(text));
    }
    let mut node = target.node().await?;
    // The temporary file is in the target's directory so that it can be hard-linked. The pid keeps concurrent backups
    // apart.
    let mut unfinished = to.clone().into_os_string();
    unfinished.push(format!(".{}.unfinished", std::process::id()));
    let unfinished = TempFile(PathBuf::from(unfinished));
    let mut open = OpenOptions::new();
    open.write(true).create_new(true).mode(0o600);
    let file = open.open(&unfinished.0).map_err(|error| failed(&error))?;
    let mut writer = SparingWriter::new(&file, target.dir()).map_err(|error| failed(&error))?;
    let progress = Progress::new("backup");
    let on_progress = |bytes| progress.update(bytes, None);
    node.download("/v1/backup", &mut writer, target.timeout, on_progress).await?;
    drop(progress);
    file.sync_all().map_err(|error| failed(&error))?;
    let metadata = serverv2_raft::check_backup(&unfinished.0).map_err(|error| failed(&error))?;
    // Unlike a rename, this fails if the target was created in the meantime.
    fs::hard_link(&unfinished.0, &to).map_err(|error| failed(&error))?;
    drop(unfinished);
    let dir = to.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    fs::File::open(dir).and_then(|it| it.sync_all()).map_err(|error| failed(&error))?;
    let bytes = file.metadata().map(|it| it.len()).unwrap_or_default();
    print_success(
        flags,
        &format!("{}: {}, {bytes} bytes", to.display(), describe_backup(&metadata)),
    );
    Ok(())
}

/// A temporary file that is deleted on drop.
struct TempFile(PathBuf);

impl Drop for TempFile {
    fn drop(&mut self) {
        // If this fails, the `.unfinished` suffix shows that the file is safe to delete.
        let _ = fs::remove_file(&self.0);
    }
}

fn describe_backup(metadata: &BackupMetadata) -> String {
    let BackupMetadata { cluster_name, node, index, level, wall_ms, .. } = metadata;
    let when = iso_timestamp(WallTime(*wall_ms));
    format!(
        "cluster {cluster_name:?} as of {when} (node {node}, index {index}, feature level {level})"
    )
}

pub(super) fn restore(flags: &ArgMatches) -> ExitCode {
    let settings = match operate::settings(flags, &[operate::DATA_DIR, NODE_ID, PEERS]) {
        Ok((settings, _)) => settings,
        Err(bad) => return super::reject_settings(&bad),
    };
    let from = flags.get_one::<PathBuf>(FROM).cloned().unwrap_or_default();
    let (node, dir) = (settings.node_id, settings.data_dir);
    let address = match address_of(node, &settings.peers) {
        Ok(address) => address,
        Err(why) => {
            print_error(&format!("serverv2 restore: {why}"));
            return ExitCode::from(BAD_SETTINGS);
        }
    };
    let list = flags.get_one::<PathBuf>(ERASURES).map(|file| super::erasure::read_list(file));
    let list = match list.transpose() {
        Ok(list) => list,
        Err(error) => return failed("restore", flags, &error),
    };
    let progress = Progress::new("restore");
    let on_progress = |done, total| progress.update(done, Some(total));
    let restored = serverv2_raft::restore(&from, &dir, NodeId(node), &address, &on_progress);
    drop(progress);
    match restored {
        Ok(metadata) => {
            if let Some(Err(error)) = list.map(|list| apply_erasures_at_start(&dir, &list)) {
                let text = format!(
                    "store the list of erasures: {error}; delete {} and restore again",
                    dir.display()
                );
                return failed("restore", flags, &text);
            }
            print_success(
                flags,
                &format!(
                    "{} is the data directory of node {node}, the only node of a new cluster: {}",
                    dir.display(),
                    describe_backup(&metadata)
                ),
            );
            ExitCode::SUCCESS
        }
        Err(error) => failed("restore", flags, &error),
    }
}

/// Returns the node's address from the peer list, or an empty string if the list is empty.
fn address_of(node: u64, peers: &BTreeMap<u64, String>) -> Result<String, String> {
    match peers.get(&node) {
        Some(address) => Ok(address.clone()),
        None if peers.is_empty() => Ok(String::new()),
        None => {
            let listed: Vec<_> = peers.iter().map(|(id, at)| format!("{id}={at}")).collect();
            Err(format!(
                "PEERS lists no node {node}: {}. Correct the list, or set the node id with --node-id",
                listed.join(",")
            ))
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_address_comes_from_peer_list() {
        assert_eq!(address_of(2, &BTreeMap::new()), Ok(String::new()));
        let peers = BTreeMap::from([(1, "a:1".to_owned()), (2, "b:2".to_owned())]);
        assert_eq!(address_of(2, &peers), Ok("b:2".to_owned()));
        assert!(address_of(3, &peers).is_err());
    }
}
