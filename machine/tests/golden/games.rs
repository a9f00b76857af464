//! Fixtures for several games, from feature level 15 on.

use serverv2_machine::{
    ChangeGames, Command, Entry, GameChange, GameId, Machine, MemoryRecords, NodeUp, OfferGames,
    OpenPrivateRoom, PrivateRoomConfig, RaiseLevel, RuleSetId,
};

use crate::{proposal, scripted_pack, scripted_state_with, session, store_pack};

fn game(id: &str) -> GameId {
    id.parse().unwrap()
}

fn commands() -> [(&'static str, Command); 3] {
    let others = vec![(game("go"), scripted_pack(6)), (game("dice"), scripted_pack(5))];
    let changes = vec![
        GameChange::Activate { game: game("chess"), pack: scripted_pack(6) },
        GameChange::Retire(game("dice")),
        GameChange::MakeDefault(game("go")),
    ];
    let config = PrivateRoomConfig {
        rule_set: RuleSetId::from_stored("go/blitz").unwrap(),
        is_private: false,
        password: None,
        is_among_peers: false,
        transport: "auto".into(),
        pack_lock: None,
        asset_lock: None,
        auto_start: Default::default(),
        terms: Default::default(),
    };
    [
        ("offer-games", OfferGames { first: (game("chess"), scripted_pack(5)), others }.into()),
        ("change-games", ChangeGames { changes }.into()),
        ("open-private-room", OpenPrivateRoom { session: session("ann", "1"), config }.into()),
    ]
}

/// Returns an entry for every command, and one with a rule set of a second game.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1570..).zip(commands()).map(to_named_entry).collect()
}

/// Returns the entries of feature level 16.
pub(crate) fn entries_with_first() -> Vec<(&'static str, Entry)> {
    let command = ChangeGames { changes: vec![GameChange::MakeFirst(game("chess"))] }.into();
    let proposals = vec![proposal(1670, None, command)];
    vec![("make-first", Entry { floors: Vec::new(), proposals })]
}

/// Returns a state with a game that has a previous pack, another default game, and a retired one.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 15, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 15 }.into()], |_| {
        let [(_, offer), (_, change), _] = commands();
        vec![store_pack(6, 1, 2).into(), offer, change]
    })
}
