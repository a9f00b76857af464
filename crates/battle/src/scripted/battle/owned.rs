//! Where the replies for an input of a battle with an owner come from: the prepared step, a transcript, or a call that is
//! compared with the step's fingerprint.

use std::collections::VecDeque;
use std::sync::OnceLock;
use std::time::Duration;

use serde_json::value::RawValue;
use serverv2_machine::{BattleVersion, Blob, Input, LeaveReason, NumberedInput, Seat};
use serverv2_rules::record::StepTime;
use serverv2_rules::{
    CallEnd, LazyJson, PendingCall, Reply as _, Round, RulesCommand, RulesError, RulesOutput,
    RulesReply, Viewer as RulesViewer, Views,
};

use super::super::describe_error;
use super::calls::occasion;
use super::prepare::BegunChoice;
use super::views::rules_viewer;
use super::{Lifecycle, ScriptedBattle};
use crate::engine::owned::{
    CurrentViews, Intent, NoStep, NodeTrouble, OwnedBattle, PreparedStep, Transcript,
    TranscriptKey, ValidChoice, ViewTexts,
};
use crate::engine::{CallContext, Selection, Viewer, Visible as _};

/// The part of a battle that only matters with an owner.
#[derive(Default)]
pub(super) struct Ownership {
    /// Unset while a stored battle replays the inputs from before it had an owner.
    pub(super) has_owner: bool,
    pub(super) is_suspended: bool,
    pub(super) lacks_rules: bool,
    /// Whether the spectators' view has failed or may be slow. Their nodes then compute it, so that no player waits.
    pub(super) skips_spectators: bool,
    pub(super) timed_out: Option<Seat>,
    pub(super) trouble: OnceLock<NodeTrouble>,
    /// The output of the latest attempt at a step. That of a replay or of a trial is never logged.
    pub(super) output: RulesOutput,
    /// The choice whose call is in a round.
    pub(super) begun: Option<Box<BegunChoice>>,
    /// The step that the rules have taken, and the rest of the battle has not.
    pub(super) prepared: Option<(TranscriptKey, Given)>,
    /// The replies for the current input, if it needs no call.
    pub(super) given: Option<Given>,
    /// Each viewer's last view in a transcript. The next one may be a patch of it.
    pub(super) shared_views: Views,
    /// The transcript that the current input writes, and its viewers besides the seats.
    writing: Option<(Transcript, Vec<Viewer>)>,
}

/// A parsed transcript.
#[derive(Default)]
pub(super) struct Given {
    pub(super) replies: VecDeque<Result<RulesReply, String>>,
    pub(super) views: Views,
    /// Whether this replica's rules have given the replies.
    pub(super) is_own: bool,
}

impl Ownership {
    pub(super) fn new(version: BattleVersion) -> Self {
        Self { has_owner: version.began_with_owner(), ..Self::default() }
    }
}

fn view_texts(views: &Views) -> ViewTexts {
    views.iter().filter_map(|(name, view)| Some((name.clone(), view.text()?.to_owned()))).collect()
}

/// Whether these views are those that the players saw after a step. A view that is missing on either side is skipped.
fn match_fingerprint(views: &Views, step: &NumberedInput) -> bool {
    let mut stored = step.owned_step().into_iter().flat_map(|it| it.fingerprint.views.entries());
    stored.all(|(seat, stored)| {
        let own = views.get(RulesViewer::Seat(seat.index()).name());
        own.zip(*stored).is_none_or(|(own, stored)| own.fingerprint() == stored)
    })
}

impl ScriptedBattle {
    /// Whether the rules' process has the committed state, or can get it.
    pub(super) fn can_call_rules(&self) -> bool {
        let Ownership { has_owner, lacks_rules, prepared, trouble, .. } = &self.ownership;
        !lacks_rules && prepared.is_none() && !(*has_owner && trouble.get().is_some())
    }

    pub(super) fn note_trouble(&self, error: &RulesError) {
        if let Some(trouble) = NodeTrouble::of(error) {
            self.ownership.trouble.get_or_init(|| trouble);
        }
    }

    /// Returns all seats, and then the others among these viewers.
    fn seats_and(&self, viewers: &[Viewer]) -> Vec<Viewer> {
        let is_wanted = |viewer: &Viewer| {
            viewers.contains(viewer)
                && !(*viewer == Viewer::Spectator && self.ownership.skips_spectators)
        };
        let others = [Viewer::Spectator, Viewer::Unrestricted].into_iter().filter(is_wanted);
        self.players.seats().map(Viewer::Player).chain(others).collect()
    }

