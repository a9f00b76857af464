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
use serverv2_storage::{Folder, Purged, SnapshotFile, StorageError, Undertaking};
use tokio::sync::mpsc;

use super::{OfflineError, durably};
use crate::backup::{BackupAbout, Reader};
use crate::disk::checkpoint::Head;
use crate::disk::pieces::{Part, receive};
use crate::disk::stores::Stores;
use crate::node::INCARNATION_BITS;
use crate::types::codec;
use crate::types::{LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote};

/// Size of the read buffer.
const BUFFER_BYTES: usize = 256 * 1024;
/// Maximum number of chunks queued between the file reader and the directory writer.
const PIECES_WAITING_MAX: usize = 4;

/// Progress callback. Receives the bytes done and the total.
type Far<'a> = &'a (dyn Fn(u64, u64) + Sync);

/// File reader that reports its progress.
struct Watched<'a> {
    file: File,
    /// Bytes read so far and the total to read, across both passes.
    done: u64,
    of: u64,
    far: Far<'a>,
}

impl Read for Watched<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read(buffer)?;
        self.done += read as u64;
        (self.far)(self.done, self.of);
        Ok(read)
    }
}

/// Reads a whole backup, verifies its integrity and returns its metadata.
pub fn check_backup(file: &Path) -> Result<BackupAbout, OfflineError> {
    open(file, 0, &|_, _| {})?.check().map_err(|why| OfflineError::Backup(file.into(), why))
}

/// Restores a backup into a new directory, for a node that peers reach at `address` (empty if it has no peers). The
/// file is read twice, so that a damaged backup is rejected before the directory is created.
pub fn restore(
    file: &Path,
    folder: &Path,
    node: NodeId,
    address: &str,
    far: Far<'_>,
) -> Result<BackupAbout, OfflineError> {
    let about = open(file, 0, far)?.check();
    let about = about.map_err(|why| OfflineError::Backup(file.into(), why))?;
    // A former member continues its incarnation numbers. Otherwise its requests would be treated as stale.
    let boots = boots_of(file, node)?;
    let begun = Folder::begin(folder, node.0, Undertaking::Restore)?;
    let (stores, _) = Stores::of(begun, boots)?;
    let last = about.last();
    let meta = meta(
        last,
        node,
        Member {
            address: address.to_owned(),
            folder: stores.folder_id().0,
            cluster: rand::random(),
        },
    )?;
    let log = &stores.log;
    log.purge(Purged { index: last.index, about: codec::encode_log_id(last) })?;
    log.save_committed(codec::encode_log_id(last))?;
    let leader_id = LeaderId { term: last.leader_id.term, node_id: last.leader_id.node_id };
    let vote = codec::encode_vote(&Vote { leader_id, committed: false });
    durably(|done| log.save_vote(vote, done))?;

    let filled = fill(&stores, file, &about, &codec::encode_snapshot_meta(&meta), far);
    let filled = filled.map_err(|why| OfflineError::Backup(file.into(), why))?;
    let generation = crate::disk::checkpoint::Opened::check(&filled)?.head.generation;
    stores.snapshots.publish(&filled, last.index)?;
    stores.records.switch_to(generation)?;
    stores.records.drop_others()?;
    stores.folder.finish()?;
    Ok(about)
}

/// Opens the backup for the first (`before` = 0) or second (`before` = 1) pass.
fn open<'a>(
    file: &Path,
    before: u64,
    far: Far<'a>,
) -> Result<Reader<BufReader<Watched<'a>>>, OfflineError> {
    let refused = |why| OfflineError::Backup(file.into(), why);
    let opened = File::open(file).map_err(|error| refused(error.to_string()))?;
    let bytes = opened.metadata().map_err(|error| refused(error.to_string()))?.len();
    let watched = Watched { file: opened, done: before * bytes, of: 2 * bytes, far };
    Reader::open(BufReader::with_capacity(BUFFER_BYTES, watched)).map_err(refused)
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
fn fill(
    stores: &Arc<Stores>,
    file: &Path,
    about: &BackupAbout,
    meta: &[u8],
    far: Far<'_>,
) -> Result<SnapshotFile, String> {
    let mut reader = open(file, 1, far).map_err(|error| error.to_string())?;
    let (to, parts) = mpsc::channel(PIECES_WAITING_MAX);
    let machine_bytes = about.machine_bytes;
    let head = Head { generation: 0, from: about.index, machine_bytes, changes: 0 };
    std::thread::scope(|scope| {
        let reading = scope.spawn(move || -> Result<(), String> {
            while let Some(part) = reader.next()? {
                if to.blocking_send(part).is_err() {
                    // The receiver reports the error.
                    return Ok(());
                }
            }
            Ok(())
        });
        let filled = receive(stores, meta, about.index, &head, parts);
        let read = reading.join().map_err(|_| "the reader thread panicked".to_owned())?;
        read.and(filled)
    })
}

/// Returns the boot count encoded in this node's latest incarnation in the backup, or 0 if it has none.
fn boots_of(file: &Path, node: NodeId) -> Result<u64, OfflineError> {
    let refused = |why: String| OfflineError::Backup(file.into(), why);
    let mut reader = open(file, 0, &|_, _| {})?;
    let wanted = reader.about.machine_bytes;
    let mut machine = Vec::new();
    while (machine.len() as u64) < wanted
        && let Some(Part::Piece(bytes)) = reader.next().map_err(refused)?
    {
        machine.extend_from_slice(&bytes);
    }
    let snapshot = Snapshot::decode(&machine).map_err(|error| refused(error.to_string()))?;
    let (machine, _) = snapshot.restore();
    let known = machine.nodes().find(|known| known.id == node);
    Ok(known.map_or(0, |known| known.incarnation.0 >> INCARNATION_BITS))
}
