//! Passes for the console: signed like tokens, and good for nothing else.

use jsonwebtoken::decode;
use serde::{Deserialize, Serialize};

use super::{BadToken, TOKEN_LEN_MAX, TokenKeys};

/// The `type` of a pass; tokens of players have others.
const CONSOLE: &str = "console";

/// What somebody may do at the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Look.
    Viewer,
    /// Look and act.
    Operator,
}

/// Who may come in, and until when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    #[serde(rename = "type")]
    kind: String,
    pub role: Role,
    /// For the log.
    pub name: String,
    /// Seconds since 1970.
    pub exp: u64,
}

impl Pass {
    pub fn new(role: Role, name: String, until_s: u64) -> Self {
        Self { kind: CONSOLE.to_owned(), role, name, exp: until_s }
    }
}

impl TokenKeys {
    /// A pass as a text.
    pub fn sign_pass(&self, pass: &Pass) -> String {
        self.signed(pass)
    }

    /// Reads a pass at this moment, milliseconds since 1970.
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
