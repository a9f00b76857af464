//! openraft's state machine implementation: applies entries, and builds and installs snapshots.
//!
//! The state machine is in memory and owned by the applier. The durable data is the Raft log, the newest snapshot, and
//! the records as of that snapshot ([`crate::state::records`]). A restart installs the snapshot and replays the log
//! from there.
//!
//! To build a snapshot, a blocking pool thread clones the state machine between two entries (its maps are shared, not
//! copied), and freezes the *layer*, which holds the records' changes since the last snapshot. Another then
//! writes both to one file and merges the layer into the *base*, the table of records on disk, while the applier
//! continues. openraft purges the log only afterwards, so the log always contains everything that the base lacks.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Instant;

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot as OpenraftSnapshot};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::RwLockWriteGuard;
use serverv2_machine::Snapshot;
use serverv2_storage::{RecordBase, SnapshotFile, StorageError};

use super::snapshot_format::{self, OpenSnapshot, SnapshotHeader, undecodable, unreadable};
use super::stores::Stores;
use super::{Disk, DiskSnapshot};
use crate::state::applier::{ApplierHandle, ApplierWork, EntryToApply};
use crate::state::records::{self, Layer, OverlayRecords, RecordWrite};
use crate::state::{ReplicatedState, SharedState};
use crate::types::codec;
use crate::types::versions::max_supported_level;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// Maximum number of entries sent to the applier at once.
const APPLY_ENTRIES_MAX: usize = 256;

pub(crate) type BuiltSnapshot = openraft::alias::SnapshotOf<TypeConfig, DiskSnapshot>;

/// The state machine that openraft owns.
pub(crate) struct StateMachine {
    shared_state: SharedState,
    applier: ApplierHandle,
    disk: Disk,
}

/// Builds one snapshot from a copy of the state.
pub(crate) struct SnapshotBuilder {
    copy: Option<StateCopy>,
    shared_state: SharedState,
    target: SnapshotTarget,
}

/// The storage to which a snapshot is written.
enum SnapshotTarget {
    /// A data directory, with the base records at the time of the copy.
    Dir(Arc<Stores>, RecordBase),
    #[cfg(feature = "simulation")]
    Simulated(super::simulated::Disk),
}

/// The state at one position, with the record changes that are not on disk yet.
pub(crate) struct StateCopy {
    pub(crate) meta: SnapshotMeta,
    pub(crate) machine: Snapshot,
    pub(crate) layer: Arc<Layer>,
}

impl StateCopy {
    /// Copies the state while no entry is being applied. Readers continue meanwhile.
    fn take(shared_state: &SharedState) -> Self {
        let mut state = shared_state.write();
        let layer = state.records.freeze();
        let state = RwLockWriteGuard::downgrade(state);
        let meta =
            SnapshotMeta { last_log_id: state.applied, last_membership: state.members.clone() };
        Self { meta, machine: Snapshot::without_records(&state.machine), layer }
    }
}

