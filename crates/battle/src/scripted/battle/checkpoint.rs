//! Checkpoints of scripted battles whose rules export `save` and `load` or replicate their state, and copies of a battle
//! without its rules' state.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serverv2_machine::PerSeat;
use serverv2_rules::record::StepTime;
use serverv2_rules::rng::input_seed;

use super::super::call_log::CallLog;
use super::blocked::ValidateCrashes;
use super::calls::{NEXT_CALL, call_context};
use super::ends::Timeouts;
use super::leavers::Departures;
use super::results::Results;
use super::{Lifecycle, ScriptedBattle};
use crate::clocks::Clocks;

/// Minimum CPU time that the rules use between two checkpoints. A rebuild repeats less work than this, because it
/// computes no views.
const INTERVAL: Duration = Duration::from_millis(5);
/// The interval is at least this multiple of the cost of the last `save`, so that saving adds at most 5 %. A battle
/// that has not been saved yet goes by the other battles of its rules.
const INTERVAL_PER_SAVE: u32 = 20;
/// Number of inputs between two checkpoints of a replicated state. A rebuild decodes the state after each later step.
const STATE_INTERVAL: u32 = 256;
/// The same for a correspondence battle, which is rebuilt for almost every move.
const CORRESPONDENCE_STATE_INTERVAL: u32 = 8;

/// All state of a running battle that inputs change.
#[derive(Serialize, Deserialize)]
struct SavedBattle {
    /// What the rules' `save` has returned. `None` in a copy, and if they replicate their state.
    rules: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    results: Option<Results>,
    /// Whether the rules continue from the state in `results`. In a copy, which is never stored, they do not.
    #[serde(default)]
    has_state: bool,
    #[serde(default)]
    has_owner: bool,
    #[serde(default)]
    is_suspended: bool,
    clocks: Clocks,
    offers: PerSeat<Vec<Arc<str>>>,
    chosen: PerSeat<u32>,
    #[serde(default)]
    optional_chosen: PerSeat<u32>,
    #[serde(default)]
    long_value_bytes: PerSeat<usize>,
    #[serde(default)]
    timeouts: Timeouts,
    #[serde(default, skip_serializing_if = "ValidateCrashes::has_none_stored")]
    validate_crashes: ValidateCrashes,
    next_sequence: u64,
    #[serde(rename = "unheard")]
    hidden_counts: PerSeat<u64>,
    /// Released builds have none, because it is the sum of the two counts above.
    private_count: Option<u64>,
    #[serde(default)]
    departures: Departures,
    /// Input number and time of the last call that advanced the rules.
    last: (u32, u64),
    #[serde(rename = "diary")]
    call_log: CallLog,
}

impl ScriptedBattle {
    /// See [`Battle::save_if_due`](super::Battle::save_if_due).
    pub(super) fn saved(&mut self) -> Option<Box<RawValue>> {
        let is_running = self.is_savable() && self.can_call_rules();
        if self.results.is_some() {
            return is_running.then(|| self.saved_with_state())?;
        }
        let battle_handle = self.battle_handle.get_mut();
        let (before, save_cost) = (battle_handle.cpu(), battle_handle.save_cost());
        // A correspondence battle is rebuilt for almost every move, which costs more than saving it.
        let interval = match self.clocks.is_correspondence() {
            true => save_cost,
            false => INTERVAL.max(save_cost.max(self.pool.lowest_save_cost()) * INTERVAL_PER_SAVE),
        };
        if !is_running || !self.pool.info().saves || before < self.saved_at + interval {
            return None;
        }
        let saved = battle_handle.save(&call_context(
            &input_seed(&self.seed, self.last.0),
            self.last.1,
            &[],
        ));
        // `Ok(None)` means that the rules cannot save now. They are called again after the next input.
        let saved = saved.transpose()?;
        self.saved_at = battle_handle.cpu();
        let rules = saved.inspect_err(|error| self.log().failure("save", error));
        let rules = Some(rules.ok()?);
        to_raw_value(&SavedBattle { rules, call_log: self.calls_to_save(), ..self.to_saved() }).ok()
    }

    /// Returns the checkpoint of a replicated state, if one is due. It needs no call.
    fn saved_with_state(&mut self) -> Option<Box<RawValue>> {
        let interval = match self.clocks.is_correspondence() {
            true => CORRESPONDENCE_STATE_INTERVAL,
            false => STATE_INTERVAL,
        };
        let input = self.last.0 % NEXT_CALL;
        if !self.version.has_short_checkpoints() || input < self.saved_input + interval {
            return None;
        }
        self.saved_input = input;
        let call_log = self.calls_to_save();
        to_raw_value(&SavedBattle { has_state: true, call_log, ..self.to_saved() }).ok()
    }

