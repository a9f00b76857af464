//! Gets a replica going again, while its room is away from its worker.
//!
//! An owner rebuilds the battle. If it cannot run the rules, it hands the battle to another node, or retries if there is
//! none. Any other node asks the owner for what it lacks, and runs the rules itself only if that does not arrive. The
//! clocks are stopped meanwhile.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::limits::OUTAGE_MAX_MS;
use serverv2_machine::{FailBattle, LogTime, Machine, NodeId, PackRef, RoomId, SuspendBattle};
use serverv2_raft::log_limited;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tracing::error;

use super::exchange::Exchange;
use super::rebuild::{RebuildError, RebuildQueue, Source};
use super::stall::stalled_since;
use crate::engine::owned::{NodeTrouble, TranscriptKey};
use crate::engines::Engines;
use crate::host::background::ReplayInProgress;
use crate::host::mailbox::{Mailbox, Replayed};
use crate::host::repair::{ReplicaErrorCounts, count};
use crate::host::room::HostedRoom;
use crate::host::work::RoomWork;
use crate::host::worker::{Worker, propose};
use crate::replica::Replica;

/// Time that a recovery may take before the clocks are stopped for it.
const PAUSE_AFTER: Duration = Duration::from_millis(150);

/// The delay between a node's tries at one step. It doubles with each failure, up to the maximum.
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// Number of failures after which a node stops trying for a battle that has ended.
const ENDED_FAILURES_MAX: u32 = 4;

/// Number of failures at one step after which a difference from its fingerprint counts as final.
const DIFFERENCES_MAX: u32 = 3;

/// Longest wait for a busy owner to run a forfeit. Unlike a step, that is committed before it has a transcript.
const FORFEIT_WAIT_MAX: Duration = Duration::from_secs(30);

/// The reason why a replica cannot go on.
pub(super) enum Setback {
    /// The rules' state is in no process on this node, or there is no replica yet.
    NoRules,
    /// The next input needs this transcript.
    NoTranscript(TranscriptKey),
    Trouble(NodeTrouble),
}

/// A room according to the replicated state.
#[derive(Clone, Copy)]
struct Standing {
    owner: NodeId,
    is_live: bool,
    is_suspended: bool,
    last: u32,

    /// The time since which owners keep failing at the next step of a live battle.
    stalled_since: Option<LogTime>,
}

struct Recovery {
    id: RoomId,
    exchange: Arc<Exchange>,
    engines: Engines,
    mailbox: Arc<Mailbox>,
    rebuilds: Arc<RebuildQueue>,
    errors: Arc<ReplicaErrorCounts>,
    room: Option<HostedRoom>,
    /// Number of the last input whose messages no local socket needs.
    until: u32,
    failures: u32,
    began: Instant,
}

impl Worker {
    /// Opens a room or handles its setback in the background, and then continues its work.
    pub(in crate::host) fn recover_in_background(&mut self, id: RoomId, work: RoomWork) {
        let mut room = self.rooms.remove(&id);
        let setback =
            room.as_mut().and_then(|it| it.owned.setback.take()).unwrap_or(Setback::NoRules);
        let history = || work.history().last().map_or(0, |it| it.number);
        let mut recovery = Recovery {
            id,
            exchange: self.exchange.clone(),
            engines: self.engines.clone(),
            mailbox: self.mailbox.clone(),
            rebuilds: self.rebuilds.clone(),
            errors: self.errors.clone(),
            until: room.as_ref().map_or_else(history, |it| it.replica.last_published()),
            failures: room.as_ref().map_or(0, |it| it.owned.failures),
            room,
            began: Instant::now(),
        };
        let (pause, finished) = oneshot::channel();
        self.runtime.spawn(stop_clocks(self.exchange.clone(), id, finished));
        self.replaying.insert(id, ReplayInProgress::pausing(pause));
        self.mailbox.hold(id);
        let consumed = recovery.room.as_ref().map_or(0, |it| it.replica.last_input());
        self.runtime.spawn(async move {
            let (recovered, mut work) = (recovery.run(setback).await, work);
            if consumed > recovery.until
                && let Some(source) = Source::read(&recovery.exchange.cluster, id, consumed)
            {
                std::mem::replace(&mut work.inputs, source.inputs)
                    .into_iter()
                    .for_each(|later| work.input(later));
            }
            let Recovery { mut room, mailbox, failures, .. } = recovery;
            room.iter_mut()
                .for_each(|room| (room.owned.failures, room.proposed) = (failures, None));
            // The room has read its owner since this was written.
            work.coordinator = None;
            mailbox.return_replayed(Replayed { id, room: recovered.map(|()| room), work });
        });
    }
}

