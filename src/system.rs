//! Interfaces to the operating system: CPU time, open files, ports, randomness, output streams, child processes and
//! service manager notifications.

pub(crate) mod child;
pub(crate) mod cpu;
pub(crate) mod open_files;
pub(crate) mod output;
pub(crate) mod ports;
pub(crate) mod random;
pub(crate) mod service;
pub(crate) mod user;
