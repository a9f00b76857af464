//! The players and the seed of the workbench's battle.

use std::sync::Arc;

use crate::bundle::SeatCounts;
use crate::call::RulesError;
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::Player;

/// The initial conditions of a battle.
#[derive(Clone)]
pub(super) struct BattleSetup {
    pub(super) seed: [u8; 16],
    pub(super) players: Vec<Player>,
    /// Indexes of the players' teams in the rules' teams.
    pub(super) teams: Vec<usize>,
    at: u64,
}

impl BattleSetup {
    /// Returns the numbers of seats of the rule set that the workbench plays.
    pub(super) fn seat_counts(pool: &Pool) -> SeatCounts {
        SeatCounts::of_rule_set(&pool.rule_sets()[0])
    }

    /// Returns the teams of the first battle.
    pub(super) fn first_teams(pool: &Pool) -> Vec<usize> {
        (0..Self::seat_counts(pool).min.max(2)).collect()
    }

    /// Creates a setup with these teams, and with the nearest number of seats that the rules allow. An index that is out
    /// of range selects the last team.
    pub(super) fn new(pool: &Pool, seed: [u8; 16], teams: &[usize], at: u64) -> Self {
        let (known, counts) = (&pool.info().teams, Self::seat_counts(pool));
        let team = |seat: usize| {
            teams.get(seat).copied().unwrap_or(seat).min(known.len().saturating_sub(1))
        };
        let teams: Vec<usize> =
            (0..teams.len().max(counts.min).min(counts.max)).map(team).collect();
        let player = |(seat, team): (usize, &usize)| {
            Player::sample(seat, known.get(*team).cloned().unwrap_or_default())
        };
        Self { seed, players: teams.iter().enumerate().map(player).collect(), teams, at }
    }

    /// Adapts the setup to other rules. Each player keeps their team if it still exists, and otherwise gets the team
    /// now at its index.
    pub(super) fn for_rules(&self, pool: &Pool) -> Self {
        let team = |(player, before): (&Player, &usize)| {
            pool.info().teams.iter().position(|team| *team == player.team).unwrap_or(*before)
        };
        let teams: Vec<usize> = self.players.iter().zip(&self.teams).map(team).collect();
        Self::new(pool, self.seed, &teams, self.at)
    }

    pub(super) fn start(&self, pool: &Arc<Pool>) -> Result<LocalBattle, RulesError> {
        LocalBattle::for_workbench(pool.clone(), self.players.clone(), self.seed, self.at)
    }
}
