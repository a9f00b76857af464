//! Interfaces to the operating system: CPU time, open files, ports, randomness, output streams, child processes
//! and service manager notifications.

pub mod child;
pub mod cpu;
pub mod open_files;
pub mod output;
pub mod ports;
pub mod random;
pub mod service;
pub mod user;
