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

use super::{AUTHORITIES, CERTIFICATE, KEY};
use crate::text;

/// File name of the CA's private key.
pub const AUTHORITY_KEY: &str = "ca.key";
/// Maximum size of a key file.
const KEY_BYTES_MAX: u64 = 64 * 1024;

/// Error returned when certificates cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The directory already contains a CA.
    #[error("{} already exists: replacing a cluster's CA would invalidate its node certificates", .0.display())]
    Founded(PathBuf),
    /// The CA cannot be loaded.
    #[error("{}: {why}; run `serverv2 certs init` to create a CA", path.display())]
    NoAuthority {
        /// The path that caused the error.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// A file cannot be read or written.
    #[error("{}: {why}", path.display())]
    File {
        /// The path that caused the error.
        path: PathBuf,
        /// The cause.
        why: io::Error,
    },
    /// Generating or signing a certificate failed.
    #[error("cannot create a certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}

/// Creates a CA in this directory.
pub fn found(folder: &Path) -> Result<(), IssueError> {
    for name in [AUTHORITIES, AUTHORITY_KEY] {
        let path = folder.join(name);
        if path.exists() {
            return Err(IssueError::Founded(path));
        }
    }
    let key = KeyPair::generate()?;
    let certificate = authority().self_signed(&key)?;
    make(folder)?;
    write(&folder.join(AUTHORITY_KEY), &key.serialize_pem(), 0o600)?;
    write(&folder.join(AUTHORITIES), &certificate.pem(), 0o644)
}

/// Creates a node's subdirectory next to the CA, with all the files that the node needs. An existing one gets new
/// certificates.
pub fn issue(folder: &Path, node: u64) -> Result<PathBuf, IssueError> {
    let read = |name| {
        let path = folder.join(name);
        text::file::read(&path, KEY_BYTES_MAX).map_err(|why| IssueError::NoAuthority { path, why })
    };
    let (authorities, authority_key) = (read(AUTHORITIES)?, read(AUTHORITY_KEY)?);
    let issuer = Issuer::new(authority(), KeyPair::from_pem(&authority_key)?);
    let mut node_params = named(&format!("node {node}"));
    node_params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    node_params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    let certificate = node_params.signed_by(&key, &issuer)?;
    let own = folder.join(format!("node-{node}"));
    make(&own)?;
    write(&own.join(AUTHORITIES), &authorities, 0o644)?;
    write(&own.join(KEY), &key.serialize_pem(), 0o600)?;
    write(&own.join(CERTIFICATE), &certificate.pem(), 0o644)?;
    Ok(own)
}

fn authority() -> CertificateParams {
    let mut params = named("ServerV2 cluster authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    // In RFC 5280, this date means that the certificate does not expire.
    params.not_after = date_time_ymd(9999, 12, 31);
    params
}

fn make(folder: &Path) -> Result<(), IssueError> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.map_err(|why| IssueError::File { path: folder.to_owned(), why })
}

/// Replaces a file atomically, so that readers see either the old or the new contents.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), IssueError> {
    let new = path.with_extension("new");
    let written = || -> io::Result<()> {
        let _ = fs::remove_file(&new);
        let mut file: File =
            OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)
    };
    written().map_err(|why| {
        let _ = fs::remove_file(&new);
        IssueError::File { path: path.to_owned(), why }
    })
}
