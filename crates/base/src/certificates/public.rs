//! TLS for the player port, for when no proxy terminates it.
//!
//! The certificate and key are in one directory, with the file names used by certbot or by Kubernetes.

use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use super::cryptography;
use super::reread::{Made, Reread, certificates, end_of, key, wrong};
use super::{CERTIFICATE, CertificateError, KEY};

/// Certificate and key file names used by certbot and by Kubernetes.
const NAMES: [(&str, &str); 2] = [("fullchain.pem", "privkey.pem"), (CERTIFICATE, KEY)];
/// The only ALPN protocol offered.
const HTTP: &[u8] = b"http/1.1";

/// TLS acceptor for the player port, reloaded when its files change.
pub struct PublicTls(Reread<TlsAcceptor>);

impl PublicTls {
    /// Loads the certificate and key.
    pub fn open(folder: &Path) -> Result<Arc<Self>, CertificateError> {
        let files = NAMES.into_iter().flat_map(|(certificate, key)| [certificate, key]).collect();
        Ok(Arc::new(Self(Reread::open(folder, files, read)?)))
    }

    /// Returns an acceptor for the current files.
    pub fn now(&self) -> TlsAcceptor {
        self.0.now()
    }
}

fn read(folder: &Path) -> Result<Made<TlsAcceptor>, CertificateError> {
    let there = NAMES.into_iter().find(|(certificate, _)| folder.join(certificate).exists());
    let Some((certificate, secret)) = there else {
        let why =
            "not found; expected either fullchain.pem with privkey.pem, or tls.crt with tls.key";
        return Err(wrong(folder, NAMES[0].0, &why));
    };
    let own = certificates(folder, certificate)?;
    let key = key(folder, secret)?;
    let until = end_of(&own[0]);
    let mut config = ServerConfig::builder_with_provider(cryptography())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(own, key))
        .map_err(|error| {
            wrong(folder, secret, &format!("the key does not match {certificate}: {error}"))
        })?;
    config.alpn_protocols = vec![HTTP.to_vec()];
    Ok(Made { it: Arc::new(config).into(), until })
}
