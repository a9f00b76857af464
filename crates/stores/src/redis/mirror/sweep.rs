//! Full projection of the state, in chunks: writes every entity, then removes orphaned keys.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use serverv2_machine::{Machine, PlayerId, Records, RoomId};
use tokio::sync::watch;
use tracing::info;

use super::dirty::MirrorEntity;
use super::project::{self, MirrorNames, MirrorWrite};
use super::writer::MirrorWriter;
use super::{Mirror, MirrorStop, READ_BATCH};
use crate::redis::Operation;
use crate::redis::keys::{self, MirrorKey};

/// One full projection.
struct Projection<'a> {
    mirror: &'a Mirror,
    writer: &'a MirrorWriter<'a>,
    delivered: &'a watch::Receiver<u64>,
    /// Whether the mirror was complete at the start, so that its index can advance meanwhile.
    is_sweep: bool,
}

impl Mirror {
    /// Writes every entity and removes orphaned keys. Concurrent changes are written between chunks.
    pub(super) async fn project_all(
        &self,
        writer: &MirrorWriter<'_>,
        delivered: &watch::Receiver<u64>,
        is_sweep: bool,
    ) -> Result<(), MirrorStop> {
        self.metrics.projections.fetch_add(1, Ordering::Relaxed);
        let projection = Projection { mirror: self, writer, delivered, is_sweep };
        projection.run().await?;
        projection.check_leadership()?;
        self.write_dirty(writer, delivered).await
    }
}

impl Projection<'_> {
    /// Logins come last, because they far outnumber the other entities.
    async fn run(&self) -> Result<(), MirrorStop> {
        let Self { mirror, writer, .. } = self;
        let [live_patterns @ .., login_pattern] = keys::mirror_patterns(mirror.redis.prefix());
        let mut rooms: Option<RoomId> = None;
        self.write_chunks(|machine, _| {
            let chunk: Vec<_> = machine.rooms_after(rooms).take(READ_BATCH / 4).collect();
            rooms = chunk.last().copied().or(rooms);
            chunk
                .into_iter()
                .flat_map(|id| [MirrorEntity::Room(id), MirrorEntity::Seats(id)])
                .collect()
        })
        .await?;
        let mut players: Option<PlayerId> = None;
        self.write_chunks(|machine, _| {
            let chunk: Vec<_> = machine.players_after(players).take(READ_BATCH).collect();
            players = chunk.last().copied().or(players);
            chunk.into_iter().map(MirrorEntity::Player).collect()
        })
        .await?;
        let mut queued: Option<PlayerId> = None;
        self.write_chunks(|machine, _| {
            let chunk: Vec<_> = machine.queued_after(queued).take(READ_BATCH).collect();
            queued = chunk.last().copied().or(queued);
            chunk.into_iter().map(MirrorEntity::Ticket).collect()
        })
        .await?;
        for pattern in live_patterns {
            self.remove_orphans(&pattern).await?;
        }
        let is_queued =
            |player| mirror.cluster.read(|machine, _| machine.tickets_of(player).count() > 0);
        let now = || mirror.cluster.read(|_, _| ()).index;
        writer.clean_queue(now, |player| is_queued(player).value).await?;
        let mut logged_in: Option<PlayerId> = None;
        self.write_chunks(|machine, records| {
            let chunk = machine.logged_in_after(records, logged_in, READ_BATCH / 4);
            logged_in = chunk.last().copied().or(logged_in);
            chunk.into_iter().map(MirrorEntity::Logins).collect()
        })
        .await?;
        self.remove_orphans(&login_pattern).await
    }

    /// Writes the entities of successive chunks of the state, until a chunk is empty.
    async fn write_chunks(
        &self,
        mut next_chunk: impl FnMut(&Machine, &dyn Records) -> BTreeSet<MirrorEntity>,
    ) -> Result<(), MirrorStop> {
        loop {
            self.check_leadership()?;
            let entities = self.mirror.cluster.read(&mut next_chunk).value;
            if entities.is_empty() {
                return Ok(());
            }
            self.mirror.write(self.writer, &entities).await?;
            self.write_changes().await?;
        }
    }

    /// Writes what has changed since the last chunk.
    async fn write_changes(&self) -> Result<(), MirrorStop> {
        if self.is_sweep {
            return self.mirror.write_dirty(self.writer, self.delivered).await;
        }
        let dirty = self.mirror.dirty.take();
        if dirty.missed {
            return Err(MirrorStop::OutOfSync);
        }
        self.mirror.write(self.writer, &dirty.entities).await
    }

    /// Checks that this node is still the leader in the writer's term. The process may have been paused.
    fn check_leadership(&self) -> Result<(), MirrorStop> {
        let status = self.mirror.cluster.status();
        if status.is_leader && status.term == self.writer.term {
            Ok(())
        } else {
            Err(MirrorStop::Deposed)
        }
    }

    async fn remove_orphans(&self, pattern: &str) -> Result<(), MirrorStop> {
        let Mirror { redis, cluster, names, metrics, .. } = self.mirror;
        let mut page = None;
        loop {
            let found = redis.scan(Operation::Mirror, pattern, page).await;
            let (keys, next) = found.map_err(MirrorStop::Redis)?;
            self.check_leadership()?;
            let orphans = cluster.read(|machine, records| {
                let mut orphans = keys;
                orphans.retain(|key| !has_entity(machine, records, names, key));
                orphans
            });
            let removed = self.writer.remove(orphans.index, orphans.value).await?;
            if removed > 0 {
                info!(keys = removed, "removed orphaned Redis keys");
                metrics.orphans.fetch_add(removed, Ordering::Relaxed);
            }
            page = next;
            if page.is_none() {
                return Ok(());
            }
            self.write_changes().await?;
        }
    }
}

fn has_entity(machine: &Machine, records: &dyn Records, names: &MirrorNames, key: &str) -> bool {
    match keys::parse_mirror_key(&names.prefix, key) {
        MirrorKey::Room(id) => machine.room(id).is_some(),
        MirrorKey::Connection(id) => {
            let mut writes = Vec::new();
            project::project(machine, records, names, MirrorEntity::Player(id), &mut writes);
            writes.iter().any(|write| matches!(write, MirrorWrite::Hash { .. }))
        }
        MirrorKey::Queued(id) => machine.tickets_of(id).next().is_some(),
        MirrorKey::NewestLogin(id) => machine.logins_of(records, id).next().is_some(),
        MirrorKey::Login(id, name) => project::mirrored_logins(machine, records, id)
            .any(|login| login.family.to_string() == name),
        MirrorKey::Invalid => false,
    }
}
