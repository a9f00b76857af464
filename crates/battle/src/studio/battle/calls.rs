//! Calls the rules, and turns each reply into messages, offered choices, clock changes and an outcome.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use serverv2_machine::limits::SELECTION_BYTES_MAX;
use serverv2_machine::{EndReason, Outcome, PlayerId, Seat};
use serverv2_raft::seldom;
use serverv2_rules::chance::seed_of;
use serverv2_rules::{Answer, Fault, Moment, Order, Viewer as Eye, record};

use super::super::described;
use super::sight::{Shown, Then, eye};
use super::{Status, StudioBattle};
use crate::engine::{Call, Sink, reason_on_wire};
use crate::message::{Audience, Message, What};

/// CPU limit of one call on the node whose verdict is authoritative.
const CALL_MAX: Duration = Duration::from_secs(1);
/// Offset added to the draw number for each further call within one input, so that each call gets its own seed.
const NEXT_CALL: u32 = 1 << 16;

/// Builds the context of a call: its seed, time and requested views.
pub(super) fn moment<'a>(seed: &'a str, now: u64, views: &'a [Eye]) -> Moment<'a> {
    Moment { seed, now, views, state: false, check: false, lazy: true }
}

/// Maps an end reason given by the rules to an `EndReason`.
fn reason_of(word: &str) -> EndReason {
    let known = [EndReason::AllPetFainted, EndReason::Surrender, EndReason::TotalTimeTimeout];
    known.into_iter().find(|it| reason_on_wire(*it) == word).unwrap_or(EndReason::Rules)
}

impl StudioBattle {
    /// Calls the rules and emits the resulting messages. `actor` is the seat whose clock the call stops, and whether a
    /// timeout caused it.
    pub(super) fn play(
        &mut self,
        order: &Order<'_>,
        call: Call,
        actor: Option<(Seat, bool)>,
        sink: &mut dyn Sink,
    ) {
        if self.fault.is_some() || self.outcome.is_some() {
            return;
        }
        let draw = match self.last.0 {
            last if last % NEXT_CALL == call.input => last + NEXT_CALL,
            _ => call.input,
        };
        let now = self.began.1.0 + call.now.ms_since(self.began.0);
        self.last = (draw, now);
        self.diary.write(record::Moment { draw, at: now }, order);
        let eyes: Vec<Eye> = sink.viewers().into_iter().map(eye).collect();
        let per_message = self.pool.about().views == "message";
        match self.ask(order, if per_message { &eyes } else { &[] }) {
            Ok(answer) => {
                self.follow(answer, matches!(order, Order::Start { .. }), actor, &eyes, sink);
            }
            Err(fault) => self.fail(&fault, order, call),
        }
    }

    /// Returns the CPU limit of a call that computes this many views. The base limit covers both players' views, and
    /// the report's view gets extra time.
    pub(super) fn limit(&self, views: usize) -> Duration {
        let limit = CALL_MAX * self.patience;
        if views > Seat::BOTH.len() { limit + limit / 2 } else { limit }
    }

    pub(super) fn ask(&self, order: &Order<'_>, views: &[Eye]) -> Result<Answer, Fault> {
        let (draw, now) = self.last;
        let mut desk = self.desk.lock();
        desk.allow(self.limit(views.len()));
        desk.ask(order, &moment(&seed_of(&self.seed, draw), now, views))
    }

    fn fail(&mut self, fault: &Fault, order: &Order<'_>, call: Call) {
        let mut text = described(fault, self.pool.bundle());
        _ = match order {
            Order::Start { .. } => write!(text, "\nwhen the battle started"),
            Order::Choose { seat, choice } => {
                write!(text, "\nwhen player {seat} chose {choice} (input {})", call.input)
            }
            Order::Timeout { seat } => {
                write!(text, "\nwhen player {seat} timed out (input {})", call.input)
            }
            _ => write!(text, "\nat input {}", call.input),
        };
        self.fault = Some(text);
        self.clocks.stop();
    }

