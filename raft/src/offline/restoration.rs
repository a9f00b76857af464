//! Restores a backup into a new data directory.
//!
//! The result is the same as if the node had received the backup as a snapshot: the state machine, the records, and an
//! empty Raft log that continues after the backup's index. This node is the only member.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::vote::leader_id_adv::LeaderId;
use serverv2_machine::{MemoryRecords, NodeId, Records as _, Snapshot};
use serverv2_storage::{DataDir, OfflineOperation, PurgedPosition, SnapshotFile, StorageError};
use tokio::sync::mpsc;

use super::OfflineError;
use crate::backup::{BackupMetadata, BackupReader, CheckedBackup};
use crate::disk::snapshot_format::SnapshotHeader;
use crate::disk::stores::{Stores, write_durably};
use crate::disk::transfer::{SnapshotPart, receive};
use crate::types::codec;
use crate::types::{
    INCARNATION_BITS, LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote,
};

/// Size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1024;
/// Maximum number of chunks queued between the file reader and the directory writer.
const QUEUED_CHUNKS_MAX: usize = 4;

/// Reads a whole backup, verifies its integrity and returns what it holds.
pub fn check_backup(backup: impl Read) -> Result<CheckedBackup, String> {
    BackupReader::open(BufReader::with_capacity(BUFFER_BYTES, backup))?.check()
}

/// Reads a whole backup, and returns the records whose keys are wanted.
pub fn read_records(
    backup: impl Read,
    is_wanted: fn(&[u8]) -> bool,
) -> Result<MemoryRecords, String> {
    let mut reader = BackupReader::open(BufReader::with_capacity(BUFFER_BYTES, backup))?;
    reader.machine()?;
    let mut records = MemoryRecords::default();
    let mut keep = |key: &[u8], value: &[u8]| {
        if is_wanted(key) {
            records.set(key.to_vec(), Some(value.into()));
        }
    };
    while reader.visit_records(&mut keep)?.is_some() {}
    Ok(records)
}

/// Restores a backup into a new directory, for a node that peers reach at `address` (empty if it has no peers).
/// `add_files` is the last step before a node may start on the directory. It receives the backup's token secret.
///
/// The backup is read once, so it can come from a pipe. After a failure, the directory is as it was before.
pub fn restore(
    backup: impl Read + Send,
    dir: &Path,
    node: NodeId,
    address: &str,
    add_files: impl FnOnce(Option<&str>) -> io::Result<()>,
) -> Result<BackupMetadata, OfflineError> {
    let reader = BackupReader::open(BufReader::with_capacity(BUFFER_BYTES, backup));
    let mut reader = reader.map_err(OfflineError::Backup)?;
    let machine = reader.machine().map_err(OfflineError::Backup)?;
    let (before, secret) = (entries(dir), reader.secret.take());
    let data_dir = DataDir::begin_operation(dir, node.0, OfflineOperation::Restore)?;
    let restored = fill(data_dir, reader, machine, node, address).and_then(|(stores, metadata)| {
        add_files(secret.as_deref())
            .map_err(|error| OfflineError::Write(dir.into(), error.to_string()))?;
        stores.dir.finish()?;
        Ok(metadata)
    });
    restored.inspect_err(|_| undo(dir, before.as_ref()))
}

/// Returns the paths in a directory, or `None` if it does not exist.
fn entries(dir: &Path) -> Option<BTreeSet<PathBuf>> {
    Some(fs::read_dir(dir).ok()?.flatten().map(|entry| entry.path()).collect())
}

/// Removes what a failed restore has created. The files go last, because one of them marks the directory as unfinished.
fn undo(dir: &Path, before: Option<&BTreeSet<PathBuf>>) {
    let mut created = entries(dir).unwrap_or_default();
    created.retain(|path| before.is_none_or(|before| !before.contains(path)));
    let (dirs, files): (Vec<_>, Vec<_>) = created.iter().partition(|path| path.is_dir());
    let removed = dirs.into_iter().try_for_each(fs::remove_dir_all);
    let removed = removed.and_then(|()| files.into_iter().try_for_each(fs::remove_file));
    if removed.is_ok() && before.is_none() {
        let _ = fs::remove_dir(dir);
    }
}

