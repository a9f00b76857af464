//! The games that packs belong to.

use serverv2_machine::{GameId, PackRef};

use super::Engines;
use crate::engine::TeamFormat;
use crate::scripted::pack::stored;

/// Id of the pack that every node has.
pub const STARTER: &str = "starter";

impl Engines {
    /// Returns the game that a pack's manifest names. Games with the same rules share a pack, which then names one of them.
    /// May block.
    pub fn game_of(&self, pack: &PackRef) -> Option<GameId> {
        self.id_of(pack).map(|id| GameId::of_pack(&id))
    }

    /// Like [`Self::game_of`], but returns the id as its author wrote it.
    pub fn id_of(&self, pack: &PackRef) -> Option<String> {
        Some(match self.ids.iter().find(|(_, own)| own == pack) {
            Some((id, _)) => id.clone(),
            None if pack.is_scripted() => match self.bundle(pack) {
                Some(bundle) => bundle.id.clone(),
                None => stored::decode(|part| self.fetch.get()?(pack, part))?.id,
            },
            None => match self.by_pack.get(pack)?.team_format() {
                TeamFormat::Builtin(data) => data.id.clone(),
                TeamFormat::Scripted { .. } => return None,
            },
        })
    }

    /// Whether this is the data pack that is built in.
    pub fn is_starter(&self, pack: &PackRef) -> bool {
        !pack.is_scripted() && self.game_of(pack).is_some_and(|it| it.as_str() == STARTER)
    }

    /// Whether a pack is played with the built-in game's clients, which cannot name a game. May block.
    pub fn has_battle_wire(&self, pack: &PackRef) -> bool {
        self.get(pack).is_some_and(|engine| engine.team_format().has_battle_wire())
    }

    /// Returns the games in the packs directory at the start, or else the built-in one, the default first. Further packs with
    /// the same id, or for the built-in game's clients, are other versions. May block.
    pub fn own_games(&self) -> Vec<(GameId, PackRef)> {
        let (mut games, mut has_battle_wire) = (Vec::<(GameId, PackRef)>::new(), false);
        for (at, (id, pack)) in self.ids.iter().enumerate() {
            let id = GameId::of_pack(id);
            let is_fallback = at > 0 && self.is_starter(pack);
            if is_fallback
                || games.iter().any(|(known, _)| *known == id)
                || self.has_battle_wire(pack) && std::mem::replace(&mut has_battle_wire, true)
            {
                continue;
            }
            games.push((id, pack.clone()));
        }
        games
    }
}
