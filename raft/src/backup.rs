//! Backups: the whole replicated state at one index, in one self-contained file.
//!
//! ```text
//! "SV2BACKP"
//! format    u32
//! metadata  length u32, crc32 u32, bytes: cluster, node and index
//! secret    length u32, crc32 u32, bytes: the token secret that the node generated (only in format 2)
//! chunks    length u32 (1 to 8 MiB), crc32 u32, bytes       (repeated)
//!           first the state machine's snapshot, then the records as they are sent to peers
//! trailer   0 u32, crc32 of all chunks u32, number of records u64
//! ```
//!
//! All numbers are big-endian. A running node takes a snapshot, as it does periodically anyway, and streams the data
//! that it would send to a peer. Entries continue to be applied meanwhile, and only a few chunks are in memory.
//!
//! A backup without a secret has format 1, so that older builds can restore it until the feature level is raised.
//!
//! No data in the file is used before its checksum is verified. A file that is truncated, extended or modified anywhere
//! is rejected, as is one with a newer format or feature level.

mod reader;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serverv2_storage::StorageError;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

pub(crate) use self::reader::BackupReader;
pub use self::reader::CheckedBackup;
use crate::disk::stores::Stores;
use crate::disk::transfer::{OutgoingSnapshot, SnapshotPart};
use crate::node::RaftNode;
use crate::types::codec::{self, StoredLogId};
use crate::types::{LogId, SnapshotMeta};

const MAGIC: &[u8; 8] = b"SV2BACKP";
/// The newest format, which has a secret.
pub const FORMAT: u32 = 2;
/// The format of a backup that has no secret.
const FORMAT_WITHOUT_SECRET: u32 = 1;
/// Maximum size of a backup's metadata, and of its secret.
const METADATA_BYTES_MAX: u32 = 64 * 1024;
/// Maximum size of a chunk.
const CHUNK_BYTES_MAX: u32 = 8 * 1024 * 1024;
/// Timeout for taking a snapshot.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between attempts to start a backup.
const START_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Delay before a snapshot is requested again.
const SNAPSHOT_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Metadata of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupMetadata {
    /// The cluster's name.
    pub cluster_name: String,
    /// The cluster's id.
    pub cluster: [u8; 16],
    /// The node that created the backup.
    pub node: u64,
    /// Term of the last included entry.
    pub term: u64,
    /// Leader of that term.
    pub leader: u64,
    /// Index of the last included entry. The backup contains everything acknowledged up to it.
    pub index: u64,
    /// The feature level that a build must support to read the backup.
    pub level: u32,
    /// Creation time in Unix milliseconds, by that node's clock.
    pub wall_ms: u64,
    /// Version of the build that created the backup.
    pub build: String,
    /// Size of the state machine's snapshot.
    pub(crate) machine_bytes: u64,
}

impl BackupMetadata {
    pub(crate) fn last(&self) -> LogId {
        StoredLogId::new(self.term, self.leader, self.index).into()
    }
}

/// Error returned when a backup cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The node is stopping.
    #[error("the node is shutting down: use another node")]
    Stopped,
    /// No snapshot was taken in time. Try again.
    #[error("the node could not take a snapshot in time, perhaps on a slow disk: try again later")]
    Busy,
    /// The stored state could not be read or is corrupt.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A backup in progress, which yields the bytes of its file in order.
pub struct Backup {
    /// The backup's metadata.
    pub metadata: BackupMetadata,
    header: Option<Vec<u8>>,
    parts: mpsc::Receiver<Result<SnapshotPart, StorageError>>,
    ended: bool,
}

impl Backup {
    /// Starts a backup of everything that this node has applied.
    pub(crate) async fn start(node: Arc<RaftNode>) -> Result<Self, BackupError> {
        let deadline = Instant::now() + START_TIMEOUT;
        let wanted = node.read(|_, _| ()).index;
        // Run on the consensus runtime, whose timers openraft uses.
        let handle = node.handle.clone();
        let starting = handle.spawn(async move { Self::start_at(&node, wanted, deadline).await });
        starting.await.map_err(|_| BackupError::Stopped)?
    }

