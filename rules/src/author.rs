//! Command-line tools for rules authors. Each command writes its output to the given writer and returns its findings.
//!
//! [`test()`] plays random battles and shrinks the first one that fails. [`replay()`] steps through a recorded battle.
//! [`check()`] replays recorded battles with new rules. [`create()`] writes a small starter game.
//! [`trial()`] runs the test for a few seconds, and decides whether a new pack may go live.

mod check;
mod coverage;
mod diff;
mod engines;
mod existing;
mod file;
mod findings;
mod interactive;
mod isolation;
mod jobs;
mod locales;
mod look;
mod matchups;
mod output;
mod play;
mod printer;
mod problem;
mod random;
mod recorded;
mod replay;
mod restored;
mod shrink;
mod sources;
mod spectators;
mod stats;
mod strict;
mod template;
mod terminal;
mod trial;
mod vendor;

pub use check::{CheckOptions, CheckSummary, Verdict, check};
pub use existing::create_beside;
pub use file::{BattleFile, Outcome, RecordedMessage};
pub(crate) use findings::{Finding, check_replays, check_starts, check_steps};
pub(crate) use isolation::global_state_lines;
pub(crate) use look::LookSource;
pub use printer::print_load_error;
pub use problem::BattleProblem;
pub use random::{FAILED_BATTLE_FILE, TestOptions, TestResult, test};
pub use recorded::save_recorded;
pub use replay::{ReplayOptions, ReplayResult, replay};
pub use sources::with_sources;
pub use spectators::find_secret;
pub(crate) use strict::check_step;
pub use template::{CreateError, Template, create};
pub(crate) use terminal::seat_numbers;
pub use trial::{Refusal, trial};
pub use vendor::{Package, Packages, Packer};

/// Maximum number of steps in a battle with up to two seats. The server ends a battle that exceeds it.
pub const STEPS_MAX: usize = 5_000;

/// Returns that limit for any number of seats.
pub(crate) fn steps_max(seats: usize) -> usize {
    STEPS_MAX / 2 * seats.max(2)
}

/// Maximum size of a choice, in bytes of JSON. Clients cannot send more.
pub const CHOICE_BYTES_MAX: usize = 1_024;

/// Returns the text of a file. A byte order mark overrides UTF-8.
fn decode(bytes: &[u8]) -> Result<std::borrow::Cow<'_, str>, String> {
    match encoding_rs::UTF_8.decode(bytes) {
        (text, _, false) => Ok(text),
        (_, encoding, true) => Err(format!("the file is not valid {}", encoding.name())),
    }
}
