//! JWT encoding and verification. Tokens are signed with the current secret, and verified with the current or the
//! previous one (docs/protocol §2).
//!
//! The algorithm is always HS256, regardless of a token's header. Unlike in the Node server, refresh tokens and access
//! tokens are not interchangeable. Other services may sign tokens with the same secret. If such a token has no id in
//! this server's format, it is identified by a hash of its text, except in Redis.

use std::num::ParseIntError;
use std::sync::Arc;

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, decode, encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serverv2_config::{Secret, is_guessable};
use serverv2_machine::{Issued, NanoId, Player, PlayerId, TokenId, TokenPair};
use sha2::{Digest as _, Sha256};

use super::crypto;

mod console;

pub use console::{ConsoleToken, Role};

/// Maximum token length, in bytes. This server's tokens have about 400.
pub const TOKEN_LEN_MAX: usize = 4096;
/// The `type` of a refresh token; access tokens have none.
const REFRESH: &str = "refresh";

/// Keys for signing and verifying tokens.
pub struct TokenKeys {
    signing: EncodingKey,
    /// Each key, and whether it is an earlier one that can be guessed.
    accepted: Vec<(DecodingKey, bool)>,
    validation: Validation,
}

/// Error returned for a token that is invalid or expired, regardless of revocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the token is invalid or expired")]
pub struct InvalidToken;

/// Claims of a verified token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The player to whom the token was issued.
    pub player: PlayerId,
    /// Token id.
    pub token: TokenId,
    /// The claim `jti`, by which other services know the token. Without that claim, the token id.
    pub jti: Arc<str>,
    /// Time of issue in seconds since the Unix epoch, or 0 if the token has none.
    pub issued_s: u64,
    /// Remaining lifetime, in milliseconds.
    pub remaining_ms: u64,
    /// Whether the player was registered when the token was issued.
    pub registered: bool,
    /// The player's email address when the token was issued.
    pub email: Option<String>,
    /// Whether it is signed with an earlier secret that can be guessed.
    pub has_guessable_secret: bool,
    /// The id of the cluster, if the token is valid only until that is restored.
    pub epoch: Option<u128>,
}

/// A signed access token and refresh token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPair {
    /// Access token, which authenticates the player.
    pub access: String,
    /// Refresh token, which is exchanged for the next pair.
    pub refresh: String,
}

/// Claims read from a token. Any others are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawClaims {
    player_id: String,
    #[serde(rename = "type")]
    kind: Option<String>,
    jti: Option<String>,
    /// Any value is accepted, because other services may sign tokens too.
    #[serde(default)]
    iat: serde_json::Value,
    /// Times may have fractions (RFC 7519, section 2).
    exp: f64,
    nbf: Option<f64>,
    #[serde(default)]
    is_registered: bool,
    email: Option<String>,
    #[serde(default)]
    cluster_epoch: Option<Epoch>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AccessClaims<'a> {
    player_id: &'a str,
    is_registered: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    email: Option<&'a str>,
    jti: &'a str,
    iat: u64,
    exp: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RefreshClaims<'a> {
    player_id: &'a str,
    #[serde(rename = "type")]
    kind: &'a str,
    jti: &'a str,
    iat: u64,
    exp: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_epoch: Option<Epoch>,
}

/// The id of a cluster in a token. A restore or a recovery changes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct Epoch(u128);

impl From<Epoch> for String {
    fn from(Epoch(id): Epoch) -> Self {
        format!("{id:x}")
    }
}

impl TryFrom<String> for Epoch {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, ParseIntError> {
        u128::from_str_radix(&text, 16).map(Self)
    }
}

