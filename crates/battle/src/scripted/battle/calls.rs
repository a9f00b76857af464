//! Calls the rules, and turns each reply into messages, offered choices, clock changes and an outcome.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use serverv2_machine::limits::SELECTION_BYTES_MAX;
use serverv2_machine::{LogTime, Outcome, PlayerId, Seat, Seats};
use serverv2_raft::log_limited;
use serverv2_rules::fingerprint;
use serverv2_rules::form::is_form;
use serverv2_rules::rng::input_seed;
use serverv2_rules::{
    RulesCommand, RulesContext, RulesError, RulesReply, Viewer as RulesViewer, record,
};

use super::super::describe_error;
use super::views::{BattleAtMessage, IntermediateViews, rules_viewer};
use super::{Lifecycle, ScriptedBattle};
use crate::engine::message::{AnyEvent, Message, Recipients};
use crate::engine::{CallContext, Sink};
use crate::places::Place;
use crate::rules_log::{RulesLog, loggable_warning};

/// CPU limit of one call on the battle's coordinator, for each two seats. Other nodes allow a multiple of it.
const CALL_MAX: Duration = Duration::from_secs(1);
/// A call's seed is derived from a number, `draw`. It is the input number, plus this offset for each earlier call
/// within the same input.
pub(super) const NEXT_CALL: u32 = 1 << 16;

/// Builds the context of a call: its seed, time and requested views.
pub(super) fn call_context<'a>(
    seed: &'a str,
    now: u64,
    views: &'a [RulesViewer],
) -> RulesContext<'a> {
    RulesContext { seed, now, views, state: false, check: false, lazy: true }
}

/// Describes a call, for an error message.
pub(super) fn occasion(command: &RulesCommand<'_>, input: u32) -> String {
    match command {
        RulesCommand::Start { .. } => "when the battle started".to_owned(),
        RulesCommand::Choose { seat, choice } => {
            format!(
                "when player {seat} chose {:.SELECTION_BYTES_MAX$} (input {input})",
                choice.get()
            )
        }
        RulesCommand::Timeout { seat } => format!("when player {seat} timed out (input {input})"),
        RulesCommand::Leave { seat, .. } => format!("when player {seat} left (input {input})"),
        _ => format!("at input {input}"),
    }
}

impl ScriptedBattle {
    /// Calls the rules and emits the resulting messages. `actor` is the seat whose clock the call stops, and whether a
    /// timeout caused it.
    pub(super) fn play(
        &mut self,
        command: &RulesCommand<'_>,
        call: CallContext,
        actor: Option<(Seat, bool)>,
        sink: &mut dyn Sink,
    ) {
        if self.error.is_some() || self.outcome.is_some() {
            return;
        }
        let draw = match self.last.0 {
            last if last % NEXT_CALL == call.input => last + NEXT_CALL,
            _ => call.input,
        };
        let now = self.rules_time(call.now);
        self.last = (draw, now);
        self.call_log.append(record::StepTime { draw, at: now }, command);
        let viewers: Vec<RulesViewer> = sink.viewers().into_iter().map(rules_viewer).collect();
        if self.ownership.has_owner {
            return match self.reply_to_forfeit(command, &viewers, call) {
                Ok(reply) => self.apply_reply(reply, command, actor, &viewers, sink),
                Err(error) => self.stop_with(error),
            };
        }
        let per_message = self.pool.info().views == "message";
        match self.call_rules(command, if per_message { &viewers } else { &[] }) {
            Ok(reply) => {
                self.verification.add_events(reply.fingerprint());
                self.apply_reply(reply, command, actor, &viewers, sink);
            }
            Err(error) => {
                // Unlike a time limit, an exception does not depend on the node.
                if let RulesError::Thrown { .. } = error {
                    self.verification.add_events(fingerprint::of_text("thrown"));
                }
                self.fail(&error, &occasion(command, call.input));
            }
        }
    }

    /// Returns the time that the rules see at this log time.
    pub(super) fn rules_time(&self, now: LogTime) -> u64 {
        let (log_start, wall_start) = self.started_at;
        wall_start.0 + now.ms_since(log_start)
    }

    /// Returns the CPU limit of a call that computes this many views. The base limit covers the players' views, and
    /// the report's view gets extra time.
    pub(super) fn limit(&self, views: usize) -> Duration {
        let seats = u32::try_from(self.players.count().max(2)).unwrap_or(2);
        let limit = CALL_MAX * self.cpu_factor * seats / 2;
        if views > self.players.count() { limit + limit / 2 } else { limit }
    }