    fn follow(
        &mut self,
        answer: Answer,
        begins: bool,
        actor: Option<(Seat, bool)>,
        eyes: &[Eye],
        sink: &mut dyn Sink,
    ) {
        let Answer { messages, choices, end, log, views, warnings, .. } = answer;
        for warning in warnings {
            seldom!(warn, ""; battle.id = %self.battle_id, warning, "the rules probably contain a mistake");
        }
        for line in log {
            tracing::debug!(battle.id = %self.battle_id, line, "console output from the rules");
        }
        self.views.get_mut().advance(views);
        let was_asked = Seat::BOTH.map(|seat| !self.offers[seat.index()].is_empty());
        self.offers = choices.map(|offers| offers.iter().map(|offer| offer.get().into()).collect());
        if let Some(long) = self.offers.iter().flatten().find(|it| it.len() > SELECTION_BYTES_MAX) {
            let bytes = long.len();
            self.fault = Some(format!(
                "a choice has {bytes} bytes of JSON, but the limit is {SELECTION_BYTES_MAX}: {:.100}…",
                &**long
            ));
            return;
        }
        if let Some(end) = &end {
            self.status = Status::Ended;
            self.clocks.stop();
            let winner = end.winner.map(|seat| Seat::BOTH[seat.min(1)]);
            self.outcome = Some(Outcome { winner, reason: reason_of(&end.reason) });
            self.end_reason = Some(end.reason.clone());
        } else if self.offers.iter().all(Vec::is_empty) {
            self.fault = Some("no player has a choice, but the battle has not ended".into());
            return;
        } else {
            self.turn_clocks(was_asked, actor);
        }
        let tells_end = messages.iter().any(|message| message.kind == "BATTLE_END");
        let end = end.filter(|_| !tells_end);
        // Leaving ends the battle, so it prompts no player.
        let asks = self.outcome.is_none() && !self.tells_all() && (begins || actor.is_some());
        let server_follows = end.is_some() || asks;
        if server_follows || !messages.is_empty() {
            self.fetch_views(eyes);
        }
        if begins && !self.tells_all() {
            self.say("BATTLE_START", &json!({}), sink);
        }
        let per_message = self.pool.about().views == "message" && !begins;
        let eyes = if per_message { eyes } else { &[] };
        let mut shown = Shown::new(self.views.get_mut(), eyes, &messages, server_follows);
        for (at, mut message) in messages.into_iter().enumerate() {
            shown.step(at, &mut message);
            let only = message.only_for().map(|seat| Seat::BOTH[seat]);
            let message = self.number(only, &message.kind, message.data.get().into());
            sink.message(message, &Then { battle: self, shown: &shown });
        }
        if let Some(end) = end {
            self.tell_end(end.winner, &end.reason, sink);
        } else if asks {
            let asked: Vec<PlayerId> =
                self.pending().map(|seat| self.players[seat.index()]).collect();
            self.say("TURN_ACTION", &json!({"player": asked}), sink);
        }
    }

    /// A player who is prompted again gets their full turn time. The clock of a player who is no longer prompted stops.
    fn turn_clocks(&mut self, was_asked: [bool; 2], actor: Option<(Seat, bool)>) {
        for seat in Seat::BOTH {
            let acted = actor.filter(|(by, _)| *by == seat);
            let is_asked = !self.offers[seat.index()].is_empty();
            if is_asked && (!was_asked[seat.index()] || acted.is_some()) {
                self.clocks.new_turn();
                self.clocks.ask(seat);
            } else if !is_asked {
                self.clocks.chosen(seat, acted.is_some_and(|(_, by_timeout)| by_timeout));
            }
        }
    }

    pub(super) fn tell_end(&mut self, winner: Option<usize>, reason: &str, sink: &mut dyn Sink) {
        let winner = winner.map(|seat| self.players[seat.min(1)]);
        self.say("BATTLE_END", &json!({"winner": winner, "reason": reason}), sink);
    }

    /// Emits a server-generated message to all viewers.
    fn say(&mut self, kind: &str, data: &Json, sink: &mut dyn Sink) {
        let message = self.number(None, kind, data.to_string().into());
        sink.message(message, self);
    }

    /// Builds a message with the next sequence id.
    fn number(&mut self, only: Option<Seat>, kind: &str, data: Arc<str>) -> Message {
        let audience = Audience { only, unheard: self.unheard };
        let (sequence_id, event) = (self.next_sequence, What::Own { kind: kind.into(), data });
        self.next_sequence += 1;
        if let Some(only) = only {
            self.unheard[only.opponent().index()] += 1;
        }
        Message { sequence_id, battle_id: self.battle_id, event, audience, end_reason: None }
    }
}
