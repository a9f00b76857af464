//! The behaviour that a scripted battle keeps from the feature level at which it began.
//!
//! A stored battle is replayed from its first input, and has to reach the same messages, clocks and result. Each later
//! change to how rules are run is therefore a question here, and the answer never changes during a battle.

use super::input::{BattleSetup, Grace};
use crate::levels::{
    DEFAULTS_LEVEL, OWNER_LEVEL, RESULTS_LEVEL, SAFEGUARDS_LEVEL, STEPS_LEVEL, TABLES_LEVEL,
};

/// The version of a battle's behaviour. A battle of the built-in game has the first, whenever it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BattleVersion(u32);

impl BattleSetup {
    /// Whether this is a live battle that nobody loses by being away, and that can go on as a correspondence battle.
    pub fn waits(&self) -> bool {
        *self.level >= DEFAULTS_LEVEL
            && *self.clocks.grace == Grace::Clock
            && !self.clocks.have_limit()
            && !self.clocks.is_correspondence()
    }

    /// Whether only the clocks, if any, limit a player's absence while another player is there.
    pub fn keeps_seats(&self) -> bool {
        self.waits() || *self.clocks.grace == Grace::Clock && self.clocks.have_limit()
    }

    /// Whether the report is opened only at the end. Reports are deleted in order, so an open one would keep all later
    /// ones for months.
    pub fn reports_at_end(&self) -> bool {
        self.clocks.is_correspondence() || self.waits()
    }
}

impl BattleVersion {
    /// Returns the version of the battle with this setup.
    pub fn of(setup: &BattleSetup) -> Self {
        Self(*setup.level)
    }

    /// Whether the rules draw from a cryptographic generator, and not from xoshiro128**.
    pub fn has_secure_generator(self) -> bool {
        self.0 >= STEPS_LEVEL
    }

    /// Whether `replicate: 'state'` applies. Otherwise the choices are replicated.
    pub fn can_replicate_state(self) -> bool {
        self.0 >= STEPS_LEVEL
    }

    /// Whether the rules' `leave` decides the result and the reason of a forfeit. Otherwise it is always a loss.
    pub fn lets_rules_decide_forfeits(self) -> bool {
        self.0 >= RESULTS_LEVEL
    }

    /// Whether one turn's time can span several choices. Otherwise each choice gets new time.
    pub fn can_continue_turns(self) -> bool {
        self.0 >= RESULTS_LEVEL
    }

    /// Whether a rule set's `abort_unplayed` applies.
    pub fn can_abort_unplayed(self) -> bool {
        self.0 >= RESULTS_LEVEL
    }

    /// Whether an undecided end is a result. Otherwise it aborts the battle.
    pub fn can_end_undecided(self) -> bool {
        self.0 >= RESULTS_LEVEL
    }

    /// Whether the rules can hide whose turn it is.
    pub fn can_hide_turns(self) -> bool {
        self.0 >= TABLES_LEVEL
    }

    /// Whether the end names the sides, including those that the rules have drawn, and the players who are excused.
    pub fn has_sides_at_end(self) -> bool {
        self.0 >= TABLES_LEVEL
    }

    /// Whether a built-in rule set has the seats, settings and options of the pack's default.
    pub fn inherits_default_rule_set(self) -> bool {
        self.0 >= TABLES_LEVEL
    }

    /// Whether the rules get a rule set's tables in the order of its file. Otherwise their keys are sorted.
    pub fn keeps_order_of_tables(self) -> bool {
        self.0 >= SAFEGUARDS_LEVEL
    }

    /// Whether the battle had an owner from its start. Otherwise its inputs call the rules directly, up to the first that
    /// is marked as having one.
    pub fn began_with_owner(self) -> bool {
        self.0 >= OWNER_LEVEL
    }

    /// Whether a player gets a new prompt when another player's step changes their choices.
    pub fn renews_prompts(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether the order in which simultaneous timeouts are played cannot decide a battle.
    pub fn ties_timeouts(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether a battle without clocks fails whenever a player cannot move because of a limit.
    pub fn fails_at_limit_without_clocks(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether checkpoints leave out the battle's history, and replicated states get them too. Earlier releases cannot
    /// load those.
    pub fn has_short_checkpoints(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether results and transcripts may have patches in place of the state and the views. Earlier releases cannot read those.
    pub fn has_patches(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether a mistake in the rules, such as lost data or a broken `validate`, fails the battle and leaves it unrated.
    pub fn is_strict(self) -> bool {
        self.0 >= DEFAULTS_LEVEL
    }

    /// Whether the built-ins are frozen, and a stored state is checked for shared objects and hidden properties.
    pub fn guards_state(self) -> bool {
        self.0 >= SAFEGUARDS_LEVEL
    }

    /// Whether a step can store that `validate` or `leave` has failed, after which the battle goes on.
    pub fn has_empty_steps(self) -> bool {
        self.0 >= SAFEGUARDS_LEVEL
    }
}
