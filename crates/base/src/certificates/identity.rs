//! Pairs a private key with its certificate, and puts the chain in the order that TLS requires.

use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::sign::CertifiedKey;

use super::file::{CertificateError, CertificateFile};
use super::legacy::Parts;
use super::{crypto_provider, fields};

const UNUSABLE_KEY: &str = "the key is damaged or of an unsupported kind: get a certificate for a key with ECDSA \
    P-256 or P-384, Ed25519, or RSA of 2048, 3072 or 4096 bits";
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
    let key = crypto_provider().key_provider.load_private_key(key_file.key()?);
    let key = key.map_err(|_| key_file.error(&UNUSABLE_KEY))?;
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
