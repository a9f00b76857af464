//! The part of a replica that attaches the players' sockets, and brings those that reconnect up to date.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{EndReason, LogTime, Score, Seat, Seats, SocketId, WallTime};

use super::delivery::render;
use super::{AfterReady, BattleSubscriber, Closing, MissedMessage, Replica, Resumed};
use crate::engine::Viewer;
use crate::engine::message::WireMessage;
use crate::engine::view::View;

impl Replica {
    /// Attaches a socket to a seat, replacing the previous one. Does nothing if it is already attached. For a
    /// reconnect, `reconnected` holds its time, and the socket is sent the current state and the clocks at that time.
    pub fn attach(
        &mut self,
        seat: Seat,
        subscriber: Arc<dyn BattleSubscriber>,
        reconnected: Option<(LogTime, WallTime)>,
    ) {
        if !self.fanout.is_watched_by(seat, subscriber.id()) {
            let cursor = subscriber.take_cursor(self.room);
            self.attach_at(seat, subscriber, reconnected, cursor);
        }
    }

    /// Like [`Self::attach`]. With a cursor, the socket first gets the messages from that sequence id on.
    pub(super) fn attach_at(
        &mut self,
        seat: Seat,
        subscriber: Arc<dyn BattleSubscriber>,
        reconnected: Option<(LogTime, WallTime)>,
        cursor: Option<u64>,
    ) {
        if self.credits_lag {
            subscriber.measure_round_trips(self.room, seat);
        }
        if reconnected.is_some() || cursor.is_some() {
            self.send_missed_from(Viewer::Player(seat), subscriber.as_ref(), cursor);
        }
        // A battle ends before its room does. A player who returns in between gets the end instead of the state.
        let reconnected = reconnected.filter(|_| !self.resend_end(seat, subscriber.as_ref()));
        let reconnected =
            reconnected.map(|(now, wall)| (now, self.clocks_for(Some(seat), now, wall)));
        let last = self.last_input();
        self.fanout.attach((self.room, seat), subscriber, self.battle.as_ref(), last, reconnected);
    }

    /// Handles `ready` from a client that has loaded or reloaded the battle. It has no clocks yet, and has lost the
    /// messages that arrived while it loaded.
    pub fn loaded(
        &mut self,
        seat: Seat,
        client: &dyn BattleSubscriber,
        after_ready: AfterReady,
        (now, wall): (LogTime, WallTime),
    ) {
        let is_running = self.are_all_ready() && !self.is_over();
        let clocks = is_running.then(|| self.clocks_for(Some(seat), now, wall));
        self.fanout.loaded(seat, client, clocks.as_ref().map(Seats::as_slice), (after_ready, now));
        self.resend_end(seat, client);
    }

    /// Starts sending the full state to a seat's client, which may not have noticed the match.
    pub fn remind(&mut self, seat: Seat, now: LogTime) {
        if !self.is_ready(seat) {
            self.fanout.freeze(seat, now);
        }
    }

    /// Sends a player who enters the battle the messages that they have missed.
    pub fn send_missed(&self, seat: Seat, client: &dyn BattleSubscriber) {
        self.send_missed_from(Viewer::Player(seat), client, client.take_cursor(self.room));
    }

    /// Sends a viewer of a scripted battle their messages from a sequence id on, except the end. Without a cursor, the player
    /// of a correspondence battle gets those since their last choice.
    pub fn send_missed_from(
        &self,
        viewer: Viewer,
        client: &dyn BattleSubscriber,
        cursor: Option<u64>,
    ) {
        if let Some((messages, resumed)) = self.missed_from(viewer, cursor) {
            client.missed(self.room, &messages, resumed);
        }
    }

