//! Fixtures for battles with an owner, from feature level 14 on.

use serverv2_machine::{
    Added, AppendInput, Blob, Command, CommitStep, Entry, Fingerprint, Input, LimitBattles,
    Machine, MemoryRecords, MoveBattles, NodeUp, OwnedStep, RaiseLevel, ReassignBattles, RequestId,
    ResumeBattle, RoomId, Seat, SuspendBattle, Tick,
};

use crate::{proposal, scripted_state_with, session};

fn commands(room: RoomId) -> [(&'static str, Command); 8] {
    let (ann, origin) = (session("ann", "1"), proposal(7, None, Command::from(Tick)).request);
    let RequestId { node, incarnation, .. } = origin;
    let fingerprint = Fingerprint { events: Some(u64::MAX), views: [None, Some(3)].into() };
    let step = OwnedStep { origin: Some(origin), fingerprint, result: Blob([7; 9].into()) };
    let input = Input::Select(Seat::A, "1".into());
    [
        ("raise-level", RaiseLevel { level: 14 }.into()),
        (
            "append-input",
            AppendInput {
                session: ann.clone(),
                room,
                input: Input::Ready(Seat::A),
                reading: Added::default(),
            }
            .into(),
        ),
        (
            "commit-step",
            CommitStep {
                session: Some(ann),
                room,
                after: 1,
                input,
                step,
                reading: Added::default(),
            }
            .into(),
        ),
        ("suspend-battle", SuspendBattle { room, credit_ms: 300, has_failed: true }.into()),
        ("resume-battle", ResumeBattle { room, after: 3 }.into()),
        ("reassign-battles", ReassignBattles { node, incarnation }.into()),
        ("limit-battles", LimitBattles { limit: Some(40) }.into()),
        ("move-battles", MoveBattles { to: node, count: 3 }.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1400..).zip(commands("room-________________".parse().unwrap())).map(to_named_entry).collect()
}

/// Returns a state with a battle that has got its owner after it began.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 14, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 13 }.into()], |room| {
        commands(room).into_iter().map(|(_, command)| command).collect()
    })
}
