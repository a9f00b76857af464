//! TLS between the nodes of a cluster: mutual TLS if they have certificates, and otherwise that of `throwaway.rs`. The
//! certificate of the player port is handled in `public.rs`, and those of external services in `client.rs`.
//!
//! The files are in one directory, with the names that Kubernetes uses: `ca.crt` holds the trusted CAs, and `tls.crt`
//! and `tls.key` are this node's own. Any peer with a certificate from a trusted CA is accepted as a node. Names in
//! certificates are ignored, because nodes move. They prove their identity in the handshake that follows
//! (`raft/src/transport/handshake.rs`).
//!
//! The files are checked for changes on every new connection (`certificates/reload.rs`).

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use serverv2_raft::{Encrypted, PeerEncryption, Stream};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{Acceptor, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{self, ClientConfig, InvalidMessage, RootCertStore, ServerConfig};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

pub mod client;
pub mod expiry;
pub mod fields;
mod file;
mod identity;
pub mod issue;
mod legacy;
pub mod memory;
mod public;
mod reload;
mod throwaway;
pub mod verifier;

use expiry::Validity;
pub use file::{CertificateError, CertificateFile, FILE_BYTES_MAX, check_system_file};
pub use identity::identity;
pub use public::PublicTls;
use reload::{LoadedTls, Reloading};
pub use serverv2_raft::PeerTlsMode;
use throwaway::PROTOCOL;
use verifier::Verifier;

/// File name of the CA certificates.
pub(crate) const CA_FILE: &str = "ca.crt";
/// File name of the node's certificate, followed by any intermediate certificates.
pub(crate) const CERTIFICATE_FILE: &str = "tls.crt";
/// File name of the node's private key.
pub(crate) const KEY_FILE: &str = "tls.key";

/// Interval at which the files are checked even without new connections.
const RELOAD_INTERVAL: Duration = Duration::from_secs(3600);

/// TLS between nodes.
pub struct PeerTls {
    files: Option<Arc<Reloading<PeerTlsConfig>>>,
    throwaway: PeerTlsConfig,
    mode: PeerTlsMode,
}

/// Error returned when TLS between nodes cannot be set up.
#[derive(Debug, thiserror::Error)]
pub enum PeerTlsError {
    /// The certificate files cannot be used.
    #[error("PEER_CERTS: {0}")]
    Files(#[from] CertificateError),
    /// The throwaway certificate cannot be generated.
    #[error("cannot generate a certificate for TLS between nodes: {0}")]
    Throwaway(#[from] rustls::Error),
}

/// TLS configuration for both sides of a connection.
#[derive(Clone)]
struct PeerTlsConfig {
    client: TlsConnector,
    server: Arc<ServerConfig>,
}

impl PeerTls {
    /// Generates a throwaway certificate, and loads the certificates in `dir`, if there is one.
    pub fn open(dir: Option<&Path>, mode: PeerTlsMode) -> Result<Arc<Self>, PeerTlsError> {
        let names = vec![CA_FILE, CERTIFICATE_FILE, KEY_FILE];
        let files = dir.map(|dir| Reloading::open("peer", dir, names, PeerTlsConfig::read));
        let throwaway = PeerTlsConfig::new(throwaway::configs(port_provider())?);
        Ok(Arc::new(Self { files: files.transpose()?, throwaway, mode }))
    }

    /// Checks the files periodically, so that errors and approaching expiry are logged.
    pub async fn watch(self: Arc<Self>) {
        let Some(files) = &self.files else { return };
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            files.get();
        }
    }

    async fn connect_with(&self, stream: Stream, use_certificates: bool) -> io::Result<Encrypted> {
        let files = self.files.as_ref().filter(|_| use_certificates);
        let config = files.map_or_else(|| self.throwaway.clone(), |files| files.get());
        // This placeholder name is neither sent nor verified.
        let placeholder = ServerName::try_from("node.serverv2").map_err(io::Error::other)?;
        let stream = config.client.connect(placeholder, stream).await?;
        let binding =
            files.is_none().then(|| throwaway::binding(stream.get_ref().1)).transpose()?;
        Ok((Box::new(stream), binding))
    }

    async fn accept_any(&self, stream: Stream) -> io::Result<Encrypted> {
        let started = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let wants_throwaway =
            started.client_hello().alpn().is_some_and(|mut all| all.any(|it| it == PROTOCOL));
        let files = self.files.as_ref().filter(|_| !wants_throwaway);
        let config = files.map_or_else(|| self.throwaway.clone(), |files| files.get());
        let stream = started.into_stream(config.server).await?;
        let binding =
            files.is_none().then(|| throwaway::binding(stream.get_ref().1)).transpose()?;
        Ok((Box::new(stream), binding))
    }
}

impl fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PeerTls({:?}, {:?})", self.mode, self.files.as_ref().map(|files| files.dir()))
    }
}

