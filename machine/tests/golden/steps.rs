//! Fixtures for the steps of scripted battles, from feature level 12 on.

use serverv2_machine::{
    Added, AppendInput, AppendStep, Blob, Command, ConfirmStep, Digest, EndBattle, EndReason,
    Entry, Fingerprint, Input, Machine, MemoryRecords, NodeUp, Outcome, RaiseLevel, RoomId, Seat,
};

use crate::{proposal, scripted_state_with, session};

fn commands(room: RoomId) -> [(&'static str, Command); 4] {
    let (ann, result) = (session("ann", "1"), Blob([7; 9].into()));
    let choice = Input::Select(Seat::A, "1".into());
    let fingerprint = Fingerprint { events: Some(u64::MAX), views: [None, Some(3)].into() };
    let start = AppendStep { session: None, room, after: 1, input: Input::Start, result };
    let step =
        AppendStep { session: Some(ann.clone()), after: 2, input: choice.clone(), ..start.clone() };
    [
        (
            "append-input",
            AppendInput { session: ann, room, input: choice, reading: Added::default() }.into(),
        ),
        ("confirm-step", ConfirmStep { room, number: 1, fingerprint }.into()),
        ("append-start", start.into()),
        ("append-choice", step.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1200..).zip(commands("room-________________".parse().unwrap())).map(to_named_entry).collect()
}

/// Returns a state whose room and pending report have both kinds of step.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 12, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 12 }.into()], |room| {
        let outcome = Outcome::new(2, None, EndReason::Rules);
        let end = EndBattle { room, after: 3, outcome, digest: Digest([6; 32]) };
        commands(room).into_iter().map(|(_, command)| command).chain([end.into()]).collect()
    })
}
