//! Invariants for queues, ratings and blocks: blocked players are never paired, and each rated battle
//! counts once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serverv2_generator::levels::TABLES_LEVEL;
use serverv2_machine::limits::RATING_HISTORY_MAX;
use serverv2_machine::{
    Applied, BattleMode, BlocksView, Effect, ErasuresView, Input, LogTime, Machine, MemoryRecords,
    Outcome, PlayerId, RATING_START, Rating, RatingsView, RoomId, RuleSetId, Score, Seat, Seats,
    SessionKey,
};

use crate::{CheckResult, count_records};

/// Model built from the effects, plus one lookup of each battle's mode.
#[derive(Default)]
pub(crate) struct QueueModel {
    live: BTreeMap<RoomId, (Seats<PlayerId>, Option<BattleMode>)>,
    /// Correspondence battles, which do not count towards a limit on battles at once.
    games: BTreeSet<RoomId>,
    /// Players who have left a battle that the others continue.
    left: BTreeSet<(RoomId, PlayerId)>,
    /// Wins, losses and draws.
    scores: BTreeMap<(RuleSetId, PlayerId), [u32; 3]>,
    /// Blocks before the proposal.
    blocks: BTreeSet<(PlayerId, PlayerId)>,
    /// Sessions whose tickets were held before the proposal.
    held: BTreeSet<SessionKey>,
    /// Whether a rematch was on offer before the proposal.
    had_offers: bool,
    /// Players whose erasure was pending before the proposal.
    erasing: BTreeSet<PlayerId>,
    /// The time of the next scheduled action before the proposal.
    deadline: Option<LogTime>,
}

impl QueueModel {
    pub(crate) fn observe(
        &mut self,
        applied: &Applied,
        machine: &Machine,
        records: &MemoryRecords,
    ) -> CheckResult {
        let erasures = ErasuresView::new(records);
        let ran_due_actions = self.deadline.is_some_and(|at| at <= machine.last_at());
        for effect in &applied.effects {
            match effect {
                Effect::RoomOpened { room, setup, .. } => {
                    let players = setup.player_ids();
                    let mode = machine.room(*room).and_then(|view| view.mode).cloned();
                    if let Some(mode) = mode.as_ref().filter(|mode| mode.private_room.is_none())
                        && !matches!(applied.outcome, Ok(serverv2_machine::Reply::Started(_)))
                        // A rematch is unrated.
                        && (mode.rating.is_some() || !self.had_offers)
                        && !setup
                            .players
                            .iter()
                            .any(|seat| seat.session.as_str().contains("invitation"))
                    {
                        for (seat, &player) in players.entries() {
                            for other in players.others(seat) {
                                self.blocked_players_are_never_paired(
                                    [player, players[other]],
                                    records,
                                )?;
                            }
                        }
                        self.concurrent_battle_limit_holds(players.as_slice(), mode)?;
                    }
                    if setup.clocks.is_correspondence() {
                        self.games.insert(*room);
                    }
                    self.live.insert(*room, (players, mode));
                }
                Effect::BattleEnded { room, outcome, .. } => {
                    let Some((players, mode)) = self.live.remove(room) else { continue };
                    // Due actions run before the command, so they can end a battle just before an erasure begins.
                    let ended_first = |it: PlayerId| {
                        ran_due_actions
                            && !self.erasing.contains(&it)
                            && !RatingsView::new(records).for_player(it).is_empty()
                    };
                    // The end of a battle that has outlasted an erasure removes that player's ratings.
                    let is_erased = |it: PlayerId| {
                        machine.level() >= TABLES_LEVEL
                            && players.count() > 2
                            && players.as_slice().contains(&it)
                            && erasures.pending_of(it).is_some()
                            && !ended_first(it)
                    };
                    self.scores.retain(|(_, it), _| !is_erased(*it));
                    let Some(mut mode) = mode else { continue };
                    if let Some(last) = machine.room(*room).and_then(|view| view.mode) {
                        mode.end_sides.clone_from(&last.end_sides);
                    }
                    let Some(outcome) = outcome.filter(|it| is_rated(it, &mode)) else {
                        continue;
                    };
                    for (seat, &player) in players.entries().filter(|(_, it)| !is_erased(**it)) {
                        let result_index = crate::reports::score_index(outcome, seat);
                        let key = (mode.rule_set.clone(), player);
                        self.scores.entry(key).or_default()[result_index] += 1;
                    }
                }
                // A result from before a restore was rated then.
                Effect::InputAppended { room, input }
                    if matches!(input.input, Input::FinalResult { .. }) =>
                {
                    self.live.get_mut(room).unwrap().1 = None;
                }
                Effect::SeatLeft { room, session, .. } => {
                    self.left.insert((*room, session.player));
                }
                // The backend's battle removes a ticket, and has teams of its own.
                Effect::TicketAdded { session }
                | Effect::TicketRemoved { session }
                | Effect::TicketRechecked { session, .. } => {
                    self.held.remove(session);
                }
                Effect::MatchFound { session, .. } => {
                    prop_assert!(!self.held.contains(session), "paired while held: {session}");
                }
                Effect::PlayerErased { player } => self.scores.retain(|(_, it), _| it != player),
                _ => {}
            }
        }
        self.erasing = erasures.pending(None, usize::MAX).into_iter().map(|(it, _)| it).collect();
        self.deadline = machine.next_deadline(records);
        self.had_offers = machine.all_tickets().any(|ticket| ticket.rematch.is_some());
        self.held = machine.held_tickets().map(|ticket| ticket.session.clone()).collect();
        let list =
            |by: PlayerId| BlocksView::new(records).list(by).into_iter().map(move |it| (by, it));
        self.blocks =
            machine.players_after(None).chain(machine.queued_after(None)).flat_map(list).collect();
        Ok(())
    }

