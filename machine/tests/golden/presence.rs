//! Fixtures for feature level 8: surrender, spectators, absent sessions, kicked players and protected guests.

use serverv2_machine::{
    Added, AdvanceErasure, AppendInput, ChangePrivateRoom, ClaimGuest, CloseSession, Command,
    CreatePlayer, Entry, ErasureStep, ExpireGuests, ExpiryStep, Input, JoinPrivateRoom, Machine,
    MemoryRecords, NodeUp, OpenPrivateRoom, OpenSession, Player, PrivateRoomChange, ProtectGuest,
    RaiseLevel, RecordVisit, RoomId, Seat, SetGuestExpiry, Spectate, TokenLifetimes, WallTime,
};

use crate::matchmaking::config;
use crate::{player, proposal, scripted_state_with, session};

/// Returns an entry for every command and every variant of its fields.
pub(crate) fn entries_of_level_8() -> Vec<(&'static str, Entry)> {
    let room: RoomId = "r".repeat(21).parse().unwrap();
    let (session, input) = (session("ann", "1"), Input::Surrender(Seat::B));
    let (ann, erasure) = (player("ann"), |step| Command::from(AdvanceErasure { step }));
    let expiry = |step| Command::from(ExpireGuests { step, players: vec![ann] });
    let (at, name) = (WallTime(1_000), "Ann".into());
    let guest = Player {
        id: session.player,
        name,
        created: at,
        last_login: at,
        email: None,
        email_bound: None,
    };
    let lifetimes = TokenLifetimes { access_ms: 20_000, refresh_ms: 50_000 };
    let commands: [(&str, Command); 17] = [
        (
            "surrender",
            AppendInput { session: session.clone(), room, input, reading: Added::default() }.into(),
        ),
        ("spectate", Spectate { session: session.clone(), room: Some(room) }.into()),
        ("stop-spectating", Spectate { session, room: None }.into()),
        ("protect-guest", ProtectGuest { player: guest.id }.into()),
        ("claim-guest", ClaimGuest::new(guest, lifetimes, None, 8).into()),
        ("erasure-begin", erasure(ErasureStep::Begin(ann))),
        ("erasure-deleted", erasure(ErasureStep::Deleted(ann))),
        ("erasure-remove-mentions", erasure(ErasureStep::RemoveMentions(ann, vec![vec![1, 2]]))),
        ("erasure-finish", erasure(ErasureStep::Finish(ann))),
        ("erasure-list", erasure(ErasureStep::List(vec![ann.into()]))),
        ("erasure-scrub-now", erasure(ErasureStep::ScrubNow)),
        ("erasure-scrubbed", erasure(ErasureStep::Scrubbed(7))),
        ("set-guest-expiry", SetGuestExpiry { period_ms: 90_000 }.into()),
        ("record-visit", RecordVisit { player: ann }.into()),
        ("expiry-begin", expiry(ExpiryStep::Begin)),
        ("expiry-finish", expiry(ExpiryStep::Finish)),
        ("expiry-cancel", expiry(ExpiryStep::Cancel)),
    ];
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (800..).zip(commands).map(to_named_entry).collect()
}

/// Returns a state in which cat watches a battle, hosts a private room, has kicked dan and is disconnected.
pub(crate) fn state_with_absent_spectator() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 8, grace_ms: 0 };
    let (cat, dan) = (session("cat", "1"), session("dan", "1"));
    let (mut machine, mut records) =
        scripted_state_with([up.into(), RaiseLevel { level: 8 }.into()], |room| {
            let watch = Spectate { session: cat.clone(), room: Some(room) };
            let host = OpenPrivateRoom { session: cat.clone(), config: config("casual") };
            let connected = ["cat", "dan"].into_iter().flat_map(connect);
            connected.chain([watch.into(), host.into()]).collect()
        });
    let code = machine.private_room_of(&cat).unwrap().code.clone();
    let (password, packs, assets) = (None, None, None);
    let change = PrivateRoomChange::Kick { player: dan.player };
    let commands: [Command; 3] = [
        JoinPrivateRoom { session: dan, code, password, packs, assets, watches: false }.into(),
        ChangePrivateRoom { session: cat.clone(), change }.into(),
        CloseSession {
            session: cat.clone(),
            socket: "cat".parse().unwrap(),
            grace_ms: 0,
            was_isolated: Added::default(),
            lag_ms: Added::default(),
        }
        .into(),
    ];
    let proposals =
        (25..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    let applied = machine.apply_entry(&mut records, 25, &Entry { floors: Vec::new(), proposals });
    assert!(applied.iter().all(|applied| applied.outcome.is_ok()));
    assert!(machine.spectated_by(&cat).is_some());
    (machine, records)
}

fn connect(name: &str) -> [Command; 2] {
    let open = OpenSession {
        session: session(name, "1"),
        socket: name.parse().unwrap(),
        address: "192.0.2.7".into(),
        client_chose_id: true,
        authenticated: false,
        token_expires: Default::default(),
        replaces: Default::default(),
    };
    [CreatePlayer { player: player(name), name: name.into() }.into(), open.into()]
}
