//! Battles by a studio's own rules, apart from everything that a cluster does with them.
//!
//! A [`Bundle`] is one file of JavaScript. A [`Runner`] has it loaded, in a process of its own that can do nothing but
//! compute, and plays several battles. A [`Desk`] is one battle's place in a runner: it remembers what was asked, so a
//! runner that dies takes no battle with it. What is asked and answered is JSON, whose shapes [`call`] has; the other side
//! of it is `js/host.js`.
//!
//! Equal calls give equal answers: chance and time come with each call. [`chance`] says from which seed.

pub mod author;
mod bundle;
pub mod call;
pub mod chance;
mod change;
mod desk;
mod frames;
mod interpreter;
mod memory;
mod pool;
mod process;
pub mod record;
mod runner;
mod table;
mod trace;
mod usage;
pub mod workbench;

pub use bundle::{Bundle, BundleError};
pub use call::{About, Answer, End, Fault, Hang, Offers, Order, Told, Viewer};
pub use change::Change;
pub use desk::{Desk, Moment};
pub use interpreter::Limits;
pub use pool::Pool;
pub use runner::{Launch, serve};
pub use table::{Refused, Stopped, Table};
pub use trace::{Place, Trace};
pub use usage::{Usage, usage};

// Its functions are called by their C names alone.
use serverv2_maths as _;

/// Name and version of the interpreter and its host: another one may let the same bundle come to another end.
pub const ENGINE: &str = "quickjs-0.18/1";

/// Bytes of a bundle; a larger one is refused.
pub const BUNDLE_BYTES_MAX: u64 = 16 * 1024 * 1024;
