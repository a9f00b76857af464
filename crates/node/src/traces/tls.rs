//! TLS configuration for connections to the collector.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serverv2_base::certificates::crypto_provider;
use serverv2_base::text;
use serverv2_config::TraceSettings;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// Maximum size of a certificate or key file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The system's root certificates and the bundled public ones.
static DEFAULT_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// Builds a connector. It reads the configured files on every call, so renewed certificates need no restart.
pub(super) fn connector(options: &TraceSettings) -> Result<TlsConnector, String> {
    let roots = match &options.certificate {
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates(path)? {
                roots.add(certificate).map_err(|error| {
                    format!("{} has an unusable certificate: {error}", path.display())
                })?;
            }
            Arc::new(roots)
        }
        None => Arc::clone(&DEFAULT_ROOTS),
    };
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    let config = match (&options.client_certificate, &options.client_key) {
        (Some(chain), Some(key)) => {
            let secret = PrivateKeyDer::from_pem_slice(&read(key)?)
                .map_err(|_| format!("{} has no unencrypted PEM private key", key.display()))?;
            builder.with_client_auth_cert(certificates(chain)?, secret).map_err(|error| {
                format!("cannot use {} with {}: {error}", chain.display(), key.display())
            })?
        }
        _ => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config).into())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let pem = read(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| format!("{} has no PEM certificate, or a damaged one", path.display()))
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = text::file::read_bytes(path, FILE_BYTES_MAX)
        .map_err(|reason| format!("cannot read {}: {reason}", path.display()))?;
    Ok(text::file::pem(&bytes))
}
