//! The I/O shell around the replicated core: sockets, HTTP, clocks, battle rules and configuration.
//!
//! The core (`serverv2-machine`) makes every game decision as it applies the Raft log. The shell turns external input
//! into commands, and their results into responses. See `ARCHITECTURE.md`.
//!
//! The modules are layered: `ARCHITECTURE.md` lists their order, and `tests/stairs.rs` enforces it.

mod access;
pub mod addresses;
pub mod announce;
pub mod auth;
pub mod balance;
mod bans;
pub mod battle;
mod bots;
mod certificates;
pub mod cli;
mod client;
pub mod config;
mod console;
mod control;
pub mod demo;
mod events;
#[cfg(test)]
mod fuzz;
pub mod gateway;
pub mod health;
#[cfg(test)]
mod limits;
pub mod mail;
pub mod metrics;
pub mod net;
mod operator;
#[cfg(test)]
mod pages;
pub mod records;
pub mod redis;
mod reports;
pub mod rest;
pub mod server;
mod sockets;
mod system;
pub mod text;
mod traces;
mod web;
mod workbench;
