//! Erasures on top of an arbitrary state: steps in any order keep the invariants, and a whole erasure finishes.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::LEFT_ROOM_LINGER_MS;
use serverv2_machine::{
    AbortBattle, AdvanceErasure, COMPLETE_ERASURE_LEVEL, Command, Entry, ErasePlayer, ErasureStep,
    ErasuresView, MentionKind, PlayerId, Proposal, Records, RequestId, WallTime,
};

use crate::invariants::{self, Handling};
use crate::reference::{Reference, player_id};

/// A player, a number that selects a step, and the delay before it.
pub(crate) type TimedErasureStep = (u8, u8, u64);

/// Above every sequence number that the random steps use.
const FIRST_SEQUENCE: u64 = 1_000_000;

pub(crate) fn steps() -> impl Strategy<Value = Vec<TimedErasureStep>> {
    vec((0..5u8, 0..8u8, prop_oneof![Just(0), Just(LEFT_ROOM_LINGER_MS)]), 0..20)
}

/// Applies the steps, and then erases the first player as a node would.
pub(crate) fn run(it: &mut Reference, steps: &[TimedErasureStep]) -> Result<(), TestCaseError> {
    if it.machine.level() < COMPLETE_ERASURE_LEVEL || !it.machine.nodes().any(|node| node.live) {
        return Ok(());
    }
    for &(player, selector, delay_ms) in steps {
        let command = command(it, player_id(player), selector);
        apply(it, command, delay_ms)?;
    }
    let player = player_id(0);
    apply(it, advance(ErasureStep::Begin(player)), 0)?;
    let aborts: Vec<_> = it
        .machine
        .live_rooms_of(player)
        .map(|room| AbortBattle { room: room.id, after: room.last_number() })
        .collect();
    for abort in aborts {
        apply(it, abort.into(), 0)?;
    }
    apply(it, ErasePlayer { player }.into(), 0)?;
    apply(it, advance(ErasureStep::Deleted(player)), 0)?;
    let keys = mentions(it, player);
    apply(it, advance(ErasureStep::RemoveMentions(player, keys)), LEFT_ROOM_LINGER_MS)?;
    apply(it, advance(ErasureStep::Finish(player)), 0)?;

    let view = ErasuresView::new(&it.records);
    prop_assert!(view.contains(player) && view.pending_of(player).is_none());
    prop_assert!(it.records.player(player).is_none());
    prop_assert!(mentions(it, player).is_empty(), "a record names the erased player");
    prop_assert!(!it.machine.mentioned_players().contains(&player));
    Ok(())
}

fn advance(step: ErasureStep) -> Command {
    AdvanceErasure { step }.into()
}

fn command(it: &Reference, player: PlayerId, selector: u8) -> Command {
    advance(match selector {
        0 => ErasureStep::Begin(player),
        1 => ErasureStep::Deleted(player),
        2 => ErasureStep::RemoveMentions(player, mentions(it, player)),
        3 => ErasureStep::Finish(player),
        4 => ErasureStep::List(vec![player.into()]),
        5 => ErasureStep::ScrubNow,
        6 => ErasureStep::Scrubbed(u64::MAX),
        _ => return ErasePlayer { player }.into(),
    })
}

/// Returns the keys of all records that name the player.
fn mentions(it: &Reference, player: PlayerId) -> Vec<Vec<u8>> {
    use MentionKind::{Account, Block, Game, Protection, Rating, Report, Visit};
    let view = ErasuresView::new(&it.records);
    let kinds = [Account, Protection, Visit, Rating, Block, Game, Report];
    let all = kinds.into_iter().flat_map(|kind| view.mentions(kind, None, usize::MAX));
    all.filter(|found| found.players.contains(&player)).map(|found| found.key).collect()
}

/// Appends a command from a live node in its own entry.
fn apply(it: &mut Reference, command: Command, delay_ms: u64) -> Result<(), TestCaseError> {
    let index = it.log.len() as u64 + 1;
    let node = it.machine.nodes().find(|node| node.live).unwrap();
    let sequence = FIRST_SEQUENCE + index;
    let request = RequestId { node: node.id, incarnation: node.incarnation, sequence };
    let at = it.machine.last_at().plus_ms(delay_ms);
    let wall = WallTime(at.0);
    let proposal = Proposal { request, client_key: None, at, wall, seed: [5; 16], command };
    let entry = Entry { floors: Vec::new(), proposals: vec![proposal] };
    let applied = it.machine.apply_entry(&mut it.records, index, &entry).remove(0);
    invariants::check_all(&it.machine, &it.records, &applied, Handling::Applied)?;
    it.log.push(entry);
    it.replies.push(applied);
    Ok(())
}
