//! Fixtures for feature level 7: commands that name the pack against which their teams were validated.

use serverv2_machine::{
    ActivatePack, Added, CheckedTeam, Clocks, Command, CreatePlayer, Digest, Entry, JoinChecked,
    JoinQueue, Machine, MemoryRecords, NodeUp, OpenSession, PackRef, QueueConfig, RaiseLevel,
    Readmission, RecheckTicket, RuleSetChoice, StartCheckedPrivateRoom, StartPrivateRoom,
};

use crate::{pack, player, proposal, session};

const CLOCKS: Clocks = Clocks::live(30, 900, 10_000);

/// Returns an entry for every command and every variant of its fields.
pub(crate) fn entries_with_checks() -> Vec<(&'static str, Entry)> {
    let recheck = |result| RecheckTicket::new(session("ann", "1"), 3, pack(), result).into();
    let readmission = Readmission {
        team: "[2]".into(),
        clocks: CLOCKS,
        queue: QueueConfig::casual(),
        known: None,
    };
    let start = StartPrivateRoom {
        rules: Default::default(),
        session: session("ann", "1"),
        team: Some("[3]".into()),
        rule_set: "cup".parse().unwrap(),
        clocks: CLOCKS,
        terms: Default::default(),
    };
    let others = vec![CheckedTeam::new(player("bob"), "[1]", "[2]".into())];
    let commands: [(&str, Command); 6] = [
        ("join-checked-legacy", join("ann", pack(), RuleSetChoice::Legacy)),
        ("join-checked-default", join("ann", pack(), RuleSetChoice::Default)),
        ("join-checked-named", join("ann", pack(), cup())),
        ("recheck-ticket-kept", recheck(Ok(readmission))),
        ("recheck-ticket-refused", recheck(Err("tôo strong".into()))),
        ("start-checked-party", StartCheckedPrivateRoom { start, pack: pack(), others }.into()),
    ];
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (750..).zip(commands).map(to_named_entry).collect()
}

/// Returns a state machine with one pairable ticket and one held ticket.
pub(crate) fn state_with_held_ticket() -> (Machine, MemoryRecords) {
    let mut commands: Vec<Command> = vec![
        NodeUp { packs: vec![pack()], level: 7, grace_ms: 0 }.into(),
        RaiseLevel { level: 7 }.into(),
        ActivatePack { pack: pack() }.into(),
    ];
    let previous_pack = PackRef { digest: Digest([9; 32]), ..pack() };
    for (name, pack, choice) in
        [("ann", pack(), RuleSetChoice::Default), ("bob", previous_pack, cup())]
    {
        let open = OpenSession {
            session: session(name, "1"),
            socket: name.parse().unwrap(),
            address: "192.0.2.7".into(),
            client_chose_id: true,
            authenticated: false,
            token_expires: Default::default(),
            replaces: Default::default(),
        };
        let create = CreatePlayer { player: player(name), name: name.into() };
        commands.extend([create.into(), open.into(), join(name, pack, choice)]);
    }
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let proposals =
        (1..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    machine.apply_entry(&mut records, 1, &Entry { floors: Vec::new(), proposals });
    assert_eq!((machine.queue().count(), machine.held_tickets().count()), (2, 1));
    (machine, records)
}

fn cup() -> RuleSetChoice {
    RuleSetChoice::Named("cup".parse().unwrap())
}

fn join(name: &str, pack: PackRef, choice: RuleSetChoice) -> Command {
    let (session, socket) = (session(name, "1"), name.parse().unwrap());
    let join = JoinQueue { session, socket, team: "[1]".into(), clocks: CLOCKS };
    JoinChecked {
        join,
        queue: QueueConfig::casual(),
        known: None,
        pack,
        choice,
        rematch_of: Added(None),
    }
    .into()
}
