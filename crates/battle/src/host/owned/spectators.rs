//! Feeds a battle's inputs to a replica that serves only spectators, with the owner's transcripts if it has an owner.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serverv2_base::system::random::wall_ms;
use serverv2_machine::{LogTime, NodeId, NumberedInput, RoomId, WallTime};
use serverv2_platform::shares;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::ended::EndedBattle;
use super::exchange::{Description, Exchange, Message, OWNER_TIMEOUT, SPECTATOR_LEASE};
use super::rebuild::{RebuildError, Source};
use crate::engine::Viewer;
use crate::engines::Engines;
use crate::host::BattleHost;
use crate::replica::Replica;

/// Number of successive rebuilds that may fail before the spectators are sent away, and the delay between them.
const FAILURES_MAX: u32 = 30;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A spectators' replica with the inputs that it has yet to take. No method waits for another node.
pub struct SpectatorFeed {
    /// The replica. It is replaced in a rebuild, and its observer stays.
    pub replica: Replica,
    exchange: Arc<Exchange>,
    engines: Engines,
    /// Has all inputs so far, because the room may be gone before the delay has passed. Their results are shared with it.
    source: Source,
    delay_ms: u64,
    /// The owner that was last asked for the spectators' view, and when.
    lease: Option<(NodeId, Instant)>,
    /// The owner's copy, from which a feed without a delay starts.
    copy: Option<oneshot::Receiver<Option<Description>>>,
    /// The time since which the next input's transcript is missing.
    missing_since: Option<Instant>,
    failures: u32,
    retry_at: Instant,
}

impl BattleHost {
    /// Opens a feed that shows a battle with this delay. It may have to load the rules. There is none for scripted rules
    /// while this node has no memory for further views.
    pub fn spectate(
        &self,
        room: RoomId,
        delay_ms: u64,
        ended: Option<&EndedBattle>,
    ) -> Option<SpectatorFeed> {
        let source =
            Source::read(&self.cluster, room, u32::MAX).or_else(|| Some(ended?.source.clone()));
        let (mut source, now) = (source?, self.cluster.log_time());
        if source.setup.pack.is_scripted() && shares::VIEWS.is_exceeded() {
            return None;
        }
        let due = source.inputs.partition_point(|it| now.ms_since(it.at) >= delay_ms);
        source.checkpoint.take_if(|it| it.after as usize > due);
        let asks_owner = delay_ms == 0 && ended.is_none() && self.exchange.owner_of(room).is_some();
        let mut feed = SpectatorFeed {
            replica: source
                .open(&self.engines, source.checkpoint.as_ref().filter(|_| !asks_owner))
                .ok()?,
            exchange: self.exchange.clone(),
            engines: self.engines.clone(),
            source,
            delay_ms,
            lease: None,
            copy: None,
            missing_since: None,
            failures: 0,
            retry_at: Instant::now(),
        };
        feed.renew_lease();
        if asks_owner {
            let (exchange, (sender, copy)) = (self.exchange.clone(), oneshot::channel());
            self.runtime.spawn(async move { _ = sender.send(exchange.describe(room, true).await) });
            feed.copy = Some(copy);
        }
        let longest = &mut self.exchange.transcripts.lock().spectator_delay;
        *longest = Duration::from_millis(delay_ms).max(*longest);
        Some(feed)
    }
}

impl SpectatorFeed {
    /// Reads the battle's new inputs. Returns `false` if the room is gone.
    pub fn poll(&mut self) -> bool {
        self.renew_lease();
        let Source { room, inputs, .. } = &mut self.source;
        let read = self.exchange.cluster.read(|machine, _| {
            machine
                .room(*room)
                .map(|room| inputs.extend(room.inputs.iter().skip(inputs.len()).cloned()))
        });
        read.value.is_some()
    }

    fn renew_lease(&mut self) {
        let Some(owner) = self.exchange.owner_of(self.source.room) else { return };
        if self.lease.is_none_or(|(asked, at)| asked != owner || at.elapsed() > SPECTATOR_LEASE / 3)
        {
            self.exchange.spectate(owner, self.source.room);
            self.lease = Some((owner, Instant::now()));
        }
    }

    fn next_input(&self) -> Option<&NumberedInput> {
        self.source.inputs.get(self.replica.last_published() as usize)
    }

