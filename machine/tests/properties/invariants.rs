//! Invariants that hold after every applied proposal, one function each.
//!
//! This module inspects the state machine directly. `model.rs` checks it against the state implied by the effects.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serverv2_machine::limits::{
    ABSENCE_MIN_MS, ADDRESS_LEN_MAX, ANIMATION_TEXT_MAX, CODE_WINDOWS_MAX, CODES_MAX,
    ENDED_ROOM_LINGER_MS, GRACE_MAX_MS, INPUTS_MAX, NAME_CHARS_MAX, NODES_MAX, PACK_ENGINE_LEN_MAX,
    PACKS_PER_NODE_MAX, PLAYERS_MAX, REVOCATIONS_MAX, ROOM_AGE_MAX_MS, ROOMS_MAX,
    SELECTION_BYTES_MAX, SESSIONS_MAX, SESSIONS_PER_PLAYER_MAX, STEP_RESULT_BYTES_MAX,
    TEAM_BYTES_MAX, TICKETS_MAX, TOKEN_FAMILIES_MAX,
};
use serverv2_machine::{
    Applied, BansView, CorrespondenceView, Effect, ErasuresView, Input, Machine, MemoryRecords,
    Pairing, PlayerId, Records, SessionKey, Snapshot, TicketView, WaitReason, WallTime,
    WebhooksView,
};

use crate::CheckResult;

/// How a proposal was handled, as far as the invariants depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handling {
    /// It was answered without being applied, as a duplicate or a stale request. At most, log time advanced.
    Skipped,
    /// It was applied.
    Applied,
    /// It was a tick and was applied.
    Ticked,
}

/// Checks the invariants that hold after any proposal.
pub(crate) fn check_all(
    machine: &Machine,
    records: &MemoryRecords,
    applied: &Applied,
    handling: Handling,
) -> CheckResult {
    session_is_in_at_most_one_live_room(machine)?;
    session_has_at_most_one_ticket(machine)?;
    matched_ticket_is_removed(machine, applied)?;
    seats_belong_to_different_players(machine)?;
    seat_is_lost_iff_session_is_disconnected(machine)?;
    inputs_are_numbered_consecutively(machine)?;
    counts_and_indexes_are_consistent(machine)?;
    coordinators_are_live_nodes_if_any_exist(machine)?;
    revocation_holds_until_expiry(machine, records)?;
    every_limit_holds(machine, records)?;
    tick_runs_all_due_actions(machine, handling)?;
    no_session_is_banned(machine, records)?;
    correspondence_battle_is_in_one_place(machine, records)
}

fn session_is_in_at_most_one_live_room(machine: &Machine) -> CheckResult {
    let mut seated = BTreeSet::new();
    for room in machine.rooms().filter(|room| room.is_live()) {
        for (seat, view) in room.seats.entries() {
            if view.session.is_away() {
                continue;
            }
            prop_assert!(seated.insert(view.session), "in two live rooms: {}", view.session);
            prop_assert_eq!(machine.live_seat_of(view.session), Some((room.id, seat)));
            prop_assert_eq!(machine.seat_of(view.session), Some((room.id, seat)));
            let is_game = room.setup.clocks.is_correspondence();
            prop_assert!(is_game || machine.has_live_seat(view.session.player));
        }
    }
    Ok(())
}

fn session_has_at_most_one_ticket(machine: &Machine) -> CheckResult {
    let mut queued = BTreeSet::new();
    let mut newest = None;
    for ticket in machine.all_tickets() {
        prop_assert!(queued.insert(ticket.session), "two tickets: {}", ticket.session);
        prop_assert_eq!(machine.ticket(ticket.session), Some(ticket));
        prop_assert!(newest <= Some(ticket.at), "the queue is not in join order");
        newest = Some(ticket.at);
        let connected = machine.session(ticket.session).is_some();
        prop_assert!(
            connected || ticket.suspended,
            "{} is disconnected but its ticket is not suspended",
            ticket.session
        );
    }
    Ok(())
}

fn matched_ticket_is_removed(machine: &Machine, applied: &Applied) -> CheckResult {
    for (at, effect) in applied.effects.iter().enumerate() {
        let Effect::MatchFound { session, .. } = effect else { continue };
        let joins =
            |later: &Effect| matches!(later, Effect::TicketAdded { session: it } if it == session);
        let joined_again = applied.effects[at..].iter().any(joins);
        prop_assert!(
            joined_again || machine.ticket(session).is_none(),
            "{session} still has a ticket after being matched"
        );
    }
    Ok(())
}

