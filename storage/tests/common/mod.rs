//! Helpers for tests of whole data directories: entries with arbitrary bytes, and waiting for durability.

use std::sync::mpsc;

use serverv2_storage::{Record, WriteCallback};

/// A dummy Raft log entry.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct TestEntry {
    pub(crate) index: u64,
    pub(crate) bytes: Vec<u8>,
}

impl TestEntry {
    /// Creates an entry of `size` bytes. Entries with different salts differ in every byte.
    pub(crate) fn filled(index: u64, size: usize, salt: u8) -> Self {
        Self { index, bytes: filled(size, salt) }
    }
}

impl Record for TestEntry {
    fn index(&self) -> u64 {
        self.index
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        Ok([&self.index.to_be_bytes()[..], &self.bytes].concat())
    }

    fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (index, bytes) = bytes.split_first_chunk().ok_or("too short")?;
        Ok(Self { index: u64::from_be_bytes(*index), bytes: bytes.to_vec() })
    }
}

/// Returns deterministic bytes, so that a test can verify them later.
pub(crate) fn filled(size: usize, salt: u8) -> Vec<u8> {
    let mut bytes: Vec<u8> = (0..=255).map(|at: u8| at.wrapping_mul(31) ^ salt).collect();
    bytes = bytes.repeat(size.div_ceil(bytes.len()));
    bytes.truncate(size);
    bytes
}

/// Returns a durability callback, and a function that waits until it is called.
pub(crate) fn waiter() -> (WriteCallback, impl FnOnce()) {
    let (sender, receiver) = mpsc::channel();
    let done = Box::new(move |result| sender.send(result).unwrap());
    (done, move || receiver.recv().unwrap().unwrap())
}

/// Reads a number from an environment variable.
pub(crate) fn from_env(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