    /// Whether the replica has taken every input that has been read.
    pub fn is_drained(&self) -> bool {
        self.next_input().is_none()
    }

    /// Whether the replica has taken every input whose delay has passed, and can show its state.
    pub fn is_current(&self, now: LogTime) -> bool {
        self.next_input().is_none_or(|it| now.ms_since(it.at) < self.delay_ms) && self.is_usable()
    }

    /// Whether this node cannot show the battle.
    pub fn has_failed(&self) -> bool {
        self.failures >= FAILURES_MAX
    }

    /// Takes the next input, if its delay has passed and the replica has what it needs. Returns whether it did.
    pub fn step(&mut self, now: LogTime) -> bool {
        if !self.take_copy() || !self.repair() {
            return false;
        }
        let input = self.next_input().filter(|it| now.ms_since(it.at) >= self.delay_ms).cloned();
        let Some(input) = input.filter(|input| self.supply(input)) else { return false };
        // The inputs have no gap.
        _ = self.replica.consume(&input);
        if self.replica.viewers().is_empty() {
            self.replica.compare_views(&input);
        }
        if self.replica.is_sound() {
            (self.missing_since, self.failures) = (None, 0);
        }
        true
    }

    /// Returns `false` while the owner's copy is under way.
    fn take_copy(&mut self) -> bool {
        let description = match self.copy.as_mut().map(oneshot::Receiver::try_recv) {
            None => return true,
            Some(Err(TryRecvError::Empty)) => return false,
            Some(answer) => answer.ok().flatten(),
        };
        let copy = description.and_then(|it| self.source.copy(&self.engines, &it));
        let own = || self.source.open(&self.engines, self.source.checkpoint.as_ref()).ok();
        if let Some(replica) = copy.filter(|it| it.has_view(Viewer::Spectator)).or_else(own) {
            self.replica = replica;
        }
        self.copy = None;
        self.poll();
        true
    }

    /// Whether the replica has the spectators' view of its state, or the one before a step without messages.
    fn is_usable(&self) -> bool {
        if self.copy.is_none() && self.source.setup.pack.is_scripted() {
            self.replica.battle().view(Viewer::Spectator);
        }
        self.copy.is_none() && self.replica.trouble().is_none()
    }

    /// Gives the replica the input's transcript, or else makes sure that it can call the rules.
    fn supply(&mut self, input: &NumberedInput) -> bool {
        let Some(key) = self.replica.transcript_for(input) else { return true };
        match self.exchange.transcript(self.source.room, key) {
            Some(transcript) if transcript.serves_spectators => {
                // A step without messages has no views, so the replica needs one while it still has its rules.
                return self.is_usable()
                    && self.replica.owned_mut().is_some_and(|it| it.follow(&transcript));
            }
            None if !self.replica.has_rules()
                && self.missing_since.get_or_insert_with(Instant::now).elapsed()
                    < OWNER_TIMEOUT =>
            {
                self.lease.iter().for_each(|(owner, _)| {
                    self.exchange.send(*owner, self.source.room, &Message::Fetch(key));
                });
                return false;
            }
            _ => {}
        }
        self.replica.has_rules() || self.rebuild()
    }

    fn repair(&mut self) -> bool {
        self.replica.trouble().is_none() || self.rebuild()
    }

    fn rebuild(&mut self) -> bool {
        if Instant::now() < self.retry_at {
            return false;
        }
        let (cluster, until) = (&self.exchange.cluster, self.replica.last_published());
        let mut source =
            Source::read(cluster, self.source.room, until).unwrap_or_else(|| self.source.clone());
        source.inputs.truncate(until as usize);
        // A second difference at one input is final.
        self.failures += if self.replica.has_diverged() { FAILURES_MAX / 2 } else { 1 };
        let rebuilt = source.rebuild(&self.engines, !self.replica.has_diverged(), |_| {});
        self.retry_at = Instant::now() + RETRY_DELAY;
        match rebuilt {
            Ok(mut replica) => {
                replica.succeed(&mut self.replica, (cluster.log_time(), WallTime(wall_ms())));
                self.replica = replica;
                return true;
            }
            Err(RebuildError::NoProcess(_)) => {}
            Err(_) => self.failures = FAILURES_MAX,
        }
        false
    }
}
