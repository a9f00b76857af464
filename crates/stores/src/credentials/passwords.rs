//! Hashing of private room passwords for the Raft log. Each password has its own salt, and the key is kept outside the
//! state machine, so a backup reveals no passwords.

use rand::RngCore;
use serverv2_machine::{CodeHash, Password};

use super::codes::CodeKey;

/// Domain separation label. It distinguishes these hashes from those of codes, whose input starts with their purpose.
const USE: &str = "private room";

/// Hashes the password chosen by a room's host, with a new random salt.
pub fn set(key: &CodeKey, text: &str) -> Password {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    Password { salt, hash: hash(key, &salt, text) }
}

/// Hashes a password submitted to join a room, for comparison with the stored hash that uses `salt`.
pub fn hash(key: &CodeKey, salt: &[u8; 16], text: &str) -> CodeHash {
    key.sign(&[USE.as_bytes(), b"\n", salt, text.as_bytes()])
}

#[cfg(test)]
mod tests {
    use serverv2_config::Secret;

    use super::*;

    #[test]
    fn equal_passwords_do_not_look_equal_and_open_their_own_doors() {
        let key = CodeKey::new(&Secret::new("secret"));
        let (one, other) = (set(&key, "ann"), set(&key, "ann"));
        assert_ne!(one.hash, other.hash);
        assert_eq!(hash(&key, &one.salt, "ann"), one.hash);
        assert_ne!(hash(&key, &one.salt, "Ann"), one.hash);
        assert_ne!(hash(&key, &other.salt, "ann"), one.hash);
    }
}
