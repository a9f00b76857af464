//! TLS for the player port, for when no proxy terminates it.
//!
//! The certificate and key are in one directory, with the file names used by certbot or by Kubernetes.

use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use super::crypto_provider;
use super::reload::{LoadedTls, Reloading, certificates, expiry, file_error, key};
use super::{CERTIFICATE_FILE, CertificateError, KEY_FILE};

/// Certificate and key file names used by certbot and by Kubernetes.
const NAMES: [(&str, &str); 2] = [("fullchain.pem", "privkey.pem"), (CERTIFICATE_FILE, KEY_FILE)];
/// The only ALPN protocol offered.
const HTTP: &[u8] = b"http/1.1";

/// TLS acceptor for the player port, reloaded when its files change.
pub struct PublicTls(Reloading<TlsAcceptor>);

impl PublicTls {
    /// Loads the certificate and key.
    pub fn open(dir: &Path) -> Result<Arc<Self>, CertificateError> {
        let files = NAMES.into_iter().flat_map(|(certificate, key)| [certificate, key]).collect();
        Ok(Arc::new(Self(Reloading::open(dir, files, read)?)))
    }

    /// Returns an acceptor for the current files.
    pub fn acceptor(&self) -> TlsAcceptor {
        self.0.get()
    }
}

fn read(dir: &Path) -> Result<LoadedTls<TlsAcceptor>, CertificateError> {
    let found = NAMES.into_iter().find(|(certificate, _)| dir.join(certificate).exists());
    let Some((certificate, key_file)) = found else {
        let reason =
            "not found; expected either fullchain.pem with privkey.pem, or tls.crt with tls.key";
        return Err(file_error(dir, NAMES[0].0, &reason));
    };
    let chain = certificates(dir, certificate)?;
    let key = key(dir, key_file)?;
    let expires = expiry(&chain[0]);
    let mut config = ServerConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|error| {
            file_error(dir, key_file, &format!("the key does not match {certificate}: {error}"))
        })?;
    config.alpn_protocols = vec![HTTP.to_vec()];
    Ok(LoadedTls { value: Arc::new(config).into(), expires })
}