/// Suspends a battle if its recovery takes long on its owner.
async fn stop_clocks(exchange: Arc<Exchange>, room: RoomId, mut finished: oneshot::Receiver<()>) {
    let cluster = &exchange.cluster;
    while timeout(PAUSE_AFTER, &mut finished).await.is_err() {
        let state = cluster.read(|machine, _| {
            let room = machine
                .room(room)
                .filter(|it| it.is_live() && !it.setup.clocks.is_correspondence())?;
            Some((room.coordinator, room.has_started() && !room.is_suspended()))
        });
        match state.value {
            Some((_, false)) => {}
            Some((owner, true)) if owner == cluster.node() => {
                if cluster.propose(SuspendBattle::new(room, false), None).await.is_ok() {
                    _ = exchange.while_owned_by((room, owner), &mut finished).await;
                }
                if finished.is_terminated() {
                    return;
                }
            }
            _ => return,
        }
    }
}

impl Recovery {
    /// Tries until the replica can go on or the battle is over. An error aborts the battle.
    async fn run(&mut self, setback: Setback) -> Result<(), String> {
        let (mut missing, mut failure, mut trusts_checkpoint) = (None, None, true);
        match setback {
            Setback::NoRules => {}
            Setback::NoTranscript(key) => missing = Some(key),
            Setback::Trouble(NodeTrouble::NoProcess(why)) => failure = Some(why),
            Setback::Trouble(NodeTrouble::Diverged(why)) => {
                report_difference(&self.errors, self.id, &why);
                (trusts_checkpoint, self.failures) = (false, self.failures + 1);
            }
        }
        while let Some(standing) =
            self.standing().filter(|it| it.is_live || self.failures < ENDED_FAILURES_MAX)
        {
            let is_owner = standing.owner == self.exchange.cluster.node();
            self.room.iter_mut().for_each(|room| room.coordinator = standing.owner);
            if !(is_owner && standing.is_live)
                && missing.is_none()
                && self.room.as_ref().is_some_and(|it| it.replica.is_sound())
            {
                return Ok(());
            }
            if let Some(why) = failure.take() {
                self.back_off(standing, &why).await;
                continue;
            }
            if !is_owner {
                let (exchange, owned_by) = (self.exchange.clone(), (self.id, standing.owner));
                match exchange.while_owned_by(owned_by, self.ask_owner(standing, missing)).await {
                    Some(true) => return Ok(()),
                    Some(false) => {}
                    None => continue,
                }
            }
            let is_final = !trusts_checkpoint
                && self.failures >= DIFFERENCES_MAX
                && self.room.as_ref().is_some_and(|it| it.replica.has_diverged());
            let rebuilt = match is_final && is_owner {
                true => Ok(true),
                false => self.run_rules_here(standing, trusts_checkpoint).await,
            };
            match (rebuilt, &mut self.room) {
                (Ok(is_given_up), Some(room)) => {
                    (room.owned.runs_until, room.owned.is_given_up) = (standing.last, is_given_up);
                    if is_given_up {
                        count(&self.errors.given_up);
                    }
                    return Ok(());
                }
                (Ok(_), None) => return Ok(()),
                (Err(RebuildError::Invalid(why)), _) => return Err(why),
                (Err(RebuildError::NoProcess(why)), _) => failure = Some(why),
                (Err(RebuildError::Diverged(replica)), _) => {
                    failure = Some(replica.error().unwrap_or_default().to_owned());
                }
            }
        }
        self.room.iter_mut().for_each(|room| room.replica.mark_broken());
        Ok(())
    }

    fn standing(&self) -> Option<Standing> {
        let now = self.exchange.cluster.log_time();
        let read = self.exchange.cluster.read(|machine, _| {
            let room = machine.room(self.id)?;
            Some(Standing {
                owner: room.coordinator,
                is_live: room.is_live(),
                is_suspended: room.is_suspended(),
                last: room.last_number(),
                stalled_since: stalled_since(room.inputs, now)
                    .filter(|_| !room.setup.clocks.is_correspondence()),
            })
        });
        read.value
    }

    fn pack(&self) -> Option<PackRef> {
        let pack = |machine: &Machine| Some(machine.room(self.id)?.setup.pack.clone());
        self.exchange.cluster.read(|machine, _| pack(machine)).value
    }

    /// Waits before the next try, and then hands the battle to another node if this one owns it.
    async fn back_off(&mut self, standing: Standing, why: &str) {
        let (cluster, room) = (&self.exchange.cluster, self.id);
        log_limited!(warn, ""; room.id = %room, why, "this node cannot run a battle's rules now");
        count(&self.errors.stalled);
        let delay = BACKOFF.saturating_mul(2_u32.saturating_pow(self.failures)).min(BACKOFF_MAX);
        self.failures += 1;
        // The first failure is not waited out. After that, the battle may come straight back.
        let has_moved = self.failures > 1
            && self.exchange.while_owned_by((room, standing.owner), sleep(delay)).await.is_none();
        if standing.owner == cluster.node() && standing.is_live && !has_moved {
            let stalled_ms = standing.stalled_since.map_or(0, |at| cluster.log_time().ms_since(at));
            let command = if stalled_ms >= OUTAGE_MAX_MS && delay == BACKOFF_MAX {
                count(&self.errors.given_up);
                let why =
                    format!("no node could run the next step for {} s: {why}", stalled_ms / 1000);
                FailBattle { room, after: self.standing().map_or(0, |it| it.last), why: why.into() }
                    .into()
            } else {
                SuspendBattle::new(room, true).into()
            };
            propose(cluster.clone(), command).await;
        }
    }

