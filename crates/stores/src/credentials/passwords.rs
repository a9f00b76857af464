//! Hashing of private room passwords for the Raft log. Each password has its own salt, and the key is kept outside the
//! state machine, so a backup reveals no passwords.

use rand::Rng;
use serverv2_machine::{CodeHash, HashedPassword};

use super::codes::CodeKey;

/// Domain separation label. It distinguishes these hashes from those of codes, whose input starts with their purpose.
const DOMAIN_LABEL: &str = "private room";

/// Hashes the password chosen by a room's host, with a new random salt.
pub fn hash_new(key: &CodeKey, text: &str) -> HashedPassword {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    HashedPassword { salt, hash: hash(key, &salt, text) }
}

/// Hashes a password submitted to join a room, for comparison with the stored hash that uses `salt`.
pub fn hash(key: &CodeKey, salt: &[u8; 16], text: &str) -> CodeHash {
    key.sign(&[DOMAIN_LABEL.as_bytes(), b"\n", salt, text.as_bytes()])
}

#[cfg(test)]
mod tests {
    use serverv2_config::Secret;

    use super::*;

    #[test]
    fn equal_passwords_hash_differently_and_verify_with_own_salt() {
        let key = CodeKey::new(&Secret::new("secret"));
        let (one, other) = (hash_new(&key, "ann"), hash_new(&key, "ann"));
        assert_ne!(one.hash, other.hash);
        assert_eq!(hash(&key, &one.salt, "ann"), one.hash);
        assert_ne!(hash(&key, &one.salt, "Ann"), one.hash);
        assert_ne!(hash(&key, &other.salt, "ann"), one.hash);
    }
}
