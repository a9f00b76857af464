//! Runs battles with scripted rules, independently of the cluster.
//!
//! A [`Bundle`] is a single JavaScript file. A runner loads it in a separate, sandboxed process and runs several
//! battles. A [`BattleHandle`] is a handle to one battle in a runner. It records the commands sent, so a battle
//! survives the loss of its runner. Commands and replies are JSON, with the types in [`call`]. The JavaScript side is
//! `js/host.js`.
//!
//! Each call supplies the time and the RNG seed, which [`rng`] derives. Rules that keep nothing outside their state are
//! therefore deterministic, which a [`fingerprint`] verifies. Other rules have each [step](ComputedStep) computed once.

mod attachments;
pub mod author;
mod battle_handle;
pub mod budget;
mod bundle;
pub mod call;
mod change;
pub mod fingerprint;
pub mod form;
mod frames;
mod history;
mod interpreter;
mod json_scanner;
mod lazy_json;
mod local_battle;
mod memory;
pub mod nodejs;
mod ordered_json;
mod patch;
mod pool;
mod process;
pub mod record;
pub mod result_codec;
pub mod rng;
mod runner;
mod serve;
mod step;
mod trace;
mod usage;
mod watch;
pub mod workbench;

pub use attachments::Attached;
pub use battle_handle::{BattleHandle, CallEnd, RulesContext};
pub use bundle::{Bundle, BundleError, SeatCounts};
pub use call::{
    BattleResult, BundleInfo, Offers, Reply, RulesCommand, RulesError, RulesMessage, RulesOutput,
    RulesReply, TimedOutCall, Viewer, Views,
};
pub use change::ViewChange;
pub use interpreter::Limits;
pub use lazy_json::{JsonParts, LazyJson, RESERVED_KEY};
pub use local_battle::{LocalBattle, ReplayStop, StepRejection};
pub use ordered_json::OrderedJson;
pub use pool::Pool;
pub use pool::registry::enforce_budget;
pub use pool::round::{PendingCall, Round};
pub use runner::{Launch, serve};
pub use step::{ComputedStep, StepResult};
pub use trace::{SourceMapper, SourcePosition};
pub use usage::{PackUsage, Usage, usage, usage_by_pack};

// Linked only for its C symbols.
use serverv2_maths as _;

/// Name and version of the built-in interpreter and its host. A different engine may give a different result for the
/// same bundle. docs/engines.md says how it is upgraded.
pub const QUICKJS: &str = "quickjs-0.18/1";

/// Maximum number of seats in a battle.
pub const SEATS_MAX: usize = 8;

/// Maximum number of successive timeouts of players who have left. The next one ends the battle.
pub const ABSENT_STEPS_MAX: u32 = 500;

/// Maximum size of a bundle, in bytes.
pub const BUNDLE_BYTES_MAX: u64 = 16 * 1024 * 1024;
