//! Verification of the certificates of databases and SMTP relays, with configurable strictness.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::fields;

/// Level of certificate verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyMode {
    /// Accept any certificate.
    Skip,
    /// Verify the certificate against the trusted CAs.
    Authority,
    /// Also verify the host name.
    Name,
    /// Like `Name`, but accept a pinned certificate without further checks.
    NameUnlessPinned,
}

/// Verifier for the server certificates of external services.
#[derive(Debug)]
pub struct ServiceCertVerifier {
    provider: Arc<CryptoProvider>,
    authorities: Option<Arc<WebPkiServerVerifier>>,
    /// Pinned certificates, which are trusted directly. This allows self-signed server certificates.
    pinned: Vec<CertificateDer<'static>>,
    check: VerifyMode,
}

impl ServiceCertVerifier {
    /// Creates a verifier that trusts the CAs in `roots` and the pinned certificates in `pinned`.
    pub fn new(
        provider: Arc<CryptoProvider>,
        roots: RootCertStore,
        pinned: Vec<CertificateDer<'static>>,
        check: VerifyMode,
    ) -> Self {
        let roots = Arc::new(roots);
        let authorities = WebPkiServerVerifier::builder_with_provider(roots, provider.clone());
        Self { provider, authorities: authorities.build().ok(), pinned, check }
    }
}

impl ServerCertVerifier for ServiceCertVerifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_pinned = self.pinned.iter().any(|pinned| pinned.as_ref() == server.as_ref());
        if self.check == VerifyMode::Skip
            || (is_pinned && self.check == VerifyMode::NameUnlessPinned)
        {
            return Ok(ServerCertVerified::assertion());
        }
        let verified = if is_pinned {
            let unix_time = std::time::Duration::from_secs(now.as_secs());
            if !fields::is_valid_at(server, unix_time) {
                return Err(CertificateError::Expired.into());
            }
            verify_server_name(&ParsedCertificate::try_from(server)?, name)
        } else {
            let authorities = self.authorities.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            authorities.verify_server_cert(server, intermediates, name, ocsp, now).map(|_| ())
        };
        match verified {
            // The name is checked last, so all other checks have passed.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.check == VerifyMode::Authority
                || (self.check == VerifyMode::Name
                    && fields::common_name_matches(server, &name.to_str())) => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
