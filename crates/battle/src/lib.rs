//! Battles: the engine interface, the built-in rules, and the data sent to clients.
//!
//! [`engine`] defines the interface: a battle is a deterministic state machine advanced by numbered inputs. [`builtin`]
//! implements it for game data loaded by [`pack`]. [`view`], [`message`] and [`delta`] define what clients receive, and
//! [`team`] and [`selection`] validate what they send. None of this code uses clocks, randomness or I/O, except to load
//! a pack at startup. The caller supplies the time and the seed.
//!
//! * [`rulesets`] defines which players are matched, and which teams are allowed.
//! * [`scripted`] runs scripted rules in separate processes.
//! * [`host`] runs this node's battles as [`replica`]s, on dedicated threads.

pub mod builtin;
pub mod clocks;
pub mod delta;
pub mod engine;
pub mod engines;
pub mod forms;
pub mod host;
pub mod message;
pub mod owned;
pub mod pack;
#[cfg(test)]
mod patch;
pub mod places;
pub mod recording;
pub mod replica;
pub mod results;
pub mod rulesets;
pub mod schema;
pub mod scripted;
pub mod selection;
pub mod starter;
pub mod steps;
pub mod team;
pub mod view;

pub use builtin::BuiltinEngine;
pub use engine::{Battle, BattleEngine};
pub use pack::Pack;
