//! An in-memory disk that simulates power cuts.
//!
//! Writes are applied in order and are visible to readers immediately. They become durable after a sync, which takes
//! time and covers all writes that were pending when it started. A power cut keeps the synced writes and a random
//! prefix of the unsynced ones. A killed process loses no writes.

mod log;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::Snapshot as OpenraftSnapshot;
use parking_lot::Mutex;
use rand::RngExt as _;
use serverv2_machine::{Records as _, Snapshot};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::sleep;

pub use self::log::{PlantedDefect, plant};
use super::DiskSnapshot;
use super::snapshot_format::{self, SnapshotHeader};
use super::state_machine::{BuiltSnapshot, StateCopy};
use super::transfer::{OutgoingSnapshot, SnapshotPart};
use crate::state::ReplicatedState;
use crate::state::records::OverlayRecords;
use crate::types::codec;
use crate::types::status::SavedVote;
use crate::types::versions::max_supported_level;
use crate::types::{LogId, SnapshotMeta, Vote};

/// Size of a snapshot chunk. Small, so that a snapshot has several.
const CHUNK_BYTES: usize = 4 * 1024;
/// Maximum number of chunks buffered between disk and network.
const CHUNKS_BUFFERED_MAX: usize = 4;
/// Default sync duration in milliseconds.
const SYNC_MS: Range<u64> = 1..4;

/// Kind of crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed.
    Kill,
    /// The host loses power.
    PowerCut,
}

/// One node's disk. It outlives the node, and clones share it.
#[derive(Clone)]
pub struct Disk(Arc<Shared>);

struct Shared {
    id: [u8; 16],
    state: Mutex<Content>,
    written: Notify,
}

struct Content {
    boots: u64,
    sync_ms: Range<u64>,
    /// The contents as the node sees them.
    visible: Files,
    /// The contents that are guaranteed to survive a power cut.
    durable: Files,
    /// Writes that are visible but not yet durable.
    unsynced: VecDeque<(Write, OnDurable)>,
}

/// Callback to run once a write is durable.
type OnDurable = Option<Box<dyn FnOnce() + Send>>;

#[derive(Clone, Default)]
struct Files {
    entries: BTreeMap<u64, Arc<[u8]>>,
    purged: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    snapshot: Option<Image>,
}

#[derive(Clone)]
enum Write {
    Entries(Vec<(u64, Arc<[u8]>)>),
    TruncateFrom(u64),
    Purge(LogId),
    Vote(Vote),
    Committed(LogId),
    Snapshot(Image),
}

/// A snapshot including all records.
#[derive(Clone)]
pub(crate) struct Image(Arc<ImageData>);

struct ImageData {
    meta: SnapshotMeta,
    machine: Vec<u8>,
    records: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Files {
    fn apply(&mut self, write: &Write) {
        match write {
            Write::Entries(entries) => self.entries.extend(entries.iter().cloned()),
            Write::TruncateFrom(index) => drop(self.entries.split_off(index)),
            Write::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.purged = Some(*upto);
            }
            Write::Vote(vote) => self.vote = Some(*vote),
            Write::Committed(committed) => self.committed = Some(*committed),
            Write::Snapshot(image) => self.snapshot = Some(image.clone()),
        }
    }
}

impl Disk {
    /// Creates an empty disk with this unique id.
    pub fn new(id: [u8; 16]) -> Self {
        let content = Content {
            boots: 0,
            sync_ms: SYNC_MS,
            visible: Files::default(),
            durable: Files::default(),
            unsynced: VecDeque::new(),
        };
        Self(Arc::new(Shared { id, state: Mutex::new(content), written: Notify::new() }))
    }

    /// Sets the duration of future syncs.
    pub fn set_sync_ms(&self, sync_ms: Range<u64>) {
        self.0.state.lock().sync_ms = sync_ms;
    }

