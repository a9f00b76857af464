//! What a connection string says of encryption.

use std::path::PathBuf;

/// What `sslmode` may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Disable,
    /// With TLS only if the server wants it.
    Allow,
    /// Without TLS only if there is none.
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Some(match text {
            "disable" => Self::Disable,
            "allow" => Self::Allow,
            "prefer" => Self::Prefer,
            "require" => Self::Require,
            "verify-ca" => Self::VerifyCa,
            "verify-full" => Self::VerifyFull,
            _ => return None,
        })
    }

    /// Whether nothing may be sent in the clear.
    pub(crate) fn must_encrypt(self) -> bool {
        self == Self::Require || self.must_verify()
    }

    /// Whether somebody must vouch for the server.
    pub fn must_verify(self) -> bool {
        matches!(self, Self::VerifyCa | Self::VerifyFull)
    }
}

/// Who may vouch for a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorities {
    /// Whom this machine trusts.
    System,
    /// The certificates in a file.
    File(PathBuf),
    /// These certificates, as a variable may hold them.
    Given(String),
}

impl Authorities {
    pub(crate) fn given(text: String) -> Self {
        if text.trim_start().starts_with("-----BEGIN") {
            Self::Given(text)
        } else {
            Self::File(text.into())
        }
    }
}

/// What a connection string asks for.
#[derive(Clone, Debug)]
pub struct Wish {
    pub mode: Mode,
    pub authorities: Option<Authorities>,
    /// The files of our own certificate and its key.
    pub client: Option<(String, String)>,
    /// Whether TLS begins without asking first.
    pub is_direct: bool,
}
