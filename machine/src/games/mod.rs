//! The games that the cluster offers, each with its active pack.
//!
//! Nothing else stores a game. Whatever belongs to one stores a [`RuleSetId`], which names the game too ([`Game::key`]).
//! The cluster's *first game* has bare ids, because data from below [`DEFAULTS_LEVEL`](crate::DEFAULTS_LEVEL) is its own.
//! A cluster that takes over a database has that database's first game, whether it offers it or not.
//!
//! The state machine cannot read a pack's id. The first game therefore has a provisional one, and is the only game, until
//! a node proposes [`OfferGames`](crate::OfferGames).

pub(crate) mod commands;

use std::fmt;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::battles::input::PackRef;
use crate::ids::{GameId, NodeId, RoomId, RuleSetId};
use crate::packs::PacksView;
use crate::records::Records;
use crate::rejection::Rejection;
use crate::state::Machine;

/// The games of a cluster that has named its first one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Games {
    first: GameId,
    default: GameId,
    #[serde(with = "crate::ord_map")]
    by_id: OrdMap<GameId, Versions>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Versions {
    pack: PackRef,
    previous: Option<PackRef>,
    is_retired: bool,
}

impl Versions {
    fn new(pack: PackRef) -> Self {
        Self { pack, previous: None, is_retired: false }
    }
}

impl Games {
    fn view(&self, (id, versions): (&GameId, &Versions)) -> Game {
        let Versions { pack, previous, is_retired } = versions.clone();
        let (is_default, is_first) = (*id == self.default, *id == self.first);
        Game { id: id.clone(), pack, previous, is_default, is_retired, is_first }
    }
}

/// A game at one position of the Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Game {
    /// Its id.
    pub id: GameId,
    /// The pack for new battles.
    pub pack: PackRef,
    /// The pack that was active before.
    pub previous: Option<PackRef>,
    /// Whether a request that names no game gets this one.
    pub is_default: bool,
    /// Whether it starts no more battles.
    pub is_retired: bool,
    is_first: bool,
}

impl Game {
    /// Returns the id under which this game's rule set of that name is stored. [`RuleSetId::game`] is the inverse.
    pub fn key(&self, rule_set: &RuleSetId) -> RuleSetId {
        rule_set.within((!self.is_first).then_some(&self.id))
    }

    /// Returns whether a stored rule set is this game's.
    pub fn owns(&self, rule_set: &RuleSetId) -> bool {
        rule_set.prefix().map_or(self.is_first, |game| game == self.id.as_str())
    }

    /// Returns whether it is not retired, and its rules are stored in full.
    pub fn is_playable(&self, records: &dyn Records) -> bool {
        !self.is_retired
            && (!self.pack.is_scripted() || PacksView::new(records).is_complete(&self.pack))
    }
}

/// A request for a game that the cluster does not offer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownGame {
    /// The requested id. `None` if the request was for the default game, and the cluster has no pack yet.
    pub name: Option<String>,
    /// The games that it offers.
    pub games: Vec<GameId>,
}

impl fmt::Display for UnknownGame {
    /// Leaves out the name, which is a client's text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let games: Vec<_> = self.games.iter().map(GameId::as_str).collect();
        match games.is_empty() {
            true => f.write_str("The server has no game yet."),
            false => write!(f, "The server has no such game. Its games: {}", games.join(", ")),
        }
    }
}

impl std::error::Error for UnknownGame {}

impl Machine {
    /// Returns whether the first game has its id, so that there can be others.
    pub fn has_named_games(&self) -> bool {
        self.games.is_some()
    }

    /// Returns all games in id order, including the retired ones.
    pub fn games(&self) -> impl Iterator<Item = Game> {
        let named = self.games.iter().flat_map(|all| all.by_id.iter().map(|it| all.view(it)));
        self.unnamed_game().into_iter().chain(named)
    }

    /// Returns the game that has this id, as it is stored or as its author wrote it, even if it is retired.
    pub fn game_even_retired(&self, id: &str) -> Option<Game> {
        self.find_game(GameId::of_pack(id).as_str())
    }