    /// Returns whether a vote was written that a power cut could lose.
    pub fn has_unsynced_vote(&self) -> bool {
        let content = self.0.state.lock();
        content.unsynced.iter().any(|(write, _)| matches!(write, Write::Vote(_)))
    }

    /// Returns the vote that a node would find on startup.
    pub fn vote(&self) -> Option<SavedVote> {
        self.0.state.lock().visible.vote.as_ref().map(SavedVote::from_vote)
    }

    /// Simulates a crash after the node and all its tasks have stopped. Returns the number of lost writes.
    pub fn crash(&self, kind: Crash) -> usize {
        let mut content = self.0.state.lock();
        let unsynced = std::mem::take(&mut content.unsynced);
        let kept = match kind {
            Crash::Kill => unsynced.len(),
            Crash::PowerCut => rand::rng().random_range(0..=unsynced.len()),
        };
        for (write, _) in unsynced.iter().take(kept) {
            content.durable.apply(write);
        }
        content.visible = content.durable.clone();
        unsynced.len() - kept
    }

    /// Opens the disk for a starting node: counts the boot and starts the sync task.
    pub(crate) fn open(&self) {
        self.0.state.lock().boots += 1;
        tokio::spawn(self.clone().sync());
    }

    async fn sync(self) {
        loop {
            let (count, pause) = {
                let content = self.0.state.lock();
                let pause = rand::rng().random_range(content.sync_ms.clone());
                (content.unsynced.len(), Duration::from_millis(pause))
            };
            if count == 0 {
                self.0.written.notified().await;
                continue;
            }
            sleep(pause).await;
            for _ in 0..count {
                let mut content = self.0.state.lock();
                let Some((write, done)) = content.unsynced.pop_front() else { break };
                content.durable.apply(&write);
                drop(content);
                if let Some(done) = done {
                    done();
                }
            }
        }
    }

    fn write(&self, write: Write, done: OnDurable) {
        let mut content = self.0.state.lock();
        content.visible.apply(&write);
        content.unsynced.push_back((write, done));
        drop(content);
        self.0.written.notify_one();
    }

    async fn write_durably(&self, write: Write) -> io::Result<()> {
        let (sender, durable) = oneshot::channel();
        let done = Box::new(move || {
            // The receiver is dropped when the node is stopping.
            let _ = sender.send(());
        });
        self.write(write, Some(done));
        durable.await.map_err(|_| io::Error::other("the disk has stopped"))
    }

    fn read<T>(&self, read: impl FnOnce(&Files) -> T) -> T {
        read(&self.0.state.lock().visible)
    }

    pub(crate) fn boots(&self) -> u64 {
        self.0.state.lock().boots
    }

    pub(crate) fn id(&self) -> [u8; 16] {
        self.0.id
    }

    pub(crate) fn current_snapshot(&self) -> Option<BuiltSnapshot> {
        self.read(|files| files.snapshot.clone()).map(Image::into_built_snapshot)
    }

    /// Saves a copy of the state as the newest snapshot.
    pub(crate) async fn save(&self, copy: StateCopy) -> io::Result<BuiltSnapshot> {
        let StateCopy { meta, machine, layer } = copy;
        // The in-memory layer of changes holds all records, because a simulated disk has no table of records below it.
        let records = layer.writes().into_iter();
        let records = records.filter_map(|(key, value)| Some((key, value?.to_vec()))).collect();
        let image = Image(Arc::new(ImageData { meta, machine: machine.encode(), records }));
        self.write_durably(Write::Snapshot(image.clone())).await?;
        Ok(image.into_built_snapshot())
    }

