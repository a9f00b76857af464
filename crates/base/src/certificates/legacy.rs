//! Server certificates of X.509 version 1, which rustls does not parse.
//!
//! The commands in PostgreSQL's manual create them with OpenSSL before 3.2. They have no extensions, so the only name
//! is the common name. This module builds their path to a trusted CA, and rejects any path with a constraint that it
//! does not evaluate. The signature algorithms are those of rustls.

use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::crypto::WebPkiSupportedAlgorithms;
use tokio_rustls::rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm};
use tokio_rustls::rustls::{CertificateError, OtherError, RootCertStore};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::{Decode, Reader, SliceReader};
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints};
use x509_cert::{Certificate, Version};

use super::fields;

/// Maximum number of intermediate certificates that are considered.
const INTERMEDIATES_MAX: usize = 8;
/// First byte of the optional version field.
const VERSION_TAG: u8 = 0xa0;
/// Object identifier of the extended key usage for TLS servers.
const SERVER_AUTH: &str = "1.3.6.1.5.5.7.3.1";

/// The encoded parts of a certificate of any version.
pub(super) struct Parts<'a> {
    /// The bytes that the issuer signed.
    signed: &'a [u8],
    algorithm: &'a [u8],
    signature: &'a [u8],
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    /// The `SubjectPublicKeyInfo`, with its tag and length.
    pub(super) key_info: &'a [u8],
    /// The same without its tag and length, as in a trust anchor.
    pub(super) key: &'a [u8],
}

impl<'a> Parts<'a> {
    pub(super) fn parse(certificate: &'a [u8]) -> Option<Self> {
        let [signed, algorithm, signature] = first_elements::<3>(content(certificate)?, 0)?;
        let body = content(signed)?;
        let skipped = usize::from(body.first() == Some(&VERSION_TAG));
        let [_serial, _algorithm, issuer, _validity, subject, key_info] =
            first_elements::<6>(body, skipped)?;
        Some(Self {
            signed,
            algorithm: content(algorithm)?,
            signature: bits(signature)?,
            issuer: content(issuer)?,
            subject: content(subject)?,
            key_info,
            key: content(key_info)?,
        })
    }

    /// Whether the certificate names itself as its issuer.
    pub(super) fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }
}

/// Returns a DER element without its tag and length.
fn content(element: &[u8]) -> Option<&[u8]> {
    AnyRef::from_der(element).ok().map(AnyRef::value)
}

/// Returns the bytes of a bit string that has no unused bits.
fn bits(element: &[u8]) -> Option<&[u8]> {
    content(element)?.split_first().filter(|(unused, _)| **unused == 0).map(|(_, bytes)| bytes)
}

/// Returns the `N` DER elements that follow the `skipped` ones.
fn first_elements<const N: usize>(bytes: &[u8], skipped: usize) -> Option<[&[u8]; N]> {
    let mut reader = SliceReader::new(bytes).ok()?;
    let elements = std::iter::from_fn(|| reader.tlv_bytes().ok());
    let elements: Vec<&[u8]> = elements.skip(skipped).take(N).collect();
    elements.try_into().ok()
}

/// Whether this is a certificate of version 1.
pub(super) fn is_version_1(certificate: &[u8]) -> bool {
    Certificate::from_der(certificate).is_ok_and(|certificate| {
        let body = certificate.tbs_certificate();
        body.version() == Version::V1 && body.extensions().is_none()
    })
}

/// Whether `key` (see [`Parts::key`]) signed `message` with this algorithm.
pub(super) fn has_signed(
    key: &[u8],
    algorithm: &dyn SignatureVerificationAlgorithm,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Some([kind, key]) = first_elements::<2>(key, 0) else { return false };
    let expected = algorithm.public_key_alg_id();
    content(kind) == Some(&*expected)
        && bits(key).is_some_and(|key| algorithm.verify_signature(key, message, signature).is_ok())
}

