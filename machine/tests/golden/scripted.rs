//! Fixtures for feature level 7: checkpoints, clock pauses and end reasons of scripted battles.

use serverv2_machine::{
    Blob, Command, Digest, EndBattle, EndBattleWithReason, EndReason, Entry, Machine,
    MemoryRecords, NodeUp, Outcome, PauseClocks, RaiseLevel, RoomId, SaveCheckpoint, Seat,
};

use crate::{proposal, scripted_state_with};

fn commands(room: RoomId) -> [(&'static str, Command); 3] {
    let outcome = Outcome::new(2, Some(Seat::A), EndReason::Rules);
    let end = EndBattle { room, after: 1, outcome, digest: Digest([6; 32]) };
    [
        ("pause-clocks", PauseClocks { room, seat: Seat::B, ms: 30_000 }.into()),
        ("save-checkpoint", SaveCheckpoint { room, after: 1, bytes: Blob([7; 9].into()) }.into()),
        ("end-battle-because", EndBattleWithReason { end, reason: "équal".into() }.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries_of_level_7() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (700..).zip(commands("room-________________".parse().unwrap())).map(to_named_entry).collect()
}

/// Returns a state with a battle that was paused, has a checkpoint, and was ended by its rules.
pub(crate) fn state_with_checkpoint() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 7, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 7 }.into()], |room| {
        commands(room).map(|(_, command)| command).into()
    })
}
