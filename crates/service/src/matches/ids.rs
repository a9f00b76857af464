//! The ids of matches. One that the lobby has drawn can be recognised when its match is gone, even after a restore, so that
//! no client creates another match with it.

use std::sync::Arc;

use serverv2_machine::limits::MATCH_ID_BYTES_MAX;

use crate::Service;

/// The id of a new match.
#[derive(Clone, Debug)]
pub enum MatchId {
    /// One that a client has chosen.
    Given(String),
    /// A random one.
    Drawn {
        /// Its possible characters.
        alphabet: String,
        /// Its number of characters.
        length: usize,
        /// How many of the last ones are a keyed hash of the others. Without any, each id of this form counts as drawn.
        signed: usize,
    },
}

impl Default for MatchId {
    fn default() -> Self {
        let alphabet = ('A'..='Z').chain('a'..='z').chain('0'..='9').chain(['_', '-']).collect();
        Self::Drawn { alphabet, length: 11, signed: 4 }
    }
}

pub(super) fn number(nonce: &[u8; 32]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| nonce[at]))
}

impl Service {
    pub(super) fn match_id(&self, id: &MatchId, nonce: &[u8; 32], attempt: u8) -> Arc<str> {
        match id {
            MatchId::Given(id) => id.as_str().into(),
            MatchId::Drawn { alphabet, length, signed } => {
                let count = length.min(&MATCH_ID_BYTES_MAX).saturating_sub(*signed);
                let start = self.characters(alphabet, count, nonce, &format!("match id {attempt}"));
                self.sign_id(&start, alphabet, *signed).into()
            }
        }
    }

    /// Returns whether a lobby that draws ids of this form has drawn this one.
    pub fn is_drawn(&self, form: &MatchId, id: &str) -> bool {
        let MatchId::Drawn { alphabet, length, signed } = form else { return false };
        let start: String = id.chars().take(length.saturating_sub(*signed)).collect();
        id.chars().count() == *length
            && start.chars().all(|it| alphabet.contains(it))
            && self.sign_id(&start, alphabet, *signed) == id
    }

    fn sign_id(&self, start: &str, alphabet: &str, count: usize) -> String {
        start.to_owned() + &self.characters(alphabet, count, start.as_bytes(), "match id signature")
    }

    fn characters(&self, alphabet: &str, count: usize, nonce: &[u8], purpose: &str) -> String {
        let alphabet: Vec<char> = alphabet.chars().collect();
        let character = |at: usize| {
            let drawn = number(&self.codes.derive(nonce, &format!("{purpose} {at}")));
            alphabet.get(usize::try_from(drawn.checked_rem(alphabet.len() as u64)?).ok()?)
        };
        (0..count).filter_map(character).collect()
    }
}
