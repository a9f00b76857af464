//! Command-line tools for rules authors. Each command writes its output to the given writer and returns its findings.
//!
//! [`test()`] plays random battles and shrinks the first one that fails. [`replay()`] steps through a recorded battle.
//! [`check()`] replays recorded battles with new rules. [`create()`] writes a small starter game.

mod beside;
mod check;
mod coverage;
mod difference;
mod file;
mod matchups;
mod output;
mod play;
mod random;
mod replay;
mod restored;
mod screen;
mod shrink;
mod stepping;
mod story;
mod strict;
mod template;
mod wrong;

pub use check::{Check, Checked, Verdict, check};
pub use file::{Heard, Outcome, Recorded};
pub use random::{FAILED, Test, Tested, test};
pub use replay::{Replay, Replayed, replay};
pub use story::unloadable;
pub use template::{CreateError, create};
pub use wrong::Wrong;

/// Maximum number of steps in a battle. The server ends a battle that exceeds it.
pub const STEPS_MAX: usize = 5_000;
/// Maximum size of a choice, in bytes of JSON. Clients cannot send more.
pub const CHOICE_BYTES_MAX: usize = 1_024;
