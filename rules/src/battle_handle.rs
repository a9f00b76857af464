//! A handle to one battle in a runner. If the runner is lost, the handle replays the battle's commands in another one,
//! and checks that they show the players the same.

mod retries;
mod rounds;

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub use self::rounds::CallEnd;
use crate::attachments::Bases;
use crate::call::{Reply, RulesCommand, RulesError, RulesReply, Viewer};
use crate::history::{Expected, History};
use crate::lazy_json::{DEPTH_MAX, RESERVED_KEY};
use crate::pool::round::PendingCall;
use crate::pool::{Pool, WorkerSlot};

/// The context of a call, and the options for its reply.
#[derive(Clone, Debug, Serialize)]
pub struct RulesContext<'a> {
    /// The RNG seed, from [`crate::rng::input_seed`].
    pub seed: &'a str,
    /// The time that the rules see, in milliseconds since the Unix epoch.
    pub now: u64,
    /// The viewers whose views to compute.
    pub views: &'a [Viewer],
    /// Whether to return the full state.
    pub state: bool,
    /// Whether to run the author's checks.
    pub check: bool,
    /// Set by the server, not by author tools. Skips views that no message needs, the choices of a
    /// [`RulesCommand::View`] and the search for losses in what only clients get. Except in a [`RulesCommand::View`],
    /// a view that fails is omitted and does not fail the call.
    pub lazy: bool,
}

#[derive(Serialize)]
struct Request<'a, O> {
    #[serde(flatten)]
    command: &'a O,
    battle: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    seats: Option<usize>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lenient: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    legacy: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    muted: bool,
    #[serde(flatten)]
    context: &'a RulesContext<'a>,
}

/// Requests that move a battle's state out of a runner and back in.
#[derive(Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum Checkpoint<'a> {
    Save,
    Load {
        saved: &'a RawValue,
    },
    /// Like `Load`, for rules that replicate their state. It computes no choices.
    Restore,
}

/// Returns the path of something that the spectators of a pool's rules would see, and a player does not.
type SecretSearch = fn(&Pool) -> Option<String>;

/// A handle to one battle in a pool of runners.
pub struct BattleHandle {
    pub(crate) pool: Arc<Pool>,
    battle: u64,
    /// The number of seats, if the pack declares a range.
    seats: Option<usize>,
    is_lenient: bool,
    is_legacy: bool,
    is_muted: bool,
    find_secret: Option<SecretSearch>,
    slot: Option<Arc<WorkerSlot>>,
    history: History,
    /// Whether the runner has another state than the history leads to.
    is_stale: bool,
    time_limit: Duration,
    cpu: Duration,
    query_cpu: Duration,
    save_cost: Duration,
    /// The warnings of the last query about forms that had any.
    pub(crate) query_warnings: Vec<String>,
    /// Bytes by which its calls have grown the current runner's heap: an estimate of the battle's size.
    heap: usize,
    /// Whether the next call gets a fresh runner.
    needs_fresh_runner: bool,
    /// The text of the last reply.
    last_reply: Vec<u8>,
    bases: Bases,
    /// The call that a round has made ahead, and its time limit.
    begun: Option<(PendingCall, Duration)>,
    last_call_cpu: Duration,
}

impl Pool {
    /// Returns a handle for a new battle, which has not started yet.
    pub fn battle_handle(self: &Arc<Self>) -> BattleHandle {
        BattleHandle::new(self.clone(), self.next_battle_number())
    }
}

impl BattleHandle {
    fn new(pool: Arc<Pool>, battle: u64) -> Self {
        let (time_limit, cpu) = (Duration::from_secs(1), Duration::ZERO);
        Self {
            pool,
            battle,
            seats: None,
            is_lenient: false,
            is_legacy: false,
            is_muted: false,
            find_secret: None,
            slot: None,
            history: History::default(),
            is_stale: false,
            time_limit,
            cpu,
            query_cpu: cpu,
            save_cost: cpu,
            query_warnings: Vec::new(),
            heap: 0,
            needs_fresh_runner: false,
            last_reply: Vec::new(),
            bases: Bases::default(),
            begun: None,
            last_call_cpu: cpu,
        }
    }

