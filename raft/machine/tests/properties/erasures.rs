//! Erasures on top of an arbitrary state: steps in any order keep the invariants, and a whole erasure finishes.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::LEFT_ROOM_LINGER_MS;
use serverv2_machine::{
    AbortBattle, AdvanceErasure, COMPLETE_ERASURE_LEVEL, Command, Entry, ErasePlayer, ErasureStep,
    ErasuresView, MentionKind, PlayerId, Proposal, Records, RequestId,
};

use crate::invariants::{self, Handling};
use crate::reference::{Reference, player_id, wall};

/// A player, a number that selects a step, and the delay before it.
pub(crate) type TimedErasureStep = (u8, u8, u64);

/// Above every sequence number that the random steps use.
const FIRST_SEQUENCE: u64 = 1_000_000;

pub(crate) fn steps() -> impl Strategy<Value = Vec<TimedErasureStep>> {
    vec((0..5u8, 0..8u8, prop_oneof![Just(0), Just(LEFT_ROOM_LINGER_MS)]), 0..20)
}

/// Applies the steps, and then erases the first player as a node would.
pub(crate) fn run(
    reference: &mut Reference,
    steps: &[TimedErasureStep],
) -> Result<(), TestCaseError> {
    if reference.machine.level() < COMPLETE_ERASURE_LEVEL
        || !reference.machine.nodes().any(|node| node.live)
    {
        return Ok(());
    }
    for &(player, selector, delay_ms) in steps {
        let command = command(reference, player_id(player), selector);
        apply(reference, command, delay_ms)?;
    }
    let player = player_id(0);
    apply(reference, advance(ErasureStep::Begin(player)), 0)?;
    let aborts: Vec<_> = reference
        .machine
        .rooms()
        .filter(|room| room.is_live() && room.seats.iter().any(|it| it.session.player == player))
        .map(|room| AbortBattle { room: room.id, after: room.last_number() })
        .collect();
    for abort in aborts {
        apply(reference, abort.into(), 0)?;
    }
    apply(reference, ErasePlayer { player }.into(), 0)?;
    apply(reference, advance(ErasureStep::Deleted(player)), 0)?;
    let keys = mentions(reference, player);
    apply(reference, advance(ErasureStep::RemoveMentions(player, keys)), LEFT_ROOM_LINGER_MS)?;
    apply(reference, advance(ErasureStep::Finish(player)), 0)?;

    let view = ErasuresView::new(&reference.records);
    prop_assert!(view.contains(player) && view.pending_of(player).is_none());
    prop_assert!(reference.records.player(player).is_none());
    prop_assert!(mentions(reference, player).is_empty(), "a record names the erased player");
    prop_assert!(!reference.machine.mentioned_players().contains(&player));
    Ok(())
}

fn advance(step: ErasureStep) -> Command {
    AdvanceErasure { step }.into()
}

fn command(reference: &Reference, player: PlayerId, selector: u8) -> Command {
    advance(match selector {
        0 => ErasureStep::Begin(player),
        1 => ErasureStep::Deleted(player),
        2 => ErasureStep::RemoveMentions(player, mentions(reference, player)),
        3 => ErasureStep::Finish(player),
        // A node only lists a player about whom the cluster has no data.
        4 if reference.machine.all_tickets_of(player).next().is_some() => {
            ErasureStep::Begin(player)
        }
        4 => ErasureStep::List(vec![player.into()]),
        5 => ErasureStep::ScrubNow,
        6 => ErasureStep::Scrubbed(u64::MAX),
        _ => return ErasePlayer { player }.into(),
    })
}

/// Returns the keys of all records that name the player.
fn mentions(reference: &Reference, player: PlayerId) -> Vec<Vec<u8>> {
    use MentionKind::{
        Account, Block, Login, Protection, RatedBattle, Rating, Report, Visit, Webhook,
    };
    let view = ErasuresView::new(&reference.records);
    let kinds = [Account, Protection, Login, Visit, Rating, Block, RatedBattle, Report, Webhook];
    let all = kinds.into_iter().flat_map(|kind| view.mentions(kind, None, usize::MAX));
    all.filter(|found| found.players.contains(&player)).map(|found| found.key).collect()
}

/// Appends a command from a live node in its own entry.
fn apply(reference: &mut Reference, command: Command, delay_ms: u64) -> Result<(), TestCaseError> {
    let index = reference.log.len() as u64 + 1;
    let node = reference.machine.nodes().find(|node| node.live).unwrap();
    let sequence = FIRST_SEQUENCE + index;
    let request = RequestId { node: node.id, incarnation: node.incarnation, sequence };
    let at = reference.machine.last_at().plus_ms(delay_ms);
    let wall = wall(at.0);
    let proposal = Proposal { request, client_key: None, at, wall, seed: [5; 16], command };
    let entry = Entry { floors: Vec::new(), proposals: vec![proposal] };
    let applied = reference.machine.apply_entry(&mut reference.records, index, &entry).remove(0);
    invariants::check_all(&reference.machine, &reference.records, &applied, Handling::Applied)?;
    reference.log.push(entry);
    reference.replies.push(applied);
    Ok(())
}
