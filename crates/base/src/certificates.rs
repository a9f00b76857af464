//! Certificates by which the nodes of a cluster know each other; that of the port for players is in `public.rs`, and those of
//! other services are looked at in `verifier.rs`.
//!
//! A folder holds them under the names that Kubernetes gives them: `ca.crt` has the authorities that vouch for nodes,
//! `tls.crt` and `tls.key` are this node's own. Whoever an authority vouches for is a node. Names in certificates don't
//! count: nodes move, and who is who they prove to each other behind that (`raft/src/transport/handshake.rs`).
//!
//! The files are looked at again with each new connection (`reread.rs`).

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

/// The authorities.
pub(crate) const AUTHORITIES: &str = "ca.crt";
/// A node's own certificate, with those between it and an authority behind it.
pub(crate) const CERTIFICATE: &str = "tls.crt";
/// Its key.
pub(crate) const KEY: &str = "tls.key";

/// How often the files are looked at where no new connection does it.
const LOOK_PERIOD: Duration = Duration::from_secs(3600);

/// What is wrong with the certificates.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    why: String,
}

/// TLS between nodes, by what lies in a folder.
pub struct PeerTls {
    files: Reread<Ends>,
    is_required: bool,
}

/// Both ends of a connection.
#[derive(Clone)]
struct Ends {
    caller: TlsConnector,
    called: TlsAcceptor,
}

impl PeerTls {
    /// Reads them; whether connections may also do without is the cluster's way to get there.
    pub fn open(folder: &Path, is_required: bool) -> Result<Arc<Self>, CertificateError> {
        let files = Reread::open(folder, vec![AUTHORITIES, CERTIFICATE, KEY], Ends::read)?;
        Ok(Arc::new(Self { files, is_required }))
    }

    /// Looks at the files now and then, for whoever reads the log.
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
            // It is not told, and not looked at.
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

/// An error with the word that says where to look.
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
        // As the other nodes will.
        verifier.verify_client_cert(&own[0], &own[1..], UnixTime::now()).map_err(|error| {
            let why = format!("other nodes would not take it, by {AUTHORITIES}: {error}");
            wrong(folder, CERTIFICATE, &why)
        })?;
        let until = reread::end_of(&own[0]);
        let (called, caller) = configs(&provider, verifier, own, key).map_err(|error| {
            wrong(folder, KEY, &format!("it does not go with {CERTIFICATE}: {error}"))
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
    // Connections last; nobody takes one up again.
    called.send_tls13_tickets = 0;
    let mut caller = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Vouched(verifier)))
        .with_client_auth_cert(own, key)?;
    caller.enable_sni = false;
    Ok((called, caller))
}

/// What all TLS of this program computes with.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange; aws-lc is a C build of its own"
)]
pub fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests;
