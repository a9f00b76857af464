//! Mutual TLS between the nodes of a cluster. The certificate of the player port is handled in `public.rs`, and those
//! of external services are verified in `verifier.rs`.
//!
//! The files are in one directory, with the names that Kubernetes uses: `ca.crt` holds the trusted CAs, and `tls.crt`
//! and `tls.key` are this node's own. Any peer with a certificate from a trusted CA is accepted as a node. Names in
//! certificates are ignored, because nodes move. They prove their identity in the handshake that follows
//! (`raft/src/transport/handshake.rs`).
//!
//! The files are checked for changes on every new connection (`reread.rs`).

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_raft::{Armour, Stream};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub mod fields;
pub mod issue;
mod public;
mod reread;
pub mod verifier;
mod vouched;

pub use public::PublicTls;
pub use reread::FILE_BYTES_MAX;
use reread::{Made, Reread, wrong};
use vouched::Vouched;

/// File name of the CA certificates.
pub(crate) const AUTHORITIES: &str = "ca.crt";
/// File name of the node's certificate, followed by any intermediate certificates.
pub(crate) const CERTIFICATE: &str = "tls.crt";
/// File name of the node's private key.
pub(crate) const KEY: &str = "tls.key";

/// Interval at which the files are checked even without new connections.
const LOOK_PERIOD: Duration = Duration::from_secs(3600);

/// Error returned for a missing or invalid certificate file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    why: String,
}

/// TLS between nodes, configured from the files in a directory.
pub struct PeerTls {
    files: Reread<Ends>,
    is_required: bool,
}

/// TLS configuration for both sides of a connection.
#[derive(Clone)]
struct Ends {
    caller: TlsConnector,
    called: TlsAcceptor,
}

impl PeerTls {
    /// Loads the certificates. `is_required` is `false` while a cluster migrates to TLS and still allows plaintext
    /// connections.
    pub fn open(folder: &Path, is_required: bool) -> Result<Arc<Self>, CertificateError> {
        let files = Reread::open(folder, vec![AUTHORITIES, CERTIFICATE, KEY], Ends::read)?;
        Ok(Arc::new(Self { files, is_required }))
    }

    /// Checks the files periodically, so that errors and approaching expiry are logged.
    pub async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(LOOK_PERIOD).await;
            self.files.now();
        }
    }
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerTls({})", self.files.folder().display())
    }
}

impl Armour for PeerTls {
    fn is_required(&self) -> bool {
        self.is_required
    }

    fn call(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            // This placeholder name is neither sent nor verified.
            let nobody = ServerName::try_from("node.serverv2").map_err(io::Error::other)?;
            let stream = self
                .files
                .now()
                .caller
                .connect(nobody, stream)
                .await
                .map_err(|error| tls(&error))?;
            Ok(Box::new(stream) as Stream)
        })
    }

    fn answer(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            let stream =
                self.files.now().called.accept(stream).await.map_err(|error| tls(&error))?;
            Ok(Box::new(stream) as Stream)
        })
    }
}

/// Prefixes an error with `TLS`, to show where it comes from.
fn tls(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("TLS: {error}"))
}

impl Ends {
    fn read(folder: &Path) -> Result<Made<Self>, CertificateError> {
        let mut authorities = RootCertStore::empty();
        for authority in reread::certificates(folder, AUTHORITIES)? {
            authorities.add(authority).map_err(|error| wrong(folder, AUTHORITIES, &error))?;
        }
        let own = reread::certificates(folder, CERTIFICATE)?;
        let key = reread::key(folder, KEY)?;
        let provider = cryptography();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(authorities.into(), provider.clone())
                .build()
                .map_err(|error| wrong(folder, AUTHORITIES, &error))?;
        // Verify our own certificate as the other nodes will.
        verifier.verify_client_cert(&own[0], &own[1..], UnixTime::now()).map_err(|error| {
            let why = format!("other nodes would reject this certificate when verifying it against {AUTHORITIES}: {error}");
            wrong(folder, CERTIFICATE, &why)
        })?;
        let until = reread::end_of(&own[0]);
        let (called, caller) = configs(&provider, verifier, own, key).map_err(|error| {
            wrong(folder, KEY, &format!("the key does not match {CERTIFICATE}: {error}"))
        })?;
        let it = Self { caller: Arc::new(caller).into(), called: Arc::new(called).into() };
        Ok(Made { it, until })
    }
}

fn configs(
    provider: &Arc<rustls::crypto::CryptoProvider>,
    verifier: Arc<dyn rustls::server::danger::ClientCertVerifier>,
    own: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<(ServerConfig, ClientConfig), rustls::Error> {
    let mut called = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier.clone())
        .with_single_cert(own.clone(), key.clone_key())?;
    // Connections are long-lived, so session resumption is not needed.
    called.send_tls13_tickets = 0;
    let mut caller = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Vouched(verifier)))
        .with_client_auth_cert(own, key)?;
    caller.enable_sni = false;
    Ok((called, caller))
}

/// Returns the crypto provider for all TLS in this program.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but aws-lc needs its own C build"
)]
pub fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests;