    pub(super) fn missed_from(
        &self,
        viewer: Viewer,
        cursor: Option<u64>,
    ) -> Option<(Vec<MissedMessage>, Option<Resumed>)> {
        let missed = self.fanout.missed.as_ref()?;
        match (cursor, viewer) {
            (Some(from), _) if self.fanout.has_messages() && !self.broken => {
                let end = self.end_message(viewer).map(|it| it.sequence_id());
                let next = end.unwrap_or_else(|| self.battle.view(viewer).next_sequence_id());
                let (messages, resumed) = missed.between(viewer, from, next);
                Some((messages, Some(resumed)))
            }
            (None, Viewer::Player(seat)) => {
                Some((missed.since_choice(seat), None)).filter(|(messages, _)| !messages.is_empty())
            }
            _ => None,
        }
    }

    /// Returns the battle's `BATTLE_END` without a delta, once it has been sent.
    pub fn end_message(&self, viewer: Viewer) -> Option<WireMessage<'_>> {
        self.fanout.battle_end.as_ref()?.for_viewer(viewer, None)
    }

    /// Sends `BATTLE_END` with the full final state, if the battle has ended. Returns whether it was sent.
    pub fn resend_end(&self, seat: Seat, client: &dyn BattleSubscriber) -> bool {
        self.with_full_end(seat, |end| client.battle_event(end)).is_some()
    }

    /// Whether the replica has sent `BATTLE_END`, and can send it again.
    pub(crate) fn has_sent_end(&self) -> bool {
        self.fanout.battle_end.is_some() && !self.broken
    }

    /// Calls `send` with the battle's `BATTLE_END`, whose delta sets the whole state.
    pub(super) fn with_full_end<T>(
        &self,
        seat: Seat,
        send: impl FnOnce(&WireMessage<'_>) -> T,
    ) -> Option<T> {
        let end = self.fanout.battle_end.as_ref().filter(|_| !self.broken)?;
        let view = self.battle.view(Viewer::Player(seat));
        render((end, seat), (None, &view), send)
    }

    /// Resends the state, when due, to players who reconnected and whose clients may not have recovered.
    pub fn resend_state(&mut self, now: LogTime) {
        if !self.broken {
            self.fanout.resend_state(self.room, self.battle.as_ref(), &self.ready, now);
        }
    }

    /// Returns the seats and sockets of the clients that may not have recovered.
    pub fn frozen(&self) -> impl Iterator<Item = (Seat, &Arc<dyn BattleSubscriber>)> {
        self.fanout.frozen()
    }

    /// Returns the final state for a client that may not have recovered, and the time until it accepts one. A player
    /// who gave up gets none: they may have left the page, and a state would bring them back.
    pub fn final_state(&self, seat: Seat, now: LogTime) -> Option<(Duration, View)> {
        let outcome = self.progress.result?;
        if outcome.reason == EndReason::Surrender && outcome.score(seat) != Some(Score::Won) {
            return None;
        }
        let delay = Duration::from_millis(self.fanout.state_wait_ms(seat, now)?);
        Some((delay, self.battle.view(Viewer::Player(seat)).before_last_message()))
    }

    /// Whether any socket is attached.
    pub fn is_watched(&self) -> bool {
        self.fanout.is_watched()
    }

    /// Takes over the sockets and input waiters of another replica of this battle. Must be called before the first
    /// input. Messages that the sockets already have are not resent.
    pub fn take_over_from(&mut self, other: &mut Self) {
        self.fanout.take_over_from(&mut other.fanout);
        self.waiting = std::mem::take(&mut other.waiting);
    }

    /// Detaches a socket.
    pub fn detach(&mut self, seat: Seat, socket: &SocketId) {
        self.fanout.detach(seat, socket);
    }

    /// Notifies all attached sockets that the room is closed, and returns their ids. A second call notifies none.
    pub fn close(&mut self, closing: Closing) -> Vec<SocketId> {
        let closing = closing.or_failure_of(Some(self));
        let notified = self.fanout.close(self.room, &closing);
        for waiter in std::mem::take(&mut self.waiting).into_values().flatten() {
            waiter(None);
        }
        notified
    }
}