/// Writes the backup's contents into the directory.
fn fill(
    data_dir: DataDir,
    reader: BackupReader<impl Read + Send>,
    (machine, snapshot): (Vec<u8>, Snapshot),
    node: NodeId,
    address: &str,
) -> Result<(Arc<Stores>, BackupMetadata), OfflineError> {
    let metadata = reader.metadata.clone();
    // A former member continues its incarnation numbers. Otherwise its requests would be treated as stale.
    let (mut state, _) = snapshot.restore();
    let known = state.nodes().find(|it| it.id == node).map(|it| it.incarnation);
    let machine =
        if state.mark_restored() { Snapshot::without_records(&state).encode() } else { machine };
    let boots = known.map_or(0, |incarnation| incarnation.0 >> INCARNATION_BITS);
    let (stores, _) = Stores::from_dir(data_dir, boots)?;
    let last = metadata.last();
    let meta = meta(
        last,
        node,
        Member { address: address.to_owned(), dir: stores.dir_id().0, cluster: rand::random() },
    )?;
    let log = &stores.log;
    log.purge(PurgedPosition { index: last.index, meta: codec::encode_log_id(last) })?;
    log.save_committed(codec::encode_log_id(last))?;
    let leader_id = LeaderId { term: last.leader_id.term, node_id: last.leader_id.node_id };
    let vote = codec::encode_vote(&Vote { leader_id, committed: false });
    write_durably(|done| log.save_vote(vote, done))?;

    let ingested = ingest(&stores, reader, machine, &codec::encode_snapshot_meta(&meta))?;
    let generation =
        crate::disk::snapshot_format::OpenSnapshot::check(&ingested)?.header.generation;
    stores.snapshots.publish(&ingested, last.index)?;
    stores.records.switch_to(generation)?;
    stores.records.drop_inactive()?;
    Ok((stores, metadata))
}

fn meta(last: LogId, node: NodeId, member: Member) -> Result<SnapshotMeta, StorageError> {
    let voters = vec![BTreeSet::from([node.0])];
    let members = Membership::new(voters, BTreeMap::from([(node.0, member)]))
        .map_err(|error| StorageError::Stopped(error.to_string()))?;
    Ok(SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), members),
    })
}

/// Ingests the file like a snapshot from a peer. Returns the snapshot file to publish.
fn ingest(
    stores: &Stores,
    mut reader: BackupReader<impl Read + Send>,
    machine: Vec<u8>,
    meta: &[u8],
) -> Result<SnapshotFile, OfflineError> {
    let (sender, parts) = mpsc::channel(QUEUED_CHUNKS_MAX);
    let (index, machine_bytes) = (reader.metadata.index, machine.len() as u64);
    let header = SnapshotHeader { generation: 0, from: index, machine_bytes, changes: 0 };
    std::thread::scope(|scope| {
        let reading = scope.spawn(move || -> Result<(), String> {
            let mut next = Some(SnapshotPart::Chunk(machine));
            // The reader verifies the file's checksum, which covers the state before it was marked as restored.
            let mut hash = crc32fast::Hasher::new();
            while let Some(mut part) = next {
                match &mut part {
                    SnapshotPart::Chunk(bytes) => hash.update(bytes),
                    SnapshotPart::End { crc, .. } => *crc = hash.clone().finalize(),
                }
                if sender.blocking_send(part).is_err() {
                    // The receiver reports the error.
                    break;
                }
                next = reader.records()?;
            }
            Ok(())
        });
        let ingested = receive(stores, meta, index, &header, parts);
        let read = reading.join().unwrap_or_else(|_| Err("the reader thread panicked".to_owned()));
        read.map_err(OfflineError::Backup)?;
        ingested.map_err(|reason| OfflineError::Write(stores.dir.path().into(), reason))
    })
}
