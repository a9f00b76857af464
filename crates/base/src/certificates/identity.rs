//! Pairs a private key with its certificate, and puts the chain in the order that TLS requires.

use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;

use super::file::{CertificateError, CertificateFile};
use super::formats::contains;
use super::legacy::Parts;
use super::{crypto_provider, fields};

/// Object identifiers of the kinds of key that cannot be used, with their descriptions.
const UNSUPPORTED: [(&[u8], &str); 9] = [
    (b"\x06\x05\x2b\x81\x04\x00\x23", "the curve P-521"),
    (b"\x06\x05\x2b\x81\x04\x00\x21", "the curve P-224"),
    (b"\x06\x05\x2b\x81\x04\x00\x0a", "the curve secp256k1"),
    (b"\x06\x09\x2b\x24\x03\x03\x02\x08", "a Brainpool curve"),
    (b"\x06\x08\x2a\x81\x1c\xcf\x55\x01\x82\x2d", "the curve SM2"),
    (b"\x06\x07\x2a\x86\x48\xce\x3d\x01\x01", "a curve with explicit parameters"),
    (b"\x30\x05\x06\x03\x2b\x65\x71", "Ed448"),
    (b"\x06\x07\x2a\x86\x48\xce\x38\x04\x01", "DSA"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a", "RSA-PSS"),
];
/// Object identifier of RSA keys.
const RSA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
/// Maximum number of certificates in a chain.
const CHAIN_MAX: usize = 256;

/// Returns the key with its chain: first the key's own certificate, then each issuer, then any other certificates.
/// Both arguments may be the same file.
pub fn identity(
    chain_file: &CertificateFile,
    key_file: &CertificateFile,
) -> Result<CertifiedKey, CertificateError> {
    let mut rest = chain_file.certificates()?;
    if rest.len() > CHAIN_MAX {
        return Err(chain_file.error(&format!("contains more than {CHAIN_MAX} certificates")));
    }
    if let Some(at) = rest.iter().position(|it| Parts::parse(it).is_none()) {
        return Err(chain_file.error(&format!("certificate {} is not valid X.509", at + 1)));
    }
    let der = key_file.key()?;
    let key = crypto_provider().key_provider.load_private_key(der.clone_key());
    let key = key.map_err(|_| key_file.error(&explain_unusable_key(&der)))?;
    // Compared here, because rustls does not parse certificates of version 1.
    let leaf_index = rest.iter().position(|it| {
        key.public_key().is_none_or(|public| fields::public_key_info(it) == Some(&*public))
    });
    let Some(leaf_index) = leaf_index else {
        let name = chain_file.path().file_name().unwrap_or_default().to_string_lossy();
        return Err(key_file.error(&format!(
            "the key does not match {name}: it is not the key of any certificate in that file"
        )));
    };
    let mut chain = vec![rest.remove(leaf_index)];
    while let Some(at) =
        chain.last().and_then(|last| rest.iter().position(|it| names_issuer(last, it)))
    {
        chain.push(rest.remove(at));
    }
    chain.append(&mut rest);
    Ok(CertifiedKey::new(chain, key))
}

/// Whether a certificate names the subject of another as its issuer. Verifies no signature.
pub(super) fn names_issuer(certificate: &CertificateDer<'_>, issuer: &CertificateDer<'_>) -> bool {
    let both = Parts::parse(certificate).zip(Parts::parse(issuer));
    both.is_some_and(|(certificate, issuer)| certificate.issuer == issuer.subject)
}

/// Explains why a key cannot be loaded.
fn explain_unusable_key(key: &PrivateKeyDer<'_>) -> String {
    let der = key.secret_der();
    let problem = match UNSUPPORTED.into_iter().find(|(id, _)| contains(der, id)) {
        Some((_, kind)) => format!("{kind} is not supported"),
        None if matches!(key, PrivateKeyDer::Pkcs1(_)) || contains(der, RSA) => {
            "the size or exponent of this RSA key is not supported".to_owned()
        }
        None => "the key is damaged or of an unsupported kind".to_owned(),
    };
    format!(
        "{problem}: get a certificate for a key with ECDSA P-256 or P-384, Ed25519, or RSA of 2048, 3072 or 4096 bits"
    )
}
