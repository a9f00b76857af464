//! A certificate or key file. Every setting that names such a file reads it through [`CertificateFile`].

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::formats::{self, Contents};
use crate::text;

/// Maximum size of one file.
pub const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Maximum number of symbolic links that are followed to explain an error.
const LINKS_MAX: usize = 8;

/// Error returned for a missing or invalid certificate file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    reason: String,
    is_missing: bool,
}

impl CertificateError {
    pub(super) fn new(path: &Path, reason: &dyn Display) -> Self {
        Self { path: path.to_owned(), reason: reason.to_string(), is_missing: false }
    }

    /// Whether the file does not exist, as opposed to being unreadable or invalid.
    pub fn is_missing(&self) -> bool {
        self.is_missing
    }
}

/// The certificates and the private key in one file.
pub struct CertificateFile {
    path: PathBuf,
    contents: Contents,
}

impl CertificateFile {
    /// Reads a file in PEM or DER format. Fails if any part of it is damaged.
    pub fn read(path: &Path) -> Result<Self, CertificateError> {
        if let Err(error) = File::open(path) {
            let is_missing =
                matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename);
            let reason = open_failure(path, &error);
            return Err(CertificateError { path: path.to_owned(), reason, is_missing });
        }
        let bytes = text::file::read_bytes(path, FILE_BYTES_MAX)
            .map_err(|reason| CertificateError::new(path, &reason))?;
        Self::parse(path, &bytes)
    }

    /// Parses contents that are not in a file of their own. Errors refer to them as `name`.
    pub fn parse(name: &Path, bytes: &[u8]) -> Result<Self, CertificateError> {
        let contents =
            formats::parse(bytes).map_err(|reason| CertificateError::new(name, &reason))?;
        Ok(Self { path: name.to_owned(), contents })
    }

    /// Returns the certificates in the order of the file. There is at least one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
        if self.contents.certificates.is_empty() {
            return Err(self.missing_item_error("certificate"));
        }
        Ok(self.contents.certificates.clone())
    }

    /// Returns the first private key.
    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, CertificateError> {
        match &self.contents.key {
            Some(key) => Ok(key.clone_key()),
            None if self.contents.has_encrypted_key => Err(self.error(
                &"the key is encrypted with a passphrase: decrypt it with `openssl pkey -in FILE -out NEW`",
            )),
            None => Err(self.missing_item_error("private key")),
        }
    }

    /// Whether the file has a private key, even an encrypted one.
    pub(super) fn has_key(&self) -> bool {
        self.contents.key.is_some() || self.contents.has_encrypted_key
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Builds an error about this file.
    pub(super) fn error(&self, reason: &dyn Display) -> CertificateError {
        CertificateError::new(&self.path, reason)
    }

    fn missing_item_error(&self, what: &str) -> CertificateError {
        match self.contents.labels.first() {
            Some(label) => self.error(&format!("contains no {what}: it starts with BEGIN {label}")),
            None => self.error(&format!("contains no {what} in PEM or DER format")),
        }
    }
}

/// Checks the file in `SSL_CERT_FILE`, if there is one. Libraries read it for Redis, for PostgreSQL without
/// `sslrootcert` and for traces, and silently skip what is not plain PEM.
pub fn check_system_file() -> Result<(), CertificateError> {
    let Some(path) = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from) else { return Ok(()) };
    let file = CertificateFile::read(&path)?;
    let total = file.certificates()?.len();
    let usable = CertificateDer::pem_file_iter(&path).map_or(0, |found| found.flatten().count());
    if usable < total {
        return Err(file.error(&format!(
            "only {usable} of its {total} certificates are in plain PEM format: save it as UTF-8 without a byte \
             order mark or indentation, and convert DER with `openssl x509 -inform DER -in FILE -out NEW`"
        )));
    }
    Ok(())
}

/// Explains why a file cannot be opened.
fn open_failure(path: &Path, error: &io::Error) -> String {
    match (error.kind(), fs::read_link(path)) {
        (ErrorKind::PermissionDenied, _) => {
            let user = rustix::process::geteuid().as_raw();
            let (verb, blocked) = match inaccessible_directory(path) {
                Some(dir) => ("enter the directory", dir),
                None => ("read", path.to_owned()),
            };
            let ownership = fs::metadata(&blocked).map(|it| {
                format!(" (owner {}, group {}, mode {:o})", it.uid(), it.gid(), it.mode() & 0o777)
            });
            format!(
                "permission denied: user {user} may not {verb} {}{}. Grant that user access, or use a copy that it \
                 can read",
                blocked.display(),
                ownership.unwrap_or_default()
            )
        }
        (ErrorKind::NotFound, Ok(target)) => {
            format!("it is a symbolic link to {}, which does not exist", target.display())
        }
        (ErrorKind::NotFound, Err(_)) => "not found".to_owned(),
        _ => error.to_string(),
    }
}

/// Returns the first directory on the way to a file that this user may not enter. Follows symbolic links, such as
/// certbot's from `live` to `archive`.
fn inaccessible_directory(path: &Path) -> Option<PathBuf> {
    let is_inaccessible = |dir: &&Path| {
        fs::metadata(dir.join(".")).is_err_and(|it| it.kind() == ErrorKind::PermissionDenied)
    };
    let mut path = std::path::absolute(path).ok()?;
    for _ in 0..LINKS_MAX {
        let parents: Vec<&Path> = path.ancestors().skip(1).collect();
        if let Some(dir) = parents.into_iter().rev().find(is_inaccessible) {
            return Some(fs::canonicalize(dir).unwrap_or_else(|_| dir.to_owned()));
        }
        path = path.parent()?.join(fs::read_link(&path).ok()?);
    }
    None
}