    pub(super) fn call_rules(
        &self,
        command: &RulesCommand<'_>,
        views: &[RulesViewer],
    ) -> Result<RulesReply, RulesError> {
        let (draw, now) = self.last;
        let mut battle_handle = self.battle_handle.lock();
        battle_handle.set_time_limit(self.limit(views.len()));
        battle_handle
            .execute(command, &call_context(&input_seed(&self.seed, draw), now, views))
            .inspect_err(|error| self.note_trouble(error))
    }

    /// Stops the battle after an error on this occasion.
    pub(super) fn fail(&mut self, error: &RulesError, occasion: &str) {
        self.verification.has_diverged |= matches!(error, RulesError::Diverged(_));
        self.note_trouble(error);
        self.stop_with(format!("{}\n{occasion}", describe_error(error, self.pool.bundle())));
    }

    pub(super) fn stop_with(&mut self, error: String) {
        self.error = Some(error);
        self.clocks.stop();
    }

    pub(super) fn log(&self) -> RulesLog<'_> {
        let bundle = self.pool.bundle();
        let game = self.game.as_ref().map_or(bundle.id.as_str(), |it| it.as_str());
        RulesLog { bundle, game, room: self.room }
    }

    pub(super) fn log_warnings(&self, warnings: Vec<String>) {
        let game = self.log().game;
        for warning in warnings {
            let warning = loggable_warning(&warning);
            log_limited!(warn, game; %game, room.id = self.room.map(tracing::field::display), warning, "the rules probably contain a mistake");
        }
    }

    /// Logs the output of a step that has run for the first time, and its exception.
    pub(super) fn log_step(&mut self, command: &RulesCommand<'_>, error: Option<&RulesError>) {
        let function = match command {
            RulesCommand::Start { .. } => "start",
            RulesCommand::Timeout { .. } => "timeout",
            RulesCommand::Leave { .. } => "leave",
            _ => "choose",
        };
        let output = std::mem::take(&mut self.ownership.output);
        self.log().output(function, output);
        if let Some(RulesError::Thrown { log, .. }) = error {
            self.log().console(log);
        }
        error.into_iter().for_each(|error| self.log().failure(function, error));
    }

    pub(super) fn apply_reply(
        &mut self,
        reply: RulesReply,
        command: &RulesCommand<'_>,
        actor: Option<(Seat, bool)>,
        viewers: &[RulesViewer],
        sink: &mut dyn Sink,
    ) {
        let RulesReply { messages, choices, mut end, views, warnings, continues_turn, out, .. } =
            reply;
        let is_start = matches!(command, RulesCommand::Start { .. });
        self.log_warnings(warnings);
        self.views.get_mut().advance(views);
        let was_prompted = self.players.map_seats(|seat| self.is_prompted(seat));
        self.offers = choices
            .iter()
            .map(|offers| offers.iter().map(|it| it.get().into()).collect())
            .collect();
        let is_long = |offer: &&Arc<str>| offer.len() > SELECTION_BYTES_MAX && !is_form(offer);
        if let Some(long) = self.offers.iter().flatten().find(is_long) {
            let bytes = long.len();
            self.error = Some(format!(
                "a choice has {bytes} bytes of JSON, but the limit is {SELECTION_BYTES_MAX}: {:.100}…",
                &**long
            ));
            return;
        }
        self.departures.out = out.into_iter().map(|seat| self.seat_at(seat)).collect();
        self.note_call(command, actor, end.as_mut());
        if self.status == Lifecycle::Aborted {
            return;
        }
        let is_deserted = end.is_none() && self.is_deserted_after(actor);
        if end.is_none() && !is_deserted {
            if !self.players.seats().any(|seat| self.is_prompted(seat)) {
                self.error = Some("no player has a choice, but the battle has not ended".into());
                return;
            }
            // A player's first choice has to end their `first_move` time.
            let keeps_clock = |&(seat, _): &(Seat, bool)| {
                continues_turn
                    && self.version.can_continue_turns()
                    && self.is_prompted(seat)
                    && self.chosen[seat] > 1
            };
            self.update_clocks(&was_prompted, actor.filter(|it| !keeps_clock(it)));
        }
        let emits_end = messages.iter().any(|message| message.kind == "BATTLE_END");
        let end = end.filter(|_| !emits_end);
        let prompts =
            self.outcome.is_none() && !self.has_battle_wire() && !self.verification.is_forfeited;
        let has_server_message = end.is_some() || prompts;
        if has_server_message || !messages.is_empty() {
            self.fetch_views(viewers);
        }
        if is_start && !self.has_battle_wire() {
            self.emit("BATTLE_START", &json!({}), sink);
        }
        let per_message = self.pool.info().views == "message" && !is_start;
        // Results that an older build has stored have the spectators' view of each message unchecked.
        let may_leak = self.results.is_some()
            && !self.version.is_strict()
            && self.pool.info().guards_spectators;
        let is_shown =
            |it: &RulesViewer| per_message && !(may_leak && *it == RulesViewer::Spectator);
        let viewers: Vec<_> = viewers.iter().copied().filter(is_shown).collect();
        let mut intermediate =
            IntermediateViews::new(self.views.get_mut(), &viewers, &messages, has_server_message);
        for (at, mut message) in messages.into_iter().enumerate() {
            intermediate.step(at, &mut message);
            let only = message.recipient().map(|seat| self.seat_at(seat));
            let message = self.next_message(only, &message.kind, message.data.get().into());
            sink.message(message, &BattleAtMessage { battle: self, intermediate: &intermediate });
        }
        if let Some(end) = end {
            self.emit_end(&end.reason, sink);
        } else if is_deserted {
            self.end_for_remaining(sink);
        } else if prompts && self.hides_turns() {
            // Each client then asks for its own choices.
            let present = self.players.entries().filter(|(seat, _)| !self.clocks.has_left(*seat));
            let present: Vec<_> = present.map(|(_, player)| *player).collect();
            self.emit("TURN_ACTION", &json!({"isHidden": true, "player": present}), sink);
        } else if prompts {
            let prompted: Vec<PlayerId> = self.pending().map(|seat| self.players[seat]).collect();
            self.emit("TURN_ACTION", &json!({"player": prompted}), sink);
        }
    }

    /// A player who is prompted again gets their full turn time. The clock of a player who is no longer prompted stops.
    fn update_clocks(&mut self, was_prompted: &Seats<bool>, actor: Option<(Seat, bool)>) {
        for seat in self.players.seats() {
            let acted = actor.filter(|(by, _)| *by == seat);
            if acted.is_some_and(|(_, by_timeout)| !by_timeout) {
                self.clocks.count_move(seat);
            }
            let is_prompted = self.is_prompted(seat);
            if is_prompted && (!was_prompted[seat] || acted.is_some()) {
                self.clocks.new_turn();
                self.clocks.reset_seat(seat);
                self.validate_crashes.begin_prompt(seat);
            } else if !is_prompted {
                self.clocks.chosen(seat, acted.is_some_and(|(_, by_timeout)| by_timeout));
            }
        }
    }

    /// Returns the seat with a number from the rules, whose contract has checked it.
    pub(super) fn seat_at(&self, number: usize) -> Seat {
        Seat::ALL[number.min(self.players.count() - 1)]
    }

    /// Emits `BATTLE_END`, once the outcome is set.
    pub(super) fn emit_end(&mut self, reason: &str, sink: &mut dyn Sink) {
        let winner = self.outcome.and_then(Outcome::sole_winner).map(|seat| self.players[seat]);
        let mut data = json!({"winner": winner, "reason": reason});
        if let Some(outcome) =
            self.outcome.filter(|it| it.is_decided() && self.pool.bundle().seats.is_some())
        {
            data["places"] = json!(Place::all(&self.players, outcome));
            if self.version.has_sides_at_end() && !self.sides.0.is_empty() {
                let ids =
                    |side: &Vec<Seat>| side.iter().filter_map(|it| self.players.get(*it)).collect();
                data["sides"] = json!(self.sides.0.iter().map(ids).collect::<Vec<Vec<_>>>());
            }
        }
        self.emit("BATTLE_END", &data, sink);
    }

    /// Emits a server-generated message to all viewers.
    pub(super) fn emit(&mut self, kind: &str, data: &Json, sink: &mut dyn Sink) {
        let message = self.next_message(None, kind, data.to_string().into());
        sink.message(message, self);
    }

    /// Builds a message with the next sequence id.
    fn next_message(&mut self, only: Option<Seat>, kind: &str, data: Arc<str>) -> Message {
        let recipients = Recipients {
            only,
            hidden_counts: self.hidden_counts,
            private_count: self.private_count,
        };
        let (sequence_id, event) =
            (self.next_sequence, AnyEvent::Scripted { kind: kind.into(), data });
        self.next_sequence += 1;
        if let Some(only) = only {
            self.private_count += 1;
            self.players.others(only).for_each(|other| self.hidden_counts[other] += 1);
        }
        Message { sequence_id, battle_id: self.battle_id, event, recipients, end_reason: None }
    }
}
