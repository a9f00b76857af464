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
pub enum Check {
    /// Accept any certificate.
    Nothing,
    /// Verify the certificate against the trusted CAs.
    Authority,
    /// Also verify the host name.
    Name,
    /// Like `Name`, but accept a pinned certificate without further checks.
    NameUnlessOwn,
}

/// Verifier for the server certificates of external services.
#[derive(Debug)]
pub struct Verifier {
    provider: Arc<CryptoProvider>,
    authorities: Option<Arc<WebPkiServerVerifier>>,
    /// Pinned certificates, which are trusted directly. This allows self-signed server certificates.
    own: Vec<CertificateDer<'static>>,
    check: Check,
}

impl Verifier {
    /// Creates a verifier that trusts the CAs in `roots` and the pinned certificates in `own`.
    pub fn new(
        provider: Arc<CryptoProvider>,
        roots: RootCertStore,
        own: Vec<CertificateDer<'static>>,
        check: Check,
    ) -> Self {
        let roots = Arc::new(roots);
        let authorities = WebPkiServerVerifier::builder_with_provider(roots, provider.clone());
        Self { provider, authorities: authorities.build().ok(), own, check }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_own = self.own.iter().any(|own| own.as_ref() == server.as_ref());
        if self.check == Check::Nothing || (is_own && self.check == Check::NameUnlessOwn) {
            return Ok(ServerCertVerified::assertion());
        }
        let verified = if is_own {
            let since_1970 = std::time::Duration::from_secs(now.as_secs());
            if !fields::is_valid_at(server, since_1970) {
                return Err(CertificateError::Expired.into());
            }
            verify_server_name(&ParsedCertificate::try_from(server)?, name)
        } else {
            let authorities = self.authorities.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            authorities.verify_server_cert(server, between, name, ocsp, now).map(|_| ())
        };
        match verified {
            // The name is checked last, so all other checks have passed.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.check == Check::Authority
                || (self.check == Check::Name && fields::is_called(server, &name.to_str())) => {}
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
        let known = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, known)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let known = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, known)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