    fn calls_to_save(&self) -> CallLog {
        match self.version.has_short_checkpoints() {
            true => self.call_log.shortened(),
            false => self.call_log.clone(),
        }
    }

    /// See [`OwnedBattle::copy`](crate::engine::owned::OwnedBattle::copy).
    pub(super) fn copied(&self) -> Option<Box<RawValue>> {
        to_raw_value(&self.to_saved()).ok()
    }

    /// Whether [`SavedBattle`] holds all of the battle's state.
    pub(super) fn is_savable(&self) -> bool {
        self.status == Lifecycle::On && self.error.is_none() && self.departures.due.is_empty()
    }

    /// Returns all but the rules' state and the calls.
    fn to_saved(&self) -> SavedBattle {
        SavedBattle {
            rules: None,
            has_state: false,
            results: self.results.clone(),
            has_owner: self.ownership.has_owner,
            is_suspended: self.ownership.is_suspended,
            clocks: self.clocks.clone(),
            offers: self.offers.clone(),
            chosen: self.chosen,
            optional_chosen: self.optional_chosen,
            long_value_bytes: self.long_value_bytes,
            timeouts: self.ending.timeouts,
            validate_crashes: self.validate_crashes.clone(),
            next_sequence: self.next_sequence,
            hidden_counts: self.hidden_counts,
            private_count: Some(self.private_count),
            departures: self.departures.clone(),
            last: self.last,
            call_log: CallLog::default(),
        }
    }

    fn load_rules(
        &mut self,
        rules: &RawValue,
        last: (u32, u64),
        offers: &PerSeat<Vec<Arc<str>>>,
    ) -> Result<(), String> {
        let limit = self.limit(0);
        let battle_handle = self.battle_handle.get_mut();
        battle_handle.set_time_limit(limit);
        let loaded =
            battle_handle.load(rules, &call_context(&input_seed(&self.seed, last.0), last.1, &[]));
        let cpu = battle_handle.cpu();
        let reply = loaded.map_err(|error| {
            self.log().failure("load", &error);
            "load() failed"
        })?;
        let offered =
            reply.choices.iter().map(|seat_choices| seat_choices.iter().map(|it| it.get()));
        if !offered.zip(offers.iter()).all(|(now, before)| now.eq(before.iter().map(|it| &**it))) {
            return Err(
                "the rules offer different choices after load() than before save()".to_owned()
            );
        }
        self.saved_at = cpu;
        Ok(())
    }

    /// See [`Battle::load`](super::Battle::load).
    pub(super) fn restore(&mut self, saved: &RawValue) -> Result<(), String> {
        let SavedBattle {
            rules,
            results,
            has_state,
            has_owner,
            is_suspended,
            mut clocks,
            offers,
            chosen,
            optional_chosen,
            long_value_bytes,
            timeouts,
            validate_crashes,
            next_sequence,
            hidden_counts,
            private_count,
            departures,
            last,
            call_log,
        } = serde_json::from_str(saved.get()).map_err(|error| error.to_string())?;
        match rules {
            Some(rules) => self.load_rules(&rules, last, &offers)?,
            None => (self.ownership.lacks_rules, self.results) = (!has_state, results),
        }
        if has_state {
            self.saved_input = last.0 % NEXT_CALL;
            self.load_state(StepTime { draw: last.0, at: last.1 })?;
        }
        (self.ownership.has_owner, self.ownership.is_suspended) = (has_owner, is_suspended);
        (self.status, self.validate_crashes) = (Lifecycle::On, validate_crashes);
        // A checkpoint has only the rules that older builds need.
        (clocks.rules, self.ending.timeouts) = (self.clocks.rules, timeouts);
        (self.clocks, self.offers, self.chosen) = (clocks, offers, chosen);
        (self.next_sequence, self.hidden_counts) = (next_sequence, hidden_counts);
        self.private_count = private_count.unwrap_or_else(|| hidden_counts.iter().sum());
        (self.departures, self.long_value_bytes) = (departures, long_value_bytes);
        (self.last, self.call_log, self.optional_chosen) = (last, call_log, optional_chosen);
        Ok(())
    }
}
