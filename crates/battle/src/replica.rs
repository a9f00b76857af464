//! This node's replica of a battle. It consumes numbered inputs, sends each local socket what it may see, and reports
//! when a command must be proposed.
//!
//! A replica makes no decisions. It is a function of the setup and the inputs, so two nodes with equal inputs send
//! equal messages. Its proposals (time has passed, the battle has ended) only apply if no other input arrived in
//! between, so duplicates are harmless.

mod checkpoint;
mod choices;
mod clients;
mod delivery;
mod ending;
mod fanout;
mod frozen;
mod held;
mod inputs;
mod missed;
mod owned;
mod ready;
mod steps;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_machine::limits::{INPUTS_MAX, for_seats};
use serverv2_machine::{
    Added, BattleSetup, BattleVersion, Clocks, Digest, LogTime, Outcome, PerSeat, PlayerId,
    RecordTurn, RoomId, RuleSetId, Seat, Seats, SocketId, Turn, WallTime,
};

pub use self::choices::{Choice, Offer, SeatChoices};
pub use self::delivery::{STEP_CHOICES_BYTES_MAX, STEP_MESSAGES_MAX, SeatMessage, Step};
pub use self::ending::Closing;
pub(crate) use self::ending::{Ending, Recipient};
use self::fanout::Fanout;
pub use self::frozen::AfterReady;
pub use self::inputs::InputGap;
use self::missed::Missed;
pub use self::missed::{MissedMessage, Resumed};
use self::ready::ReadyClock;
use self::steps::LastStep;
use super::engine::message::WireMessage;
use super::engine::view::View;
use super::engine::{
    AnimationStart, Battle, BattleEngine, ChoiceResult, ClockSnapshot, Progress, Selection,
    SetupError, TimerConfig, TimerState, Viewer,
};

/// Maximum number of repeatable inputs (animations, ready, replaced choices) per seat and battle. The gateway rejects
/// further ones, so that a player cannot exhaust [`serverv2_machine::limits::INPUTS_MAX`] to avoid a defeat.
pub const SEAT_OPTIONAL_INPUTS_MAX: u32 = 1_500;

/// Multiplier for the rules' CPU limit during a replay. These inputs passed the limit once, and must not fail on a
/// slower node.
pub const REPLAY_CPU_FACTOR: u32 = 10;

/// Interval, in inputs, at which a replica stores the digest of all events so far for comparison with other replicas.
pub const DIGEST_EVERY: u32 = 16;
/// Number of those digests that are kept. Older ones can no longer be compared.
const DIGESTS_KEPT: usize = 8;