    async fn start_at(
        node: &RaftNode,
        wanted: u64,
        deadline: Instant,
    ) -> Result<Self, BackupError> {
        let stores = node.stores.upgrade().ok_or(BackupError::Stopped)?;
        let mut requested_at: Option<Instant> = None;
        loop {
            if stores.snapshots.position() >= wanted {
                if let Some((meta, outgoing)) = open_snapshot(&stores).await? {
                    return Ok(Self::new(node, &meta, outgoing));
                }
            } else if requested_at.is_none_or(|at| at.elapsed() > SNAPSHOT_RETRY_DELAY) {
                requested_at = Some(Instant::now());
                node.raft.trigger().snapshot().await.map_err(|_| BackupError::Stopped)?;
            }
            if Instant::now() > deadline {
                return Err(BackupError::Busy);
            }
            sleep(START_RETRY_DELAY).await;
        }
    }

    fn new(node: &RaftNode, meta: &SnapshotMeta, outgoing: OutgoingSnapshot) -> Self {
        let last = meta.last_log_id;
        let member = meta.last_membership.membership().nodes().next();
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let metadata = BackupMetadata {
            cluster_name: node.cluster_name.clone(),
            cluster: member.map(|(_, member)| member.cluster).unwrap_or_default(),
            node: node.id().0,
            term: last.map_or(0, |last| last.leader_id.term),
            leader: last.map_or(0, |last| last.leader_id.node_id),
            index: last.map_or(0, |last| last.index),
            // This is an upper bound: the state may be slightly older and at a lower level.
            level: node.levels().active,
            wall_ms: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX),
            build: env!("CARGO_PKG_VERSION").to_owned(),
            machine_bytes: outgoing.header.machine_bytes,
        };
        let header = Some(header(&metadata, None));
        tracing::info!(raft.index = metadata.index, "creating a backup");
        Self { metadata, header, parts: outgoing.parts, ended: false }
    }

    /// Includes the token secret that the node has generated. Call this before [`Self::next`].
    #[must_use]
    pub fn with_secret(self, secret: Option<&str>) -> Self {
        Self { header: Some(header(&self.metadata, secret)), ..self }
    }

    /// Returns the next bytes of the file, or `None` at the end. After an error, the file is unusable.
    pub async fn next(&mut self) -> Option<Result<Vec<u8>, StorageError>> {
        if let Some(header) = self.header.take() {
            return Some(Ok(header));
        }
        if self.ended {
            return None;
        }
        let part = self.parts.recv().await;
        let part = part.unwrap_or_else(|| {
            Err(StorageError::Stopped("reading the state stopped before the end".to_owned()))
        });
        self.ended = !matches!(part, Ok(SnapshotPart::Chunk(_)));
        Some(part.map(|part| match part {
            SnapshotPart::Chunk(bytes) => encode_chunk(&bytes),
            SnapshotPart::End { crc, records } => encode_trailer(crc, records),
        }))
    }
}

/// Opens the current snapshot for reading. Returns `None` if it is not available now.
async fn open_snapshot(
    stores: &Arc<Stores>,
) -> Result<Option<(SnapshotMeta, OutgoingSnapshot)>, StorageError> {
    let Some(file) = stores.snapshots.current() else { return Ok(None) };
    let meta = codec::decode_snapshot_meta(file.meta()).map_err(StorageError::Corrupt)?;
    let position = meta.last_log_id.map_or(0, |last| last.index);
    match OutgoingSnapshot::read(Arc::clone(stores), file, position).await {
        Ok(outgoing) => Ok(Some((meta, outgoing))),
        Err(StorageError::Stopped(reason)) => {
            tracing::debug!(why = reason, "cannot start the backup yet");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Encodes the file header.
fn header(metadata: &BackupMetadata, secret: Option<&str>) -> Vec<u8> {
    let format = if secret.is_some() { FORMAT } else { FORMAT_WITHOUT_SECRET };
    let mut bytes = [&MAGIC[..], &format.to_be_bytes()].concat();
    bytes.extend_from_slice(&encode_chunk(&codec::encode(metadata)));
    bytes.extend(secret.into_iter().flat_map(|secret| encode_chunk(secret.as_bytes())));
    bytes
}

fn encode_chunk(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).expect("chunk sizes are bounded");
    [&length.to_be_bytes()[..], &crc32fast::hash(bytes).to_be_bytes(), bytes].concat()
}

fn encode_trailer(crc: u32, records: u64) -> Vec<u8> {
    [&0u32.to_be_bytes()[..], &crc.to_be_bytes(), &records.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests;
