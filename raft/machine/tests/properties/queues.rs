//! Random steps and invariants for queues, ratings and blocks: blocked players are never paired, and each rated battle
//! counts once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::RATING_HISTORY_MAX;
use serverv2_machine::{
    Added, Applied, BattleMode, BlockPlayer, BlocksView, Clocks, Command, Effect, JoinChecked,
    JoinQueue, JoinRuleSetQueue, Machine, MarkRatingsStored, MemoryRecords, Pairing, PlayerId,
    QueueConfig, RATING_START, Rating, RatingSystem, RatingWindow, RatingsView, Readmission,
    RecheckTicket, Records, RoomId, RuleSetChoice, RuleSetId, SeatRange, Seating, Seats,
    SessionKey, SocketId,
};

use crate::steps::{Actor, actor};

/// A step that affects queues, ratings or blocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueStep {
    pub(crate) actor: Actor,
    pub(crate) target: u8,
    action: QueueAction,
}

#[derive(Clone, Copy, Debug)]
enum QueueAction {
    Join { queue: u8 },
    JoinChecked { queue: u8, is_current: bool },
    Recheck { queue: Option<u8> },
    Block { blocked: bool },
    MarkSynced { games: u32 },
}

pub(crate) fn step() -> impl Strategy<Value = QueueStep> {
    let action = prop_oneof![
        12 => (0..3u8).prop_map(|queue| QueueAction::Join { queue }),
        4 => (0..3u8, any::<bool>()).prop_map(|(queue, is_current)| QueueAction::JoinChecked { queue, is_current }),
        4 => proptest::option::of(0..3u8).prop_map(|queue| QueueAction::Recheck { queue }),
        4 => any::<bool>().prop_map(|blocked| QueueAction::Block { blocked }),
        1 => (0..3u32).prop_map(|games| QueueAction::MarkSynced { games }),
    ];
    (actor(), 0..4u8, action).prop_map(|(actor, target, action)| QueueStep {
        actor,
        target,
        action,
    })
}

/// Converts the step to a command from this session, targeting this player.
pub(crate) fn command(
    step: QueueStep,
    session: SessionKey,
    socket: &SocketId,
    target: PlayerId,
    machine: &Machine,
) -> Command {
    let clocks = Clocks::live(30, 900, 1);
    let join = |queue_index| {
        let (session, socket) = (session.clone(), socket.clone());
        let join = JoinQueue { session, socket, team: "[]".into(), clocks };
        JoinRuleSetQueue { join, queue: queue_config(queue_index), known: None }
    };
    // No step activates this pack.
    let other_pack = crate::packs::scripted_pack(u8::MAX);
    let active = machine.active_pack().unwrap_or(&other_pack).clone();
    match step.action {
        QueueAction::Join { queue } => join(queue).into(),
        QueueAction::JoinChecked { queue, is_current } => {
            let pack = if is_current { active } else { other_pack };
            let JoinRuleSetQueue { join, queue, known } = join(queue);
            let rematch_of = Added(None);
            JoinChecked { join, queue, known, pack, choice: RuleSetChoice::Default, rematch_of }
                .into()
        }
        QueueAction::Recheck { queue: queue_index } => {
            let held = machine.held_tickets().next().map(|it| (it.session.clone(), it.position));
            let (session, position) = held.unwrap_or((session, 1));
            let readmission = |queue_index| Readmission {
                team: "[]".into(),
                clocks,
                queue: queue_config(queue_index),
                known: None,
            };
            RecheckTicket::new(
                session,
                position,
                active,
                queue_index.map(readmission).ok_or_else(String::new),
            )
            .into()
        }
        QueueAction::Block { blocked } => {
            BlockPlayer { by: session.player, target, blocked }.into()
        }
        QueueAction::MarkSynced { games } => MarkRatingsStored {
            stored: vec![(target, queue_config(1).rule_set, games)],
            found: Vec::new(),
        }
        .into(),
    }
}

