//! The `backup` and `restore` commands. `restore` works offline, and holds the data directory's lock.

use std::collections::BTreeMap;
use std::io::{self, PipeWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command};
use serverv2_base::system::output::print_error;
use serverv2_base::system::user;
use serverv2_base::text::file::is_standard_stream;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{NodeId, WallTime};
use serverv2_node::control::client::ControlError;
use serverv2_node::control::space::SparingWriter;
use serverv2_node::server::rehearsal;
use serverv2_raft::{BackupMetadata, CheckedBackup, OfflineError};
use serverv2_service::erasure::apply_erasures_at_start;
use serverv2_stores::credentials::restore_secret;

use super::BAD_SETTINGS;
use super::files::{self, Existing, OutputFile, file_arg, output_name};
use super::operate::{self, Target, failed, print_success};
use super::progress::Progress;

const TO: &str = "TO";
const FROM: &str = "FROM";
const NODE_ID: &str = "NODE_ID";
const PEERS: &str = "PEERS";
const ERASURES: &str = "ERASURES";
const CHECK: &str = "CHECK";

/// What a restore cannot bring back. docs/backup.md has the whole list.
const LOST: &str = "Lost if newer than the backup: moves, unfinished battles, queues, private rooms, holidays, deployed rules. \
    All console tokens and invitations end.";
const LOST_WITHOUT_DATABASE: &str = "Lost too, unless a database has them: players, results, ratings, reports, bans, blocks, \
    logouts, erasures.";

pub(super) fn backup_command() -> Command {
    let to = file_arg(
        TO,
        "to",
        "File to create, or - for standard output. An existing file is not overwritten.",
    );
    operate::with_target(
        Command::new("backup")
            .about("Back up the whole state of a running cluster to one file, through any of its nodes")
            .arg(to),
    )
}

pub(super) fn restore_command() -> Command {
    let from = file_arg(FROM, "from", "Backup file to restore, or - for standard input.");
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
    let check = Arg::new(CHECK)
        .long("check")
        .action(ArgAction::SetTrue)
        .conflicts_with(ERASURES)
        .help("Only verify the backup and print what it holds. Nothing is written.");
    operate::with_dir(
        Command::new("restore")
            .about("Restore a backup into a new data directory, as the first node of a new cluster")
            .args([from, check, erasures, node, peers]),
    )
}

pub(super) async fn backup(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let to = flags.get_one::<PathBuf>(TO).cloned().unwrap_or_default();
    let mut node = target.node().await?;
    let mut file = OutputFile::create(&to, Existing::Keep)?;
    let name = output_name(&to);
    if file.is_terminal() {
        let text = format!("{name} is a terminal: pipe the backup into a program, or name a file");
        return Err(ControlError::Failed(text));
    }
    // The backup is verified on its way, because a pipe cannot be read back.
    let (input, copy) = io::pipe().map_err(|error| ControlError::Failed(error.to_string()))?;
    let checking = tokio::task::spawn_blocking(move || serverv2_raft::check_backup(input));
    let mut writer = SparingWriter::new(Tee { output: &mut file, copy }, target.dir());
    let progress = Progress::new("backup");
    let on_progress = |bytes| progress.update(bytes, None);
    node.download("/v1/backup", &mut writer, target.timeout, on_progress).await?;
    drop((writer, progress));
    let checked = checking.await.unwrap_or_else(|error| Err(error.to_string()));
    let CheckedBackup { metadata, .. } = checked.map_err(|reason| {
        ControlError::Failed(format!(
            "the node sent an unusable backup: {reason}; check its log, or use another node"
        ))
    })?;
    let message = format!("{name}: {}, {} bytes", describe(&metadata), file.bytes());
    file.finish(flags, &message)
}

/// A writer that also sends its bytes into a pipe.
struct Tee<'a> {
    output: &'a mut OutputFile,
    copy: PipeWriter,
}

