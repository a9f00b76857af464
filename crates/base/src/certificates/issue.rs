//! Creates a cluster's own CA and issues node certificates from it.
//!
//! The certificates do not expire, so that an unattended cluster keeps running for years. To use expiring certificates,
//! replace these with ones from a CA that renews them.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};

use super::{
    CA_FILE, CERTIFICATE_FILE, CertificateError, CertificateFile, KEY_FILE, fields, identity,
};
use crate::text;

/// File name of the CA's private key.
pub const CA_KEY_FILE: &str = "ca.key";
/// Common name of the CA.
const CA_NAME: &str = "ServerV2 cluster authority";
/// Maximum size of a key file.
const KEY_BYTES_MAX: u64 = 64 * 1024;

/// Error returned when certificates cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The directory already contains a CA.
    #[error("{} already exists: replacing a cluster's CA would invalidate its node certificates", .0.display())]
    CaExists(PathBuf),
    /// The CA does not exist.
    #[error("{0}; run `serverv2 certs init` to create a CA")]
    MissingCa(CertificateError),
    /// The CA's files cannot be used.
    #[error(transparent)]
    UnusableCa(CertificateError),
    /// A file cannot be read or written.
    #[error("{}: {reason}", path.display())]
    File {
        /// The path that caused the error.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// Generating or signing a certificate failed.
    #[error("cannot create a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

impl From<CertificateError> for IssueError {
    fn from(error: CertificateError) -> Self {
        if error.is_missing() { Self::MissingCa(error) } else { Self::UnusableCa(error) }
    }
}

/// Creates a CA in this directory.
pub fn create_ca(dir: &Path) -> Result<(), IssueError> {
    for name in [CA_FILE, CA_KEY_FILE] {
        let path = dir.join(name);
        if path.exists() {
            return Err(IssueError::CaExists(path));
        }
    }
    let key = KeyPair::generate()?;
    let certificate = ca_params().self_signed(&key)?;
    create_dir(dir)?;
    write(&dir.join(CA_KEY_FILE), &key.serialize_pem(), 0o600)?;
    write(&dir.join(CA_FILE), &certificate.pem(), 0o644)
}

/// Creates a node's subdirectory next to the CA, with all the files that the node needs. An existing one gets new
/// certificates.
pub fn issue(dir: &Path, node: u64) -> Result<PathBuf, IssueError> {
    let ca_file = CertificateFile::read(&dir.join(CA_FILE))?;
    let ca = identity(&ca_file, &CertificateFile::read(&dir.join(CA_KEY_FILE))?)?;
    if fields::subject(&ca.cert[0]) != Some(format!("CN={CA_NAME}")) {
        let reason = "this CA was not created by `serverv2 certs init`: issue certificates with its own tools";
        return Err(ca_file.error(&reason).into());
    }
    let read = |name: &str| {
        let path = dir.join(name);
        text::file::read(&path, KEY_BYTES_MAX)
            .map_err(|reason| CertificateError::new(&path, &reason))
    };
    let (ca_pem, ca_key) = (read(CA_FILE)?, read(CA_KEY_FILE)?);
    let issuer = Issuer::new(ca_params(), KeyPair::from_pem(&ca_key)?);
    let mut node_params = params_with_name(&format!("node {node}"));
    node_params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    node_params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    let certificate = node_params.signed_by(&key, &issuer)?;
    let node_dir = dir.join(format!("node-{node}"));
    create_dir(&node_dir)?;
    write(&node_dir.join(CA_FILE), &ca_pem, 0o644)?;
    write(&node_dir.join(KEY_FILE), &key.serialize_pem(), 0o600)?;
    write(&node_dir.join(CERTIFICATE_FILE), &certificate.pem(), 0o644)?;
    Ok(node_dir)
}

fn ca_params() -> CertificateParams {
    let mut params = params_with_name(CA_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn params_with_name(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // In RFC 5280, this date means that the certificate does not expire.
    params.not_after = date_time_ymd(9999, 12, 31);
    params
}

fn create_dir(dir: &Path) -> Result<(), IssueError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.map_err(|reason| IssueError::File { path: dir.to_owned(), reason })
}

/// Replaces a file atomically, so that readers see either the old or the new contents.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), IssueError> {
    let temp_path = path.with_extension("new");
    let write_and_rename = || -> io::Result<()> {
        let _ = fs::remove_file(&temp_path);
        let mut file: File =
            OpenOptions::new().write(true).create_new(true).mode(mode).open(&temp_path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temp_path, path)
    };
    write_and_rename().map_err(|reason| {
        let _ = fs::remove_file(&temp_path);
        IssueError::File { path: path.to_owned(), reason }
    })
}