/// A socket that receives a battle's messages for one seat.
pub trait BattleSubscriber: Send + Sync {
    /// Returns the socket's id.
    fn id(&self) -> &SocketId;
    /// Whether the client uses the extended protocol: it gets both players' clocks, and is never frozen.
    fn is_extended(&self) -> bool {
        false
    }
    /// Whether the client gets each input of a scripted battle through `step`, instead of `battle_event` and `clocks`.
    fn takes_steps(&self) -> bool {
        false
    }
    /// Sends a step, if the client takes steps.
    fn step(&self, _step: Step<'_>) {}
    /// Sends a message, rendered for this viewer.
    fn battle_event(&self, message: &WireMessage<'_>);
    /// Sends notice that the room is closed.
    fn room_closed(&self, room: RoomId);
    /// Like `room_closed`, with the reason and the result.
    fn room_closed_for(&self, room: RoomId, _closing: &Closing) {
        self.room_closed(room);
    }
    /// Sends the current clocks, from which the client counts down.
    fn clocks(&self, clocks: &[ClockSnapshot]);
    /// Sends the full state, on which subsequent deltas are based.
    fn state(&self, room: RoomId, state: &View);
    /// Like `state`, but with both players' clocks, for a socket that rejoins an existing battle.
    fn rejoined(&self, room: RoomId, state: &View, clocks: &[ClockSnapshot]);
    /// Replaces the player's offer after an input. Nothing is sent to the client.
    fn offered(&self, _offer: Option<Box<Offer>>) {}
    /// Returns the sequence id from which the client wants the messages of a battle that it enters, or `None` if it does
    /// not resume battles.
    fn take_cursor(&self, _room: RoomId) -> Option<u64> {
        None
    }
    /// Sends the messages that the client may have missed.
    fn missed(&self, _room: RoomId, _messages: &[MissedMessage], _resumed: Option<Resumed>) {}
    /// Starts measuring the client's round trip time, which this battle credits.
    fn measure_round_trips(&self, _room: RoomId, _seat: Seat) {}

    /// Like `battle_event`, for a message that is already JSON.
    fn encoded_event(&self, _message: &RawValue) {}
    /// Sends a `BATTLE_END` with only the result, and the rules' reason if it is known.
    fn result(
        &self,
        _players: &Seats<PlayerId>,
        _outcome: Outcome,
        _reason: Option<&str>,
        _sequence_id: u64,
    ) {
    }
}

/// Result of applying an input to this replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InputResult {
    /// The player was marked as ready.
    Ready,
    /// The engine's response to a choice.
    Choice(ChoiceResult),
    /// The engine's reply to the start of an animation.
    Animation(AnimationStart),
    /// The input has no result.
    Done,
    /// A value for a form had become invalid when it was applied, for this reason.
    Refused(Arc<str>),
}

/// Callback that is called once with an input's result, or with `None` if this replica will never have it.
pub type OnInput = Box<dyn FnOnce(Option<&InputResult>) + Send>;

/// Callback that is called with each message as rendered for an observer, with nothing hidden.
pub type OnMessage = Box<dyn FnMut(&WireMessage<'_>) + Send>;

/// A battle's local replica, with its attached sockets.
pub struct Replica {
    room: RoomId,
    setup: Arc<BattleSetup>,
    battle: Box<dyn Battle>,
    ready: Seats<bool>,
    ready_clocks: Seats<ReadyClock>,
    /// From the rule set.
    warning_ms: u64,
    credits_lag: bool,
    has_battle_wire: bool,
    /// Result of each input, indexed by input number minus one.
    results: Vec<InputResult>,
    waiting: BTreeMap<u32, Vec<OnInput>>,
    optional: PerSeat<u32>,
    /// For each seat, the number of the input that ended its last prompt.
    prompts: PerSeat<u32>,
    /// For each seat, the number of the last input that changed its choices while it had to choose.
    renewals: PerSeat<u32>,
    /// For each seat, the number of the input that began its last prompt. No checkpoint has it: only the built-in game needs it.
    asked: PerSeat<u32>,
    /// For each seat, whether its player has lost on time.
    pub(crate) timed_out: PerSeat<bool>,
    /// The last [`DIGESTS_KEPT`] digests with their input numbers, taken every [`DIGEST_EVERY`] inputs.
    digests: VecDeque<(u32, Digest)>,
    progress: Progress,
    fanout: Fanout,
    last_step: LastStep,
    broken: bool,
    /// Whether the node has met trouble in the middle of an input.
    is_incomplete: bool,
    /// Unset if it began at a checkpoint that lacks the earlier calls of the rules.
    has_history: bool,
}

impl Replica {
    /// Creates a replica before its first input. An error is the same on every node.
    pub fn new(
        room: RoomId,
        setup: Arc<BattleSetup>,
        rule_set: Option<&RuleSetId>,
        engine: &dyn BattleEngine,
    ) -> Result<Self, SetupError> {
        let mut battle = engine.init(&setup)?;
        battle.set_room(room, rule_set.and_then(RuleSetId::named_game));
        let rule_set = engine.rule_sets().get_or_default(rule_set.map(RuleSetId::name));
        battle.set_rule_set(rule_set.for_version(BattleVersion::of(&setup)));
        let ready_clocks =
            setup.players.map_seats(|_| ReadyClock::new(setup.at, rule_set.ready_ms()));
        let progress = battle.progress();
        let mut fanout = Fanout::default();
        fanout.missed = setup
            .pack
            .is_scripted()
            .then(|| Missed::new(&setup.players, setup.clocks.is_correspondence()).into());
        Ok(Self {
            room,
            ready: setup.players.map_seats(|_| false),
            setup,
            battle,
            ready_clocks,
            warning_ms: rule_set.warning_ms(),
            credits_lag: rule_set.clock_rules().lag_credit_ms > 0,
            has_battle_wire: engine.team_format().has_battle_wire(),
            results: Vec::new(),
            waiting: BTreeMap::new(),
            optional: PerSeat::default(),
            prompts: PerSeat::default(),
            renewals: PerSeat::default(),
            asked: PerSeat::default(),
            timed_out: PerSeat::default(),
            digests: VecDeque::new(),
            progress,
            fanout,
            last_step: LastStep::default(),
            broken: false,
            is_incomplete: false,
            has_history: true,
        })
    }

    /// Attaches an observer to a battle that has not started.
    pub fn observe(&mut self, on_message: OnMessage) {
        self.observe_as(Viewer::Unrestricted, on_message);
    }

    /// Attaches an observer with this viewer's perspective, starting from the current state. It replaces an
    /// earlier one of that viewer. Observers get each message in the order in which they were attached.
    pub fn observe_as(&mut self, viewer: Viewer, on_message: OnMessage) {
        self.fanout.observe(viewer, on_message, self.battle.as_ref());
    }

    /// Sets whether the observer's prompts carry the full state as their delta, for clients that may have lost
    /// messages.
    pub fn observe_full_prompts(&mut self, is_enabled: bool) {
        self.fanout.observe_full_prompts(is_enabled);
    }

    /// Removes all observers.
    pub fn stop_observing(&mut self) {
        self.fanout.stop_observing();
    }

    /// Returns the room id.
    pub fn room(&self) -> RoomId {
        self.room
    }

    /// Returns the battle's setup.
    pub fn setup(&self) -> &Arc<BattleSetup> {
        &self.setup
    }

    /// Whether the battle is played by Arcadia Eternity's clients.
    pub fn has_battle_wire(&self) -> bool {
        self.has_battle_wire
    }

    /// Returns the battle, for read-only queries.
    pub fn battle(&self) -> &dyn Battle {
        self.battle.as_ref()
    }

    /// Returns the number of the last input consumed.
    pub fn last_input(&self) -> u32 {
        u32::try_from(self.results.len()).expect("the state machine limits the number of inputs")
    }

    /// Returns the battle's status.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Returns the outcome and the digest of all events, once the battle has ended on this replica.
    pub fn end(&self) -> Option<(Outcome, Digest)> {
        self.progress.result.map(|outcome| (outcome, self.fanout.digest()))
    }

    /// Returns the digest of all events so far.
    pub fn digest(&self) -> Digest {
        self.fanout.digest()
    }

    /// Returns the digest of all events up to this input, if it is still stored.
    pub fn digest_at(&self, number: u32) -> Option<Digest> {
        self.digests.iter().find(|(at, _)| *at == number).map(|(_, digest)| *digest)
    }

    /// Returns the newest stored digest and its input number.
    pub fn last_digest(&self) -> Option<(u32, Digest)> {
        self.digests.back().copied()
    }

    /// Returns the number of this seat's prompt. It changes when the player chooses, times out or loses their choices,
    /// and when another step changes those.
    pub fn prompt(&self, seat: Seat) -> u32 {
        self.prompts[seat].max(self.renewals[seat])
    }

    /// Returns the command that records whose turn it is in a correspondence battle. The turn after input `recorded` has
    /// been recorded.
    pub(crate) fn record_turn(&self, recorded: u32) -> RecordTurn {
        let Progress { pending, wake_at, .. } = &self.progress;
        let Clocks { turn_s, total_s, .. } = self.setup.clocks;
        // Changed choices start no new turn.
        let prompt = |seat| pending.contains(&seat).then(|| self.prompts[seat]);
        let clocks = self.battle.clocks(self.setup.at, self.setup.wall);
        let turn = Turn {
            after: self.last_input(),
            prompts: self.setup.players.seats().map(prompt).collect(),
            deadline: wake_at.filter(|_| turn_s > 0 || total_s > 0),
            deadlines: Added(clocks.seats().map(|it| self.battle.deadline(it)).collect()),
            is_hidden: Added(clocks.iter().any(|it| it.is_hidden)),
            warning_ms: Added(self.warning_ms),
            left: Added(clocks.iter().map(|it| it.has_left).collect()),
        };
        let news = self.fanout.missed.as_ref().map(|it| it.news_after(recorded));
        RecordTurn { room: self.room, turn, news: Added(news.unwrap_or_default()) }
    }

    /// Whether the battle is over on this replica, with or without a result.
    pub fn is_over(&self) -> bool {
        self.progress.result.is_some() || self.battle.is_aborted()
    }

    /// Returns the limits of a player's clocks.
    pub fn timer_config(&self, seat: Seat) -> TimerConfig {
        self.battle.clocks(self.setup.at, self.setup.wall)[seat].config
    }

    /// Whether another repeatable input may be proposed for this seat.
    pub fn admits_optional(&self, seat: Seat) -> bool {
        self.optional[seat] < SEAT_OPTIONAL_INPUTS_MAX
    }

    /// Returns the limit on the battle's inputs, if it has been reached.
    pub(crate) fn reached_input_limit(&self) -> Option<usize> {
        let limit = for_seats(INPUTS_MAX as usize, self.setup.players.count());
        (self.results.len() >= limit).then_some(limit)
    }

    /// Calls `waiter` with an input's result: immediately if the input has been consumed, and otherwise when it is.
    pub fn on_input(&mut self, number: u32, waiter: OnInput) {
        match number.checked_sub(1).and_then(|index| self.results.get(index as usize)) {
            Some(result) if !self.is_damaged() => waiter(Some(result)),
            _ => self.waiting.entry(number).or_default().push(waiter),
        }
    }

    /// Marks the replica as unable to continue, because the engine failed on an input.
    pub fn mark_broken(&mut self) {
        self.broken = true;
        self.progress = Progress::default();
    }

    /// Whether the engine has failed.
    pub fn is_broken(&self) -> bool {
        self.broken
    }

    /// Returns the error that stopped the battle, if its scripted rules have failed.
    pub fn error(&self) -> Option<&str> {
        self.battle.error()
    }

    /// Sets the multiplier for the compute limit of scripted rules.
    pub fn set_time_limit_factor(&mut self, factor: u32) {
        self.battle.set_time_limit_factor(factor);
    }

    /// Makes all further digests diverge, for tests.
    #[cfg(feature = "failpoints")]
    pub(super) fn corrupt_digest(&mut self) {
        self.fanout.corrupt_digest();
    }

    /// Returns the choices that this player may make now.
    pub fn available(&self, seat: Seat) -> Vec<Selection> {
        self.battle.available(seat)
    }

    /// Returns the players' clocks at `now`, as the player in a seat or a spectator may see them.
    pub fn clocks_for(
        &self,
        viewer: Option<Seat>,
        now: LogTime,
        wall: WallTime,
    ) -> Seats<ClockSnapshot> {
        let mut clocks = self.battle.clocks(now, wall);
        ClockSnapshot::conceal(&mut clocks, viewer);
        clocks
    }

    /// Returns the players' clocks at `now`.
    pub fn timers(&self, now: LogTime, wall: WallTime) -> Seats<TimerState> {
        self.battle.timers(now, wall)
    }
}

#[cfg(test)]
mod tests;
