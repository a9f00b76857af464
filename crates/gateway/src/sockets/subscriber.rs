//! The events with which a socket passes on what a battle's replica sends, and the notices of use cases.

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, json};
use serverv2_base::events::{Event, Push};
use serverv2_base::system::random;
use serverv2_battle::engine::delta::Delta;
use serverv2_battle::engine::message::WireMessage;
use serverv2_battle::engine::view::View;
use serverv2_battle::engine::{ClockSnapshot, reason_on_wire};
use serverv2_battle::host::BattleSubscriber;
use serverv2_battle::places::Place;
use serverv2_battle::replica::{Closing, MissedMessage, Offer, Resumed, Step};
use serverv2_machine::{Outcome, PlayerId, RecordRoundTrip, RoomId, Seat, Seats, SocketId};
use serverv2_service::sockets::{Client, DisconnectReason, Notice, Socket};

use super::errors::ack_error;
use super::extended::{BattleDetails, MissedMessages, SessionClosing, SessionOpened};
use super::private_rooms::{PrivateRoomEvent, events_for};
use super::socket::LocalSocket;
use super::steps::BattleStep;
use super::wire::{
    AckError, BattleReconnect, Envelope, MatchSuccess, Opponent, OpponentDisconnected,
    OpponentReconnected, ReconnectTest, RoomClosed, TimerSnapshot,
};

/// The first message that a spectator receives, with the full state as its data and as its delta.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FullStateMessage<'a> {
    r#type: &'static str,
    data: &'a View,
    #[serde(skip_serializing_if = "Option::is_none")]
    state_delta: Option<Delta<'a>>,
}

impl Socket for LocalSocket {
    fn client(&self) -> &Client {
        self
    }

    fn notify(&self, notice: Notice<'_>) {
        let closing = |why: SessionClosing| self.push_extended(Push::SessionClosing, &why);
        let error = |code, text: &str| {
            let error = AckError::new(code, self.language.translate(text));
            self.push(Push::MatchmakingError, &Envelope::<()>::Error(error));
        };
        match notice {
            Notice::SessionOpened(queued, epoch) => {
                let (ticket, game) = queued.unzip();
                let opened = SessionOpened {
                    session_id: self.session.session.as_str(),
                    is_queued: ticket.is_some(),
                    epoch: epoch.map(str::to_owned),
                    game: game.map(|it| it.as_str()),
                    rule_set_id: ticket.and_then(|it| it.queue).map(|(it, _)| it.rule_set.name()),
                    rematch_of: ticket.and_then(|it| it.rematch).map(|it| it.of),
                };
                self.push(Push::SessionOpened, &opened);
            }
            Notice::Replaced => closing(SessionClosing::REPLACED),
            Notice::Banned(ban) => closing(SessionClosing::banned(ban)),
            Notice::Erased => closing(SessionClosing::ERASED),
            Notice::Matched(room_id, game, id, name) => {
                let game = self.is_extended.then_some(game.as_str());
                let data = Some(MatchSuccess { room_id, game, opponent: Opponent { id, name } });
                self.push(Push::MatchSuccess, &Envelope::Success { data });
            }
            Notice::Entered(room, game, setup) => {
                self.push_extended(Push::BattleDetails, &BattleDetails::new(room, game, setup));
            }
            Notice::Presence(disconnected_player_id, Some(grace_time_remaining)) => self.push(
                Push::OpponentDisconnected,
                &OpponentDisconnected { disconnected_player_id, grace_time_remaining },
            ),
            Notice::Presence(reconnected_player_id, None) => {
                self.push(
                    Push::OpponentReconnected,
                    &OpponentReconnected { reconnected_player_id },
                );
            }
            Notice::Refused(reason) => error(Event::JoinMatchmaking.error_code(), reason),
            // The web page only stops searching on `roomClosed`, whose room id it ignores.
            Notice::SearchStopped => self.room_closed(RoomId(random::nano_id())),
            Notice::RematchOffers(offers) => self.push(Push::RematchOffers, offers),
            Notice::RematchDeclined => {
                let error = AckError::new("REMATCH_DECLINED", "The rematch was declined.");
                self.push(Push::MatchmakingError, &Envelope::<()>::Error(error));
            }
            Notice::CorrespondenceChanged => {
                self.push_extended(Push::CorrespondenceChanged, &Map::new());
            }
            Notice::PrivateRoom(changed) => {
                for event in events_for(changed, &self.session, self.is_extended) {
                    self.push(Push::PrivateRoomEvent, &event.translated(self.language));
                }
            }
            Notice::NotAMember => {
                let reason = self.language.text("你已不在该房间中");
                self.push(Push::PrivateRoomEvent, &PrivateRoomEvent::RoomClosed { reason });
            }
            Notice::StartRefused(why) => {
                let why = ack_error(Event::StartPrivateRoomBattle, why);
                error(why.code, &why.details);
            }
            Notice::SpectatorState(data) => {
                let state_delta = Delta::between_views(None, data);
                self.push(
                    Push::BattleEvent,
                    &FullStateMessage { r#type: "BATTLE_START", data, state_delta },
                );
            }
            Notice::Ended(players, outcome, reason) => {
                self.push(Push::BattleEvent, &bare_end(players, outcome, reason));
            }
        }
    }

    fn has_room_for(&self, view_bytes: usize) -> bool {
        // A `FullStateMessage` has the view both as its data and as its delta.
        self.send_queue.traffic.account.has_room_for(2 * view_bytes)
    }

    fn is_closed(&self) -> bool {
        self.send_queue.is_closed()
    }

    fn disconnect(&self, reason: DisconnectReason) {
        self.send_queue.disconnect(reason);
    }

    fn dismiss(&self, reason: DisconnectReason) {
        self.send_queue.dismiss(reason);
    }
}

impl BattleSubscriber for LocalSocket {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn is_extended(&self) -> bool {
        self.is_extended
    }

    fn takes_steps(&self) -> bool {
        self.takes_steps
    }

    fn step(&self, step: Step<'_>) {
        let mut known = self.known_clocks.lock();
        self.push(Push::BattleStep, &BattleStep::new(step, self.session.player, &mut known));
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
        let mut end = bare_end(players, Some(outcome), reason);
        end["sequenceId"] = sequence_id.into();
        self.push(Push::BattleEvent, &end);
    }

    fn offered(&self, offer: Option<Box<Offer>>) {
        self.set_offer(offer);
    }

    fn take_cursor(&self, room: RoomId) -> Option<u64> {
        self.take_resume_cursor(room)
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
        self.push(Push::ReconnectTest, &ReconnectTest::at(random::wall_ms()));
    }
}

/// Returns a `BATTLE_END` with only the result. Without an outcome, the battle was aborted.
fn bare_end(
    players: &Seats<PlayerId>,
    outcome: Option<Outcome>,
    rules_reason: Option<&str>,
) -> serde_json::Value {
    let winner = outcome.and_then(Outcome::sole_winner).map(|seat| players[seat]);
    let reason = outcome.map_or("abandoned", |outcome| reason_on_wire(outcome.reason));
    let mut data = json!({"winner": winner, "reason": rules_reason.unwrap_or(reason)});
    if let Some(outcome) = outcome.filter(|it| it.is_decided() && !it.is_duel()) {
        data["places"] = json!(Place::all(players, outcome));
    }
    json!({"type": "BATTLE_END", "data": data})
}
