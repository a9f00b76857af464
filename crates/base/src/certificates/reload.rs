//! A value built from certificate files, and rebuilt when they change.
//!
//! The files are checked on every use, so new certificates need no restart. While they are inconsistent, for example
//! partway through being copied, the previous value stays in use.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serverv2_machine::WallTime;
use serverv2_raft::log_limited;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use x509_cert::der::Decode as _;

use super::CertificateError;
use crate::text;
use crate::text::time::iso_timestamp;

/// Maximum size of one file.
pub const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A warning is logged when a certificate expires within this time.
const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);

/// A value built from the files, with the certificate's expiry time.
#[derive(Clone)]
pub(super) struct LoadedTls<T> {
    pub(super) value: T,
    pub(super) expires: Duration,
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

impl<T: Clone> Reloading<T> {
    /// Loads the initial value.
    pub(super) fn open(
        dir: &Path,
        files: Vec<&'static str>,
        load: fn(&Path) -> Result<LoadedTls<T>, CertificateError>,
    ) -> Result<Self, CertificateError> {
        let stamps = stamps(dir, &files);
        let current = Mutex::new((stamps, load(dir)?));
        let this = Self { dir: dir.to_owned(), files, load, current };
        this.get();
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
        let LoadedTls { value, expires } = current.1.clone();
        drop(current);
        let now = Duration::from_secs(UnixTime::now().as_secs());
        if expires < now + EXPIRY_WARNING {
            let expires =
                iso_timestamp(WallTime(u64::try_from(expires.as_millis()).unwrap_or(u64::MAX)));
            log_limited!(warn, expires; until = expires, folder = %dir,
                "a certificate expires soon; connections will fail unless it is renewed");
        }
        value
    }
}

fn stamps(dir: &Path, files: &[&'static str]) -> Vec<FileStamp> {
    let stamp = |name: &&str| {
        let metadata = std::fs::metadata(dir.join(name)).ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    };
    files.iter().map(stamp).collect()
}

/// Builds an error about one of the files.
pub(super) fn file_error(dir: &Path, name: &str, reason: &dyn Display) -> CertificateError {
    CertificateError { path: dir.join(name), reason: reason.to_string() }
}

fn bytes(dir: &Path, name: &str) -> Result<Vec<u8>, CertificateError> {
    match text::file::read_bytes(&dir.join(name), FILE_BYTES_MAX) {
        Ok(bytes) => Ok(text::file::pem(&bytes)),
        Err(reason) => Err(file_error(dir, name, &reason)),
    }
}

/// Reads all certificates in a file. There must be at least one.
pub(super) fn certificates(
    dir: &Path,
    name: &str,
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&bytes(dir, name)?).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| file_error(dir, name, &"contains no certificate in PEM format"))
}

/// Reads the private key in a file.
pub(super) fn key(dir: &Path, name: &str) -> Result<PrivateKeyDer<'static>, CertificateError> {
    PrivateKeyDer::from_pem_slice(&bytes(dir, name)?)
        .map_err(|_| file_error(dir, name, &"contains no unencrypted key in PEM format"))
}

/// Returns a certificate's expiry time.
pub(super) fn expiry(certificate: &CertificateDer<'_>) -> Duration {
    x509_cert::Certificate::from_der(certificate)
        .map_or(Duration::MAX, |it| it.tbs_certificate.validity.not_after.to_unix_duration())
}
