//! Commands that add games, change their packs, and retire them.

use std::fmt;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Games, Versions};
use crate::applied::Done;
use crate::battles::input::PackRef;
use crate::commands::CommandHandler;
use crate::ids::{GameId, RuleSetId};
use crate::levels::{DEFAULTS_LEVEL, SAFEGUARDS_LEVEL};
use crate::limits::{GAMES_MAX, PACK_ENGINE_LEN_MAX};
use crate::packs::PacksView;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// Gives the first game its id, unless it has one, and adds the other games of a new cluster. Like the first pack, their
/// rules are stored afterwards. A game that exists, or that a live node could not run, is left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferGames {
    /// The id of the active pack, and that pack.
    pub first: (GameId, PackRef),
    /// The other games.
    pub others: Vec<(GameId, PackRef)>,
}

impl CommandHandler for OfferGames {
    const POSITION: u32 = 100;
    const KIND: u8 = 113;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, _: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let (first, pack) = self.first.clone();
        let mut games = match machine.games.0.take() {
            Some(games) => games,
            None => {
                machine.nodes.active_pack.take_if(|it| *it == pack).ok_or(Rejection::NoPack)?;
                let by_id = OrdMap::unit(first.clone(), Versions::new(pack));
                Games { default: first.clone(), first, by_id }
            }
        };
        for (id, pack) in &self.others {
            if games.by_id.len() < GAMES_MAX && machine.runs_everywhere(pack) {
                games.by_id.entry(id.clone()).or_insert_with(|| Versions::new(pack.clone()));
            }
        }
        machine.games.0 = Some(games);
        Ok(Done)
    }
}

impl fmt::Display for OfferGames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("offer-games")?;
        let mut games = std::iter::once(&self.first).chain(&self.others);
        games.try_for_each(|(game, pack)| write!(f, " {game}={pack}"))
    }
}

/// Applies changes in order, all of them or none. Running battles keep their packs.
///
/// The tickets of a game that gets another pack or is retired are put on hold, and its nodes then validate or drop them.
/// The waiting private rooms of a retired game are closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeGames {
    /// The changes.
    pub changes: Vec<GameChange>,
}

/// A part of [`ChangeGames`]. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GameChange {
    /// Sets a game's pack, and adds the game or ends its retirement. Each live node must have the pack, or its engine if
    /// the cluster stores it.
    Activate {
        /// The game.
        game: GameId,
        /// The pack for its new battles.
        pack: PackRef,
    },
    /// Ends the starts of a game's battles. Its data stays.
    Retire(GameId),
    /// Chooses the game for requests that name none.
    MakeDefault(GameId),
    /// Gives the bare ids of rule sets to a game, which the cluster need not have yet. What is stored under them becomes
    /// that game's, so this is for a cluster that has played nothing itself.
    MakeFirst(GameId),
}

impl CommandHandler for ChangeGames {
    const POSITION: u32 = 101;
    const KIND: u8 = 114;
    const LEVEL: u32 = DEFAULTS_LEVEL;

    fn required_level(&self) -> u32 {
        let moves_first = self.changes.iter().any(|it| matches!(it, GameChange::MakeFirst(_)));
        if moves_first { SAFEGUARDS_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let before = machine.games.0.clone().ok_or(Rejection::NoPack)?;
        let mut games = before.clone();
        for change in &self.changes {
            match change {
                GameChange::Activate { game, pack } => {
                    let is_stored =
                        !pack.is_scripted() || PacksView::new(ctx.records).is_complete(pack);
                    if !is_stored || !machine.runs_everywhere(pack) {
                        return Err(Rejection::UnsupportedByNode);
                    }
                    games.activate(game, pack);
                }
                GameChange::Retire(game) => {
                    games.by_id.get_mut(game).ok_or(Rejection::GameUnknown)?.is_retired = true;
                }
                GameChange::MakeDefault(game) => games.default = game.clone(),
                GameChange::MakeFirst(game) => games.first = game.clone(),
            }
        }
        if games.by_id.get(&games.default).ok_or(Rejection::GameUnknown)?.is_retired {
            return Err(Rejection::DefaultGameRetired);
        }
        games.forget_retired()?;
        machine.games.0 = Some(games.clone());
        machine.hold_tickets(|_, rule_set| {
            rule_set.is_some_and(|it| games.offered_pack(it) != before.offered_pack(it))
        });
        let waiting = machine.private_rooms.iter().filter(|room| room.is_waiting());
        let retired = waiting.filter(|room| games.offered_pack(&room.config.rule_set).is_none());
        for code in retired.map(|room| room.code.clone()).collect::<Vec<_>>() {
            machine.close_room_of_retired_game(ctx, &code);
        }
        Ok(Done)
    }
}

impl fmt::Display for ChangeGames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("change-games")?;
        self.changes.iter().try_for_each(|change| match change {
            GameChange::Activate { game, pack } => write!(f, " {game}={pack}"),
            GameChange::Retire(game) => write!(f, " retire={game}"),
            GameChange::MakeDefault(game) => write!(f, " default={game}"),
            GameChange::MakeFirst(game) => write!(f, " first={game}"),
        })
    }
}

impl Games {
    fn activate(&mut self, game: &GameId, pack: &PackRef) {
        let versions =
            self.by_id.entry(game.clone()).or_insert_with(|| Versions::new(pack.clone()));
        versions.is_retired = false;
        if versions.pack != *pack {
            versions.previous = Some(std::mem::replace(&mut versions.pack, pack.clone()));
        }
    }

    /// Gets within [`GAMES_MAX`]. A forgotten game's data still names it, and is its own again if it returns.
    fn forget_retired(&mut self) -> Result<(), Rejection> {
        while self.by_id.len() > GAMES_MAX {
            let retired = self.by_id.iter().find(|(id, it)| it.is_retired && **id != self.first);
            let id = retired.ok_or(Rejection::TooManyGames)?.0.clone();
            self.by_id.remove(&id);
        }
        Ok(())
    }

    fn offered_pack(&self, rule_set: &RuleSetId) -> Option<&PackRef> {
        let versions = self.by_id.get(rule_set.prefix().unwrap_or(self.first.as_str()))?;
        (!versions.is_retired).then_some(&versions.pack)
    }
}

impl Machine {
    /// Returns whether the games are already as a change would make them.
    pub fn has_game_change(&self, change: &GameChange) -> bool {
        match change {
            GameChange::Activate { game, pack } => {
                self.find_game(game.as_str()).is_some_and(|it| !it.is_retired && it.pack == *pack)
            }
            GameChange::Retire(game) => {
                self.find_game(game.as_str()).is_some_and(|it| it.is_retired)
            }
            GameChange::MakeDefault(game) => {
                self.find_game(game.as_str()).is_some_and(|it| it.is_default)
            }
            GameChange::MakeFirst(game) => self.first_game() == *game,
        }
    }

    /// Returns whether all live nodes have this data pack, or the engine of these rules.
    fn runs_everywhere(&self, pack: &PackRef) -> bool {
        pack.engine.len() <= PACK_ENGINE_LEN_MAX
            && self.nodes.live().all(|(_, node)| match pack.is_scripted() {
                true => pack.has_engine_in(&node.packs),
                false => node.packs.contains(pack),
            })
    }
}