    /// A block added after the pairing, within the same proposal, does not count.
    fn blocked_players_are_never_paired(
        &self,
        [a, b]: [PlayerId; 2],
        records: &MemoryRecords,
    ) -> CheckResult {
        let was_blocked = self.blocks.contains(&(a, b)) || self.blocks.contains(&(b, a));
        prop_assert!(
            !was_blocked || !BlocksView::new(records).is_either_blocked(a, b),
            "{a} was paired with {b} despite a block"
        );
        Ok(())
    }

    fn concurrent_battle_limit_holds(
        &self,
        players: &[PlayerId],
        mode: &BattleMode,
    ) -> CheckResult {
        if mode.rule_set.name() == "ranked" {
            let live = self.live.iter().filter(|(room, _)| !self.games.contains(room));
            let mut playing = live.flat_map(|(room, (players, _))| {
                players.iter().filter(|it| !self.left.contains(&(*room, **it)))
            });
            prop_assert!(
                !playing.any(|player| players.contains(player)),
                "a player is in two battles at once"
            );
        }
        Ok(())
    }

    pub(crate) fn compare(&self, machine: &Machine, records: &MemoryRecords) -> CheckResult {
        // Ratings from an external database count battles that the model has not seen.
        if machine.uses_external_database() {
            return Ok(());
        }
        let view = RatingsView::new(records);
        for ticket in machine.all_tickets() {
            let Some((queue, rating)) = ticket.queue else { continue };
            let known = view.rating(ticket.session.player, &queue.rule_set);
            prop_assert_eq!(rating, known.map_or(RATING_START, |known| known.value));
        }
        let sets: BTreeSet<&RuleSetId> = self.scores.keys().map(|(set, _)| set).collect();
        for set in sets {
            let of_set = self.scores.iter().filter(|((other, _), _)| other == set);
            let mut rated = Vec::new();
            for ((_, player), score) in of_set {
                let rating = view.rating(*player, set);
                prop_assert!(
                    rating.is_some(),
                    "{player} has played a rated battle but has no rating"
                );
                rated.extend(rating.map(|rating| (*player, rating)));
                every_rated_battle_counts_once(view, rated.last().unwrap(), set, *score)?;
            }
            leaderboard_lists_rated_players_in_order(view, set, rated)?;
        }
        let stored_ratings = count_records(records, b'g');
        prop_assert_eq!(
            stored_ratings,
            self.scores.len(),
            "a player has a rating without a rated battle"
        );
        Ok(())
    }
}

/// A battle is unrated if its players have won or lost together.
fn is_rated(outcome: &Outcome, mode: &BattleMode) -> bool {
    let all_have = |score| outcome.standings().all(|(_, it)| it.score == score && it.place == 1);
    let has_opponents =
        outcome.standings().any(|(seat, _)| !mode.end_sides.drawn.are_partners(Seat::A, seat));
    let is_contest = has_opponents && !all_have(Score::Won) && !all_have(Score::Lost);
    mode.rating.is_some() && outcome.is_decided() && is_contest
}

fn every_rated_battle_counts_once(
    view: RatingsView<'_>,
    (player, rating): &(PlayerId, Rating),
    set: &RuleSetId,
    score: [u32; 3],
) -> CheckResult {
    prop_assert_eq!([rating.wins, rating.losses, rating.draws], score);
    let games = view.games(*player, set, usize::MAX);
    prop_assert_eq!(games.len(), rating.games().min(RATING_HISTORY_MAX) as usize);
    prop_assert_eq!(games[0].after, rating.value);
    for pair in games.windows(2) {
        prop_assert_eq!(pair[0].before, pair[1].after);
    }
    Ok(())
}

fn leaderboard_lists_rated_players_in_order(
    view: RatingsView<'_>,
    set: &RuleSetId,
    mut rated: Vec<(PlayerId, Rating)>,
) -> CheckResult {
    prop_assert_eq!(view.count(set), rated.len() as u64);
    for (_, rating) in &rated {
        let better = rated.iter().filter(|(_, other)| other.value > rating.value).count();
        prop_assert_eq!(view.rank(set, rating.value), 1 + better as u64);
    }
    rated.sort_by_key(|(player, rating)| (Reverse((rating.value, rating.games())), *player));
    for offset in 0..=rated.len() {
        prop_assert_eq!(&view.leaderboard(set, offset as u64, usize::MAX)[..], &rated[offset..]);
    }
    Ok(())
}
