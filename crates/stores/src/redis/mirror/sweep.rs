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

impl Mirror {
    /// Writes every entity and removes orphaned keys. Concurrent changes are written between chunks.
    pub(super) async fn project_all(
        &self,
        writer: &MirrorWriter<'_>,
        delivered: &watch::Receiver<u64>,
    ) -> Result<(), MirrorStop> {
        let index = *delivered.borrow();
        self.metrics.projections.fetch_add(1, Ordering::Relaxed);
        let mut rooms: Option<RoomId> = None;
        self.write_chunks(writer, |machine, _| {
            let chunk: Vec<_> = machine.rooms_after(rooms).take(READ_BATCH / 4).collect();
            rooms = chunk.last().copied().or(rooms);
            chunk
                .into_iter()
                .flat_map(|id| [MirrorEntity::Room(id), MirrorEntity::Seats(id)])
                .collect()
        })
        .await?;
        let mut players: Option<PlayerId> = None;
        self.write_chunks(writer, |machine, _| {
            let chunk: Vec<_> = machine.players_after(players).take(READ_BATCH).collect();
            players = chunk.last().copied().or(players);
            chunk.into_iter().map(MirrorEntity::Player).collect()
        })
        .await?;
        let mut queued: Option<PlayerId> = None;
        self.write_chunks(writer, |machine, _| {
            let chunk: Vec<_> = machine.queued_after(queued).take(READ_BATCH).collect();
            queued = chunk.last().copied().or(queued);
            chunk.into_iter().map(MirrorEntity::Ticket).collect()
        })
        .await?;
        let mut logged_in: Option<PlayerId> = None;
        self.write_chunks(writer, |machine, records| {
            let chunk = machine.logged_in_after(records, logged_in, READ_BATCH / 4);
            logged_in = chunk.last().copied().or(logged_in);
            chunk.into_iter().map(MirrorEntity::Logins).collect()
        })
        .await?;
        self.remove_orphans(writer).await?;
        let is_queued =
            |player| self.cluster.read(|machine, _| machine.tickets_of(player).count() > 0);
        let now = || self.cluster.read(|_, _| ()).index;
        writer.clean_queue(now, |player| is_queued(player).value).await?;
        self.check_leadership(writer)?;
        writer.advance(index).await
    }

    /// Writes the entities of successive chunks of the state, until a chunk is empty.
    async fn write_chunks(
        &self,
        writer: &MirrorWriter<'_>,
        mut next_chunk: impl FnMut(&Machine, &dyn Records) -> BTreeSet<MirrorEntity>,
    ) -> Result<(), MirrorStop> {
        loop {
            self.check_leadership(writer)?;
            let entities = self.cluster.read(&mut next_chunk).value;
            if entities.is_empty() {
                return Ok(());
            }
            self.write(writer, &entities).await?;
            let dirty = self.dirty.take();
            if dirty.missed {
                return Err(MirrorStop::OutOfSync);
            }
            self.write(writer, &dirty.entities).await?;
        }
    }

    /// Checks that this node is still the leader in the writer's term. The process may have been paused.
    fn check_leadership(&self, writer: &MirrorWriter<'_>) -> Result<(), MirrorStop> {
        let status = self.cluster.status();
        if status.is_leader && status.term == writer.term {
            Ok(())
        } else {
            Err(MirrorStop::Deposed)
        }
    }

    async fn remove_orphans(&self, writer: &MirrorWriter<'_>) -> Result<(), MirrorStop> {
        let prefix = self.redis.prefix();
        for pattern in keys::mirror_patterns(prefix) {
            let mut page = None;
            loop {
                let found = self.redis.scan(Operation::Mirror, &pattern, page).await;
                let (keys, next) = found.map_err(MirrorStop::Redis)?;
                self.check_leadership(writer)?;
                let orphans = self.cluster.read(|machine, records| {
                    let mut orphans = keys;
                    orphans.retain(|key| !has_entity(machine, records, &self.names, key));
                    orphans
                });
                let removed = writer.remove(orphans.index, orphans.value).await?;
                if removed > 0 {
                    info!(keys = removed, "removed orphaned Redis keys");
                    self.metrics.orphans.fetch_add(removed, Ordering::Relaxed);
                }
                page = next;
                if page.is_none() {
                    break;
                }
            }
        }
        Ok(())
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
