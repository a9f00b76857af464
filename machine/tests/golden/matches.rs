//! Fixtures for matches of boardgame.io games, from feature level 15 on.

use serverv2_machine::{
    Added, Blob, ChangeMatch, Command, CreateMatch, Credential, Entry, GameId, Machine,
    MatchBudget, MatchChange, MatchKey, MatchKind, MatchPosition, MatchState, MemoryRecords,
    NodeUp, OfferGames, Payer, RaiseLevel, RemoveMatches, SeatProof, SetWebhooks,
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
        kind: Added::default(),
        budget: Added(None),
    };
    let change = |id, change| Command::from(ChangeMatch::new(MatchKey::new(&game(), id), change));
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

/// Returns the commands and fields of level 16.
fn commands_with_budgets() -> [(&'static str, Command); 3] {
    let [(_, Command::CreateMatch(create)), (_, Command::ChangeMatch(join)), ..] = commands()
    else {
        unreachable!("the list starts with these")
    };
    let payer = Some(Payer([4; 8]));
    let budget =
        MatchBudget { payer, address_bytes: 1 << 20, game_bytes: 1 << 21, cluster_bytes: 1 << 22 };
    let (budget, deal) = (Added(Some(budget)), Added(Some(create.state.clone())));
    let removal = RemoveMatches { keys: vec![join.key], idle_ms: 5, is_expiry: true };
    [
        ("create-match", CreateMatch { kind: Added(MatchKind::Open), budget, ..create }.into()),
        ("join", ChangeMatch { budget, deal, ..join }.into()),
        ("remove-matches", removal.into()),
    ]
}

fn to_named_entry(
    (number, (name, command)): (u64, (&'static str, Command)),
) -> (&'static str, Entry) {
    (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
}

/// Returns an entry for every command and change.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    (1580..).zip(commands()).map(to_named_entry).collect()
}

pub(crate) fn entries_with_budgets() -> Vec<(&'static str, Entry)> {
    (1680..).zip(commands_with_budgets()).map(to_named_entry).collect()
}

/// Returns a state with an ended match, the next one, and their webhooks.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    state_after(15, &commands()[..7])
}

/// Returns a state with a match that has been paid for.
pub(crate) fn state_with_budgets() -> (Machine, MemoryRecords) {
    state_after(16, &commands_with_budgets()[..2])
}

fn state_after(level: u32, commands: &[(&str, Command)]) -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level }.into()], |_| {
        let offer = OfferGames { first: (game(), scripted_pack(5)), others: Vec::new() };
        let first: [Command; 2] = [offer.into(), SetWebhooks { enabled: true }.into()];
        first.into_iter().chain(commands.iter().map(|it| it.1.clone())).collect()
    })
}
