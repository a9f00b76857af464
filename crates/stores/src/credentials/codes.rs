//! Verification codes, and the keyed hashes that represent them in the Raft log.

use hmac::{Hmac, KeyInit, Mac};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use serverv2_config::Secret;
use serverv2_machine::{CodeHash, Email, PlayerId, Purpose, SecretId};
use sha2::Sha256;

/// Range of possible codes (docs/protocol §9).
const CODES: std::ops::Range<u32> = 100_000..1_000_000;
/// Domain separation label for deriving this key from the token secret.
const DOMAIN_LABEL: &[u8] = b"serverv2 verification codes 1";

/// Key for hashing verification codes. It is identical on all nodes that share a secret.
pub struct CodeKey(Hmac<Sha256>);

/// Alphabet of a short hash.
const SHORT_HASH_ALPHABET: &[u8; 64] =
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl CodeKey {
    /// Derives the key from the token secret.
    pub fn new(secret: &Secret) -> Self {
        let token_mac = new_hmac(secret.reveal().as_bytes());
        Self(new_hmac(&token_mac.chain_update(DOMAIN_LABEL).finalize().into_bytes()))
    }

    /// Hashes a code for an email address and purpose. The hash reveals nothing about the same code used for another
    /// address or purpose.
    pub fn hash(&self, email: &Email, purpose: Purpose, code: &str) -> CodeHash {
        // Email addresses cannot contain a newline, so the encoding is unambiguous.
        let text = format!("{purpose}\n{}\n{code}", email.as_str());
        CodeHash(self.0.clone().chain_update(text).finalize().into_bytes().into())
    }

    /// Returns the keyed hash of the concatenated `parts`, for data other than codes.
    pub(super) fn sign(&self, parts: &[&[u8]]) -> CodeHash {
        let signed = parts.iter().fold(self.0.clone(), |key, part| key.chain_update(part));
        CodeHash(signed.finalize().into_bytes().into())
    }

    /// Derives a secret id from a value that only the player's client knows, so that its retry gets the same one.
    pub fn secret_id(&self, player: PlayerId, nonce: &[u8]) -> SecretId {
        SecretId::from_entropy(&self.sign(&[b"secret id\n", player.as_str().as_bytes(), nonce]).0)
    }

    /// Derives secret bytes for a purpose from a value that only one client knows.
    pub fn derive(&self, nonce: &[u8], purpose: &str) -> [u8; 32] {
        let length = (nonce.len() as u64).to_be_bytes();
        self.sign(&[b"derived\n", &length, nonce, purpose.as_bytes()]).0
    }

    /// Returns a short keyed hash of a setting, by which nodes compare it without sending it.
    pub fn fingerprint(&self, name: &str, value: &Secret) -> u64 {
        let CodeHash(hash) = self.sign(&[name.as_bytes(), b"=", value.reveal().as_bytes()]);
        u64::from_be_bytes(std::array::from_fn(|at| hash[at]))
    }

    /// Like `hash`, but six characters long, for a table column that holds no more. The result is never six digits.
    /// About one in a billion wrong codes has the same short hash.
    pub fn short_hash(&self, email: &Email, purpose: Purpose, code: &str) -> String {
        let CodeHash(hash) = self.hash(email, purpose, code);
        let character = |byte: &u8| char::from(SHORT_HASH_ALPHABET[usize::from(byte % 64)]);
        std::iter::once('h').chain(hash.iter().take(5).map(character)).collect()
    }
}

/// Generates a cryptographically random code.
pub fn generate_code() -> String {
    UnwrapErr(SysRng).random_range(CODES).to_string()
}

fn new_hmac(key: &[u8]) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC accepts keys of any length")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn email(text: &str) -> Email {
        text.parse().unwrap()
    }

    #[test]
    fn hash_depends_on_secret_email_purpose_and_code() {
        let key = CodeKey::new(&Secret::new("secret"));
        let hash = key.hash(&email("a@x.co"), Purpose::Bind, "123456");
        let again = CodeKey::new(&Secret::new("secret"));
        assert_eq!(again.hash(&email("a@x.co"), Purpose::Bind, "123456"), hash);
        let other = CodeKey::new(&Secret::new("Secret"));
        for different in [
            other.hash(&email("a@x.co"), Purpose::Bind, "123456"),
            key.hash(&email("A@x.co"), Purpose::Bind, "123456"),
            key.hash(&email("a@x.co"), Purpose::Recover, "123456"),
            key.hash(&email("a@x.co"), Purpose::Bind, "123457"),
        ] {
            assert_ne!(different, hash);
        }
    }

    #[test]
    fn codes_have_six_digits_and_vary() {
        let codes: std::collections::BTreeSet<_> = (0..100).map(|_| generate_code()).collect();
        assert!(codes.len() > 90, "{codes:?}");
        assert!(codes.iter().all(|code| CODES.contains(&code.parse().unwrap())));
    }
}
