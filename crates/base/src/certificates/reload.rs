//! A value built from certificate files, and rebuilt when they change.
//!
//! The files are checked on every use, so new certificates need no restart. While they are inconsistent, for example
//! partway through being copied, the previous value stays in use.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use serverv2_machine::WallTime;
use serverv2_raft::log_limited;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::sign::CertifiedKey;

use super::expiry::{self, Expiring, Validity};
use super::{CertificateError, CertificateFile, identity};
use crate::text::time::iso_timestamp;

/// A value built from the files, with the certificate's validity period.
#[derive(Clone)]
pub(super) struct LoadedTls<T> {
    pub(super) value: T,
    pub(super) validity: Option<Validity>,
}

/// Modification time and size of a file.
type FileStamp = Option<(SystemTime, u64)>;

/// A value that is reloaded when its files change.
pub(super) struct Reloading<T> {
    dir: PathBuf,
    files: Vec<&'static str>,
    load: fn(&Path) -> Result<LoadedTls<T>, CertificateError>,
    current: Mutex<(Vec<FileStamp>, LoadedTls<T>)>,
}

impl<T: Clone + Send + 'static> Reloading<T> {
    /// Loads the initial value. `purpose` identifies the certificates in [`expiry::in_use`].
    pub(super) fn open(
        purpose: &'static str,
        dir: &Path,
        files: Vec<&'static str>,
        load: fn(&Path) -> Result<LoadedTls<T>, CertificateError>,
    ) -> Result<Arc<Self>, CertificateError> {
        if dir.is_file() {
            let reason =
                "it is a file: specify the directory that contains the certificate and key";
            return Err(CertificateError::new(dir, &reason));
        }
        let stamps = stamps(dir, &files);
        let current = Mutex::new((stamps, load(dir)?));
        let this = Arc::new(Self { dir: dir.to_owned(), files, load, current });
        this.get();
        expiry::register(purpose, &this);
        Ok(this)
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the value for the current files, or the previous one if they are invalid.
    pub(super) fn get(&self) -> T {
        let stamps = stamps(&self.dir, &self.files);
        let dir = self.dir.display();
        let mut current = self.current.lock();
        if stamps != current.0 {
            match (self.load)(&self.dir) {
                Ok(loaded) => {
                    tracing::info!(folder = %dir, "reloaded certificates");
                    *current = (stamps, loaded);
                }
                Err(error) => {
                    log_limited!(warn, error; %error, "cannot use the new certificates; keeping the previous ones");
                }
            }
        }
        let LoadedTls { value, validity } = current.1.clone();
        drop(current);
        let now = UnixTime::now().as_secs();
        if let Some(validity) = validity.filter(|it| it.is_renewal_overdue(now)) {
            let until = iso_timestamp(WallTime(validity.not_after.saturating_mul(1_000)));
            if validity.not_after < now {
                log_limited!(warn, until; until = until, folder = %dir,
                    "a certificate has expired; connections fail until it is renewed");
            } else {
                log_limited!(warn, until; until = until, folder = %dir,
                    "a certificate expires soon; connections will fail unless it is renewed");
            }
        }
        value
    }
}

impl<T: Clone + Send + 'static> Expiring for Reloading<T> {
    fn validity(&self) -> Option<Validity> {
        self.get();
        self.current.lock().1.validity
    }
}

fn stamps(dir: &Path, files: &[&'static str]) -> Vec<FileStamp> {
    let stamp = |name: &&str| {
        let metadata = std::fs::metadata(dir.join(name)).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.iter().map(stamp).collect()
}

/// Reads a chain and its key. The key file may be absent if the key is in the same file as the chain.
pub(super) fn identity_in(
    dir: &Path,
    chain: &str,
    key: &str,
) -> Result<CertifiedKey, CertificateError> {
    let chain = CertificateFile::read(&dir.join(chain))?;
    match CertificateFile::read(&dir.join(key)) {
        Err(error) if error.is_missing() && chain.has_key() => identity(&chain, &chain),
        key => identity(&chain, &key?),
    }
}