    /// Returns whether the owner has sent a transcript. A replay here would only add to the load that delays it.
    async fn fetch(&mut self, owner: NodeId, key: TranscriptKey) -> bool {
        loop {
            let is_unwritten = matches!(key, TranscriptKey::Forfeit(_))
                && self.standing().is_some_and(|it| it.is_live)
                && self.began.elapsed() < FORFEIT_WAIT_MAX;
            let has_arrived = self.exchange.fetch(owner, self.id, key).await;
            if has_arrived || !is_unwritten {
                return has_arrived;
            }
        }
    }

    /// Returns whether the owner has sent what the replica needs.
    async fn ask_owner(&mut self, standing: Standing, missing: Option<TranscriptKey>) -> bool {
        // A transcript that is missed twice in a row cannot be used.
        if let Some(key) = missing
            && self.fetch(standing.owner, key).await
            && self.room.as_mut().is_some_and(|it| it.owned.fetched.replace(key) != Some(key))
        {
            return true;
        }
        // With a copy, attached sockets would get the state instead of the messages, so a replay is tried first.
        if self.room.is_some() && self.failures == 0 || !standing.is_live || standing.last == 0 {
            return false;
        }
        let description = loop {
            match self.exchange.describe(self.id, true).await {
                Some(description) => break description,
                // The owner is rebuilding the battle, and no step can happen before it has finished.
                None if standing.is_suspended
                    && self.standing().is_some_and(|it| it.is_live && it.is_suspended) =>
                {
                    sleep(BACKOFF).await;
                }
                None => return false,
            }
        };
        let copy = description.into_replica(&self.exchange.cluster, &self.engines, self.id).await;
        let copy = copy.filter(|it| self.room.is_none() || it.last_input() > self.until);
        copy.map(|replica| self.install(replica, standing)).is_some()
    }

    /// Gets the battle's state into a rules process on this node. Returns whether the battle has to fail instead.
    async fn run_rules_here(
        &mut self,
        standing: Standing,
        mut trusts_checkpoint: bool,
    ) -> Result<bool, RebuildError> {
        let panicked = || RebuildError::Invalid("the engine panicked".to_owned());
        let gone = || RebuildError::NoProcess("the room is gone".to_owned());
        let pack = self.pack().ok_or_else(gone)?;
        let key = (self.id, &pack);
        if let Some(mut room) =
            self.room.take_if(|it| it.replica.is_sound() && it.replica.has_rules())
        {
            let restart = move || {
                room.replica.owned_mut().into_iter().for_each(|it| it.restart_rules());
                room
            };
            let room = self
                .room
                .insert(self.rebuilds.run(&self.mailbox, key, restart).await.ok_or_else(panicked)?);
            let Some(trouble) = room.replica.trouble().cloned() else { return Ok(false) };
            room.replica.drop_rules();
            match trouble {
                NodeTrouble::NoProcess(why) => return Err(RebuildError::NoProcess(why)),
                NodeTrouble::Diverged(why) => report_difference(&self.errors, self.id, &why),
            }
            trusts_checkpoint = false;
        }
        let (id, until, cluster, engines, errors) = (
            self.id,
            self.until,
            self.exchange.cluster.clone(),
            self.engines.clone(),
            self.errors.clone(),
        );
        let rebuild = move || {
            let source = Source::read(&cluster, id, until).ok_or_else(gone)?;
            source.rebuild(&engines, trusts_checkpoint, |it| {
                report_difference(&errors, id, it.error().unwrap_or_default());
            })
        };
        let is_owner = standing.owner == self.exchange.cluster.node();
        let (replica, is_given_up) =
            match self.rebuilds.run(&self.mailbox, key, rebuild).await.ok_or_else(panicked)? {
                Err(RebuildError::Diverged(replica)) if is_owner && replica.has_diverged() => {
                    (*replica, true)
                }
                rebuilt => (rebuilt?, false),
            };
        self.install(replica, standing);
        Ok(is_given_up)
    }

    fn install(&mut self, replica: Replica, standing: Standing) {
        match &mut self.room {
            Some(room) => room.replace_replica(replica, self.exchange.cluster.log_time()),
            None => self.room = Some(HostedRoom::new(replica, standing.owner)),
        }
    }
}

fn report_difference(errors: &ReplicaErrorCounts, id: RoomId, fault: &str) {
    count(&errors.differed);
    count(&errors.rebuilt);
    error!(room.id = %id, fault, "a replica differs from what the players saw");
}
