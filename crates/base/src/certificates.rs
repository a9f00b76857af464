//! Mutual TLS between the nodes of a cluster. The certificate of the player port is handled in `public.rs`, and those
//! of external services are verified in `verifier.rs`.
//!
//! The files are in one directory, with the names that Kubernetes uses: `ca.crt` holds the trusted CAs, and `tls.crt`
//! and `tls.key` are this node's own. Any peer with a certificate from a trusted CA is accepted as a node. Names in
//! certificates are ignored, because nodes move. They prove their identity in the handshake that follows
//! (`raft/src/transport/handshake.rs`).
//!
//! The files are checked for changes on every new connection (`certificates/reload.rs`).

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_raft::{PeerEncryption, Stream};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub mod fields;
pub mod issue;
mod legacy;
mod peer_verifier;
mod public;
mod reload;
pub mod verifier;

use peer_verifier::PeerCertVerifier;
pub use public::PublicTls;
pub use reload::FILE_BYTES_MAX;
use reload::{LoadedTls, Reloading, file_error};

/// File name of the CA certificates.
pub(crate) const CA_FILE: &str = "ca.crt";
/// File name of the node's certificate, followed by any intermediate certificates.
pub(crate) const CERTIFICATE_FILE: &str = "tls.crt";
/// File name of the node's private key.
pub(crate) const KEY_FILE: &str = "tls.key";

/// Interval at which the files are checked even without new connections.
const RELOAD_INTERVAL: Duration = Duration::from_secs(3600);

/// Error returned for a missing or invalid certificate file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    reason: String,
}

/// TLS between nodes, configured from the files in a directory.
pub struct PeerTls {
    files: Reloading<PeerTlsConfig>,
    is_required: bool,
}

/// TLS configuration for both sides of a connection.
#[derive(Clone)]
struct PeerTlsConfig {
    client: TlsConnector,
    server: TlsAcceptor,
}

impl PeerTls {
    /// Loads the certificates. `is_required` is `false` while a cluster migrates to TLS and still allows plaintext
    /// connections.
    pub fn open(dir: &Path, is_required: bool) -> Result<Arc<Self>, CertificateError> {
        let files =
            Reloading::open(dir, vec![CA_FILE, CERTIFICATE_FILE, KEY_FILE], PeerTlsConfig::read)?;
        Ok(Arc::new(Self { files, is_required }))
    }

    /// Checks the files periodically, so that errors and approaching expiry are logged.
    pub async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            self.files.get();
        }
    }
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerTls({})", self.files.dir().display())
    }
}

impl PeerEncryption for PeerTls {
    fn is_required(&self) -> bool {
        self.is_required
    }

    fn connect(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            // This placeholder name is neither sent nor verified.
            let placeholder = ServerName::try_from("node.serverv2").map_err(io::Error::other)?;
            let stream = self
                .files
                .get()
                .client
                .connect(placeholder, stream)
                .await
                .map_err(|error| tls_error(&error))?;
            Ok(Box::new(stream) as Stream)
        })
    }

    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>> {
        Box::pin(async move {
            let stream =
                self.files.get().server.accept(stream).await.map_err(|error| tls_error(&error))?;
            Ok(Box::new(stream) as Stream)
        })
    }
}

/// Prefixes an error with `TLS`, to show where it comes from.
fn tls_error(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("TLS: {error}"))
}

impl PeerTlsConfig {
    fn read(dir: &Path) -> Result<LoadedTls<Self>, CertificateError> {
        let mut roots = RootCertStore::empty();
        for ca in reload::certificates(dir, CA_FILE)? {
            roots.add(ca).map_err(|error| file_error(dir, CA_FILE, &error))?;
        }
        let chain = reload::certificates(dir, CERTIFICATE_FILE)?;
        let key = reload::key(dir, KEY_FILE)?;
        let provider = crypto_provider();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
            .build()
            .map_err(|error| file_error(dir, CA_FILE, &error))?;
        // Verify our own certificate as the other nodes will.
        verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map_err(|error| {
            let reason = format!("other nodes would reject this certificate when verifying it against {CA_FILE}: {error}");
            file_error(dir, CERTIFICATE_FILE, &reason)
        })?;
        let expires = reload::expiry(&chain[0]);
        let (server, client) = configs(&provider, verifier, chain, key).map_err(|error| {
            file_error(
                dir,
                KEY_FILE,
                &format!("the key does not match {CERTIFICATE_FILE}: {error}"),
            )
        })?;
        let value = Self { client: Arc::new(client).into(), server: Arc::new(server).into() };
        Ok(LoadedTls { value, expires })
    }
}

fn configs(
    provider: &Arc<rustls::crypto::CryptoProvider>,
    verifier: Arc<dyn rustls::server::danger::ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<(ServerConfig, ClientConfig), rustls::Error> {
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier.clone())
        .with_single_cert(chain.clone(), key.clone_key())?;
    // Connections are long-lived, so session resumption is not needed.
    server.send_tls13_tickets = 0;
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(PeerCertVerifier(verifier)))
        .with_client_auth_cert(chain, key)?;
    client.enable_sni = false;
    Ok((server, client))
}

/// Returns the crypto provider for all TLS in this program.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but aws-lc needs its own C build"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests;
