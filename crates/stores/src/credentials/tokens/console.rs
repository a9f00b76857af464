//! Console tokens. They are signed like player tokens, but are only valid for the console.

use serde::{Deserialize, Serialize};
use serverv2_base::system::random::nano_id;
use serverv2_machine::LogTime;

use super::{Epoch, InvalidToken, TokenKeys};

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
pub struct ConsoleToken {
    #[serde(rename = "type")]
    kind: String,
    /// The role that the token grants.
    pub role: Role,
    /// User name, for the logs.
    pub name: String,
    /// Expiry time, in seconds since the Unix epoch.
    pub exp: u64,
    /// Distinguishes tokens with otherwise equal claims. Empty in those of 0.5.0.
    #[serde(default)]
    pub jti: String,
    /// Identifies the last revocations of all tokens and of this user's before this one was issued.
    #[serde(default)]
    pub after: [Option<LogTime>; 2],
    /// The cluster that issued it. `None` in those of 0.7.0.
    #[serde(default)]
    epoch: Option<Epoch>,
}

impl ConsoleToken {
    /// Creates claims for the cluster with this id that expire at `until_s`, in seconds since the Unix epoch.
    pub fn new(role: Role, name: String, until_s: u64, cluster: Option<u128>) -> Self {
        let (jti, epoch) = (nano_id().to_string(), cluster.map(Epoch));
        Self { kind: CONSOLE.to_owned(), role, name, exp: until_s, jti, after: [None; 2], epoch }
    }

    /// Returns the id of the cluster that issued it.
    pub fn cluster(&self) -> Option<u128> {
        self.epoch.map(|it| it.0)
    }
}

impl TokenKeys {
    /// Signs a console token.
    pub fn sign_console_token(&self, token: &ConsoleToken) -> String {
        self.sign_claims(token)
    }

    /// Verifies a console token at `now_ms`, in milliseconds since the Unix epoch.
    pub fn console_token(&self, text: &str, now_ms: u64) -> Result<ConsoleToken, InvalidToken> {
        let (token, has_guessable_secret) = self.verify::<ConsoleToken>(text)?;
        let is_valid = !has_guessable_secret
            && token.kind == CONSOLE
            && token.exp.saturating_mul(1_000) > now_ms;
        is_valid.then_some(token).ok_or(InvalidToken)
    }
}

#[cfg(test)]
mod tests {
    use serverv2_config::Secret;

    use super::*;

    #[test]
    fn console_token_expires_and_is_not_a_player_token() {
        let keys = TokenKeys::new(&Secret::new("one"), []);
        let token = ConsoleToken::new(Role::Viewer, "ann".into(), 100, Some(7));
        let text = keys.sign_console_token(&token);
        assert_eq!(keys.console_token(&text, 99_999), Ok(token));
        assert_eq!(keys.console_token(&text, 100_000), Err(InvalidToken));
        assert_eq!(keys.access(&text, 0), Err(InvalidToken));
        assert_eq!(keys.refresh(&text, 0), Err(InvalidToken));
        assert_eq!(
            TokenKeys::new(&Secret::new("two"), []).console_token(&text, 0),
            Err(InvalidToken)
        );
    }

    #[test]
    fn guessable_previous_secret_opens_no_console() {
        let token = ConsoleToken::new(Role::Operator, "ann".into(), 100, Some(7));
        for (old, opens) in [("change-me-in-production", false), ("5d1c9f0e7b3a48c2a6e4f19b", true)]
        {
            let old = Secret::new(old);
            let text = TokenKeys::new(&old, []).sign_console_token(&token);
            let rotating = TokenKeys::new(&Secret::new("new"), [&old]);
            assert_eq!(rotating.console_token(&text, 0).is_ok(), opens);
        }
    }
}
