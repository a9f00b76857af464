//! The events with which a socket passes on what a battle's replica sends.

use serde_json::value::RawValue;
use serverv2_base::events::Push;
use serverv2_battle::engine::ClockSnapshot;
use serverv2_battle::engine::message::WireMessage;
use serverv2_battle::engine::view::View;
use serverv2_battle::host::BattleSubscriber;
use serverv2_battle::replica::{Closing, MissedMessage, Offer, Resumed};
use serverv2_machine::{Outcome, PlayerId, RecordRoundTrip, RoomId, Seat, Seats, SocketId};

use super::extended::MissedMessages;
use super::socket::LocalSocket;
use super::wire::{BattleReconnect, ReconnectTest, RoomClosed, TimerSnapshot};

impl BattleSubscriber for LocalSocket {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn is_extended(&self) -> bool {
        self.is_extended
    }

    fn battle_event(&self, message: &WireMessage<'_>) {
        self.push(Push::BattleEvent, message);
    }

    fn room_closed(&self, room: RoomId) {
        self.room_closed_for(room, &Closing::default());
    }

    fn room_closed_for(&self, room: RoomId, closing: &Closing) {
        let result = closing.result.as_deref().filter(|_| self.is_extended).map(Into::into);
        self.push(Push::RoomClosed, &RoomClosed { room_id: room, reason: closing.reason, result });
    }

    fn encoded_event(&self, message: &RawValue) {
        self.push(Push::BattleEvent, &message);
    }

    fn result(
        &self,
        players: &Seats<PlayerId>,
        outcome: Outcome,
        reason: Option<&str>,
        sequence_id: u64,
    ) {
        let mut end = Self::bare_end(players, Some(outcome), reason);
        end["sequenceId"] = sequence_id.into();
        self.push(Push::BattleEvent, &end);
    }

    fn offered(&self, offer: Option<Box<Offer>>) {
        *self.offer.lock() = offer;
    }

    fn take_cursor(&self, room: RoomId) -> Option<u64> {
        let cursor = self.resume.as_ref()?.0.lock().take_if(|(of, _)| *of == room);
        Some(cursor.map_or(0, |(_, next)| next))
    }

    fn missed(&self, room_id: RoomId, messages: &[MissedMessage], resumed: Option<Resumed>) {
        let (next, lost) = resumed.map(|it| (it.next, it.lost)).unzip();
        self.push_extended(Push::MissedMessages, &MissedMessages { room_id, messages, next, lost });
    }

    fn measure_round_trips(&self, room: RoomId, seat: Seat) {
        *self.credited.lock() = Some(RecordRoundTrip { room, seat, ms: 0 });
        self.traffic().request_probe();
        self.ping();
    }

    fn clocks(&self, snapshots: &[ClockSnapshot]) {
        self.push(Push::TimerSnapshot, &TimerSnapshot { snapshots });
    }

    fn state(&self, room: RoomId, state: &View) {
        self.push(Push::BattleReconnect, &BattleReconnect::new(room, state));
    }

    fn rejoined(&self, room: RoomId, state: &View, clocks: &[ClockSnapshot]) {
        self.clocks(clocks);
        self.state(room, state);
        self.push(
            Push::ReconnectTest,
            &ReconnectTest::at(serverv2_base::system::random::wall_ms()),
        );
    }
}
