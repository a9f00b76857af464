//! Fixtures for results and epochs, from feature level 14 on. An external database has the same bytes for each item.

use serverv2_machine::{
    AbortBattle, AdoptArchived, BanTarget, BattleResult, BeginEpoch, Command, EndReason,
    EndWithDetails, Entry, Machine, MarkArchived, MemoryRecords, NodeUp, Outcome, Protection,
    RaiseLevel, Rating, ResultRecord, RoomId, Seat, SeatStatus, Sides, WallTime,
};

use crate::{proposal, scripted_state_with, session};

fn commands(room: RoomId) -> [(&'static str, Command); 5] {
    let [ann, bob] = ["ann", "bob"].map(|name| session(name, "1").player);
    let outcome = Some(Outcome::new(2, Some(Seat::A), EndReason::Rules));
    let (told, at) = (BattleResult { outcome, reason: Some("mate".into()) }, WallTime(9));
    let lost = "lost-________________".parse().unwrap();
    let mut result = ResultRecord::derived(lost, &[ann, bob].into(), &told, at);
    result.seats[Seat::A].rating = Some((1184, Rating::new(at)));
    result.seats[Seat::B].status = Some(SeatStatus::Erased);
    let protections = vec![
        Protection::Ban(BanTarget::Player(ann), None, Some([3; 32])),
        Protection::Block(ann, bob, true),
        Protection::Guest(ann),
        Protection::Logout("token-_______________".parse().unwrap(), at),
        Protection::LoginsEnded(bob, at),
    ];
    let end = Err(AbortBattle { room, after: 0 });
    [
        ("first-epoch", BeginEpoch::new([1; 16], 14).into()),
        (
            "end-with-details",
            EndWithDetails {
                end,
                reason: None,
                timed_out: [true, false].into(),
                sides: Sides(vec![vec![Seat::B]]).into(),
            }
            .into(),
        ),
        ("mark-archived", MarkArchived { results: 1, protections: 2 }.into()),
        ("second-epoch", BeginEpoch::new([2; 16], 14).into()),
        ("adopt-archived", AdoptArchived { results: vec![result], protections }.into()),
    ]
}

/// Returns an entry for every command.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1450..).zip(commands("room-________________".parse().unwrap())).map(to_named_entry).collect()
}

/// Returns a state with a result of its own and an adopted one.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 14, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 14 }.into()], |room| {
        commands(room).into_iter().map(|(_, command)| command).collect()
    })
}

/// The commands of a restore from feature level 15 on.
fn awaiting_commands() -> [(&'static str, Command); 2] {
    [("first-epoch", [1; 16]), ("second-epoch", [2; 16])]
        .map(|(name, id)| (name, BeginEpoch::new(id, 15).into()))
}

/// Returns an entry for each of those.
pub(crate) fn awaiting_entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1550..).zip(awaiting_commands()).map(to_named_entry).collect()
}

/// Returns a state with a battle whose players have not returned since a restore.
pub(crate) fn awaiting_state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 15, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 15 }.into()], |_| {
        awaiting_commands().into_iter().map(|(_, command)| command).collect()
    })
}
