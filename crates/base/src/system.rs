//! What the operating system gives this process: processor time, files, ports, randomness, outputs, other processes, and what the service
//! manager is told.

pub mod child;
pub mod cpu;
pub mod open_files;
pub mod output;
pub mod ports;
pub mod random;
pub mod service;
pub mod user;
