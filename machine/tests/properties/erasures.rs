//! Invariants for erasures: one locks its player out, finishes from any state, and leaves their id in no stored byte.

use proptest::prelude::*;
use serverv2_generator::levels::COMPLETE_ERASURE_LEVEL;
use serverv2_generator::mentions;
use serverv2_machine::limits::LEFT_ROOM_LINGER_MS;
use serverv2_machine::{
    AbortBattle, AdvanceErasure, BanTarget, ErasePlayer, ErasureStep, ErasuresView, LiftBan,
    MarkArchived, PlayerId, Protection, Records, Rendered, ReportsView, Snapshot, StoreReport,
};

use crate::CheckResult;
use crate::log::{Log, State};

pub(crate) fn erased_players_are_locked_out(State { machine, records }: &State) -> CheckResult {
    let members = machine.private_rooms().flat_map(|it| it.members()).map(|it| it.session.player);
    let mut present = machine.players_after(None).chain(machine.queued_after(None)).chain(members);
    let erased = ErasuresView::new(records);
    prop_assert!(erased.count() == 0 || !present.any(|it| erased.contains(it)));
    Ok(())
}

/// Erases two of the players as a node would.
pub(crate) fn erasure_leaves_nothing(log: &mut Log) -> CheckResult {
    if log.state.machine.level() < COMPLETE_ERASURE_LEVEL {
        return Ok(());
    }
    for player in
        log.state.machine.mentioned_players().into_iter().filter(|it| !it.is_erased()).take(2)
    {
        erase(log, player)?;
        let State { machine, records } = &log.state;
        let view = ErasuresView::new(records);
        prop_assert!(view.contains(player) && view.pending_of(player).is_none());
        prop_assert!(!machine.mentioned_players().contains(&player));
        let names = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(player.as_str());
        for (key, value) in records.all() {
            prop_assert!(
                !names(&key) && !names(&value),
                "the record {} names the erased player",
                key.escape_ascii()
            );
        }
        prop_assert!(
            !names(&Snapshot::without_records(machine).encode()),
            "the snapshot names the erased player"
        );
    }
    Ok(())
}

fn erase(log: &mut Log, player: PlayerId) -> CheckResult {
    let advance = |step| AdvanceErasure { step };
    // A ban outlives an erasure.
    log.propose(LiftBan { target: BanTarget::Player(player) }, 0)?;
    for (version, change) in Protection::waiting(&log.state.records, usize::MAX) {
        if matches!(change, Protection::Ban(..)) {
            log.propose(MarkArchived { results: 0, protections: version }, 0)?;
        }
    }
    log.propose(advance(ErasureStep::Begin(player)), 0)?;
    log.propose(ErasePlayer { player }, 0)?;
    for room in log.state.machine.clone().rooms().filter(|it| it.is_live()) {
        if room.seats.iter().any(|it| it.session.player == player) {
            log.propose(AbortBattle { room: room.id, after: room.last_number() }, 0)?;
        }
    }
    log.propose(ErasePlayer { player }, 0)?;
    log.propose(advance(ErasureStep::Deleted(player)), 0)?;
    if log.state.machine.uses_external_database() {
        for report in ReportsView::new(&log.state.records).pending(usize::MAX) {
            log.propose(StoreReport { room: report.room, rendered: Rendered::InDatabase }, 0)?;
        }
    }
    log.propose(advance(mentions(&log.state.records, player)), LEFT_ROOM_LINGER_MS)?;
    log.propose(advance(ErasureStep::Finish(player)), 0)
}
