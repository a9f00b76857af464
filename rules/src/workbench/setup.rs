//! The players and the seed of the workbench's battle.

use std::sync::Arc;

use serde_json::Value as Json;

use crate::call::RulesError;
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::Player;

/// The players' ids and names.
const PLAYERS: [(&str, &str); 2] = [("ann", "Ann"), ("bob", "Bob")];

/// The initial conditions of a battle.
#[derive(Clone)]
pub(super) struct BattleSetup {
    pub(super) seed: [u8; 16],
    pub(super) players: [Player; 2],
    /// Indexes of the players' teams in the rules' teams.
    pub(super) teams: [usize; 2],
    at: u64,
}

impl BattleSetup {
    /// Creates a setup with these teams. An index that is out of range selects the last team.
    pub(super) fn new(pool: &Pool, seed: [u8; 16], teams: [usize; 2], at: u64) -> Self {
        let known = &pool.info().teams;
        let teams = teams.map(|team| team.min(known.len().saturating_sub(1)));
        let player = |seat: usize| {
            let (id, name) = PLAYERS[seat];
            let team = known.get(teams[seat]).cloned().unwrap_or_default();
            Player { id: id.into(), name: name.into(), team }
        };
        Self { seed, players: [player(0), player(1)], teams, at }
    }

    /// Adapts the setup to other rules. Each player keeps their team if it still exists, and otherwise gets the team
    /// now at its index.
    pub(super) fn for_rules(&self, pool: &Pool) -> Self {
        let teams = [0, 1].map(|seat| {
            let is_same_team = |team: &Json| *team == self.players[seat].team;
            pool.info().teams.iter().position(is_same_team).unwrap_or(self.teams[seat])
        });
        Self::new(pool, self.seed, teams, self.at)
    }

    pub(super) fn start(&self, pool: &Arc<Pool>) -> Result<LocalBattle, RulesError> {
        LocalBattle::for_workbench(pool.clone(), self.players.clone(), self.seed, self.at)
    }
}
