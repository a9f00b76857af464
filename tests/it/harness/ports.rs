//! Reserves ports that must be known before a server listens on them.

use std::fs::File;
use std::net::TcpListener;

const PORTS: std::ops::Range<u16> = 20_000..30_000;

/// A port that stays reserved until this is dropped. A file lock excludes other tests.
pub(crate) struct Port {
    pub(crate) number: u16,
    _lock: File,
}

impl Port {
    pub(crate) fn reserve() -> Self {
        let dir = std::env::temp_dir().join("serverv2-test-ports");
        std::fs::create_dir_all(&dir).expect("create the directory for port locks");
        let first = PORTS.start + u16::try_from(std::process::id() % 10_000).expect("fits in u16");
        let mut candidates = (first..PORTS.end).chain(PORTS.start..first);
        let free = candidates.find_map(|number| {
            let lock = File::create(dir.join(number.to_string())).ok()?;
            lock.try_lock().ok()?;
            TcpListener::bind(("127.0.0.1", number)).ok()?;
            Some(Self { number, _lock: lock })
        });
        free.expect("a port is free")
    }
}
