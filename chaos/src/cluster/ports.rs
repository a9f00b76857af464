//! Port reservations, for ports that must be known before anything listens on them and must survive restarts.
//!
//! The ports are below the kernel's ephemeral range, and a lock file keeps other runs from using them.

use std::fs::{self, File};
use std::net::TcpListener;
use std::ops::Range;

use crate::error::{ErrorContext as _, HarnessError};

const PORTS: Range<u16> = 20_000..30_000;

/// A port that is reserved until this is dropped.
pub(crate) struct ReservedPort {
    pub(crate) number: u16,
    _lock: File,
}

impl ReservedPort {
    pub(crate) fn reserve() -> Result<Self, HarnessError> {
        let dir = std::env::temp_dir().join("serverv2-test-ports");
        fs::create_dir_all(&dir).context("create the port lock directory")?;
        let length = u32::from(PORTS.end - PORTS.start);
        let first = PORTS.start + u16::try_from(std::process::id() % length).unwrap_or_default();
        let found = (first..PORTS.end).chain(PORTS.start..first).find_map(|number| {
            let lock = File::create(dir.join(number.to_string())).ok()?;
            lock.try_lock().ok()?;
            TcpListener::bind(("127.0.0.1", number)).ok()?;
            Some(Self { number, _lock: lock })
        });
        found.ok_or_else(|| HarnessError::new("find a free port", "all ports are in use"))
    }

    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.number)
    }
}