    pub(super) fn audience(&self, viewers: &[Viewer]) -> Vec<RulesViewer> {
        self.seats_and(viewers).into_iter().map(rules_viewer).collect()
    }

    /// Returns `None` if a view is invalid, or is a patch of one that this replica lacks.
    fn parse_views(&self, updates: &ViewTexts) -> Option<Views> {
        let cache = self.views.lock();
        let parse = |(name, update): (&String, &String)| {
            let bases = [&self.ownership.shared_views, &cache.current].map(|it| it.get(name));
            Some((name.clone(), LazyJson::from_update(update, bases.into_iter().flatten())?))
        };
        updates.iter().map(parse).collect()
    }

    /// Takes the next reply that needs no call.
    fn given_reply(&mut self) -> Option<Result<RulesReply, String>> {
        let given = self.ownership.given.as_mut()?;
        let mut reply = given.replies.pop_front()?;
        if given.replies.is_empty() {
            let views = match &mut reply {
                Ok(reply) => &mut reply.views,
                Err(_) => &mut self.views.get_mut().current,
            };
            views.append(&mut given.views);
        }
        if !given.is_own {
            self.drop_rules();
        }
        Some(reply)
    }

    fn call_now(
        &mut self,
        command: &RulesCommand<'_>,
        viewers: &[RulesViewer],
    ) -> Result<(RulesReply, Blob), RulesError> {
        self.ownership.output = RulesOutput::default();
        match self.can_call_rules() {
            true => self.call_at(StepTime { draw: self.last.0, at: self.last.1 }, command, viewers),
            false => Err(RulesError::RunnerLost("runs on another node".into())),
        }
    }

    /// Returns the reply to a committed step whose result has none.
    pub(super) fn reply_to_step(
        &mut self,
        step: &NumberedInput,
        command: &RulesCommand<'_>,
        viewers: &[RulesViewer],
    ) -> Result<RulesReply, String> {
        if let Some(reply) = self.given_reply() {
            return reply;
        }
        let stored = step.owned_step().map(|it| it.fingerprint).unwrap_or_default();
        let seen = self.players.seats().filter(|seat| stored.views[*seat].is_some());
        let mut all: Vec<_> = seen.map(|seat| RulesViewer::Seat(seat.index())).collect();
        if self.pool.info().views == "message" {
            all.extend(viewers.iter().filter(|it| !matches!(it, RulesViewer::Seat(_))));
        }
        let error = match self.call_now(command, &all) {
            Ok((reply, _)) if Some(reply.fingerprint()) != stored.events => {
                RulesError::EVENTS_DIVERGED
            }
            Ok((reply, _)) if !match_fingerprint(&reply.views, step) => RulesError::VIEW_DIVERGED,
            Ok((reply, _)) => return Ok(reply),
            // The step has succeeded on the owner.
            Err(RulesError::Thrown { .. }) => RulesError::EVENTS_DIVERGED,
            Err(RulesError::TimedOut(_)) => {
                RulesError::RunnerLost("is too slow for a replay".into())
            }
            Err(error) => error,
        };
        self.fail(&error, &format!("at input {}", step.number));
        Err(self.error.take().unwrap_or_default())
    }

    /// Returns the reply to a call that a forfeit makes.
    pub(super) fn reply_to_forfeit(
        &mut self,
        command: &RulesCommand<'_>,
        viewers: &[RulesViewer],
        call: CallContext,
    ) -> Result<RulesReply, String> {
        if let Some(reply) = self.given_reply() {
            return reply;
        }
        let viewers = self
            .ownership
            .writing
            .as_ref()
            .map_or_else(|| viewers.to_vec(), |(_, it)| self.audience(it));
        let called = self.call_now(command, &viewers);
        if self.ownership.writing.is_some() {
            self.log_step(command, called.as_ref().err());
        }
        let called = called.map_err(|error| {
            self.note_trouble(&error);
            format!(
                "{}\n{}",
                describe_error(&error, self.pool.bundle()),
                occasion(command, call.input)
            )
        });
        if let Some((transcript, _)) = &mut self.ownership.writing {
            transcript
                .replies
                .push(called.as_ref().map(|(_, text)| text.clone()).map_err(String::clone));
        }
        called.map(|(reply, _)| reply)
    }