fn seats_belong_to_different_players(machine: &Machine) -> CheckResult {
    for room in machine.rooms() {
        let players = room.seats.each_ref().map(|seat| seat.session.player);
        prop_assert_eq!(players.iter().collect::<BTreeSet<_>>().len(), players.count());
        // A seat may pass to another session, but never to another player.
        prop_assert_eq!(room.setup.player_ids(), players);
    }
    Ok(())
}

fn seat_is_lost_iff_session_is_disconnected(machine: &Machine) -> CheckResult {
    for room in machine.rooms().filter(|room| room.is_live()) {
        for seat in &room.seats {
            let connected = machine.session(seat.session).is_some();
            let here = seat.lost_until.is_none() && !seat.session.is_away();
            prop_assert!(seat.gone || here == connected, "{} here={here}", seat.session);
            prop_assert!(
                !(seat.gone && seat.lost_until.is_some()),
                "the seat is both gone and in its grace period"
            );
        }
    }
    Ok(())
}

fn inputs_are_numbered_consecutively(machine: &Machine) -> CheckResult {
    for room in machine.rooms() {
        let mut last = room.setup.at;
        for (number, input) in (1..).zip(room.inputs) {
            prop_assert_eq!(input.number, number);
            prop_assert!(last <= input.at, "input times decrease within a battle");
            last = input.at;
        }
        prop_assert_eq!(room.last_number() as usize, room.inputs.len());
    }
    Ok(())
}

pub(crate) fn no_pairable_tickets_remain(
    machine: &Machine,
    records: &MemoryRecords,
    handling: Handling,
) -> CheckResult {
    if machine.level() >= 5 {
        return no_ticket_has_available_opponent(machine, records, handling);
    }
    let active = machine.game(None).ok().filter(|_| machine.level() >= 4);
    if active.is_some_and(|game| !game.is_playable(records)) {
        return Ok(());
    }
    let pairable: BTreeSet<PlayerId> = machine
        .queue()
        .filter(|it| !it.suspended && machine.session(it.session).is_some())
        .filter(|it| machine.live_seat_of(it.session).is_none())
        .map(|it| it.session.player)
        .collect();
    prop_assert!(pairable.len() < 2, "two pairable players were not paired");
    Ok(())
}

fn no_ticket_has_available_opponent(
    machine: &Machine,
    records: &MemoryRecords,
    handling: Handling,
) -> CheckResult {
    for ticket in machine.all_tickets() {
        let wait = machine.wait_status(records, ticket.session);
        prop_assert!(wait.is_some(), "{} is not in a rule set's queue", ticket.session);
        // The passage of time alone can make two tickets compatible. The next applied proposal then pairs them.
        let is_matched = wait.is_some_and(|wait| wait.reason == WaitReason::OpponentFound);
        prop_assert!(
            handling == Handling::Skipped || !is_matched || may_be_overlooked(machine, &ticket),
            "{} has an available opponent but was not matched",
            ticket.session
        );
    }
    Ok(())
}

/// Returns whether a ticket can have opponents and still wait for its next search, because only a new ticket searches at
/// once. With more than two seats, its rating may lie between those of the others. And a search sees only a player's first
/// ticket, which lacks a rating that was imported with a later one.
fn may_be_overlooked(machine: &Machine, ticket: &TicketView<'_>) -> bool {
    let Some((queue, rating)) = ticket.queue else { return false };
    let mut own = machine.all_tickets_of(ticket.session.player).filter_map(|it| it.queue);
    let has_two_ratings = own.any(|it| it.0 == queue && it.1 != rating);
    queue.pairing != Pairing::FirstCome && (queue.seating.range.max() > 2 || has_two_ratings)
}

fn counts_and_indexes_are_consistent(machine: &Machine) -> CheckResult {
    let counts = machine.counts();
    let live = machine.rooms().filter(|room| room.is_live());
    prop_assert_eq!(counts.rooms, machine.rooms().count());
    prop_assert_eq!(counts.players_in_rooms, live.map(|room| room.seats.count()).sum::<usize>());
    prop_assert_eq!(counts.tickets, machine.all_tickets().count());
    let players: BTreeSet<PlayerId> = machine.sessions().map(|(key, _)| key.player).collect();
    prop_assert_eq!(counts.online_players, players.len());
    let mut by_node: BTreeMap<_, BTreeSet<SessionKey>> = BTreeMap::new();
    for (key, view) in machine.sessions() {
        prop_assert_eq!(machine.session(&key), Some(view));
        by_node.entry(view.node).or_default().insert(key);
    }
    for node in machine.nodes() {
        let keys: BTreeSet<SessionKey> = machine.sessions_at(node.id).cloned().collect();
        prop_assert_eq!(keys, by_node.remove(&node.id).unwrap_or_default());
        prop_assert!(
            node.live || machine.sessions_at(node.id).next().is_none(),
            "a dead node still has sessions"
        );
    }
    prop_assert!(by_node.is_empty(), "sessions on unknown nodes: {by_node:?}");
    Ok(())
}

