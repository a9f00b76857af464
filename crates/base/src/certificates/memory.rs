//! Remembers that a link to another service has had TLS. Whoever is between the two ends can claim that the service has
//! none, so such a link requires TLS from then on. A file in the data directory keeps that across restarts.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::warn;

/// Whether one link has had TLS.
#[derive(Debug)]
pub struct TlsMemory {
    /// Has the address with which the link last had TLS. Another address is another link.
    file: Option<PathBuf>,
    address: String,
    has_had_tls: AtomicBool,
    may_write: AtomicBool,
}

impl TlsMemory {
    /// Reads what a node knows of its link to this service. Nothing is written before [`Self::allow_writing`].
    pub fn read(data_dir: Option<&Path>, service: &str, address: String) -> Self {
        let file = data_dir.map(|dir| dir.join(format!("{service}-has-tls")));
        let has_had_tls =
            file.iter().any(|it| fs::read(it).is_ok_and(|it| it == address.as_bytes()));
        Self { file, address, has_had_tls: has_had_tls.into(), may_write: false.into() }
    }

    /// Lets [`Self::record`] write the file. Only the node that holds the data directory may.
    pub fn allow_writing(&self) {
        self.may_write.store(true, Ordering::Relaxed);
    }

    /// Returns whether the link must have TLS.
    pub fn has_had_tls(&self) -> bool {
        self.has_had_tls.load(Ordering::Relaxed)
    }

    /// Records that the link has TLS. Blocks the first time.
    pub fn record(&self) {
        let is_new = !self.has_had_tls.swap(true, Ordering::Relaxed);
        if let Some(file) = &self.file
            && is_new
            && self.may_write.load(Ordering::Relaxed)
            && let Err(error) = write(file, &self.address)
        {
            warn!(%error, file = %file.display(), "cannot record that a link has TLS: check the data directory");
        }
    }
}

fn write(path: &Path, address: &str) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(address.as_bytes())?;
    file.sync_all()
}
