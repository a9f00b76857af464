//! A value built from certificate files, and rebuilt when they change.
//!
//! The files are checked on every use, so new certificates need no restart. While they are inconsistent, for example
//! partway through being copied, the previous value stays in use.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serverv2_machine::WallTime;
use serverv2_raft::seldom;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use x509_cert::der::Decode as _;

use super::CertificateError;
use crate::text;
use crate::text::time::zulu;

/// Maximum size of one file.
pub const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A warning is logged when a certificate expires within this time.
const END_IS_NEAR: Duration = Duration::from_secs(30 * 24 * 3600);

/// A value built from the files, with the certificate's expiry time.
#[derive(Clone)]
pub(super) struct Made<T> {
    pub(super) it: T,
    pub(super) until: Duration,
}

/// Modification time and size of a file.
type Stamp = Option<(SystemTime, u64)>;

/// A value that is reloaded when its files change.
pub(super) struct Reread<T> {
    folder: PathBuf,
    files: Vec<&'static str>,
    make: fn(&Path) -> Result<Made<T>, CertificateError>,
    current: Mutex<(Vec<Stamp>, Made<T>)>,
}

impl<T: Clone> Reread<T> {
    /// Loads the initial value.
    pub(super) fn open(
        folder: &Path,
        files: Vec<&'static str>,
        make: fn(&Path) -> Result<Made<T>, CertificateError>,
    ) -> Result<Self, CertificateError> {
        let stamps = stamps(folder, &files);
        let current = Mutex::new((stamps, make(folder)?));
        let this = Self { folder: folder.to_owned(), files, make, current };
        this.now();
        Ok(this)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the value for the current files, or the previous one if they are invalid.
    pub(super) fn now(&self) -> T {
        let stamps = stamps(&self.folder, &self.files);
        let folder = self.folder.display();
        let mut current = self.current.lock();
        if stamps != current.0 {
            match (self.make)(&self.folder) {
                Ok(made) => {
                    tracing::info!(%folder, "reloaded certificates");
                    *current = (stamps, made);
                }
                Err(error) => {
                    seldom!(warn, error; %error, "cannot use the new certificates; keeping the previous ones");
                }
            }
        }
        let Made { it, until } = current.1.clone();
        drop(current);
        let now = Duration::from_secs(UnixTime::now().as_secs());
        if until < now + END_IS_NEAR {
            let until = zulu(WallTime(u64::try_from(until.as_millis()).unwrap_or(u64::MAX)));
            seldom!(warn, until; until, %folder,
                "a certificate expires soon; connections will fail unless it is renewed");
        }
        it
    }
}

fn stamps(folder: &Path, files: &[&'static str]) -> Vec<Stamp> {
    let stamp = |name: &&str| {
        let about = std::fs::metadata(folder.join(name)).ok()?;
        Some((about.modified().ok()?, about.len()))
    };
    files.iter().map(stamp).collect()
}

/// Builds an error about one of the files.
pub(super) fn wrong(folder: &Path, name: &str, why: &dyn Display) -> CertificateError {
    CertificateError { path: folder.join(name), why: why.to_string() }
}

fn bytes(folder: &Path, name: &str) -> Result<Vec<u8>, CertificateError> {
    match text::file::read_bytes(&folder.join(name), FILE_BYTES_MAX) {
        Ok(bytes) => Ok(text::file::pem(&bytes)),
        Err(why) => Err(wrong(folder, name, &why)),
    }
}

/// Reads all certificates in a file. There must be at least one.
pub(super) fn certificates(
    folder: &Path,
    name: &str,
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&bytes(folder, name)?).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| wrong(folder, name, &"contains no certificate in PEM format"))
}

/// Reads the private key in a file.
pub(super) fn key(folder: &Path, name: &str) -> Result<PrivateKeyDer<'static>, CertificateError> {
    PrivateKeyDer::from_pem_slice(&bytes(folder, name)?)
        .map_err(|_| wrong(folder, name, &"contains no unencrypted key in PEM format"))
}

/// Returns a certificate's expiry time.
pub(super) fn end_of(certificate: &CertificateDer<'_>) -> Duration {
    x509_cert::Certificate::from_der(certificate)
        .map_or(Duration::MAX, |it| it.tbs_certificate.validity.not_after.to_unix_duration())
}
