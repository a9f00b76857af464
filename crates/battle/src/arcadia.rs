//! Arcadia Eternity's game of pets: its data, its teams, and what its clients send and receive.
//!
//! Two engines play it: [`crate::builtin`], and scripted rules with `wire: 'battle'`. This module knows neither.

pub(crate) mod diff;
pub mod event;
pub mod pack;
pub mod schema;
pub mod selection;
pub mod starter;
pub mod team;
pub mod team_rules;
pub mod view;