    /// Whether an input that is no step ends the running battle.
    fn is_forfeit(&self, input: &NumberedInput) -> bool {
        let ends_it = |seat| !self.clocks.has_left(seat) && !self.goes_on_without(seat);
        self.status == Lifecycle::On
            && match input.input {
                Input::Leave(_, LeaveReason::Erased) => true,
                Input::Leave(seat, _) | Input::Surrender(seat) => ends_it(seat),
                Input::Tick => {
                    let clocks = match *input.reading {
                        Some(_) => self.clocks.at_deadline(input.at),
                        None => self.clocks.at(input.at),
                    };
                    match clocks.tied_losers() {
                        Some(losers) => !self.goes_on_without_all(&losers),
                        None => self.loser(&clocks).is_some_and(ends_it),
                    }
                }
                _ => false,
            }
    }
}

impl OwnedBattle for ScriptedBattle {
    fn has_owner(&self) -> bool {
        self.ownership.has_owner
    }

    fn is_suspended(&self) -> bool {
        self.ownership.is_suspended
    }

    fn has_rules(&self) -> bool {
        !self.ownership.lacks_rules
    }

    fn drop_rules(&mut self) {
        self.battle_handle.get_mut().forget();
        let Ownership { lacks_rules, prepared, trouble, .. } = &mut self.ownership;
        (*lacks_rules, *prepared, *trouble) = (true, None, OnceLock::new());
    }

    fn restart_rules(&mut self) {
        if let Err(error) = self.battle_handle.get_mut().warm_up() {
            self.note_trouble(&error);
            // Any other error is a difference too, because these calls have succeeded before.
            self.note_trouble(&RulesError::EVENTS_DIVERGED);
        }
    }

    fn trouble(&self) -> Option<&NodeTrouble> {
        self.ownership.trouble.get()
    }

    fn prepare(
        &mut self,
        intent: Intent,
        call: CallContext,
        viewers: &[Viewer],
    ) -> Result<PreparedStep, NoStep> {
        self.cpu_factor = 1;
        let audience = self.audience(viewers);
        let mut prepared = match intent {
            Intent::Choice(seat, choice, received) => {
                let begun = self.begin_choice((seat, choice, received), call, audience)?;
                return self.finish_choice(begun);
            }
            Intent::Refused(seat, choice, reason) => {
                self.prepare_after_refusal((seat, &choice, &reason), call)
            }
            Intent::Due => self
                .prepare_before_timeout(call)
                .unwrap_or_else(|| self.prepare_due(call, &audience)),
        }?;
        prepared.transcript.serves_spectators = audience.contains(&RulesViewer::Spectator);
        Ok(prepared)
    }

    fn can_begin(&self, seat: Seat, choice: &Selection) -> bool {
        self.can_call_rules()
            && self.battle_handle.lock().can_join_round()
            && (self.results.is_some() || self.as_value(seat, choice).is_none())
    }

    fn last_call_cpu(&self) -> Duration {
        self.battle_handle.lock().last_call_cpu()
    }

    fn begin(
        &mut self,
        choice: ValidChoice,
        call: CallContext,
        viewers: &[Viewer],
        round: &mut Round,
    ) -> Option<PendingCall> {
        self.cpu_factor = 1;
        let begun = self.begin_choice(choice, call, self.audience(viewers)).ok()?;
        self.add_to_round(&begun, round).inspect(|_| self.ownership.begun = Some(Box::new(begun)))
    }

    fn end_call(&mut self) -> CallEnd {
        let Some(mut begun) = self.ownership.begun.take() else { return CallEnd::Lost };
        let end = self.take_from_round(&mut begun);
        self.ownership.begun = (end != CallEnd::Lost).then_some(begun);
        end
    }

    fn finish(&mut self) -> Result<PreparedStep, NoStep> {
        let begun = self.ownership.begun.take().ok_or(NoStep::NotDue)?;
        self.finish_choice(*begun)
    }

    fn owes_step(&self) -> bool {
        let is_running = self.status == Lifecycle::On && self.error.is_none();
        self.ownership.has_owner
            && (self.start_due_at().is_some() || is_running && !self.departures.due.is_empty())
    }

    fn prepared(&self) -> Option<TranscriptKey> {
        self.ownership.prepared.as_ref().map(|(key, _)| *key)
    }

    fn discard(&mut self) {
        self.ownership.prepared = None;
        self.battle_handle.get_mut().undo_step();
    }

