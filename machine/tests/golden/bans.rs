//! Fixtures for feature level 6: bans and player erasure.

use serverv2_machine::{
    BanTarget, Command, CreatePlayer, Entry, ErasePlayer, LiftBan, Machine, MemoryRecords, NodeUp,
    PutBan, RaiseLevel, WallTime,
};

use crate::{player, proposal};

/// Returns an entry for every command and every variant of its fields.
pub(crate) fn entries_of_level_6() -> Vec<(&'static str, Entry)> {
    let commands: [(&str, Command); 5] = [
        ("ban-player", ban(BanTarget::Player(player("ann")), Some(9)).into()),
        ("ban-network", ban(network("192.0.2.0/24"), None).into()),
        ("ban-new-network", ban(network("2001:db8::/32"), None).into()),
        ("lift-ban", LiftBan { target: BanTarget::Player(player("ann")) }.into()),
        ("erase-player", ErasePlayer { player: player("ann") }.into()),
    ];
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (600..).zip(commands).map(to_named_entry).collect()
}

/// Returns a state machine with bans in its records.
pub(crate) fn state_with_bans() -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let commands: [Command; 5] = [
        NodeUp { packs: Vec::new(), level: 6, grace_ms: 0 }.into(),
        RaiseLevel { level: 6 }.into(),
        CreatePlayer { player: player("ann"), name: "ann".into() }.into(),
        ban(BanTarget::Player(player("ann")), Some(9)).into(),
        ban(network("192.0.2.0/24"), None).into(),
    ];
    let proposals =
        (1..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    machine.apply_entry(&mut records, 1, &Entry { floors: Vec::new(), proposals });
    (machine, records)
}

fn network(text: &str) -> BanTarget {
    BanTarget::Network(text.parse().unwrap())
}

fn ban(target: BanTarget, days: Option<u64>) -> PutBan {
    let until = days.map(|days| WallTime(1_700_000_000_000 + days * 86_400_000));
    PutBan { target, until, reason: "cheäts".into(), by: "ops".into() }
}
