//! The places from which a setting can get its value.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;

/// The sources that settings are read from. Tests supply their own.
pub struct Sources<'a> {
    /// Command-line flags, keyed by the name of the setting or of its `_FILE` variant.
    pub flags: BTreeMap<&'static str, String>,
    /// Looks up an environment variable.
    pub env: &'a dyn Fn(&str) -> Option<OsString>,
    /// The file given by `--config`.
    pub file: Option<PathBuf>,
}

/// A value and its source, if the setting was given.
pub(super) type SourcedValue = Option<(String, ValueOrigin)>;

/// The source of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueOrigin {
    Flag,
    Environment,
    File,
    /// A file that contains only the secret.
    SecretFile,
    /// A secret file supplied as a systemd credential.
    Credential,
    Default,
}

impl fmt::Display for ValueOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Flag => "from the command line",
            Self::Environment => "from the environment",
            Self::File => "from the file",
            Self::SecretFile => "from a secret file",
            Self::Credential => "from a systemd credential",
            Self::Default => "the default",
        })
    }
}