impl TokenKeys {
    /// Creates keys that sign with `secret`. Tokens signed with `others` are also accepted, so that the secret can be
    /// rotated without logging players out.
    pub fn new<'a>(secret: &'a Secret, others: impl IntoIterator<Item = &'a Secret>) -> Self {
        const NOT_EMPTY: &str = "the settings and the secret's file refuse an empty secret";
        crypto::install();
        let key = |secret: &Secret| {
            DecodingKey::from_secret(secret.reveal().as_bytes()).expect(NOT_EMPTY)
        };
        let mut validation = Validation::new(Algorithm::HS256);
        // Times are checked below, against a clock that tests can control. The library refuses a token that names an
        // audience, because this server is none (RFC 7519, section 4.1.3).
        validation.validate_exp = false;
        validation.required_spec_claims.clear();
        let others = others.into_iter().map(|it| (key(it), is_guessable(it)));
        Self {
            signing: EncodingKey::from_secret(secret.reveal().as_bytes()).expect(NOT_EMPTY),
            accepted: [(key(secret), false)].into_iter().chain(others).collect(),
            validation,
        }
    }

    /// Signs a token pair issued by the state machine.
    pub fn sign(&self, issued: &Issued) -> SignedPair {
        self.sign_for_epoch(issued, None)
    }

    /// Like [`Self::sign`]. With the id of a cluster, the refresh token is valid only until that is restored.
    pub fn sign_for_epoch(
        &self,
        Issued { player, pair }: &Issued,
        epoch: Option<u128>,
    ) -> SignedPair {
        let Player { id, email, .. } = player;
        let TokenPair { access, refresh, issued_s, access_expires_s, refresh_expires_s } = pair;
        SignedPair {
            access: self.sign_claims(&AccessClaims {
                player_id: id.as_str(),
                is_registered: player.is_registered(),
                email: email.as_deref(),
                jti: access.as_str(),
                iat: *issued_s,
                exp: *access_expires_s,
            }),
            refresh: self.sign_claims(&RefreshClaims {
                player_id: id.as_str(),
                kind: REFRESH,
                jti: refresh.as_str(),
                iat: *issued_s,
                exp: *refresh_expires_s,
                cluster_epoch: epoch.map(Epoch),
            }),
        }
    }

    /// Verifies an access token at `now_ms`, in milliseconds since the Unix epoch.
    pub fn access(&self, text: &str, now_ms: u64) -> Result<Claims, InvalidToken> {
        self.read(text, now_ms, None)
    }

    /// Verifies a refresh token at `now_ms`, in milliseconds since the Unix epoch.
    pub fn refresh(&self, text: &str, now_ms: u64) -> Result<Claims, InvalidToken> {
        self.read(text, now_ms, Some(REFRESH))
    }

    fn read(&self, text: &str, now_ms: u64, kind: Option<&str>) -> Result<Claims, InvalidToken> {
        let (read, has_guessable_secret) = self.verify::<RawClaims>(text)?;
        let ms = |seconds: f64| (seconds * 1_000.0) as u64;
        let (starts_ms, expires_ms) = (read.nbf.map_or(0, ms), ms(read.exp));
        if !(starts_ms..expires_ms).contains(&now_ms) || read.kind.as_deref() != kind {
            return Err(InvalidToken);
        }
        let id = read.jti.as_ref().and_then(|jti| jti.parse().ok());
        let token: TokenId = id.unwrap_or_else(|| id_from_hash(text));
        Ok(Claims {
            player: read.player_id.parse().map_err(|_| InvalidToken)?,
            token,
            jti: read.jti.as_deref().unwrap_or_else(|| token.as_str()).into(),
            issued_s: read.iat.as_f64().unwrap_or_default() as u64,
            remaining_ms: expires_ms - now_ms,
            registered: read.is_registered,
            email: read.email,
            has_guessable_secret,
            epoch: read.cluster_epoch.map(|it| it.0),
        })
    }

    /// Returns the claims of a correctly signed token, and whether its secret is an earlier one that can be guessed.
    fn verify<T: DeserializeOwned>(&self, text: &str) -> Result<(T, bool), InvalidToken> {
        if text.len() > TOKEN_LEN_MAX {
            return Err(InvalidToken);
        }
        let decode_with = |(key, is_guessable): &(DecodingKey, bool)| {
            Some((decode::<T>(text, key, &self.validation).ok()?.claims, *is_guessable))
        };
        self.accepted.iter().find_map(decode_with).ok_or(InvalidToken)
    }

    fn sign_claims(&self, claims: &impl Serialize) -> String {
        encode(&Header::new(Algorithm::HS256), claims, &self.signing)
            .expect("the claims are serialisable and any secret is a valid key")
    }
}

fn id_from_hash(text: &str) -> TokenId {
    TokenId(NanoId::from_entropy(&Sha256::digest(text).into()))
}

#[cfg(test)]
mod tests;