impl Write for Tee<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.output.write_all(bytes)?;
        // This fails only if the reader has given up, and the reader reports why.
        let _ = self.copy.write_all(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

fn describe(metadata: &BackupMetadata) -> String {
    let BackupMetadata { cluster_name, node, index, level, wall_ms, .. } = metadata;
    let when = iso_timestamp(WallTime(*wall_ms));
    format!(
        "cluster {cluster_name:?} as of {when} (node {node}, index {index}, feature level {level})"
    )
}

fn check(flags: &ArgMatches) -> Result<String, String> {
    let from = flags.get_one::<PathBuf>(FROM).cloned().unwrap_or_default();
    let checked = files::open(&from)
        .and_then(|file| serverv2_raft::check_backup(Progress::new("check").reader(file, None)));
    let CheckedBackup { metadata, has_database, has_secret, totals } = checked
        .map_err(|reason| format!("cannot restore the backup {}: {reason}", from.display()))?;
    let mut lines = vec![format!("the backup is intact: {}", describe(&metadata))];
    lines.extend(totals.iter().map(|(name, count)| format!("{name}: {count}")));
    lines.extend(has_database.then(|| "players and reports: in the database".to_owned()));
    lines.extend(has_secret.then(|| "token secret: the one that the node generated".to_owned()));
    Ok(lines.join("\n"))
}

pub(super) fn restore(flags: &ArgMatches) -> ExitCode {
    if flags.get_flag(CHECK) {
        let printed = check(flags).map(|message| print_success(flags, &message));
        return printed
            .map_or_else(|error| failed("restore", flags, &error), |()| ExitCode::SUCCESS);
    }
    let settings = match operate::settings(flags, &[operate::DATA_DIR, NODE_ID, PEERS]) {
        Ok((settings, _)) => settings,
        Err(bad) => return super::reject_settings(&bad),
    };
    let (node, dir) = (settings.node_id, settings.data_dir);
    let address = match address_of(node, &settings.peers) {
        Ok(address) => address,
        Err(why) => {
            print_error(&format!("serverv2 restore: {why}"));
            return ExitCode::from(BAD_SETTINGS);
        }
    };
    user::keep_new_files_private();
    match restore_into(&dir, NodeId(node), &address, flags) {
        Ok((metadata, secret_file)) => {
            let secret = secret_file.map_or_else(String::new, |file| {
                format!(
                    "\nThe players' tokens need the restored secret: leave JWT_SECRET unset, or set JWT_SECRET_FILE={}",
                    file.display()
                )
            });
            let message = format!(
                "{} is the data directory of node {node}, the only node of a new cluster: {}\n{LOST}\n{LOST_WITHOUT_DATABASE}{secret}",
                dir.display(),
                describe(&metadata)
            );
            print_success(flags, &message);
            ExitCode::SUCCESS
        }
        Err(error) => failed("restore", flags, &error),
    }
}

/// Returns the backup's metadata, and the file to which its token secret was restored if it has one.
fn restore_into(
    dir: &Path,
    node: NodeId,
    address: &str,
    flags: &ArgMatches,
) -> Result<(BackupMetadata, Option<PathBuf>), String> {
    let from = flags.get_one::<PathBuf>(FROM).cloned().unwrap_or_default();
    let list = flags.get_one::<PathBuf>(ERASURES);
    if is_standard_stream(&from) && list.is_some_and(|list| is_standard_stream(list)) {
        return Err("--from and --erasures cannot both read standard input".to_owned());
    }
    let list = list.map(|file| super::erasure::read_list(file)).transpose()?;
    let name = if is_standard_stream(&from) { Path::new("on standard input") } else { &from };
    let unusable = |reason| format!("cannot restore the backup {}: {reason}", name.display());
    let file = files::open(&from).map_err(unusable)?;
    let total = file.metadata().ok().filter(|it| it.is_file()).map(|it| it.len());
    let input = Progress::new("restore").reader(file, total);
    let mut secret_file = None;
    let add_files = |secret: Option<&str>| {
        secret_file = secret.map(|secret| restore_secret(dir, secret)).transpose()?;
        rehearsal::allow(dir)?;
        list.map_or(Ok(()), |list| apply_erasures_at_start(dir, &list))
    };
    match serverv2_raft::restore(input, dir, node, address, add_files) {
        Ok(metadata) => Ok((metadata, secret_file)),
        Err(OfflineError::Backup(reason)) => Err(unusable(reason)),
        Err(other) => Err(other.to_string()),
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
