//! Passwords of private rooms as the log knows them: hashed with a salt of their own, under a key that only the shells
//! have. Who reads a backup learns none.

use rand::RngCore;
use serverv2_machine::{CodeHash, Password};

use super::codes::CodeKey;

/// Keeps this use of the key apart from codes, which begin with their purpose.
const USE: &str = "private room";

/// A password that a host has given.
pub fn set(key: &CodeKey, text: &str) -> Password {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    Password { salt, hash: hash(key, &salt, text) }
}

/// A password that somebody gives at the door, to be compared with the one that has this salt.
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