impl PeerEncryption for PeerTls {
    fn mode(&self) -> PeerTlsMode {
        self.mode
    }

    fn has_certificates(&self) -> bool {
        self.files.is_some()
    }

    fn connect(
        &self,
        stream: Stream,
        use_certificates: bool,
    ) -> BoxFuture<'_, io::Result<Encrypted>> {
        self.connect_with(stream, use_certificates).map_err(|error| tls_error(&error)).boxed()
    }

    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Encrypted>> {
        self.accept_any(stream).map_err(|error| tls_error(&error)).boxed()
    }
}

/// Prefixes an error with `TLS`, to show where it comes from.
fn tls_error(error: &io::Error) -> io::Error {
    let text = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "that port serves HTTP or another protocol, and is not a peer port".to_owned()
        }
        _ => format!("TLS: {error}"),
    };
    io::Error::new(error.kind(), text)
}

impl PeerTlsConfig {
    fn new((server, client): (ServerConfig, ClientConfig)) -> Self {
        Self { client: Arc::new(client).into(), server: Arc::new(server) }
    }

    fn read(dir: &Path) -> Result<LoadedTls<Self>, CertificateError> {
        let ca_file = CertificateFile::read(&dir.join(CA_FILE))?;
        let cas = ca_file.certificates()?;
        let mut roots = RootCertStore::empty();
        for ca in &cas {
            roots.add(ca.clone()).map_err(|error| ca_file.error(&error))?;
        }
        let own = reload::identity_in(dir, CERTIFICATE_FILE, KEY_FILE)?;
        let provider = port_provider();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
            .build()
            .map_err(|error| ca_file.error(&error))?;
        // Verify our own certificate as the other nodes will.
        let chain = &own.cert;
        verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map_err(|error| {
            let reason =
                format!("other nodes would reject it: {}", explain_rejection(&chain[0], &error));
            CertificateError::new(&dir.join(CERTIFICATE_FILE), &reason)
        })?;
        let validity = Validity::of_chain(chain, &cas);
        let configs = build_configs(&provider, verifier, own)
            .map_err(|error| CertificateError::new(dir, &error))?;
        Ok(LoadedTls { value: Self::new(configs), validity })
    }
}

/// Explains why a node's certificate fails verification.
fn explain_rejection(certificate: &CertificateDer<'_>, error: &rustls::Error) -> String {
    use rustls::CertificateError as Invalid;
    if legacy::is_version_1(certificate) {
        return "it is an X.509 version 1 certificate. Sign it again with an extension, such as \
                `extendedKeyUsage=serverAuth,clientAuth` in a file for `openssl x509 -extfile`"
            .to_owned();
    }
    let rustls::Error::InvalidCertificate(invalid) = error else { return error.to_string() };
    let reason = match invalid {
        Invalid::UnknownIssuer | Invalid::BadSignature => {
            "no CA in ca.crt has signed it. Add its CA to ca.crt, and any intermediate certificates to tls.crt"
        }
        Invalid::Expired | Invalid::ExpiredContext { .. } => {
            "it has expired, or an intermediate certificate has. Renew it"
        }
        Invalid::NotValidYet | Invalid::NotValidYetContext { .. } => {
            "it is not valid yet. Check the clocks of this host and of the CA"
        }
        Invalid::InvalidPurpose | Invalid::InvalidPurposeContext { .. } => {
            "its extended key usage does not include clientAuth. Get one with serverAuth and clientAuth"
        }
        Invalid::UnsupportedSignatureAlgorithmContext { .. }
        | Invalid::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "its CA signed it with an unsupported algorithm, such as SHA-1 or the curve P-521. Use SHA-256 with \
             RSA or P-256"
        }
        // rustls has no variant for this error.
        _ if error.to_string().contains("CaUsedAsEndEntity") => {
            "it is a CA certificate. Issue a certificate for the node with it"
        }
        _ => return error.to_string(),
    };
    reason.to_owned()
}

fn build_configs(
    provider: &Arc<rustls::crypto::CryptoProvider>,
    verifier: Arc<dyn rustls::server::danger::ClientCertVerifier>,
    own: CertifiedKey,
) -> Result<(ServerConfig, ClientConfig), rustls::Error> {
    let own = Arc::new(SingleCertAndKey::from(own));
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier.clone())
        .with_cert_resolver(own.clone());
    // Connections are long-lived, so session resumption is not needed.
    server.send_tls13_tickets = 0;
    let mut client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::Peer(verifier)))
        .with_client_cert_resolver(own);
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

/// Returns the crypto provider for a node's ports. A rustls server chooses P-384 if it can, whatever the order of the
/// groups. That costs a browser another round trip, and ring computes it in portable C, so a few handshakes per second
/// keep a small node from replicating.
fn port_provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..Arc::unwrap_or_clone(crypto_provider()) })
}

#[cfg(test)]
mod tests;