impl StateMachine {
    pub(crate) fn new(shared_state: SharedState, applier: ApplierHandle, disk: Disk) -> Self {
        Self { shared_state, applier, disk }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = DiskSnapshot;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.shared_state.applied(), self.shared_state.roster().members.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        loop {
            let mut chunk: Vec<EntryToApply> = Vec::new();
            while chunk.len() < APPLY_ENTRIES_MAX {
                match entries.try_next().await? {
                    Some(entry) => chunk.push(entry),
                    None => break,
                }
            }
            if chunk.is_empty() {
                return Ok(());
            }
            self.applier.run(ApplierWork::Apply(chunk)).await?;
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let shared_state = self.shared_state.clone();
        let (copy, target) = match &self.disk {
            Disk::Dir(stores) => {
                let copying = tokio::task::spawn_blocking(move || StateCopy::take(&shared_state));
                let target = SnapshotTarget::Dir(Arc::clone(stores), stores.records.active());
                (copying.await.ok(), target)
            }
            #[cfg(feature = "simulation")]
            Disk::Simulated(disk) => {
                (Some(StateCopy::take(&shared_state)), SnapshotTarget::Simulated(disk.clone()))
            }
        };
        SnapshotBuilder { copy, shared_state: self.shared_state.clone(), target }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: DiskSnapshot,
    ) -> Result<(), io::Error> {
        // Validate everything before replacing anything.
        let (state, was_current) = match &self.disk {
            Disk::Dir(stores) => {
                let file = snapshot.into_file()?;
                load_snapshot(stores, meta.clone(), file, self.shared_state.clone()).await?
            }
            #[cfg(feature = "simulation")]
            Disk::Simulated(disk) => disk.load_snapshot(meta, snapshot).await?,
        };
        self.applier.run(ApplierWork::Install(Box::new(state))).await?;
        if !was_current {
            tracing::info!(raft.index = position(meta), "installed a snapshot from a peer");
        }
        match &self.disk {
            Disk::Dir(stores) => {
                let task_stores = Arc::clone(stores);
                // The old generations of records have no readers any more.
                blocking(stores, move || Ok(task_stores.records.drop_inactive()?)).await
            }
            #[cfg(feature = "simulation")]
            Disk::Simulated(_) => Ok(()),
        }
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<BuiltSnapshot>, io::Error> {
        match &self.disk {
            Disk::Dir(stores) => stores.snapshots.current().map(built_snapshot).transpose(),
            #[cfg(feature = "simulation")]
            Disk::Simulated(disk) => Ok(disk.current_snapshot()),
        }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = DiskSnapshot;

    async fn build_snapshot(&mut self) -> Result<BuiltSnapshot, io::Error> {
        let copy = self
            .copy
            .take()
            .ok_or_else(|| io::Error::other("this builder has no state to write"))?;
        match &self.target {
            SnapshotTarget::Dir(stores, base) => {
                save(stores, base.clone(), self.shared_state.clone(), copy).await
            }
            #[cfg(feature = "simulation")]
            SnapshotTarget::Simulated(disk) => disk.save(copy).await,
        }
    }
}

/// Writes a snapshot, then advances the base records to it.
async fn save(
    stores: &Arc<Stores>,
    base: RecordBase,
    shared_state: SharedState,
    copy: StateCopy,
) -> Result<BuiltSnapshot, io::Error> {
    let task_stores = Arc::clone(stores);
    blocking(stores, move || {
        let started = Instant::now();
        let StateCopy { meta, machine, layer } = copy;
        let position = position(&meta);
        let changes = layer.writes();
        let encoded = machine.encode();
        let body = snapshot_format::encode(base.generation(), base.position(), &encoded, &changes);
        shared_state.write().records.machine_bytes = encoded.len();
        drop((machine, encoded));
        let bytes = body.len();
        let encoded_meta = codec::encode_snapshot_meta(&meta);
        let file = task_stores.snapshots.save(position, &encoded_meta, &body[..])?;
        drop(body);
        // This has no effect if a peer's snapshot was installed first, because that brought its own records.
        base.redo(position, records::changes(&changes))?;
        shared_state.write().records.drop_frozen(&layer);
        let changes = changes.len();
        drop(layer);
        base.compact()?;
        let ms = started.elapsed().as_millis();
        tracing::info!(raft.index = position, bytes, changes, ms, "saved a snapshot");
        built_snapshot(file)
    })
    .await
}

/// Loads a snapshot and its records, and makes it this node's current snapshot. Also returns whether it already was.
async fn load_snapshot(
    stores: &Arc<Stores>,
    meta: SnapshotMeta,
    file: SnapshotFile,
    shared_state: SharedState,
) -> Result<(ReplicatedState, bool), io::Error> {
    let task_stores = Arc::clone(stores);
    blocking(stores, move || {
        let (header, machine, changes) = OpenSnapshot::open(&file)
            .and_then(OpenSnapshot::read)
            .map_err(|error| unreadable(&file, &error))?;
        let (machine, _) = machine.restore();
        if machine.level() > max_supported_level() {
            return Err(undecodable(&file, &"it has a newer feature level").into());
        }
        let was_current =
            task_stores.snapshots.current().is_some_and(|current| current.is_same(&file));
        let base = if was_current {
            task_stores.records.active()
        } else {
            adopt(&task_stores, &meta, &file, &header, &changes)?
        };
        let read_failure = shared_state.read().records.read_failure();
        let records = OverlayRecords::with_base(base, read_failure);
        let members = meta.last_membership.clone();
        Ok((ReplicatedState { machine, records, applied: meta.last_log_id, members }, was_current))
    })
    .await
}

/// Makes an external snapshot this node's current one, and returns the records that came with it.
fn adopt(
    stores: &Stores,
    meta: &SnapshotMeta,
    file: &SnapshotFile,
    header: &SnapshotHeader,
    changes: &[RecordWrite],
) -> Result<RecordBase, io::Error> {
    if stores.snapshots.is_prepared(file) {
        stores.snapshots.publish(file, position(meta))?;
        return Ok(stores.records.switch_to(header.generation)?);
    }
    // This file was not received from a peer, so it must contain all of its records.
    let mut generation_writer = stores
        .records
        .begin_generation()?
        .ok_or_else(|| StorageError::Stopped("another snapshot is being received".into()))?;
    if header.from != 0 {
        return Err(file.damaged(&io::Error::other("its records are missing")).into());
    }
    for (key, value) in changes {
        if let Some(value) = value {
            generation_writer.put(key, value)?;
        }
    }
    let generation = generation_writer.generation();
    generation_writer.finish(position(meta))?;
    let mut machine = Vec::new();
    OpenSnapshot::open(file)?.machine().read_to_end(&mut machine)?;
    let body = snapshot_format::encode(generation, position(meta), &machine, &[]);
    let encoded_meta = codec::encode_snapshot_meta(meta);
    stores.snapshots.save(position(meta), &encoded_meta, &body[..])?;
    Ok(stores.records.switch_to(generation)?)
}

/// Returns the Raft log index of a snapshot.
pub(crate) fn position(meta: &SnapshotMeta) -> u64 {
    meta.last_log_id.map_or(0, |last| last.index)
}

fn built_snapshot(file: SnapshotFile) -> Result<BuiltSnapshot, io::Error> {
    let meta =
        codec::decode_snapshot_meta(file.meta()).map_err(|error| undecodable(&file, &error))?;
    Ok(OpenraftSnapshot { meta, snapshot: DiskSnapshot::File(file) })
}

/// Runs a closure on the blocking pool. A storage error is also recorded in its original form.
async fn blocking<T: Send + 'static>(
    stores: &Arc<Stores>,
    work: impl FnOnce() -> Result<T, io::Error> + Send + 'static,
) -> Result<T, io::Error> {
    let done = tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?;
    done.map_err(|error| match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(error) => stores.record_error(StorageError::clone(error)),
        None => error,
    })
}
