//! Black-box integration tests of what clients and operators rely on, with real processes and real sockets.
//!
//! Rows mentioned in the tests refer to the compatibility checklist in docs/protocol §10. The tests share no types
//! with the server. Each has its own server on a free port with a temporary directory, so all can run in parallel.

mod harness;

mod access;
mod account_storage;
mod announce;
mod balance;
mod bans;
mod battle;
mod binary;
mod bots;
mod client_address;
mod clocks;
mod cluster;
mod control;
mod coordinators;
mod database;
mod demo;
mod dev_cluster;
mod dirs;
mod disks;
mod docs;
mod email;
mod flood;
mod fuzz;
mod grace;
mod guests;
mod handshake;
mod heartbeat;
mod lifecycle;
mod limits;
mod load;
mod logs;
mod malformed;
mod manual;
mod members;
mod metrics;
mod names;
mod openapi;
mod operator;
mod outputs;
mod personal;
mod powercut;
mod queue;
mod rate_limits;
mod ratings;
mod reconnect;
mod redis;
mod relays;
mod released;
mod released_names;
mod replicas;
mod reports;
mod rest;
mod restart;
mod retry;
mod sessions;
mod settings;
mod shared_address;
mod tabs;
mod tokens;
mod traces;
