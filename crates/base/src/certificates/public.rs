//! TLS for the player port, for when no proxy terminates it.
//!
//! The certificate and key are in one directory, with the file names used by certbot or by Kubernetes.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::sign::SingleCertAndKey;

use super::expiry::Validity;
use super::port_provider;
use super::reload::{LoadedTls, Reloading, identity_in};
use super::{CERTIFICATE_FILE, CertificateError, KEY_FILE};

/// Certificate and key file names used by certbot and by Kubernetes.
const NAMES: [(&str, &str); 2] = [("fullchain.pem", "privkey.pem"), (CERTIFICATE_FILE, KEY_FILE)];
/// The only ALPN protocol offered.
const HTTP: &[u8] = b"http/1.1";

/// TLS acceptor for the player port, reloaded when its files change.
pub struct PublicTls(Arc<Reloading<TlsAcceptor>>);

impl PublicTls {
    /// Loads the certificate and key.
    pub fn open(dir: &Path) -> Result<Arc<Self>, CertificateError> {
        let files = NAMES.into_iter().flat_map(|(certificate, key)| [certificate, key]).collect();
        Ok(Arc::new(Self(Reloading::open("public", dir, files, read)?)))
    }

    /// Returns an acceptor for the current files.
    pub fn acceptor(&self) -> TlsAcceptor {
        self.0.get()
    }
}

fn read(dir: &Path) -> Result<LoadedTls<TlsAcceptor>, CertificateError> {
    // Reading reports any other error, such as a lack of permission.
    let is_absent = |name: &str| {
        dir.join(name).symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    };
    let Some((chain, key)) = NAMES.into_iter().find(|(chain, _)| !is_absent(chain)) else {
        let reason =
            "not found; expected either fullchain.pem with privkey.pem, or tls.crt with tls.key";
        return Err(CertificateError::new(&dir.join(NAMES[0].0), &reason));
    };
    let own = identity_in(dir, chain, key)?;
    let validity = Validity::of_chain(&own.cert, &[]);
    let mut config = ServerConfig::builder_with_provider(port_provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| CertificateError::new(dir, &error))?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    config.alpn_protocols = vec![HTTP.to_vec()];
    Ok(LoadedTls { value: Arc::new(config).into(), validity })
}
