//! A certificate or key file in PEM format. Every setting that names such a file reads it through [`CertificateFile`].

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use encoding_rs::UTF_8;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::legacy::Parts;
use crate::text;

/// Maximum size of one file.
pub const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Maximum number of symbolic links that are followed to explain an error.
const LINKS_MAX: usize = 8;
const CONVERT: &str = "convert DER with `openssl x509 -in FILE -out NEW`, or `openssl pkey` for a key, and PKCS#12 \
    with `openssl pkcs12 -nodes -in FILE -out NEW`";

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
    certificates: Vec<CertificateDer<'static>>,
    /// The first unencrypted key.
    key: Option<PrivateKeyDer<'static>>,
    has_encrypted_key: bool,
}

impl CertificateFile {
    /// Reads a file. Fails if any of its certificates is damaged.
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
        let error = |reason: String| CertificateError::new(name, &reason);
        // Text outside the sections may be in any encoding, and each part of a joined file may have a byte order mark.
        let text = text::file::normalise(&UTF_8.decode(bytes).0).replace('\u{feff}', "");
        if text.contains('\0') {
            return Err(error(format!("not in PEM format, or partly in UTF-16; {CONVERT}")));
        }
        let sections = CertificateDer::pem_slice_iter(text.as_bytes()).flatten();
        let certificates: Vec<_> = sections.filter(|it| Parts::parse(it).is_some()).collect();
        // The parser silently skips a section whose first line is damaged, which would leave a gap in a chain.
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let (read, total) =
            (certificates.len(), lines.map(count_markers).sum::<usize>().div_ceil(2));
        if read < total {
            return Err(error(format!(
                "only {read} of its {total} certificates are intact PEM: copy the file again, with each \
                 `-----BEGIN CERTIFICATE-----` and its END at the start of a line of its own"
            )));
        }
        let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).ok();
        let has_encrypted_key = text.contains("ENCRYPTED");
        Ok(Self { path: name.to_owned(), certificates, key, has_encrypted_key })
    }

    /// Returns the certificates in the order of the file. There is at least one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
        if self.certificates.is_empty() {
            return Err(self.error(&"contains no certificate in PEM format"));
        }
        Ok(self.certificates.clone())
    }

    /// Returns the first private key.
    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, CertificateError> {
        match &self.key {
            Some(key) => Ok(key.clone_key()),
            None if self.has_encrypted_key => Err(self.error(
                &"the key is encrypted with a passphrase: decrypt it with `openssl pkey -in FILE -out NEW`",
            )),
            None => Err(self.error(&"contains no private key in PEM format")),
        }
    }

    /// Whether the file has a private key, even an encrypted one.
    pub(super) fn has_key(&self) -> bool {
        self.key.is_some() || self.has_encrypted_key
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Builds an error about this file.
    pub(super) fn error(&self, reason: &dyn Display) -> CertificateError {
        CertificateError::new(&self.path, reason)
    }
}

/// Returns how many certificates begin or end on a line, even if its dashes are mangled or the file ends within it.
fn count_markers(line: &str) -> usize {
    let all = line.matches(" CERTIFICATE").count() - line.matches(" CERTIFICATE REQUEST").count();
    let is_cut = line.len() > "-----".len() && "-----BEGIN CERTIFICATE".starts_with(line);
    if line.contains("BEGIN") || line.contains("END") || is_cut {
        all.max(is_cut.into())
    } else {
        0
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
             order mark"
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

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    fn certificate() -> rcgen::Certificate {
        CertificateParams::default().self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    fn count(bytes: impl AsRef<[u8]>) -> Option<usize> {
        let file = CertificateFile::parse(Path::new("chain.pem"), bytes.as_ref());
        file.ok().map(|file| file.certificates.len())
    }

    #[test]
    fn text_between_certificates_is_ignored() {
        let pem = certificate().pem();
        let text = format!("subject=CN = a\n{pem}# -----BEGIN CERTIFICATE-----\n{pem}");
        assert_eq!(count(text), Some(2));
    }

    #[test]
    fn damaged_chain_is_never_read_in_part() {
        let (first, two) = (certificate().pem(), certificate());
        let second = two.pem();
        for length in "-----B".len()..second.trim_end().len() {
            assert_eq!(count(format!("{first}{}", &second[..length])), None, "{length}");
        }
        let lines: Vec<&str> = second.lines().collect();
        for missing_line in 0..lines.len() {
            let rest = [&lines[..missing_line], &lines[missing_line + 1..]].concat().join("\n");
            assert_eq!(count(format!("{first}{rest}\n{first}")), None, "{missing_line}");
        }
        for joined in [
            format!("{}{second}", first.trim_end()),
            format!("{first}{}", second.replace("-----", "—–")),
            format!("{first}  {second}"),
            format!("{first}{}", second.replace('\n', "\\n")),
        ] {
            assert_eq!(count(&joined), None, "{joined}");
        }
        assert_eq!(count([first.as_bytes(), two.der()].concat()), None);
        let wide: Vec<u8> = second.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(count([first.as_bytes(), &wide].concat()), None);
        for between in ["\u{feff}".as_bytes(), b"friendlyName: M\xfcller\n"] {
            assert_eq!(count([first.as_bytes(), between, second.as_bytes()].concat()), Some(2));
        }
    }
}
