//! A game's rules as a single JavaScript file.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{BUNDLE_BYTES_MAX, QUICKJS};

/// Domain separator for a bundle's digest.
const DOMAIN: &[u8] = b"serverv2 rules\0";
/// Domain separator for the digest of a bundle that has rule sets.
const DOMAIN_WITH_SETS: &[u8] = b"serverv2 rules and rule sets\0";

/// A game's rules, as read from its pack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The pack's id.
    pub id: String,
    /// The pack's version.
    pub version: String,
    /// The name of the JavaScript file.
    pub file: String,
    /// The JavaScript source.
    pub source: Arc<str>,
    /// The source map, if the bundler produced one.
    pub map: Option<Arc<str>>,
    /// The rule set files, by file name. The rules never see these files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub rule_sets: BTreeMap<String, Arc<str>>,
    /// The module that draws the game in browsers. Set it with [`Bundle::with_look`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look: Option<Arc<str>>,
    /// The numbers of seats, if the pack declares them. Set it with [`Bundle::with_seats`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<SeatCounts>,
    /// The name of the engine, unless that is [`QUICKJS`]. Set it with [`Bundle::with_engine`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodejs: Option<String>,
    /// The manifest's section `boardgame` as JSON, if the game serves that protocol. Set it with [`Bundle::with_boardgame`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub boardgame: Option<String>,
}

/// The smallest and the largest number of seats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SeatCounts {
    /// At least 1.
    pub min: usize,
    /// At most [`SEATS_MAX`](crate::SEATS_MAX).
    pub max: usize,
}

impl SeatCounts {
    /// Returns the numbers that a rule set allows, in the form in which the rules get it.
    pub(crate) fn of_rule_set(rule_set: &serde_json::Value) -> Self {
        Self::deserialize(&rule_set["seats"]).unwrap_or(Self { min: 2, max: 2 })
    }
}

/// Error returned for an invalid bundle.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BundleError {
    /// The bundle exceeds the size limit.
    #[error("is larger than {} MiB", BUNDLE_BYTES_MAX / 1024 / 1024)]
    TooLarge,
}

impl Bundle {
    /// Declares the numbers of seats, which makes this another version of the rules. Call it before adding a look.
    pub fn with_seats(self, seats: SeatCounts) -> Self {
        let source = format!("{}\n// seats {} to {}", self.source, seats.min, seats.max).into();
        Self { seats: Some(seats), source, ..self }
    }

    /// Selects an engine in Node.js, which makes this another version of the rules. Call it before adding a look.
    pub fn with_engine(self, engine: &str) -> Self {
        let source = format!("{}\n// engine {engine}", self.source).into();
        Self { nodejs: Some(engine.into()), source, ..self }
    }

    /// Returns the source without the lines that declare seats and an engine, and what follows them.
    pub(crate) fn own_source(&self) -> &str {
        let added = match (self.seats, &self.nodejs) {
            (Some(_), _) => "\n// seats ",
            (None, Some(_)) => "\n// engine ",
            (None, None) => return &self.source,
        };
        self.source.rsplit_once(added).map_or(&self.source, |(own, _)| own)
    }

    /// Returns the name of the engine that runs these rules.
    pub fn engine(&self) -> &str {
        self.nodejs.as_deref().unwrap_or(QUICKJS)
    }

    /// Adds a look, which makes this another version of the rules.
    ///
    /// The look's hash is appended to the source as a comment. Builds that know nothing of looks therefore compute the
    /// same digest for the stored bundle, and can run its battles.
    pub fn with_look(self, look: &str) -> Self {
        Self { look: Some(look.into()), ..self.with_hash("look", Sha256::new_with_prefix(look)) }
    }

    /// Adds the id, in the same way. Games with the same rules otherwise share a bundle, which has only one of their ids.
    pub fn with_own_id(self) -> Self {
        let hash = Sha256::new_with_prefix(&self.id);
        self.with_hash("id", hash)
    }

    /// Adds the manifest's section `boardgame`, in the same way.
    pub fn with_boardgame(self, section: String) -> Self {
        let hash = Sha256::new_with_prefix(&section);
        Self { boardgame: Some(section), ..self.with_hash("boardgame", hash) }
    }

    /// Adds the hash of the look's assets, in the same way. The assets themselves are not part of a bundle.
    pub fn with_assets(self, hash: Sha256) -> Self {
        self.with_hash("assets", hash)
    }

    /// Whether the look or the site has at least one asset.
    pub fn has_assets(&self) -> bool {
        let last_line = self
            .source
            .rsplit('\n')
            .next()
            .filter(|_| self.look.is_some() || self.boardgame.is_some());
        let hash = last_line.and_then(|line| line.strip_prefix("// assets "));
        hash.is_some_and(|hash| hash != hex(Sha256::new()))
    }

    fn with_hash(self, what: &str, hash: Sha256) -> Self {
        Self { source: format!("{}\n// {what} {}", self.source, hex(hash)).into(), ..self }
    }

    /// Rejects a bundle that is too large.
    pub fn checked(self) -> Result<Self, BundleError> {
        let sets: usize = self.rule_sets.values().map(|text| text.len()).sum();
        let optional: usize = self.map.iter().chain(&self.look).map(|text| text.len()).sum();
        let bytes = self.source.len() + optional + sets;
        if bytes as u64 > BUNDLE_BYTES_MAX { Err(BundleError::TooLarge) } else { Ok(self) }
    }

    /// Returns the SHA-256 digest of the JavaScript and any rule sets. Bundles with equal digests play identically.
    pub fn digest(&self) -> [u8; 32] {
        let mut hash = Sha256::new();
        if self.rule_sets.is_empty() {
            hash.update(DOMAIN);
            hash.update(self.source.as_bytes());
            return hash.finalize().into();
        }
        hash.update(DOMAIN_WITH_SETS);
        // File names do not affect the digest.
        let mut sets: Vec<&Arc<str>> = self.rule_sets.values().collect();
        sets.sort();
        for text in std::iter::once(&self.source).chain(sets) {
            hash.update((text.len() as u64).to_le_bytes());
            hash.update(text.as_bytes());
        }
        hash.finalize().into()
    }

    /// Whether the source contains the key of a form. Only a battle can show whether the rules really offer one.
    pub fn mentions_forms(&self) -> bool {
        let continues_name = |next: char| next.is_alphanumeric() || matches!(next, '_' | '$');
        self.source.split("$form").skip(1).any(|rest| !rest.starts_with(continues_name))
    }
}

pub(crate) fn hex(hash: Sha256) -> String {
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn look_changes_the_digest_also_for_builds_that_ignore_it() {
        let plain = Bundle { source: "1;".into(), ..Bundle::default() };
        let [red, blue] = ["red", "blue"].map(|look| plain.clone().with_look(look));
        assert_ne!(red.digest(), plain.digest());
        assert_ne!(red.digest(), blue.digest());
        let digest = red.digest();
        assert_eq!(Bundle { look: None, ..red }.digest(), digest);
    }

    #[test]
    fn size_limit_includes_source_map() {
        let check_size = |map: u64| {
            let map = Some("m".repeat(usize::try_from(map).expect("fits in usize")).into());
            Bundle { source: "1;".into(), map, ..Bundle::default() }.checked().map(|_| ())
        };
        assert_eq!(check_size(BUNDLE_BYTES_MAX - 2), Ok(()));
        assert_eq!(check_size(BUNDLE_BYTES_MAX - 1), Err(BundleError::TooLarge));
    }
}
