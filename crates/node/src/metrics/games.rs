//! The metrics with the label `game`. They tell which game is behind a change of the totals.

use std::collections::BTreeMap;
use std::fmt;

use serverv2_machine::{Game, GameId, Machine, Records, RuleSetId};
use serverv2_rules::PackUsage;

use super::names;
use super::page::MetricsPage;

/// A game, and how much it is played.
#[derive(Debug)]
pub(crate) struct GameActivity {
    pub(crate) game: Game,
    pub(crate) is_playable: bool,
    /// Number of running battles in memory.
    pub(crate) rooms: u64,
    pub(crate) tickets: u64,
}

impl GameActivity {
    /// Returns all games, ordered by id. A retired one is left out once it has no battles.
    pub(crate) fn all(machine: &Machine, records: &dyn Records) -> Vec<Self> {
        let live = machine.rooms().filter(|room| room.is_live());
        let rooms = count(machine, live.map(|room| room.mode.map(|mode| &mode.rule_set)));
        let tickets = machine.queue().map(|ticket| ticket.queue.map(|(queue, _)| &queue.rule_set));
        let tickets = count(machine, tickets);
        let activity = |game: Game| Self {
            is_playable: game.is_playable(records),
            rooms: rooms.get(&game.id).copied().unwrap_or(0),
            tickets: tickets.get(&game.id).copied().unwrap_or(0),
            game,
        };
        machine.games().map(activity).filter(|it| !it.game.is_retired || it.rooms > 0).collect()
    }
}

fn count<'a>(
    machine: &Machine,
    rule_sets: impl Iterator<Item = Option<&'a RuleSetId>>,
) -> BTreeMap<GameId, u64> {
    let (mut by_rule_set, mut by_game) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
    rule_sets.for_each(|id| *by_rule_set.entry(id).or_default() += 1);
    for (id, count) in by_rule_set {
        *by_game.entry(machine.game_id(id)).or_default() += count;
    }
    by_game
}

pub(super) fn write(games: &[GameActivity], page: &mut MetricsPage<'_>) -> fmt::Result {
    let label = |it: &GameActivity| [("game", it.game.id.to_string())];
    let offered = games.iter().filter(|it| !it.game.is_retired);
    page.gauges_by(names::GAME_PLAYABLE, offered.map(|it| (label(it), it.is_playable.into())))?;
    page.gauges_by(names::GAME_ROOMS, games.iter().map(|it| (label(it), it.rooms)))?;
    page.gauges_by(names::GAME_QUEUE, games.iter().map(|it| (label(it), it.tickets)))?;
    let packs = serverv2_rules::usage_by_pack().into_iter();
    let usage: BTreeMap<_, PackUsage> = packs.map(|(id, it)| (GameId::of_pack(&id), it)).collect();
    let used = games.iter().map(|it| {
        ([("game", it.game.id.as_str())], usage.get(&it.game.id).copied().unwrap_or_default())
    });
    let cpu = used.clone().map(|(label, it)| (label, it.cpu.as_secs_f64()));
    page.counters_by(names::GAME_RULES_CPU, cpu)?;
    page.counters_by(names::GAME_FAILED, used.map(|(label, it)| (label, it.failed_battles)))
}
