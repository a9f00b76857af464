//! Restores a backup into a new data directory.
//!
//! The result is the same as if the node had received the backup as a snapshot: the state machine, the records, and an
//! empty Raft log that continues after the backup's index. This node is the only member.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use openraft::vote::leader_id_adv::LeaderId;
use serverv2_machine::{NodeId, Snapshot};
use serverv2_storage::{DataDir, OfflineOperation, PurgedPosition, SnapshotFile, StorageError};
use tokio::sync::mpsc;

use super::{OfflineError, write_durably};
use crate::backup::{BackupMetadata, BackupReader};
use crate::disk::snapshot_format::SnapshotHeader;
use crate::disk::stores::Stores;
use crate::disk::transfer::{SnapshotPart, receive};
use crate::node::INCARNATION_BITS;
use crate::types::codec;
use crate::types::{LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote};

/// Size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1024;
/// Maximum number of chunks queued between the file reader and the directory writer.
const QUEUED_CHUNKS_MAX: usize = 4;

/// Progress callback. Receives the bytes done and the total.
type ProgressFn<'a> = &'a (dyn Fn(u64, u64) + Sync);

/// File reader that reports its progress.
struct ProgressReader<'a> {
    file: File,
    /// Bytes read so far and the total to read, across both passes.
    done: u64,
    total: u64,
    on_progress: ProgressFn<'a>,
}

impl Read for ProgressReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read(buffer)?;
        self.done += read as u64;
        (self.on_progress)(self.done, self.total);
        Ok(read)
    }
}

/// Reads a whole backup, verifies its integrity and returns its metadata.
pub fn check_backup(file: &Path) -> Result<BackupMetadata, OfflineError> {
    open(file, 0, &|_, _| {})?.check().map_err(|reason| OfflineError::Backup(file.into(), reason))
}

/// Restores a backup into a new directory, for a node that peers reach at `address` (empty if it has no peers). The
/// file is read twice, so that a damaged backup is rejected before the directory is created.
pub fn restore(
    file: &Path,
    dir: &Path,
    node: NodeId,
    address: &str,
    on_progress: ProgressFn<'_>,
) -> Result<BackupMetadata, OfflineError> {
    let metadata = open(file, 0, on_progress)?.check();
    let metadata = metadata.map_err(|reason| OfflineError::Backup(file.into(), reason))?;
    // A former member continues its incarnation numbers. Otherwise its requests would be treated as stale.
    let boots = boot_count(file, node)?;
    let data_dir = DataDir::begin_operation(dir, node.0, OfflineOperation::Restore)?;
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

    let ingested =
        ingest(&stores, file, &metadata, &codec::encode_snapshot_meta(&meta), on_progress);
    let ingested = ingested.map_err(|reason| OfflineError::Backup(file.into(), reason))?;
    let generation =
        crate::disk::snapshot_format::OpenSnapshot::check(&ingested)?.header.generation;
    stores.snapshots.publish(&ingested, last.index)?;
    stores.records.switch_to(generation)?;
    stores.records.drop_inactive()?;
    stores.dir.finish()?;
    Ok(metadata)
}

/// Opens the backup for the first (`passes_done` = 0) or second (`passes_done` = 1) pass.
fn open<'a>(
    file: &Path,
    passes_done: u64,
    on_progress: ProgressFn<'a>,
) -> Result<BackupReader<BufReader<ProgressReader<'a>>>, OfflineError> {
    let backup_error = |reason| OfflineError::Backup(file.into(), reason);
    let opened = File::open(file).map_err(|error| backup_error(error.to_string()))?;
    let bytes = opened.metadata().map_err(|error| backup_error(error.to_string()))?.len();
    let progress_reader =
        ProgressReader { file: opened, done: passes_done * bytes, total: 2 * bytes, on_progress };
    BackupReader::open(BufReader::with_capacity(BUFFER_BYTES, progress_reader))
        .map_err(backup_error)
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
    stores: &Arc<Stores>,
    file: &Path,
    metadata: &BackupMetadata,
    meta: &[u8],
    on_progress: ProgressFn<'_>,
) -> Result<SnapshotFile, String> {
    let mut reader = open(file, 1, on_progress).map_err(|error| error.to_string())?;
    let (sender, parts) = mpsc::channel(QUEUED_CHUNKS_MAX);
    let machine_bytes = metadata.machine_bytes;
    let header = SnapshotHeader { generation: 0, from: metadata.index, machine_bytes, changes: 0 };
    std::thread::scope(|scope| {
        let reading = scope.spawn(move || -> Result<(), String> {
            while let Some(part) = reader.next()? {
                if sender.blocking_send(part).is_err() {
                    // The receiver reports the error.
                    return Ok(());
                }
            }
            Ok(())
        });
        let ingested = receive(stores, meta, metadata.index, &header, parts);
        let read = reading.join().map_err(|_| "the reader thread panicked".to_owned())?;
        read.and(ingested)
    })
}

/// Returns the boot count encoded in this node's latest incarnation in the backup, or 0 if it has none.
fn boot_count(file: &Path, node: NodeId) -> Result<u64, OfflineError> {
    let backup_error = |reason: String| OfflineError::Backup(file.into(), reason);
    let mut reader = open(file, 0, &|_, _| {})?;
    let wanted = reader.metadata.machine_bytes;
    let mut machine = Vec::new();
    while (machine.len() as u64) < wanted
        && let Some(SnapshotPart::Chunk(bytes)) = reader.next().map_err(backup_error)?
    {
        machine.extend_from_slice(&bytes);
    }
    let snapshot = Snapshot::decode(&machine).map_err(|error| backup_error(error.to_string()))?;
    let (machine, _) = snapshot.restore();
    let known = machine.nodes().find(|known| known.id == node);
    Ok(known.map_or(0, |known| known.incarnation.0 >> INCARNATION_BITS))
}
