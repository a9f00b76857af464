//! Draws a cluster's games, and the game of a request.

use serverv2_machine::*;

use crate::{Draw, id};

/// The first is the id of the first game.
const GAMES: [&str; 3] = ["pets", "chess", "cards"];

impl Draw<'_> {
    pub(crate) fn default_game(&self) -> Option<Game> {
        self.machine.game(None).ok()
    }

    /// Returns the command that sets the default game's pack.
    pub(crate) fn activate(&self, pack: PackRef) -> Command {
        match self.default_game().filter(|_| self.machine.has_named_games()) {
            Some(Game { id: game, .. }) => {
                ChangeGames { changes: vec![GameChange::Activate { game, pack }] }.into()
            }
            None => ActivatePack { pack }.into(),
        }
    }

    pub(crate) fn offer_games(&self) -> Option<OfferGames> {
        self.when(self.log.has_games)?;
        let pack = self.default_game()?.pack;
        let others = vec![(id(GAMES[1]), self.of([pack.clone(), self.any_pack()]))];
        Some(OfferGames { first: (id(GAMES[0]), self.or_wrong(pack, self.any_pack())), others })
    }

    pub(crate) fn change_games(&self) -> Option<ChangeGames> {
        self.when(self.machine.has_named_games())?;
        let change = |_| {
            let game: GameId = id(self.or_wrong(self.of(GAMES), "none"));
            if self.machine.level() >= SAFEGUARDS_LEVEL
                && self.machine.rooms().next().is_none()
                && self.below(20) == 0
            {
                return GameChange::MakeFirst(game);
            }
            match self.below(6) {
                0 => GameChange::Retire(game),
                1 => GameChange::MakeDefault(game),
                _ => GameChange::Activate { game, pack: self.any_pack() },
            }
        };
        Some(ChangeGames { changes: (0..self.of([1, 1, 2, 3])).map(change).collect() })
    }

    /// Returns the stored id of a rule set in some game. The games use the same names.
    pub(crate) fn in_any_game(&self, name: RuleSetId) -> RuleSetId {
        if !self.machine.has_named_games() {
            return name;
        }
        let other = self.pick(self.machine.games().filter(|it| !it.is_retired || self.errs()));
        let game = self.of([self.default_game(), other]);
        game.map(|game| game.key(&name)).unwrap_or(name)
    }

    /// Draws the pack against which a node has validated a request for this rule set.
    pub(crate) fn active_pack(&self, rule_set: &RuleSetId) -> Option<PackRef> {
        self.or_wrong(self.machine.game_of(rule_set).map(|it| it.pack), Some(self.any_pack()))
    }
}
