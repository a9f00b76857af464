//! Pages for browsers: the operator console, the play page and the workbench for rules authors.

mod assets;
pub mod console;
mod download;
mod files;
mod game;
mod link;
mod local;
mod look;
pub mod packages;
pub(crate) mod play;
pub(crate) mod site;
mod transfer;
mod web;
pub mod workbench;