    fn transcript_for(&self, input: &NumberedInput) -> Option<TranscriptKey> {
        if let Some(step) = input.owned_step() {
            return Some(TranscriptKey::of_step(step)).filter(|key| self.prepared() != Some(*key));
        }
        let calls_rules =
            (self.pool.info().leave || self.has_battle_wire()) && self.is_forfeit(input);
        (calls_rules && (self.ownership.has_owner || input.has_owner()))
            .then_some(TranscriptKey::Forfeit(input.number))
    }

    fn follow(&mut self, transcript: &Transcript) -> bool {
        let replies = transcript.replies.iter().map(|reply| match reply {
            // The owner has logged the warnings.
            Ok(text) => {
                Some(Ok(RulesReply { warnings: Vec::new(), ..RulesReply::parse(&text.0).ok()? }))
            }
            Err(error) => Some(Err(error.clone())),
        });
        // After a replay, the views that the patches need may have yet to be computed.
        let views = self.parse_views(&transcript.views).or_else(|| {
            self.current_views(&[]);
            self.parse_views(&transcript.views)
        });
        let parsed = replies.collect::<Option<_>>().zip(views);
        self.ownership.given =
            parsed.map(|(replies, views)| Given { replies, views, is_own: false });
        self.ownership.given.is_some()
    }

    fn begin_transcript(&mut self, viewers: &[Viewer]) {
        let serves_spectators = self.seats_and(viewers).contains(&Viewer::Spectator);
        self.ownership.writing =
            Some((Transcript { serves_spectators, ..Transcript::default() }, viewers.to_vec()));
    }

    fn take_transcript(&mut self) -> Option<Transcript> {
        let (transcript, viewers) = self.ownership.writing.take()?;
        Some(Transcript { views: self.current_views(&viewers).views, ..transcript })
    }

    fn begin_input(&mut self, input: &NumberedInput) {
        self.ownership.has_owner |= input.has_owner();
        self.ownership.timed_out = None;
        let key = input.owned_step().map(TranscriptKey::of_step);
        if let Some((_, given)) = self.ownership.prepared.take_if(|(own, _)| Some(*own) == key) {
            self.battle_handle.get_mut().keep_step();
            self.ownership.given = Some(given);
        } else if input.input.can_advance_rules() {
            self.discard();
        }
        if let Some(given) = self.ownership.given.as_ref().filter(|_| key.is_some()) {
            self.ownership.shared_views.extend(given.views.clone());
        }
        if let Some(given) =
            self.ownership.given.as_mut().filter(|it| key.is_none() && it.replies.is_empty())
        {
            self.views.get_mut().current.append(&mut given.views);
        }
        if let Some(error) = self.error.as_ref().filter(|_| key.is_some()) {
            // The battle goes on, so only this node has had that error.
            self.ownership.trouble.get_or_init(|| NodeTrouble::NoProcess(error.clone()));
        }
    }

    fn timed_out(&self) -> Option<Seat> {
        self.ownership.timed_out
    }

    fn compare_views(&mut self, last_step: &NumberedInput) {
        self.current_views(&[]);
        if !match_fingerprint(&self.views.get_mut().current, last_step) {
            self.fail(&RulesError::VIEW_DIVERGED, &format!("at input {}", last_step.number));
        }
    }

    fn has_view(&self, viewer: Viewer) -> bool {
        self.cached_view(viewer).is_some() || self.last == (0, 0) && !self.has_battle_wire()
    }

    fn saves_by_call(&self) -> bool {
        self.results.is_none() && self.pool.info().saves && self.has_rules()
    }

    fn skips_spectators(&self) -> bool {
        self.ownership.skips_spectators
    }

    fn current_views(&self, viewers: &[Viewer]) -> CurrentViews {
        if self.status == Lifecycle::On && self.last != (0, 0) && self.error.is_none() {
            self.fetch_views(&self.audience(&[]));
        }
        let computed = self.seats_and(viewers).into_iter().filter_map(|viewer| {
            self.view(viewer);
            Some((rules_viewer(viewer).name().to_owned(), self.cached_view(viewer)?))
        });
        CurrentViews { after: self.last, views: view_texts(&computed.collect()) }
    }

    fn add_views(&mut self, CurrentViews { after, views }: &CurrentViews) {
        if *after == self.last && self.outcome.is_none() {
            let views = self.parse_views(views).unwrap_or_default();
            self.views.get_mut().current.extend(views);
        }
    }

    fn copy(&self) -> Option<Box<RawValue>> {
        (self.ownership.has_owner && self.is_savable()).then(|| self.copied())?
    }
}