    /// Sets the number of the battle's seats, before the first call.
    #[must_use]
    pub fn with_seats(mut self, seats: usize) -> Self {
        self.seats = self.pool.bundle().seats.map(|_| seats);
        self
    }

    /// Sets whether the battle goes on after JSON has lost data, and is a draw if `end` names nobody, as those that
    /// began below feature level 15 do.
    #[must_use]
    pub fn lenient(mut self, is_lenient: bool) -> Self {
        self.is_lenient = is_lenient;
        self
    }

    /// Sets whether the battle began below feature level 16. Its rules can then change the built-ins, and its stored state has
    /// no shape.
    #[must_use]
    pub fn legacy(mut self, is_legacy: bool) -> Self {
        self.is_legacy = is_legacy;
        self
    }

    /// Sets whether the rules' console output is skipped, and with it the warnings that quote an exception.
    #[must_use]
    pub fn muted(mut self, is_muted: bool) -> Self {
        self.is_muted = is_muted;
        self
    }

    /// Sets the test that decides, once for the pool, that no spectator gets a view.
    #[must_use]
    pub fn guarded_by(mut self, find_secret: SecretSearch) -> Self {
        self.find_secret = Some(find_secret);
        self
    }

    /// Sets the CPU time limit for each call.
    pub fn set_time_limit(&mut self, time_limit: Duration) {
        self.time_limit = time_limit;
    }

    /// CPU time that this battle's calls have taken in runners, including replays.
    pub fn cpu(&self) -> Duration {
        self.cpu
    }

    /// CPU time of the last call.
    pub fn last_call_cpu(&self) -> Duration {
        self.last_call_cpu
    }

    /// CPU time that queries about forms have taken. It is not part of [`Self::cpu`], so refused values cause no
    /// checkpoints.
    pub fn query_cpu(&self) -> Duration {
        self.query_cpu
    }

    /// CPU time of the last [`Self::save`] that the rules did not decline.
    pub fn save_cost(&self) -> Duration {
        self.save_cost
    }

    pub(crate) fn time_limit(&self) -> Duration {
        self.time_limit
    }

