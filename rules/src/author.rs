//! What an author does with rules from the command line. Each command writes its transcript to whatever it is given, and
//! gives back what was found.
//!
//! [`test()`] plays battles by chance and shortens the first one in which something is wrong. [`replay()`] steps through a
//! recorded battle. [`check()`] plays recorded battles by new rules. [`create()`] writes a small game to begin with.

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

/// Steps of a battle; the server ends one that has more.
pub const STEPS_MAX: usize = 5_000;
/// Bytes of JSON of one choice; clients can't send more.
pub const CHOICE_BYTES_MAX: usize = 1_024;
