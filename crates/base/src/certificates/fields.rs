//! Reads fields of a server's certificate, beyond signature verification.

use std::time::Duration;

use sha2::{Digest, Sha256, Sha384, Sha512};
use x509_cert::Certificate;
use x509_cert::der::asn1::{PrintableStringRef, Utf8StringRef};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::{Decode, Tag, Tagged};

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const SUBJECT_ALT_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.17");

/// Returns the `tls-server-end-point` channel binding hash of a certificate (RFC 5929, section 4.1).
pub fn server_end_point_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let parsed = Certificate::from_der(certificate).ok()?;
    Some(match parsed.signature_algorithm().oid.to_string().as_str() {
        // RSA and ECDSA with SHA-384, and with SHA-512.
        "1.2.840.113549.1.1.12" | "1.2.840.10045.4.3.3" => Sha384::digest(certificate).to_vec(),
        "1.2.840.113549.1.1.13" | "1.2.840.10045.4.3.4" => Sha512::digest(certificate).to_vec(),
        // RSA and ECDSA with SHA-256, and with MD5 or SHA-1, for which the RFC substitutes SHA-256.
        "1.2.840.113549.1.1.11"
        | "1.2.840.10045.4.3.2"
        | "1.2.840.113549.1.1.4"
        | "1.2.840.113549.1.1.5"
        | "1.2.840.10045.4.1" => Sha256::digest(certificate).to_vec(),
        // The binding is undefined for other algorithms.
        _ => return None,
    })
}

/// Returns the encoded `SubjectPublicKeyInfo` of a certificate of any X.509 version.
pub fn public_key_info(certificate: &[u8]) -> Option<&[u8]> {
    super::legacy::Parts::parse(certificate).map(|parts| parts.key_info)
}

/// Returns the subject of a certificate, for error messages.
pub(super) fn subject(certificate: &[u8]) -> Option<String> {
    Some(Certificate::from_der(certificate).ok()?.tbs_certificate().subject().to_string())
}

/// Whether the certificate is valid at `now`, measured from the Unix epoch.
pub(super) fn is_valid_at(certificate: &[u8], now: Duration) -> bool {
    Certificate::from_der(certificate).is_ok_and(|certificate| {
        let validity = certificate.tbs_certificate().validity().to_owned();
        (validity.not_before.to_unix_duration()..=validity.not_after.to_unix_duration())
            .contains(&now)
    })
}

/// Whether the certificate has no subject alternative names and its common name matches `host`, as in legacy
/// certificates.
pub(super) fn common_name_matches(certificate: &[u8], host: &str) -> bool {
    let Ok(certificate) = Certificate::from_der(certificate) else { return false };
    let body = certificate.tbs_certificate();
    let mut extensions = body.extensions().into_iter().flatten();
    if extensions.any(|extension| extension.extn_id == SUBJECT_ALT_NAME) {
        return false;
    }
    let mut names = body.subject().iter();
    names.any(|name| {
        let value = match name.value.tag() {
            _ if name.oid != COMMON_NAME => return false,
            Tag::Utf8String => name.value.decode_as::<Utf8StringRef<'_>>().map(|it| it.as_str()),
            Tag::PrintableString => {
                name.value.decode_as::<PrintableStringRef<'_>>().map(|it| it.as_str())
            }
            _ => return false,
        };
        value.is_ok_and(|value| name_matches(value, host))
    })
}

/// Matches a certificate name against a host. A wildcard matches the first label.
fn name_matches(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(domain) => {
            let parent = host.split_once('.').map(|(_, parent)| parent);
            domain.contains('.') && parent.is_some_and(|parent| parent.eq_ignore_ascii_case(domain))
        }
        None => name.eq_ignore_ascii_case(host),
    }
}
