//! How a replica consumes an input: the battle takes it, and then the sockets and the waiting acks get its outcome. A
//! step of scripted rules is compared with its fingerprint in between (`steps.rs`).

use serverv2_machine::{EndReason, Input, NumberedInput, PerSeat, Reading, Score, Seat};
use serverv2_rules::form::is_optional;

use super::delivery::Delivery;
use super::held::HeldMessages;
use super::{DIGEST_EVERY, DIGESTS_KEPT, InputResult, Replica};
use crate::engine::{AnimationRequest, Battle, CallContext, ChoiceResult, Sink};

/// Error returned when inputs are missing between the last one consumed and the given one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InputGap;

impl Replica {
    /// Consumes the next input. Duplicates are ignored. A gap is an error, and the caller must fetch the missing
    /// inputs.
    pub fn consume(&mut self, input: &NumberedInput) -> Result<(), InputGap> {
        let next = self.last_input() + 1;
        if input.number < next {
            return Ok(());
        }
        if input.number > next {
            return Err(InputGap);
        }
        self.battle.owned_mut().into_iter().for_each(|owned| owned.begin_input(input));
        let is_outdated = self.is_outdated(input);
        if !is_outdated {
            self.correct_clocks(input);
        }
        let mut answered = PerSeat::default();
        if input.input == Input::Tick {
            let timers = self.timers(input.at, input.wall);
            answered = timers.iter().map(|it| it.remaining_turn_time <= 0.0).collect();
        }
        let overdue = self.overdue(input);
        let starts = self.count(&input.input);
        let open = self.open_choices(&input.input);
        let is_scripted = self.setup.pack.is_scripted();
        let mut messages = is_scripted.then(|| HeldMessages::new(self.fanout.viewers()));
        let sink: &mut dyn Sink = match &mut messages {
            Some(messages) => messages,
            None => &mut self.fanout,
        };
        let result = match is_outdated {
            true => InputResult::Choice(ChoiceResult::NotLegal),
            false => advance(self.battle.as_mut(), input, starts, sink),
        };
        self.note_timeouts(&overdue, input);
        if let Input::Select(seat, text) = &input.input {
            answered[*seat] =
                result == InputResult::Choice(ChoiceResult::Accepted) && !is_optional(text);
        }
        if let Some(owned) =
            self.battle.owned().filter(|it| input.input == Input::Tick && it.has_owner())
        {
            // Each timeout is a step of its own, and the other players may still answer until theirs.
            answered = Seat::ALL.iter().map(|seat| owned.timed_out() == Some(*seat)).collect();
        }
        self.renew_prompts(open, input.number);
        self.check_step(input);
        self.publish(input, result, answered, messages);
        Ok(())
    }

    /// Whether a choice of the built-in game was overtaken by the next question. An owner checks that before it commits.
    fn is_outdated(&self, input: &NumberedInput) -> bool {
        match (&input.input, *input.reading) {
            (Input::Select(seat, _), Some(Reading::Choice { after, .. })) => {
                !self.setup.pack.is_scripted() && after < self.asked[*seat]
            }
            _ => false,
        }
    }

    /// Gives the players back the time that was not theirs, before the input counts.
    fn correct_clocks(&mut self, NumberedInput { input, reading, at, .. }: &NumberedInput) {
        let by = match *input {
            Input::Select(seat, _) => Some(seat),
            Input::Excuse { seat, back_ms, hold_ms, is_provoked } => {
                return self.ready_clocks[seat].excuse(*at, back_ms, hold_ms, is_provoked);
            }
            _ => None,
        };
        if let Some(reading) = **reading {
            self.battle.clock_state_mut().apply_reading(reading, by, *at);
        }
    }

    /// Returns the remaining players whose time is over at a tick.
    fn overdue(&self, input: &NumberedInput) -> Vec<Seat> {
        if input.input != Input::Tick {
            return Vec::new();
        }
        let clocks = self.battle.clocks(input.at, input.wall);
        let is_over = |seat| self.battle.deadline(seat).is_some_and(|at| at <= input.at);
        clocks.seats().filter(|seat| !clocks[*seat].has_left && is_over(*seat)).collect()
    }

    /// Notes for which of them the tick has ended the battle, and not just a turn.
    fn note_timeouts(&mut self, overdue: &[Seat], input: &NumberedInput) {
        for &seat in overdue {
            // The rules' `leave` may give a loss on time another result.
            let is_forfeit =
                self.battle.owned().is_some_and(|it| it.has_owner() && it.timed_out().is_none());
            // The state machine reads the built-in game's loss on time from its outcome.
            let result = self.battle.progress().result.filter(|_| self.setup.pack.is_scripted());
            let has_lost = result.is_some_and(|it| {
                (is_forfeit || it.reason == EndReason::TotalTimeTimeout)
                    && it.score(seat) != Some(Score::Won)
            });
            self.timed_out[seat] |= has_lost
                || self.battle.is_aborted()
                || self.battle.clocks(input.at, input.wall)[seat].has_left;
        }
    }