/// Verifies that a trusted CA issued the certificate, directly or through intermediates. The caller checks the
/// certificate's own validity period and name.
pub(super) fn verify_path(
    certificate: &[u8],
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    algorithms: &WebPkiSupportedAlgorithms,
    now: Duration,
) -> Result<(), CertificateError> {
    let mut current = Parts::parse(certificate).ok_or(CertificateError::BadEncoding)?;
    for depth in 0..=INTERMEDIATES_MAX {
        let candidates: Vec<_> = algorithms
            .all
            .iter()
            .filter(|algorithm| *algorithm.signature_alg_id() == *current.algorithm)
            .collect();
        if candidates.is_empty() {
            return Err(other_error("it is signed with an unsupported algorithm, such as SHA-1"));
        }
        let is_issuer = |subject: &[u8], key: &[u8]| {
            subject == current.issuer
                && candidates
                    .iter()
                    .any(|it| has_signed(key, **it, current.signed, current.signature))
        };
        let root =
            roots.roots.iter().find(|it| is_issuer(&it.subject, &it.subject_public_key_info));
        match root {
            Some(root) if root.name_constraints.is_some() => {
                return Err(other_error(NAME_CONSTRAINTS));
            }
            Some(_) => return Ok(()),
            None if current.is_self_issued() => break,
            None => {}
        }
        let issuer = intermediates.iter().take(INTERMEDIATES_MAX).find_map(|der| {
            let parts = Parts::parse(der)?;
            is_issuer(parts.subject, parts.key).then_some((der, parts))
        });
        let Some((der, parts)) = issuer else { break };
        check_intermediate(der, depth, now)?;
        current = parts;
    }
    Err(CertificateError::UnknownIssuer)
}

const NAME_CONSTRAINTS: &str =
    "it is of X.509 version 1, and its CA has name constraints: reissue it with a subjectAltName";

/// Checks that a certificate may issue server certificates through `depth` further intermediates.
fn check_intermediate(der: &[u8], depth: usize, now: Duration) -> Result<(), CertificateError> {
    let malformed = |_: x509_cert::der::Error| CertificateError::BadEncoding;
    let certificate = Certificate::from_der(der).map_err(malformed)?;
    let body = certificate.tbs_certificate();
    if !fields::is_valid_at(der, now) {
        return Err(other_error("an intermediate certificate has expired or is not yet valid"));
    }
    for extension in body.extensions().into_iter().flatten() {
        if extension.extn_id == NameConstraints::OID {
            return Err(other_error(NAME_CONSTRAINTS));
        }
        let evaluated = [BasicConstraints::OID, KeyUsage::OID, ExtendedKeyUsage::OID];
        if extension.critical && !evaluated.contains(&extension.extn_id) {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
    }
    let constraints = body.get_extension::<BasicConstraints>().map_err(malformed)?;
    let usage = body.get_extension::<KeyUsage>().map_err(malformed)?;
    let purposes = body.get_extension::<ExtendedKeyUsage>().map_err(malformed)?;
    let is_authority = constraints.is_some_and(|(_, it)| {
        it.ca && it.path_len_constraint.is_none_or(|max| depth <= usize::from(max))
    });
    let may_sign = usage.is_none_or(|(_, it)| it.key_cert_sign());
    let is_for_servers =
        purposes.is_none_or(|(_, it)| it.0.iter().any(|id| id.to_string() == SERVER_AUTH));
    if is_authority && may_sign && is_for_servers {
        Ok(())
    } else {
        Err(other_error("an intermediate certificate is not allowed to issue it"))
    }
}

fn other_error(reason: &str) -> CertificateError {
    let error: Box<dyn std::error::Error + Send + Sync> = reason.into();
    CertificateError::Other(OtherError(Arc::from(error)))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, SigningKey as _};

    use super::*;

    #[test]
    fn signature_is_valid_only_for_its_key_and_message() {
        let [own, foreign] = [(); 2].map(|()| KeyPair::generate().unwrap());
        let certificate = CertificateParams::default().self_signed(&own).unwrap();
        let parts = Parts::parse(certificate.der()).unwrap();
        let algorithms = crate::certificates::crypto_provider().signature_verification_algorithms;
        let is_valid = |message: &[u8], signature: &[u8]| {
            algorithms.all.iter().any(|it| has_signed(parts.key, *it, message, signature))
        };
        assert!(is_valid(parts.signed, parts.signature));
        assert!(is_valid(b"one", &own.sign(b"one").unwrap()));
        assert!(!is_valid(b"two", &own.sign(b"one").unwrap()));
        assert!(!is_valid(b"one", &foreign.sign(b"one").unwrap()));
        for length in 0..certificate.der().len() {
            assert!(Parts::parse(&certificate.der()[..length]).is_none());
        }
    }
}
