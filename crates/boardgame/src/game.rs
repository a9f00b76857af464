//! A game that is served, as the section `boardgame` of its `pack.json` describes it.

use std::time::Duration;

use regex_lite::{Regex, RegexBuilder};
use serde::Deserialize;
use serverv2_machine::{GameId, PackRef};
use serverv2_service::matches::{MatchGame, MatchId, MatchKey, NewMatch};
use tracing::warn;

use crate::listing::Listing;

/// A release of boardgame.io.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version(u32, u32, u32);

/// A client sends `sync` again when it reconnects.
pub(crate) const RESYNC: Version = Version(0, 39, 13);
/// The lobby says "match" for "room", and lists all metadata.
pub(crate) const MATCHES: Version = Version(0, 40, 0);
/// `matchData` and `isConnected`.
pub(crate) const PRESENCE: Version = Version(0, 42, 0);
/// `sync` has credentials, and there is `chat`.
pub(crate) const CREDENTIALS: Version = Version(0, 43, 0);
/// Socket.IO 4 replaces 2.
pub(crate) const SOCKET_IO_4: Version = Version(0, 45, 0);
/// `join` needs no `playerID`, and returns it.
pub(crate) const ANY_SEAT: Version = Version(0, 49, 0);
/// `create` checks `numPlayers`.
pub(crate) const PLAYER_RANGE: Version = Version(0, 49, 12);

/// The number of players of a match for which none is given.
pub(crate) const SEATS_DEFAULT: usize = 2;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Section {
    name: String,
    version: String,
    min_players: Option<i64>,
    max_players: Option<i64>,
    origins: Option<Origins>,
    match_ids: Option<MatchIds>,
    #[serde(default)]
    site: bool,
}

#[derive(Deserialize)]
struct MatchIds {
    alphabet: String,
    length: usize,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Origins {
    All(bool),
    Exact(String),
    List(Vec<Origins>),
    Pattern {
        pattern: String,
        #[serde(default)]
        flags: String,
    },
}

impl Origins {
    fn patterns(&self) -> Vec<Regex> {
        let (pattern, flags) = match self {
            Self::All(false) => return Vec::new(),
            Self::List(all) => return all.iter().flat_map(Self::patterns).collect(),
            Self::All(true) => (String::new(), ""),
            Self::Exact(origin) => (format!("^{}$", regex_lite::escape(origin)), ""),
            Self::Pattern { pattern, flags } => (pattern.clone(), flags.as_str()),
        };
        let built = RegexBuilder::new(&pattern).case_insensitive(flags.contains('i')).build();
        let built =
            built.inspect_err(|error| warn!(pattern, %error, "ignoring a pattern of origins; use one without lookaround or backreferences"));
        built.into_iter().collect()
    }
}

/// A game that is served.
pub(crate) struct Game {
    pub(crate) id: GameId,
    pub(crate) pack: PackRef,
    /// Its name as its clients spell it.
    pub(crate) name: String,
    pub(crate) version: Version,
    /// Whether its pack's assets are a site.
    pub(crate) has_site: bool,
    pub(crate) listing: Listing,
    origins: Vec<Regex>,
    keep: Option<Duration>,
    section: Section,
}

impl Game {
    pub(crate) fn parse(deployed: &MatchGame) -> serde_json::Result<Self> {
        let MatchGame { id, pack, section } = deployed.clone();
        let section: Section = serde_json::from_str(&section)?;
        let mut numbers = section.version.split(['.', '-']).map(|it| it.parse().unwrap_or(0));
        let mut next = || numbers.next().unwrap_or(0);
        let version = Version(next(), next(), next());
        let origins = section.origins.as_ref().map(Origins::patterns).unwrap_or_default();
        Ok(Self {
            id,
            pack,
            name: section.name.clone(),
            version,
            has_site: section.site,
            listing: Listing::default(),
            origins,
            keep: deployed.keep(),
            section,
        })
    }

    /// Returns whether pages of this origin may call its lobby.
    pub(crate) fn allows(&self, origin: &str) -> bool {
        self.origins.iter().any(|it| it.is_match(origin))
    }

    /// Returns whether it is for this number of players. A bound of 0 is none.
    pub(crate) fn is_for(&self, players: i64) -> bool {
        let Section { min_players, max_players, .. } = self.section;
        min_players.is_none_or(|min| min == 0 || players >= min)
            && max_players.is_none_or(|max| max == 0 || players <= max)
    }

    pub(crate) fn key(&self, id: &str) -> MatchKey {
        MatchKey::new(&self.id, id)
    }

    /// Describes a lobby's match. Without a number of players, or with 0, it has `default` seats.
    pub(crate) fn new_match(
        &self,
        (players, default): (Option<i64>, usize),
        setup_data: Option<String>,
        is_unlisted: bool,
    ) -> NewMatch {
        let seats = players.filter(|it| *it != 0).map_or(default, |it| it.try_into().unwrap_or(0));
        let drawn = |MatchIds { alphabet, length }: &MatchIds| MatchId::Drawn {
            alphabet: alphabet.clone(),
            length: *length,
            signed: 0,
        };
        let (id, keep) =
            (self.section.match_ids.as_ref().map(drawn).unwrap_or_default(), self.keep);
        NewMatch { game: self.id.clone(), seats, setup_data, is_unlisted, is_open: false, id, keep }
    }
}
