//! Fixtures for readings and excuses, from feature level 15 on.

use serverv2_machine::{
    Added, AppendInput, AwaitOwner, CloseSession, Command, Entry, HoldAbsentSeats, Input, Machine,
    MemoryRecords, NodeUp, RaiseLevel, Reading, RoomId, Seat, Serving, TickBattle,
};

use crate::{proposal, scripted_state_with, session};

fn commands(room: RoomId) -> [(&'static str, Command); 6] {
    let (session, input) = (session("ann", "1"), Input::Select(Seat::A, "1".into()));
    let reading = Added(Some(Reading::Choice { used_ms: 70_000, allowance_ms: 300, after: 2 }));
    let choice = AppendInput { session: session.clone(), room, input, reading };
    let (socket, was_isolated) = ("ann-1".parse().unwrap(), Added(true));
    [
        ("serving", Serving { behind_ms: 400 }.into()),
        ("append-input", choice.into()),
        (
            "tick-battle",
            TickBattle { room, after: 0, reading: Added(Some(Reading::Exhausted)) }.into(),
        ),
        (
            "close-session",
            CloseSession { session, socket, grace_ms: 60_000, was_isolated, lag_ms: Added(700) }
                .into(),
        ),
        ("hold-absent-seats", HoldAbsentSeats { since_ms: 3_000 }.into()),
        ("await-owner", AwaitOwner { room }.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1550..).zip(commands("room-________________".parse().unwrap())).map(to_named_entry).collect()
}

/// Returns a state with a node that has served, a reading and an excuse.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 15, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 15 }.into()], |room| {
        // Only its owner commits a choice of a scripted battle.
        let commands = commands(room).into_iter().filter(|(name, _)| *name != "append-input");
        commands.map(|(_, command)| command).collect()
    })
}
