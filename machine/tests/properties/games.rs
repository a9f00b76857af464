//! Invariants for several games: no battle, ticket or private room changes its game, and no ratings mix.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serverv2_machine::{
    Applied, Command, Effect, GameId, Machine, Origin, PlayerId, Rating, RatingsView, RoomId,
    RuleSetId, TicketView,
};

use crate::CheckResult;
use crate::log::State;

/// A game, where `None` is the first. Unlike its id, that does not change when the first game is named.
type AnyGame = Option<GameId>;

#[derive(Default)]
pub(crate) struct GameModel {
    /// The game of each battle at its start.
    battles: BTreeMap<RoomId, AnyGame>,
    /// The ratings of those battles' players after the last step.
    ratings: BTreeMap<PlayerId, Vec<(RuleSetId, Rating)>>,
}

fn game_of(ticket: &TicketView<'_>) -> AnyGame {
    ticket.queue.and_then(|(queue, _)| queue.rule_set.named_game())
}

impl GameModel {
    pub(crate) fn check(
        &mut self,
        before: &Machine,
        command: &Command,
        applied: &Applied,
        State { machine, records }: &State,
    ) -> CheckResult {
        let joining = match command {
            Command::JoinChecked(it) => Some(&it.join.session),
            Command::JoinRuleSetQueue(it) => Some(&it.join.session),
            Command::JoinQueue(it) => Some(&it.session),
            _ => None,
        };
        let waited = |session| before.ticket(session).filter(|_| joining != Some(session));
        for effect in &applied.effects {
            let Effect::RoomOpened { room, setup, .. } = effect else { continue };
            let Some((mode, view)) = machine.room(*room).and_then(|it| Some((it.mode?, it))) else {
                continue;
            };
            if self.battles.contains_key(room) {
                continue;
            }
            let game = mode.rule_set.named_game();
            let is_offered = |state: &Machine| {
                let game = state.game_of(&mode.rule_set);
                game.is_some_and(|it| !it.is_retired && it.pack == setup.pack)
            };
            prop_assert!(is_offered(before) || is_offered(machine), "not its game's pack");
            if *mode.origin == Some(Origin::Queue) {
                for ticket in view.seats.iter().filter_map(|seat| waited(seat.session)) {
                    prop_assert_eq!(&game_of(&ticket), &game, "paired across games");
                }
            }
            self.battles.insert(*room, game);
            for seat in &setup.players {
                let known = || RatingsView::new(records).for_player(seat.player);
                self.ratings.entry(seat.player).or_insert_with(known);
            }
        }
        for room in machine.rooms() {
            if let Some((mode, game)) = room.mode.zip(self.battles.get(&room.id)) {
                prop_assert_eq!(&mode.rule_set.named_game(), game, "a battle changed its game");
            }
        }
        for ticket in machine.all_tickets() {
            if let Some(old) = waited(ticket.session) {
                prop_assert_eq!(game_of(&ticket), game_of(&old), "a ticket changed its game");
            }
        }
        for room in machine.private_rooms() {
            if let Some(old) = before.private_room(&room.code) {
                prop_assert_eq!(
                    room.config.rule_set.named_game(),
                    old.config.rule_set.named_game()
                );
            }
        }
        if matches!(command, Command::ChangeGames(_)) {
            only_changed_games_are_held(before, machine)?;
        }
        // Other commands may also bring ratings from the database.
        let only_ends = matches!(
            command,
            Command::EndBattle(_) | Command::EndBattleWithReason(_) | Command::EndWithDetails(_)
        );
        let ended = applied.effects.iter().filter_map(|effect| match effect {
            Effect::BattleEnded { room, .. } => self.battles.get(room),
            _ => None,
        });
        let ended: Vec<_> = ended.collect();
        for (player, old) in &mut self.ratings {
            let new = RatingsView::new(records).for_player(*player);
            for (rule_set, _) in new.iter().filter(|it| only_ends && !old.contains(it)) {
                prop_assert!(ended.contains(&&rule_set.named_game()), "rated in {}", rule_set);
            }
            *old = new;
        }
        Ok(())
    }
}

fn only_changed_games_are_held(before: &Machine, machine: &Machine) -> CheckResult {
    for ticket in machine.all_tickets() {
        let offered = |state: &Machine| {
            state.ticket_game(ticket.session).filter(|it| !it.is_retired).map(|it| it.pack)
        };
        let is_held = |state: &Machine| state.held_tickets().any(|it| it.session == ticket.session);
        prop_assert_eq!(is_held(machine), is_held(before) || offered(before) != offered(machine));
    }
    Ok(())
}