    /// Loads the state from a snapshot and makes it this disk's current snapshot. Also returns whether it already was.
    pub(crate) async fn load_snapshot(
        &self,
        meta: &SnapshotMeta,
        snapshot: DiskSnapshot,
    ) -> io::Result<(ReplicatedState, bool)> {
        let DiskSnapshot::Simulated(image) = snapshot else {
            return Err(io::Error::other("the snapshot belongs to a different kind of disk"));
        };
        let (machine, _) = Snapshot::decode(&image.0.machine).map_err(io::Error::other)?.restore();
        if machine.level() > max_supported_level() {
            return Err(io::Error::other("the snapshot has a newer feature level"));
        }
        let current = self.read(|files| files.snapshot.clone());
        let was_current = current.is_some_and(|current| Arc::ptr_eq(&current.0, &image.0));
        if !was_current {
            self.write_durably(Write::Snapshot(image.clone())).await?;
        }
        let mut records = OverlayRecords::default();
        for (key, value) in &image.0.records {
            records.set(key.clone(), Some(value[..].into()));
        }
        let members = meta.last_membership.clone();
        Ok((ReplicatedState { machine, records, applied: meta.last_log_id, members }, was_current))
    }

    /// Reassembles a snapshot that a peer sends.
    pub(crate) async fn receive(
        self,
        meta: Vec<u8>,
        header: SnapshotHeader,
        mut parts: mpsc::Receiver<SnapshotPart>,
    ) -> Result<DiskSnapshot, String> {
        let meta = codec::decode_snapshot_meta(&meta)?;
        let (mut machine, mut records) = (Vec::new(), Vec::new());
        let mut hash = crc32fast::Hasher::new();
        loop {
            match parts.recv().await {
                Some(SnapshotPart::Chunk(bytes)) => {
                    hash.update(&bytes);
                    if (machine.len() as u64) < header.machine_bytes {
                        machine.extend_from_slice(&bytes);
                        continue;
                    }
                    let mut rest = &bytes[..];
                    let next = |rest: &mut &[u8]| snapshot_format::read_record(rest);
                    while let Some(record) = next(&mut rest).map_err(|error| error.to_string())? {
                        records.push(record);
                    }
                }
                Some(SnapshotPart::End { crc, records: count }) => {
                    let is_intact = crc == hash.finalize() && count == records.len() as u64;
                    let image = Image(Arc::new(ImageData { meta, machine, records }));
                    return if is_intact {
                        Ok(DiskSnapshot::Simulated(image))
                    } else {
                        Err("the snapshot's checksum or record count does not match".to_owned())
                    };
                }
                None => return Err("the snapshot transfer was interrupted".to_owned()),
            }
        }
    }
}

impl Image {
    fn into_built_snapshot(self) -> BuiltSnapshot {
        OpenraftSnapshot { meta: self.0.meta.clone(), snapshot: DiskSnapshot::Simulated(self) }
    }

    /// Starts streaming the snapshot for a peer.
    pub(crate) fn outgoing(&self) -> OutgoingSnapshot {
        let ImageData { meta, machine, records } = &*self.0;
        let header = SnapshotHeader {
            generation: 0,
            from: meta.last_log_id.map_or(0, |last| last.index),
            machine_bytes: machine.len() as u64,
            changes: 0,
        };
        let mut chunks: Vec<Vec<u8>> = machine.chunks(CHUNK_BYTES).map(<[u8]>::to_vec).collect();
        chunks.extend(records.chunks(CHUNKS_BUFFERED_MAX).map(push_all));
        let mut hash = crc32fast::Hasher::new();
        chunks.iter().for_each(|chunk| hash.update(chunk));
        let end = SnapshotPart::End { crc: hash.finalize(), records: records.len() as u64 };
        let (to, parts) = mpsc::channel(CHUNKS_BUFFERED_MAX);
        tokio::spawn(async move {
            for part in chunks.into_iter().map(SnapshotPart::Chunk).chain([end]) {
                // Stop if the receiver was dropped.
                if to.send(Ok(part)).await.is_err() {
                    return;
                }
            }
        });
        OutgoingSnapshot { header, parts }
    }
}

fn push_all(records: &[(Vec<u8>, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (key, value) in records {
        snapshot_format::push_record(&mut bytes, key, value);
    }
    bytes
}
