//! Console tokens. They are signed like player tokens, but are only valid for the console.

use jsonwebtoken::decode;
use serde::{Deserialize, Serialize};

use super::{BadToken, TOKEN_LEN_MAX, TokenKeys};

/// The `type` claim of a console token, which no player token has.
const CONSOLE: &str = "console";

/// Permission level in the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Read-only access.
    Viewer,
    /// May also perform actions.
    Operator,
}

/// Claims of a console token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    #[serde(rename = "type")]
    kind: String,
    /// The role that the token grants.
    pub role: Role,
    /// User name, for the logs.
    pub name: String,
    /// Expiry time, in seconds since the Unix epoch.
    pub exp: u64,
}

impl Pass {
    /// Creates claims that expire at `until_s`, in seconds since the Unix epoch.
    pub fn new(role: Role, name: String, until_s: u64) -> Self {
        Self { kind: CONSOLE.to_owned(), role, name, exp: until_s }
    }
}

impl TokenKeys {
    /// Signs a console token.
    pub fn sign_pass(&self, pass: &Pass) -> String {
        self.signed(pass)
    }

    /// Verifies a console token at `now_ms`, in milliseconds since the Unix epoch.
    pub fn pass(&self, text: &str, now_ms: u64) -> Result<Pass, BadToken> {
        if text.len() > TOKEN_LEN_MAX {
            return Err(BadToken);
        }
        let by = |key| decode::<Pass>(text, key, &self.validation).ok();
        let pass = self.accepted.iter().find_map(by).ok_or(BadToken)?.claims;
        let is_good = pass.kind == CONSOLE && pass.exp.saturating_mul(1_000) > now_ms;
        is_good.then_some(pass).ok_or(BadToken)
    }
}

#[cfg(test)]
mod tests {
    use serverv2_config::Secret;

    use super::*;

    #[test]
    fn a_pass_is_good_for_its_time_and_no_token_of_a_player() {
        let keys = TokenKeys::new(&Secret::new("one"), []);
        let pass = Pass::new(Role::Viewer, "ann".into(), 100);
        let text = keys.sign_pass(&pass);
        assert_eq!(keys.pass(&text, 99_999), Ok(pass));
        assert_eq!(keys.pass(&text, 100_000), Err(BadToken));
        assert_eq!(keys.access(&text, 0), Err(BadToken));
        assert_eq!(keys.refresh(&text, 0), Err(BadToken));
        assert_eq!(TokenKeys::new(&Secret::new("two"), []).pass(&text, 0), Err(BadToken));
    }
}