fn coordinators_are_live_nodes_if_any_exist(machine: &Machine) -> CheckResult {
    let live: BTreeSet<_> = machine.nodes().filter(|node| node.live).map(|node| node.id).collect();
    let active: BTreeSet<_> =
        machine.nodes().filter(|node| node.live && !node.draining).map(|node| node.id).collect();
    for room in machine.rooms().filter(|room| room.is_live()) {
        prop_assert!(
            live.is_empty() || live.contains(&room.coordinator),
            "coordinator {} is dead",
            room.coordinator
        );
        prop_assert!(
            active.is_empty() || active.contains(&room.coordinator),
            "coordinator {} is draining",
            room.coordinator
        );
    }
    Ok(())
}

fn revocation_holds_until_expiry(machine: &Machine, records: &MemoryRecords) -> CheckResult {
    let revocations = machine.revocations_after(records, None, usize::MAX);
    prop_assert_eq!(revocations.len(), machine.token_counts(records).1);
    prop_assert!(revocations.iter().all(|(token, _)| machine.is_revoked(records, *token)));
    // Those in memory expire at a deadline. Those in the records are swept.
    for (_, until) in machine.revocations_after(&MemoryRecords::default(), None, usize::MAX) {
        prop_assert!(
            machine
                .next_deadline(&MemoryRecords::default())
                .is_some_and(|deadline| deadline <= until)
        );
    }
    Ok(())
}

fn every_limit_holds(machine: &Machine, records: &MemoryRecords) -> CheckResult {
    let now = machine.last_at();
    let mut of_player: BTreeMap<PlayerId, usize> = BTreeMap::new();
    for (key, session) in machine.sessions() {
        *of_player.entry(key.player).or_default() += 1;
        prop_assert!(session.address.len() <= ADDRESS_LEN_MAX);
        prop_assert!(
            machine.uses_external_database() || records.player(key.player).is_some(),
            "a session belongs to an unknown player"
        );
    }
    prop_assert!(of_player.values().sum::<usize>() <= SESSIONS_MAX);
    prop_assert!(of_player.values().all(|count| *count <= SESSIONS_PER_PLAYER_MAX));
    prop_assert!(machine.counts().tickets <= TICKETS_MAX);
    prop_assert!(machine.all_tickets().all(|ticket| ticket.team.len() <= TEAM_BYTES_MAX));
    prop_assert!(machine.counts().rooms <= ROOMS_MAX);
    for room in machine.rooms() {
        prop_assert!(room.inputs.len() <= INPUTS_MAX as usize);
        for it in room.inputs.iter() {
            let bytes = it.owned_step().map(|step| it.input.step_bytes(&step.result.0));
            prop_assert!(bytes.map_or_else(|| fits(&it.input), |it| it <= STEP_RESULT_BYTES_MAX));
        }
        prop_assert!(room.setup.players.iter().all(|seat| seat.team.len() <= TEAM_BYTES_MAX));
        // A player whom the backend has seated has the time to get ready on top.
        let extra_ms =
            if room.seats.iter().any(|it| it.session.is_away()) { ABSENCE_MIN_MS } else { 0 };
        let latest = now.plus_ms(GRACE_MAX_MS + extra_ms);
        prop_assert!(room.seats.iter().filter_map(|seat| seat.lost_until).all(|at| at <= latest));
        match room.end {
            _ if room.setup.clocks.is_correspondence() => {}
            None => {
                prop_assert!(
                    room.setup.at.plus_ms(ROOM_AGE_MAX_MS) > now || !nothing_is_overdue(machine)
                );
            }
            // The room is kept for the grace period of a disconnected player.
            Some(end) if machine.level() >= 8 => prop_assert!(end.remove_at <= latest),
            Some(end) => prop_assert!(end.remove_at <= end.at.plus_ms(ENDED_ROOM_LINGER_MS)),
        }
    }
    prop_assert!(machine.nodes().count() <= NODES_MAX);
    for node in machine.nodes() {
        prop_assert!(node.packs.len() <= PACKS_PER_NODE_MAX);
        prop_assert!(node.packs.iter().all(|pack| pack.engine.len() <= PACK_ENGINE_LEN_MAX));
    }
    let (families, revoked) = machine.token_counts(records);
    prop_assert!(families <= TOKEN_FAMILIES_MAX && revoked <= REVOCATIONS_MAX);
    prop_assert!(records.player_count() <= PLAYERS_MAX);
    let (codes, windows) = machine.code_counts();
    prop_assert!(codes <= CODES_MAX && windows <= CODE_WINDOWS_MAX);
    for player in records.players() {
        prop_assert!((1..=NAME_CHARS_MAX).contains(&player.name.chars().count()));
    }
    Ok(())
}