    /// Like [`Self::game_even_retired`], but a retired game is unknown. Without an id, returns the default game.
    pub fn game(&self, id: Option<&str>) -> Result<Game, UnknownGame> {
        let found = match (&*self.games, id) {
            (_, Some(id)) => self.game_even_retired(id),
            (Some(games), None) => self.find_game(games.default.as_str()),
            (None, None) => self.unnamed_game(),
        };
        found.filter(|game| !game.is_retired).ok_or_else(|| UnknownGame {
            name: id.map(str::to_owned),
            games: self.games().filter(|it| !it.is_retired).map(|it| it.id).collect(),
        })
    }

    /// Returns whether a new battle can be scripted. Load control then assumes that it is, because those cost far more.
    pub fn offers_scripted_rules(&self) -> bool {
        self.games().any(|game| !game.is_retired && game.pack.is_scripted())
    }

    /// Returns the game of a stored rule set, even if it is retired.
    pub fn game_of(&self, rule_set: &RuleSetId) -> Option<Game> {
        match (&*self.games, rule_set.prefix()) {
            (Some(games), id) => self.find_game(id.unwrap_or(games.first.as_str())),
            (None, prefix) => self.unnamed_game().filter(|_| prefix.is_none()),
        }
    }

    /// Returns the id of the game whose rule sets are stored with bare ids.
    pub fn first_game(&self) -> GameId {
        self.games.as_ref().map_or_else(GameId::provisional, |games| games.first.clone())
    }

    /// Returns the id of a stored rule set's game. Data without a rule set is the first game's.
    pub fn game_id(&self, rule_set: Option<&RuleSetId>) -> GameId {
        let first = self.first_game();
        rule_set.map(|it| it.game(&first)).unwrap_or(first)
    }

    /// Returns the id of the game of a room that is in memory.
    pub fn room_game(&self, room: RoomId) -> GameId {
        self.game_id(self.rooms.modes.get(&room).map(|mode| &mode.rule_set))
    }

    fn find_game(&self, id: &str) -> Option<Game> {
        match &*self.games {
            Some(games) => Some(games.view(games.by_id.get_key_value(id)?)),
            None => self.unnamed_game().filter(|game| game.id.as_str() == id),
        }
    }

    fn unnamed_game(&self) -> Option<Game> {
        Some(Game {
            pack: self.nodes.active_pack.clone()?,
            id: GameId::provisional(),
            previous: None,
            is_default: true,
            is_retired: false,
            is_first: true,
        })
    }

    /// Returns whether this is the pack for new battles of a stored rule set.
    pub(crate) fn is_active_pack(&self, rule_set: &RuleSetId, pack: &PackRef) -> bool {
        self.game_of(rule_set).is_some_and(|game| !game.is_retired && game.pack == *pack)
    }

    /// Returns the pack with which a battle of a stored rule set can start now.
    pub(crate) fn playable_pack(
        &self,
        records: &dyn Records,
        rule_set: &RuleSetId,
    ) -> Option<PackRef> {
        let game = self.game_of(rule_set).filter(|game| !game.is_retired)?;
        self.is_available(records, &game.pack).then_some(game.pack)
    }

    /// Returns whether the cluster waits for the pack of its only game. A named game cannot have tickets without its pack.
    pub(crate) fn awaits_pack(&self, records: &dyn Records) -> bool {
        let pack = self.nodes.active_pack.as_ref();
        !self.has_named_games() && pack.is_none_or(|pack| !self.is_available(records, pack))
    }

    fn is_available(&self, records: &dyn Records, pack: &PackRef) -> bool {
        !self.stores_pack(pack) || PacksView::new(records).is_complete(pack)
    }

    /// Rejects a stored rule set whose game is retired or unknown.
    pub(crate) fn check_game(&self, rule_set: &RuleSetId) -> Result<(), Rejection> {
        let is_offered = match self.game_of(rule_set) {
            Some(game) => !game.is_retired,
            None => rule_set.prefix().is_none() && !self.has_named_games(),
        };
        is_offered.then_some(()).ok_or(Rejection::GameUnknown)
    }

    /// Returns a game's data pack that a node with these packs lacks, although another live node serves it.
    pub fn missing_data_pack(&self, node: NodeId, announced: &[PackRef]) -> Option<PackRef> {
        let is_served = |pack: &PackRef| {
            self.nodes.live().any(|(id, other)| id != node && other.packs.contains(pack))
        };
        let mut packs = self.games().filter(|game| !game.is_retired).map(|game| game.pack);
        packs.find(|pack| !pack.is_scripted() && !announced.contains(pack) && is_served(pack))
    }
}
