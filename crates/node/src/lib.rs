//! A complete node: the REST API, the operator API, metrics and browser pages. [`server`] starts all parts and shuts
//! them down in order.

pub mod app;
pub mod balance;
pub mod control;
pub mod deploy;
pub mod dev;
mod export;
pub mod history;
pub mod mail;
pub mod metrics;
pub mod operator;
mod outbound;
mod packs;
pub mod pages;
pub mod rest;
pub mod server;
pub mod traces;
mod webhooks;
