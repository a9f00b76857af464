//! TLS options of a connection string.

use std::path::PathBuf;

/// Value of `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SslMode {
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

impl SslMode {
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
pub enum RootCertificates {
    /// The system trust store.
    System,
    /// A certificate file.
    File(PathBuf),
    /// Inline PEM certificates, for example from an environment variable.
    Inline(String),
}

impl RootCertificates {
    pub(crate) fn from_pem_or_path(text: String) -> Self {
        if text.trim_start().starts_with("-----BEGIN") {
            Self::Inline(text)
        } else {
            Self::File(text.into())
        }
    }
}

/// TLS options requested by a connection string.
#[derive(Clone, Debug)]
pub struct PostgresTlsOptions {
    /// Value of `sslmode`.
    pub mode: SslMode,
    /// Trusted CAs, from `sslrootcert`.
    pub authorities: Option<RootCertificates>,
    /// Paths of the client certificate and its key.
    pub client: Option<(String, String)>,
    /// Whether to start the TLS handshake directly, without negotiating it first.
    pub is_direct: bool,
}
