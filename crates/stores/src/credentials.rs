//! Token signing and verification, and hashing of verification codes. Revocation is checked in
//! `crates/service/src/access.rs`.

mod codes;
mod crypto;
pub mod passwords;
mod secret;
pub mod tokens;

pub use codes::{CodeKey, generate_code};
pub use secret::{SecretError, generated_secret, restore_secret, signing_secret, stored_secret};
pub use tokens::{Claims, SignedPair, TokenKeys};
pub use tokens::{ConsoleToken, Role};
