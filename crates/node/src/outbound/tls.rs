//! TLS configuration for outbound requests.

use std::path::Path;
use std::sync::{Arc, LazyLock};

use serverv2_base::certificates::{CertificateFile, crypto_provider, identity};
use serverv2_config::TraceSettings;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// The system's root certificates and the bundled public ones.
static DEFAULT_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// Builds a connector. It reads the configured files on every call, so renewed certificates need no restart.
pub(crate) fn connector(options: &TraceSettings) -> Result<TlsConnector, String> {
    let roots = match &options.certificate {
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in read(path)?.certificates().map_err(|error| error.to_string())? {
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
            let own = identity(&read(chain)?, &read(key)?).map_err(|error| error.to_string())?;
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
        }
        _ => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config).into())
}

fn read(path: &Path) -> Result<CertificateFile, String> {
    CertificateFile::read(path).map_err(|error| format!("cannot read {error}"))
}