fn fits(input: &Input) -> bool {
    match input {
        Input::Select(_, text) => text.len() <= SELECTION_BYTES_MAX,
        Input::StartAnimation { source, .. } => source.len() <= ANIMATION_TEXT_MAX,
        Input::Ready(_)
        | Input::Surrender(_)
        | Input::EndAnimation { .. }
        | Input::Leave(..)
        | Input::Tick
        | Input::Start
        | Input::ExtendClocks { .. }
        | Input::RoundTrip { .. }
        | Input::AddTime { .. }
        | Input::Holiday { .. }
        | Input::FinalResult { .. }
        | Input::Suspend { .. }
        | Input::Resume
        | Input::Excuse { .. }
        | Input::Pause { .. } => true,
    }
}

/// Returns whether no scheduled action is overdue. A proposal that is not applied runs none, however late it is.
fn nothing_is_overdue(machine: &Machine) -> bool {
    machine.next_deadline(&MemoryRecords::default()).is_none_or(|next| next > machine.last_at())
}

fn tick_runs_all_due_actions(machine: &Machine, handling: Handling) -> CheckResult {
    prop_assert!(
        handling != Handling::Ticked || nothing_is_overdue(machine),
        "a due action did not run"
    );
    Ok(())
}

pub(crate) fn snapshot_restores_equal_state(machine: &Machine) -> CheckResult {
    let bytes = Snapshot::without_records(machine).encode();
    prop_assert_eq!(&Snapshot::decode(&bytes).unwrap().restore().0, machine);
    Ok(())
}

/// Checks that no connected session is permanently banned. Only permanent bans are active at every time.
fn no_session_is_banned(machine: &Machine, records: &MemoryRecords) -> CheckResult {
    let (view, end_of_time) = (BansView::new(records), WallTime(u64::MAX));
    for (key, session) in machine.sessions() {
        let address = session.address.parse().ok();
        prop_assert_eq!(
            view.find(key.player, address, end_of_time),
            None,
            "{} is connected although banned",
            key
        );
    }
    Ok(())
}

fn correspondence_battle_is_in_one_place(
    machine: &Machine,
    records: &MemoryRecords,
) -> CheckResult {
    let mut lists = BTreeMap::new();
    let (view, mut running) = (CorrespondenceView::new(records), 0);
    for (id, game) in view.after(None) {
        let room = machine.room(id);
        prop_assert!(room.is_some() != game.due.is_some(), "{id} is not in exactly one place");
        prop_assert!(room.is_none_or(|room| room.is_live() == game.end.is_none()));
        prop_assert!(game.due.is_none() || machine.next_deadline(records).is_some());
        prop_assert!(game.has_room() || game.end.is_some() && game.players.count() > 2);
        for &player in game.players.iter().filter(|it| !it.is_erased()) {
            // The others play on, and the erasure waits for them.
            let is_pending =
                game.players.count() > 2 && ErasuresView::new(records).pending_of(player).is_some();
            prop_assert!(
                lists
                    .entry(player)
                    .or_insert_with(|| view.of_player(player))
                    .iter()
                    .any(|(it, _)| *it == id)
            );
            prop_assert!(
                machine.uses_external_database() || records.player(player).is_some() || is_pending,
                "{id} has an erased player"
            );
        }
        running += u64::from(game.end.is_none());
    }
    prop_assert_eq!(view.running(), running);
    let webhooks = WebhooksView::new(records);
    prop_assert_eq!(webhooks.pending(), webhooks.list(0, usize::MAX).len() as u64);
    Ok(())
}
