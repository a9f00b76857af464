//! Fixtures for matches of boardgame.io games, from feature level 15 on.

use serverv2_machine::{
    Blob, ChangeMatch, Command, CreateMatch, Credential, Entry, GameId, Machine, MatchChange,
    MatchKey, MatchPosition, MatchState, MemoryRecords, NodeUp, OfferGames, RaiseLevel, SeatProof,
    SetWebhooks,
};

use crate::{proposal, scripted_pack, scripted_state_with};

fn game() -> GameId {
    "chess".parse().unwrap()
}

fn commands() -> [(&'static str, Command); 9] {
    let state = |gameover| MatchState { bytes: Blob([1, 2][..].into()), gameover };
    let create = |id: &str| CreateMatch {
        game: game(),
        id: id.into(),
        serial: 7,
        pack: scripted_pack(5),
        seats: 2,
        setup_data: Some("{}".into()),
        is_unlisted: true,
        keep_ms: 1_000_000,
        state: state(None),
    };
    let change =
        |id, change| Command::from(ChangeMatch { key: MatchKey::new(&game(), id), change });
    let (credential, data) = (Credential([9; 32]), Some("1".into()));
    let by = SeatProof { seat: 1, credential: Some(credential) };
    let after = MatchPosition { serial: 7, moves: 0, log_bytes: 0 };
    let (state, log) = (state(Some("true".into())), Blob([3][..].into()));
    [
        ("create-match", create("a").into()),
        (
            "join",
            change("a", MatchChange::Join { seat: Some(1), credential, name: "ann".into(), data }),
        ),
        ("update", change("a", MatchChange::Update { by, name: Some("bob".into()), data: None })),
        ("connected", change("a", MatchChange::Connected(2))),
        ("move", change("a", MatchChange::Move { by, after, state, log })),
        ("chat", change("a", MatchChange::Chat(by, "2".into()))),
        ("play-again", change("a", MatchChange::PlayAgain(by, create("b").into()))),
        ("leave", change("a", MatchChange::Leave(by))),
        ("remove", change("b", MatchChange::Remove)),
    ]
}

/// Returns an entry for every command and change.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1580..).zip(commands()).map(to_named_entry).collect()
}

/// Returns a state with an ended match, the next one, and their webhooks.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 15, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 15 }.into()], |_| {
        let offer = OfferGames { first: (game(), scripted_pack(5)), others: Vec::new() };
        let first: [Command; 2] = [offer.into(), SetWebhooks { enabled: true }.into()];
        first.into_iter().chain(commands().into_iter().take(7).map(|it| it.1)).collect()
    })
}