/// Returns one of three queue configurations. The first is also the default for legacy clients, and the last has up to three seats.
pub(crate) fn queue_config(queue_index: u8) -> QueueConfig {
    // The window is narrow enough for one win to matter, and its timeout short enough for some pauses to exceed it.
    let window = RatingWindow { initial: 20, per_second: 5, max: 60, timeout_s: 30 };
    let pairing = Pairing::ByRating(window);
    let (rule_set, rating, battles_at_once) = match queue_index {
        0 => return QueueConfig::casual(),
        1 => ("ranked", RatingSystem::Elo, 1),
        _ => ("steady", RatingSystem::Glicko2, 0),
    };
    let rule_set = rule_set.parse().unwrap();
    let range = SeatRange::new(2, 3).filter(|_| queue_index > 1);
    let seating = range.map(|range| Seating { range, fill_after_s: 5, ..Seating::default() });
    QueueConfig {
        rule_set,
        pairing,
        rating: Some(rating),
        battles_at_once,
        seating: Added(seating.unwrap_or_default()),
    }
}

/// Model built from the effects, plus one lookup of each battle's mode.
#[derive(Default)]
pub(crate) struct QueueModel {
    live: BTreeMap<RoomId, (Seats<PlayerId>, Option<BattleMode>)>,
    /// Correspondence battles, which do not count towards a limit on battles at once.
    games: BTreeSet<RoomId>,
    /// Wins, losses and draws.
    scores: BTreeMap<(RuleSetId, PlayerId), [u32; 3]>,
    /// Blocks before the proposal.
    blocks: BTreeSet<(PlayerId, PlayerId)>,
    /// Sessions whose tickets were held before the proposal.
    held: BTreeSet<SessionKey>,
    /// Whether a rematch was on offer before the proposal.
    had_offers: bool,
}

impl QueueModel {
    pub(crate) fn observe(
        &mut self,
        applied: &Applied,
        machine: &Machine,
        records: &MemoryRecords,
    ) -> Result<(), TestCaseError> {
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
                    let Some((players, Some(mode))) = self.live.remove(room) else { continue };
                    let Some(outcome) = outcome.filter(|_| mode.rating.is_some()) else {
                        continue;
                    };
                    for (seat, &player) in players.entries() {
                        let result_index = crate::reports::score_index(outcome, seat);
                        let key = (mode.rule_set.clone(), player);
                        self.scores.entry(key).or_default()[result_index] += 1;
                    }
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
        self.had_offers = machine.all_tickets().any(|ticket| ticket.rematch.is_some());
        self.held = machine.held_tickets().map(|ticket| ticket.session.clone()).collect();
        let list =
            |by: PlayerId| BlocksView::new(records).list(by).into_iter().map(move |it| (by, it));
        self.blocks = records.players().flat_map(|player| list(player.id)).collect();
        Ok(())
    }

    /// A block added after the pairing, within the same proposal, does not count.
    fn blocked_players_are_never_paired(
        &self,
        [a, b]: [PlayerId; 2],
        records: &MemoryRecords,
    ) -> Result<(), TestCaseError> {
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
    ) -> Result<(), TestCaseError> {
        if mode.rule_set == queue_config(1).rule_set {
            let live = self.live.iter().filter(|(room, _)| !self.games.contains(room));
            let mut playing = live.flat_map(|(_, (players, _))| players);
            prop_assert!(
                !playing.any(|player| players.contains(player)),
                "a player is in two battles at once"
            );
        }
        Ok(())
    }

    pub(crate) fn compare(
        &self,
        machine: &Machine,
        records: &MemoryRecords,
    ) -> Result<(), TestCaseError> {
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
        let stored_ratings = records.all().filter(|(key, _)| key[0] == b'g').count();
        prop_assert_eq!(
            stored_ratings,
            self.scores.len(),
            "a player has a rating without a rated battle"
        );
        Ok(())
    }
}

fn every_rated_battle_counts_once(
    view: RatingsView<'_>,
    (player, rating): &(PlayerId, Rating),
    set: &RuleSetId,
    score: [u32; 3],
) -> Result<(), TestCaseError> {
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
) -> Result<(), TestCaseError> {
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
