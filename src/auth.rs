//! Token signing and verification, and hashing of verification codes. Revocation is checked in `access.rs`.

mod codes;
mod crypto;
pub(crate) mod passwords;
mod secret;
pub(crate) mod tokens;

pub use codes::{CodeKey, draw_code};
pub use secret::{SecretError, signing_secret};
pub use tokens::{Claims, SignedPair, TokenKeys};
pub(crate) use tokens::{Pass, Role};