    /// Counts a repeatable input towards its limit. Returns whether the input starts the battle.
    fn count(&mut self, input: &Input) -> bool {
        let repeated_by = match input {
            Input::Ready(seat) if !std::mem::replace(&mut self.ready[*seat], true) => {
                return self.are_all_ready();
            }
            Input::Select(seat, _) if !self.progress.pending.contains(seat) => seat,
            Input::Ready(by)
            | Input::StartAnimation { by, .. }
            | Input::EndAnimation { by, .. } => by,
            _ => return false,
        };
        self.optional[*repeated_by] += 1;
        false
    }

    /// Sends the outcome of an input. `answered` says for each seat whether the input ends its prompt. A replica that is
    /// damaged sends nothing, and leaves the waiting acks to its successor.
    fn publish(
        &mut self,
        input: &NumberedInput,
        result: InputResult,
        answered: PerSeat<bool>,
        messages: Option<HeldMessages>,
    ) {
        self.is_incomplete |= self.trouble().is_some();
        let is_damaged = self.is_damaged();
        let before = std::mem::replace(&mut self.progress, self.battle.progress());
        for &seat in &self.progress.pending {
            if answered[seat] || !before.pending.contains(&seat) {
                self.asked[seat] = input.number;
            }
        }
        for seat in before.pending {
            if answered[seat] || !self.progress.pending.contains(&seat) {
                self.prompts[seat] = input.number;
            }
        }
        if !is_damaged {
            self.deliver(input, &result, messages);
        }
        self.results.push(result);
        if !is_damaged {
            self.publish_offers();
        }
        if input.number.is_multiple_of(DIGEST_EVERY) && !is_damaged {
            if self.digests.len() == DIGESTS_KEPT {
                self.digests.pop_front();
            }
            self.digests.push_back((input.number, self.fanout.digest()));
        }
    }

    /// Sends the viewers what an input has changed, and its result to those who wait for it.
    fn deliver(
        &mut self,
        input: &NumberedInput,
        result: &InputResult,
        messages: Option<HeldMessages>,
    ) {
        self.fanout.missed.iter_mut().for_each(|missed| missed.begin_input(input));
        if let Some(messages) = messages {
            messages.release(&mut self.fanout, self.battle.as_ref());
        }
        let deliveries = match self.is_watched() {
            true => self.fanout.finish_input(input, &self.battle.clocks(input.at, input.wall)),
            false => Vec::new(),
        };
        for delivery in &deliveries {
            delivery.send_before_ack(|seat| self.choices_for_step(seat));
        }
        for waiter in self.waiting.remove(&input.number).unwrap_or_default() {
            waiter(Some(result));
        }
        deliveries.iter().for_each(Delivery::send_after_ack);
        self.last_step.published = input.number;
    }
}

/// Passes an input to the battle.
fn advance(
    battle: &mut dyn Battle,
    numbered: &NumberedInput,
    starts: bool,
    sink: &mut dyn Sink,
) -> InputResult {
    let NumberedInput { number, at, wall, input, .. } = numbered;
    let call = CallContext { now: *at, wall: *wall, input: *number };
    if let Some(steps) = battle.steps().filter(|_| numbered.result().is_some()) {
        return InputResult::Choice(steps.apply_result(numbered, call, sink));
    }
    match input {
        Input::Ready(_) => {
            if starts {
                battle.start(call, sink);
            }
            InputResult::Ready
        }
        Input::Select(seat, text) => {
            let result = match battle.parse_selection(text) {
                Some(selection) => battle.submit(*seat, &selection, call, sink).0,
                None => ChoiceResult::NotLegal,
            };
            match battle.forms().and_then(|forms| forms.last_refusal()) {
                Some(reason) => InputResult::Refused(reason.into()),
                None => InputResult::Choice(result),
            }
        }
        Input::StartAnimation { by, source, expected_ms, owner } => {
            let animation =
                AnimationRequest { by: *by, owner: *owner, source, expected_ms: *expected_ms };
            InputResult::Animation(battle.start_animation(&animation, call, sink).0)
        }
        Input::EndAnimation { id, .. } => {
            battle.end_animation(id.as_str(), call, sink);
            InputResult::Done
        }
        Input::Leave(seat, reason) => {
            battle.leave(*seat, *reason, call, sink);
            InputResult::Done
        }
        Input::Surrender(seat) => {
            battle.surrender(*seat, call, sink);
            InputResult::Choice(ChoiceResult::Accepted)
        }
        Input::Pause { seat, ms } => {
            battle.pause(*seat, *ms, call);
            InputResult::Done
        }
        Input::ExtendClocks { .. }
        | Input::Suspend { .. }
        | Input::Resume
        | Input::Excuse { .. }
        | Input::AddTime { .. }
        | Input::Holiday { .. }
        | Input::RoundTrip { .. } => {
            battle.adjust_clocks(input, call);
            InputResult::Done
        }
        Input::FinalResult { outcome, reason } => {
            battle.end_as(*outcome, reason, sink);
            InputResult::Done
        }
        Input::Tick => {
            battle.tick(call, sink);
            InputResult::Done
        }
        Input::Start => InputResult::Done,
    }
}
