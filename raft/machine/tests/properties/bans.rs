//! Random steps and invariants for bans, player erasure and guest expiry.

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::{
    BanTarget, BansView, Command, ErasePlayer, ExpireGuests, ExpiryStep, LiftBan, Machine,
    MemoryRecords, PlayerId, PutBan, RecordVisit, SetGuestExpiry, WallTime,
};

/// A step that adds or lifts a ban, or erases or expires a player.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BanStep {
    /// Bans a player, or a network from which some sessions connect.
    Put {
        is_network: bool,
        for_ms: Option<u64>,
    },
    Lift {
        is_network: bool,
    },
    Erase,
    SetExpiry(u64),
    Visit,
    Expire(ExpiryStep),
}

pub(crate) fn step() -> impl Strategy<Value = BanStep> {
    let for_ms = prop::option::weighted(0.8, 0..5_000u64);
    prop_oneof![
        2 => (prop::bool::weighted(0.2), for_ms)
            .prop_map(|(is_network, for_ms)| BanStep::Put { is_network, for_ms }),
        3 => any::<bool>().prop_map(|is_network| BanStep::Lift { is_network }),
        2 => Just(BanStep::Erase),
        3 => prop_oneof![4 => 0..200u64, 1 => Just(u64::MAX)].prop_map(BanStep::SetExpiry),
        1 => Just(BanStep::Visit),
        5 => Just(BanStep::Expire(ExpiryStep::Begin)),
        1 => prop_oneof![Just(ExpiryStep::Finish), Just(ExpiryStep::Cancel)].prop_map(BanStep::Expire),
    ]
}

pub(crate) fn command(step: BanStep, player: PlayerId, now: u64) -> Command {
    let target = |is_network| match is_network {
        true => BanTarget::Network("10.0.0.1/32".parse().unwrap()),
        false => BanTarget::Player(player),
    };
    match step {
        BanStep::Put { is_network, for_ms } => {
            let until = for_ms.map(|ms| WallTime(now + ms));
            PutBan { target: target(is_network), until, reason: "x".into(), by: "y".into() }.into()
        }
        BanStep::Lift { is_network } => LiftBan { target: target(is_network) }.into(),
        BanStep::Erase => ErasePlayer { player }.into(),
        BanStep::SetExpiry(period_ms) => SetGuestExpiry { period_ms }.into(),
        BanStep::Visit => RecordVisit { player }.into(),
        BanStep::Expire(step) => ExpireGuests { step, players: vec![player] }.into(),
    }
}

/// Checks that no connected session is permanently banned. Only permanent bans are active at every time.
pub(crate) fn check_no_banned_sessions(
    machine: &Machine,
    records: &MemoryRecords,
) -> Result<(), TestCaseError> {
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