    /// Takes the probable mistakes that queries about forms have found.
    pub fn take_query_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.query_warnings)
    }

    /// Sends a request that must not change the battle, and is therefore never replayed. If it fails, or its reply
    /// shows that the rules `changed` the state, the state is rebuilt without it.
    pub(crate) fn query<A: Reply>(
        &mut self,
        query: &impl Serialize,
        context: &RulesContext<'_>,
        changed: impl FnOnce(&A) -> bool,
    ) -> Result<A, RulesError> {
        let (request, before) = (self.request(query, context)?, self.cpu);
        let reply: Result<A, RulesError> = self.call_with_retries(&request);
        if reply.as_ref().ok().is_none_or(changed) {
            self.release_slot();
            // After an error, the next call tries again and reports it.
            _ = self.warm_up();
        }
        self.query_cpu += self.cpu.saturating_sub(before);
        self.cpu = before;
        reply
    }

    /// Sends a command to the rules. After a [`RulesError`], the battle's state is unknown and it cannot continue.
    pub fn execute(
        &mut self,
        command: &RulesCommand<'_>,
        context: &RulesContext<'_>,
    ) -> Result<RulesReply, RulesError> {
        let reply: RulesReply = self.send(command, command.may_load(), context)?;
        let is_verified = context.lazy && !self.pool.info().replicates_state;
        let expected =
            if is_verified { Expected::Events(reply.fingerprint()) } else { Expected::Anything };
        self.remember(command, context, expected)?;
        for viewer in context.views.iter().filter(|it| is_verified && matches!(it, Viewer::Seat(_)))
        {
            if let Some(view) = reply.views.get(viewer.name()) {
                let alone = RulesContext { views: &[*viewer], ..*context };
                let request = self.request(&RulesCommand::View, &alone)?;
                self.history.push_view(request.into(), *viewer, view.fingerprint());
            }
        }
        let needs_views = !self.history.is_empty()
            && !matches!(command, RulesCommand::Team { .. })
            && (!context.lazy || matches!(command, RulesCommand::View));
        match context.views.iter().find(|viewer| !reply.views.contains_key(viewer.name())) {
            Some(viewer) if needs_views => Err(RulesError::Thrown {
                message: format!(
                    "the result of view() for {} has the key {RESERVED_KEY}, or is nested too deeply: the limit is {DEPTH_MAX} levels",
                    viewer.name()
                ),
                stack: String::new(),
                log: reply.log,
            }),
            _ => Ok(reply),
        }
    }

    fn send<A: Reply>(
        &mut self,
        command: &impl Serialize,
        may_load: bool,
        context: &RulesContext<'_>,
    ) -> Result<A, RulesError> {
        let request = self.request(command, context)?;
        match context.lazy && !may_load {
            true => self.call_in_time_slice(&request),
            false => self.call_with_retries(&request),
        }
    }

    /// Adds a command to the history, if it may have changed the state.
    fn remember(
        &mut self,
        command: &RulesCommand<'_>,
        context: &RulesContext<'_>,
        expected: Expected,
    ) -> Result<(), RulesError> {
        if !matches!(
            command,
            RulesCommand::View | RulesCommand::Team { .. } | RulesCommand::Options { .. }
        ) {
            self.history.push_step(self.request_for_replay(command, context)?, expected);
        }
        Ok(())
    }

    /// Sends a command whose changes to the state are undone before the next call.
    pub(crate) fn send_tentatively<A: Reply>(
        &mut self,
        command: &impl Serialize,
        may_load: bool,
        context: &RulesContext<'_>,
    ) -> Result<A, RulesError> {
        let reply = self.send(command, may_load, context);
        self.is_stale = true;
        reply
    }

    /// Continues the battle from the `state` of a [`StepResult`](crate::StepResult). Its `reply` may begin with the state's
    /// *shape*: the objects that are in several places, and those without a prototype. A runner gets them only when a call
    /// needs them.
    pub fn set_state(
        &mut self,
        (reply, state): (&str, &str),
        context: &RulesContext<'_>,
    ) -> Result<(), RulesError> {
        let shape = match reply.strip_prefix(r#"{"shape":"#) {
            Some(rest) => <&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(rest))
                .map_err(|error| RulesError::thrown(format!("invalid shape: {error}")))?,
            None => RawValue::NULL,
        };
        // Appended as text, because parsing a large state would take most of the time of a replay.
        let request = self.request_for_replay(&Checkpoint::Restore, context)?;
        let members = request.strip_suffix('}').unwrap_or_default();
        let parts = [members, r#","shape":"#, shape.get(), r#","saved":"#, state, "}"];
        self.history.replace(parts.concat().into());
        self.is_stale = true;
        Ok(())
    }

    /// Notes that the runner already has the state given to [`Self::set_state`], because the last call has
    /// [restored](crate::ComputedStep::restored) it.
    pub fn mark_restored(&mut self) {
        self.is_stale = false;
    }

    /// Begins a step, whose calls [`Self::undo_step`] can take back.
    pub fn begin_step(&mut self) {
        self.history.begin_step();
    }

    /// Makes the step that has begun final.
    pub fn keep_step(&mut self) {
        self.history.keep_step();
    }

    /// Takes back the step that has begun, even if it has failed. The next call first replays the battle.
    pub fn undo_step(&mut self) {
        self.is_stale |= self.history.undo_step();
    }

    /// Makes the next call run alone in a fresh process.
    pub fn isolate(&mut self) {
        self.release_slot();
        self.needs_fresh_runner = true;
    }

    /// Frees the battle's state, after which it cannot continue.
    pub fn forget(&mut self) {
        self.release_slot();
        self.history = History::default();
    }

    /// Takes the text of the last reply, from which another node can parse the same [`RulesReply`], apart from its
    /// [attached](RulesReply::attached) views.
    pub fn take_reply(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.last_reply)
    }

    /// Takes a checkpoint, which this handle uses for recovery from now on. Returns `None` if the rules have no `save`
    /// or it declines. The battle can continue after an error.
    ///
    /// On a server, it never replays the battle, because other battles wait for it and no clock is stopped.
    pub fn save(
        &mut self,
        context: &RulesContext<'_>,
    ) -> Result<Option<Box<RawValue>>, RulesError> {
        #[derive(Deserialize)]
        struct Saved {
            saved: Option<Box<RawValue>>,
        }
        impl Reply for Saved {}
        if !self.pool.info().saves || self.history.is_empty() {
            return Ok(None);
        }
        let (request, before) = (self.request(&Checkpoint::Save, context)?, self.cpu);
        let reply: Result<Option<Saved>, _> = match context.lazy {
            true => self.call_without_replay(&request),
            false => self.call_with_retries(&request).map(Some),
        };
        let Some(saved) = reply.map(|it| it?.saved).transpose() else { return Ok(None) };
        self.save_cost = self.cpu.saturating_sub(before);
        let saved = saved?;
        self.pool.note_save_cost(self.save_cost);
        self.history
            .compact(self.request_for_replay(&Checkpoint::Load { saved: &saved }, context)?);
        Ok(Some(saved))
    }

    /// Continues a battle from a checkpoint, in place of [`RulesCommand::Start`]. The reply has no messages.
    pub fn load(
        &mut self,
        saved: &RawValue,
        context: &RulesContext<'_>,
    ) -> Result<RulesReply, RulesError> {
        let command = Checkpoint::Load { saved };
        self.history = History::default();
        let reply = self.call_with_retries(&self.request(&command, context)?)?;
        self.history.compact(self.request_for_replay(&command, context)?);
        Ok(reply)
    }

    /// Whether the next call would have to replay the battle first because its runner is gone. Never waits for a
    /// runner.
    pub fn is_cold(&self) -> bool {
        !self.history.is_empty() && self.slot.as_ref().is_none_or(|slot| slot.is_gone())
    }

    /// Replays the battle in another runner if its own is gone.
    pub fn warm_up(&mut self) -> Result<(), RulesError> {
        self.with_retries(|_, _| Ok(Ok(())))
    }

    /// Runs before a call for these viewers. It blocks the first time that they include the spectators.
    pub(crate) fn decide_on_spectators(&self, viewers: &[Viewer]) {
        let is_guarded = self.pool.info().guards_spectators && viewers.contains(&Viewer::Spectator);
        if let Some(find_secret) = self.find_secret.filter(|_| is_guarded) {
            self.pool.spectator_secret.get_or_init(|| find_secret(&self.pool));
        }
    }

    fn request(
        &self,
        command: &impl Serialize,
        context: &RulesContext<'_>,
    ) -> Result<String, RulesError> {
        let (battle, seats, lenient) = (self.battle, self.seats, self.is_lenient);
        let (legacy, muted) = (self.is_legacy, self.is_muted);
        self.decide_on_spectators(context.views);
        let secret = self.pool.spectator_secret.get().and_then(Option::as_deref);
        let request = Request { command, battle, seats, lenient, legacy, secret, muted, context };
        serde_json::to_string(&request).map_err(|error| {
            RulesError::RunnerLost(format!("request could not be serialised: {error}"))
        })
    }

    /// Builds the request without views and checks, which a replay does not need.
    fn request_for_replay(
        &self,
        command: &impl Serialize,
        context: &RulesContext<'_>,
    ) -> Result<Box<str>, RulesError> {
        let quiet = RulesContext { views: &[], state: false, check: false, lazy: true, ..*context };
        self.request(command, &quiet).map(String::into_boxed_str)
    }
}

impl Drop for BattleHandle {
    fn drop(&mut self) {
        self.release_slot();
    }
}
