//! The certificate of the port for players, where no proxy in front speaks TLS.
//!
//! A folder holds it with its key, under the names of certbot or those of Kubernetes.

use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use super::cryptography;
use super::reread::{Made, Reread, certificates, end_of, key, wrong};
use super::{CERTIFICATE, CertificateError, KEY};

/// As certbot and Kubernetes call the two files.
const NAMES: [(&str, &str); 2] = [("fullchain.pem", "privkey.pem"), (CERTIFICATE, KEY)];
/// All that is spoken behind it.
const HTTP: &[u8] = b"http/1.1";

/// See the module's text.
pub struct PublicTls(Reread<TlsAcceptor>);

impl PublicTls {
    /// Reads the files.
    pub fn open(folder: &Path) -> Result<Arc<Self>, CertificateError> {
        let files = NAMES.into_iter().flat_map(|(certificate, key)| [certificate, key]).collect();
        Ok(Arc::new(Self(Reread::open(folder, files, read)?)))
    }

    /// By the files as they are now.
    pub fn now(&self) -> TlsAcceptor {
        self.0.now()
    }
}

fn read(folder: &Path) -> Result<Made<TlsAcceptor>, CertificateError> {
    let there = NAMES.into_iter().find(|(certificate, _)| folder.join(certificate).exists());
    let Some((certificate, secret)) = there else {
        let why =
            "is not there, and neither is tls.crt; with its key it is privkey.pem, or tls.key";
        return Err(wrong(folder, NAMES[0].0, &why));
    };
    let own = certificates(folder, certificate)?;
    let key = key(folder, secret)?;
    let until = end_of(&own[0]);
    let mut config = ServerConfig::builder_with_provider(cryptography())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(own, key))
        .map_err(|error| {
            wrong(folder, secret, &format!("it does not go with {certificate}: {error}"))
        })?;
    config.alpn_protocols = vec![HTTP.to_vec()];
    Ok(Made { it: Arc::new(config).into(), until })
}
