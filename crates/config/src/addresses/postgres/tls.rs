//! TLS options of a connection string.

use std::path::PathBuf;

/// Value of `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Never use TLS.
    Disable,
    /// Use TLS only if the server requires it.
    Allow,
    /// Use TLS unless the server does not support it.
    Prefer,
    /// Always use TLS.
    Require,
    /// Always use TLS, and verify the server certificate against a CA.
    VerifyCa,
    /// Like `VerifyCa`, and also verify the host name.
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

    /// Whether plaintext connections are forbidden.
    pub(crate) fn must_encrypt(self) -> bool {
        self == Self::Require || self.must_verify()
    }

    /// Whether the server certificate must be verified against a CA.
    pub fn must_verify(self) -> bool {
        matches!(self, Self::VerifyCa | Self::VerifyFull)
    }
}

/// Source of the CA certificates used to verify the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorities {
    /// The system trust store.
    System,
    /// A certificate file.
    File(PathBuf),
    /// Inline PEM certificates, for example from an environment variable.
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

/// TLS options requested by a connection string.
#[derive(Clone, Debug)]
pub struct Wish {
    /// Value of `sslmode`.
    pub mode: Mode,
    /// Trusted CAs, from `sslrootcert`.
    pub authorities: Option<Authorities>,
    /// Paths of the client certificate and its key.
    pub client: Option<(String, String)>,
    /// Whether to start the TLS handshake directly, without negotiating it first.
    pub is_direct: bool,
}
