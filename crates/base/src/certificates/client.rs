//! The TLS configuration for connections to other services: databases, SMTP relays and HTTP endpoints.

use std::sync::{Arc, OnceLock};

use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore};

use super::crypto_provider;
use super::verifier::{ServiceTrust, Verifier, VerifyMode};

/// The CAs that are trusted besides a service's own certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authorities {
    /// No others.
    None,
    /// The public ones that this program includes.
    Bundled,
    /// The system's, or the bundled ones if it has none, as in a minimal image.
    System,
    /// The system's and the bundled ones.
    All,
}

impl Authorities {
    /// Returns the certificates that the system trusts, if they are included.
    fn system(self) -> &'static [CertificateDer<'static>] {
        static SYSTEM: OnceLock<Vec<CertificateDer<'static>>> = OnceLock::new();
        match self {
            Self::None | Self::Bundled => &[],
            Self::System | Self::All => {
                SYSTEM.get_or_init(|| rustls_native_certs::load_native_certs().certs)
            }
        }
    }

    fn roots(self) -> RootCertStore {
        static SYSTEM: OnceLock<RootCertStore> = OnceLock::new();
        let mut roots = RootCertStore::empty();
        if !self.system().is_empty() {
            roots.clone_from(SYSTEM.get_or_init(|| {
                let mut system = RootCertStore::empty();
                system.add_parsable_certificates(self.system().iter().cloned());
                system
            }));
        }
        if self == Self::All || (self != Self::None && roots.is_empty()) {
            roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
        roots
    }
}

/// Builds a configuration. Each of the `trusted` certificates is a CA's or the server's own.
pub fn config(
    authorities: Authorities,
    mut trusted: Vec<CertificateDer<'static>>,
    mode: VerifyMode,
    identity: Option<CertifiedKey>,
) -> Result<ClientConfig, Error> {
    let mut roots = authorities.roots();
    roots.add_parsable_certificates(trusted.iter().cloned());
    // As with OpenSSL, the system may trust a server's own certificate.
    trusted.extend(authorities.system().iter().map(|it| CertificateDer::from(&it[..])));
    let verifier = Verifier::Service(ServiceTrust::new(roots, trusted, mode));
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    Ok(match identity {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    })
}
