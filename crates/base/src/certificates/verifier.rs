//! Verification of servers' certificates: those of other nodes, and those of services with configurable strictness.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::crypto::{
    verify_tls12_signature, verify_tls13_signature, verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::legacy::{self, Parts};
use super::{crypto_provider, fields};

/// Level of certificate verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyMode {
    /// Accept any certificate.
    Skip,
    /// Verify the certificate against the trusted CAs.
    Authority,
    /// Also verify the host name.
    Name,
    /// Like `Name`, but only by the certificate's alternative names, as HTTPS requires.
    AlternativeName,
    /// Like `AlternativeName`, but accept a pinned certificate without further checks.
    NameUnlessPinned,
}

/// The certificates that are accepted from an external service.
#[derive(Debug)]
pub(super) struct ServiceTrust {
    roots: Arc<RootCertStore>,
    authorities: Option<Arc<WebPkiServerVerifier>>,
    /// Pinned certificates, which are trusted directly. This allows self-signed server certificates.
    pinned: Vec<CertificateDer<'static>>,
    mode: VerifyMode,
}

impl ServiceTrust {
    /// Trusts the CAs in `roots` and the pinned certificates in `pinned`.
    pub(super) fn new(
        roots: RootCertStore,
        pinned: Vec<CertificateDer<'static>>,
        mode: VerifyMode,
    ) -> Self {
        let roots = Arc::new(roots);
        let authorities =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), crypto_provider());
        Self { roots, authorities: authorities.build().ok(), pinned, mode }
    }

    fn verify(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<(), Error> {
        let is_pinned = self.pinned.iter().any(|pinned| pinned.as_ref() == server.as_ref());
        if self.mode == VerifyMode::Skip || (is_pinned && self.mode == VerifyMode::NameUnlessPinned)
        {
            return Ok(());
        }
        let is_version_1 = legacy::is_version_1(server);
        let unix_time = std::time::Duration::from_secs(now.as_secs());
        if (is_pinned || is_version_1) && !fields::is_valid_at(server, unix_time) {
            return Err(CertificateError::Expired.into());
        }
        let verified = if is_version_1 {
            if !is_pinned {
                let algorithms = &crypto_provider().signature_verification_algorithms;
                legacy::verify_path(server, intermediates, &self.roots, algorithms, unix_time)?;
            }
            // It has no alternative names, so only its common name can match.
            let presented = fields::subject(server).into_iter().collect();
            let expected = name.to_owned();
            Err(CertificateError::NotValidForNameContext { expected, presented }.into())
        } else if is_pinned {
            verify_server_name(&ParsedCertificate::try_from(server)?, name)
        } else {
            let authorities = self.authorities.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            authorities.verify_server_cert(server, intermediates, name, ocsp, now).map(|_| ())
        };
        match verified {
            // The name is checked last, so all other checks have passed.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.mode == VerifyMode::Authority
                || (self.mode == VerifyMode::Name
                    && fields::common_name_matches(server, &name.to_str())) =>
            {
                Ok(())
            }
            // OpenSSL marks a self-signed certificate as a CA. Report it as untrusted, which is the real problem.
            Err(Error::InvalidCertificate(CertificateError::Other(_)))
                if !is_pinned && Parts::parse(server).is_some_and(|it| it.is_self_issued()) =>
            {
                Err(CertificateError::UnknownIssuer.into())
            }
            other => other,
        }
    }
}

/// Decides which certificates a server may present. The server must always prove that it holds the certificate's key.
#[derive(Debug)]
pub(super) enum Verifier {
    /// Accepts any certificate.
    Any,
    /// Verifies a node's certificate like a client's: against the CA, without a host name check.
    Peer(Arc<dyn ClientCertVerifier>),
    Service(ServiceTrust),
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self {
            Self::Any => {}
            Self::Peer(clients) => _ = clients.verify_client_cert(server, intermediates, now)?,
            Self::Service(trust) => trust.verify(server, intermediates, name, ocsp, now)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &crypto_provider().signature_verification_algorithms;
        let Some(parts) = unsupported_parts(certificate) else {
            return verify_tls12_signature(message, certificate, signed, algorithms);
        };
        // In TLS 1.2, a scheme does not determine the curve, so it stands for several algorithms.
        let schemes = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut candidates = schemes.flat_map(|(_, candidates)| candidates.iter());
        if candidates.any(|it| legacy::has_signed(parts.key, *it, message, signed.signature())) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &crypto_provider().signature_verification_algorithms;
        let Some(parts) = unsupported_parts(certificate) else {
            return verify_tls13_signature(message, certificate, signed, algorithms);
        };
        let key = SubjectPublicKeyInfoDer::from(parts.key_info);
        verify_tls13_signature_with_raw_key(message, &key, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crypto_provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Returns the parts of a certificate that rustls does not parse, such as one of version 1. The handshake's signature
/// is then verified with its public key alone.
fn unsupported_parts<'a>(certificate: &'a CertificateDer<'a>) -> Option<Parts<'a>> {
    ParsedCertificate::try_from(certificate).err().and_then(|_| Parts::parse(certificate))
}
