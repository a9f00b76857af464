//! Battles: the engine interface, its two implementations, and the host that runs them.
//!
//! * [`engine`] defines the interface: a battle is a deterministic state machine advanced by numbered inputs. The caller
//!   supplies the time and the seed.
//! * [`scripted`] implements it by running scripted rules in separate processes.
//! * [`builtin`] implements it for one game, whose data and formats are in [`arcadia`].
//! * [`engines`] holds this node's engine for each pack. Nothing else in this crate names an implementation.
//! * [`rulesets`] defines which players are matched, and [`admission`] which teams may play.
//! * [`host`] runs this node's battles as [`replica`]s, on dedicated threads.

pub mod admission;
pub mod arcadia;
pub mod builtin;
pub mod clocks;
pub mod engine;
pub mod engines;
pub mod host;
pub mod manifest;
#[cfg(test)]
mod patch;
pub mod places;
pub mod recording;
pub mod replica;
pub mod results;
pub mod rules_log;
pub mod rulesets;
pub mod schema;
pub mod scripted;
pub mod selection;

pub use arcadia::pack::Pack;
pub use builtin::BuiltinEngine;
pub use engine::{Battle, BattleEngine};
