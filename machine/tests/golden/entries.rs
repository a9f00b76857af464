//! Fixtures for every command and all other contents of an entry, each with the name used in the golden file.
//!
//! Those names never change. In them, `outside` and `elsewhere` refer to the external database.

use serverv2_machine::{
    AbandonBattle, AbortBattle, AccountsLocation, ActivatePack, Added, AppendInput, BindEmail,
    CheckCode, Clocks, CloseSession, CloseStaleReports, Command, CreateGuestWithTokens,
    CreatePlayer, DedupFloor, Digest, DrainNode, EndBattle, EndReason, EndSessions, Entry,
    ExpireReports, FailBattle, ForgetNode, Incarnation, Input, IssueTokens, JoinQueue, KeyScope,
    LeaveQueue, MissingReason, NanoId, NodeGone, NodeId, NodeUp, OpenExternalSession, OpenSession,
    Outcome, Purpose, RaiseLevel, RecoverPlayer, RefreshExternalTokens, RefreshTokens,
    RenamePlayer, Rendered, RevokeToken, RoomId, ScopedKey, Seat, SetAccountsLocation, SetReports,
    StateDigest, StoreReport, Tick, TickBattle, TokenId, UnbindEmail, WallTime,
};

use crate::{
    HASH, LIFETIMES, blob, create_code, email, pack, player, proposal, registered, session,
    store_pack,
};

/// Returns every command once, with a distinctive value in every field.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let ann = session("ann", "tab-1");
    let socket = || "sock-17".parse().unwrap();
    let room: RoomId = "room-________________".parse().unwrap();
    let append = |input| AppendInput {
        session: session("ann", "tab-1"),
        room,
        input,
        reading: Added::default(),
    };
    let outcome = Outcome::new(2, Some(Seat::B), EndReason::TotalTimeTimeout);
    let clocks = Clocks::live(30, 900, 20_000);
    let id = NanoId::from_entropy(&[4; 32]);
    let (owner, token) = (ann.player, TokenId(NanoId::from_entropy(&[6; 32])));
    let commands: Vec<(&'static str, Command)> = vec![
        ("node-up", NodeUp { packs: vec![pack()], level: 1, grace_ms: 60_000 }.into()),
        (
            "node-gone",
            NodeGone { node: NodeId(3), incarnation: Incarnation(7), grace_ms: 1 }.into(),
        ),
        ("activate-pack", ActivatePack { pack: pack() }.into()),
        ("raise-level", RaiseLevel { level: 2 }.into()),
        ("create-player", CreatePlayer { player: ann.player, name: "Ann".into() }.into()),
        ("rename-player", RenamePlayer { player: ann.player, name: "Änn".into() }.into()),
        (
            "open-session",
            OpenSession {
                session: ann.clone(),
                socket: socket(),
                address: "192.0.2.7".into(),
                client_chose_id: true,
                authenticated: false,
                token_expires: Default::default(),
                replaces: Default::default(),
            }
            .into(),
        ),
        (
            "close-session",
            CloseSession {
                session: ann.clone(),
                socket: socket(),
                grace_ms: 60_000,
                was_isolated: Added::default(),
                lag_ms: Added::default(),
            }
            .into(),
        ),
        (
            "join-queue",
            JoinQueue {
                session: ann.clone(),
                socket: socket(),
                team: r#"[{"id":1}]"#.into(),
                clocks,
            }
            .into(),
        ),
        ("leave-queue", LeaveQueue { session: ann.clone() }.into()),
        ("abandon-battle", AbandonBattle { session: ann, socket: socket() }.into()),
        ("append-ready", append(Input::Ready(Seat::A)).into()),
        ("append-select", append(Input::Select(Seat::B, r#"{"type":"x"}"#.into())).into()),
        (
            "append-start-animation",
            append(Input::StartAnimation {
                by: Seat::A,
                source: "pet_fox".into(),
                expected_ms: 1_500,
                owner: Seat::B,
            })
            .into(),
        ),
        ("append-end-animation", append(Input::EndAnimation { by: Seat::A, id }).into()),
        ("tick-battle", TickBattle { room, after: 3, reading: Added::default() }.into()),
        ("end-battle", EndBattle { room, after: 4_000, outcome, digest: Digest([6; 32]) }.into()),
        ("abort-battle", AbortBattle { room, after: 0 }.into()),
        ("tick", Tick.into()),
        ("refresh-tokens", RefreshTokens::new((owner, token), 5, LIFETIMES, 1).into()),
        ("revoke-token", RevokeToken { token, remaining_ms: 15_552_000_000 }.into()),
        (
            "create-guest-with-tokens",
            CreateGuestWithTokens {
                guest: CreatePlayer { player: owner, name: "Ann".into() },
                lifetimes: LIFETIMES,
            }
            .into(),
        ),
        ("end-sessions", EndSessions { player: owner, session: None, grace_ms: 60_000 }.into()),
        (
            "end-session",
            EndSessions { player: owner, session: Some("tab-1".parse().unwrap()), grace_ms: 0 }
                .into(),
        ),
        ("create-code", create_code("ann@x.co", Purpose::Bind, "ann").into()),
        ("check-code", CheckCode { email: email(), purpose: Purpose::Recover, hash: HASH }.into()),
        (
            "bind-email",
            BindEmail {
                player: owner,
                authenticated: true,
                email: email(),
                hash: HASH,
                lifetimes: LIFETIMES,
            }
            .into(),
        ),
        (
            "recover-player",
            RecoverPlayer { email: email(), hash: HASH, lifetimes: LIFETIMES }.into(),
        ),
        ("unbind-email", UnbindEmail { player: owner }.into()),
        ("set-records-cluster", SetAccountsLocation { location: AccountsLocation::Cluster }.into()),
        (
            "set-records-database",
            SetAccountsLocation { location: AccountsLocation::Database([7; 16]) }.into(),
        ),
        (
            "open-session-outside",
            OpenExternalSession {
                open: OpenSession {
                    session: session("ann", "tab-1"),
                    socket: socket(),
                    address: "192.0.2.7".into(),
                    client_chose_id: false,
                    authenticated: true,
                    token_expires: Default::default(),
                    replaces: Default::default(),
                },
                name: "Änn".into(),
            }
            .into(),
        ),
        ("issue-tokens", IssueTokens { player: registered(), lifetimes: LIFETIMES }.into()),
        (
            "refresh-tokens-outside",
            RefreshExternalTokens {
                refresh: RefreshTokens::new((owner, token), 5, LIFETIMES, 1),
                player: registered(),
            }
            .into(),
        ),
        ("set-reports", SetReports { enabled: true }.into()),
        ("store-report", StoreReport { room, rendered: blob(b"messages") }.into()),
        (
            "store-report-without-messages",
            StoreReport { room, rendered: Rendered::Nothing(MissingReason::ReplayFailed) }.into(),
        ),
        (
            "expire-reports",
            ExpireReports {
                before: WallTime(1_750_406_400_000),
                older_than_ms: 604_800_000,
                at_most: 100,
            }
            .into(),
        ),
        (
            "close-stale-reports",
            CloseStaleReports { older_than_ms: 86_400_000, from: 70_000 }.into(),
        ),
    ];
    let floors =
        vec![DedupFloor { node: NodeId(1), incarnation: Incarnation(2), lowest_open: 70_000 }];
    let mut entries = vec![("floors", Entry { floors, proposals: Vec::new() })];
    for (number, (name, command)) in (1..).zip(commands) {
        let proposals = vec![proposal(number, None, command)];
        entries.push((name, Entry { floors: Vec::new(), proposals }));
    }
    let scopes = [KeyScope::Player(player("ann")), KeyScope::Address("192.0.2.7".into())];
    let keyed = scopes.map(|scope| {
        let key = ScopedKey { scope, key: "retry-1".parse().unwrap() };
        proposal(300, Some(key), Tick.into())
    });
    entries.push(("client-keys", Entry { floors: Vec::new(), proposals: keyed.to_vec() }));
    let in_database = StoreReport { room, rendered: Rendered::InDatabase }.into();
    let proposals = vec![proposal(301, None, in_database)];
    entries.push(("store-report-elsewhere", Entry { floors: Vec::new(), proposals }));
    let drain = DrainNode { node: NodeId(3), incarnation: Incarnation(7) }.into();
    let state_digest =
        StateDigest { room, number: 64, digest: Digest([8; 32]), rebuilt: true }.into();
    let forget = ForgetNode { node: NodeId(3) }.into();
    for (number, name, command) in [
        (302, "drain-node", drain),
        (303, "state-digest", state_digest),
        (304, "forget-node", forget),
    ] {
        let proposals = vec![proposal(number, None, command)];
        entries.push((name, Entry { floors: Vec::new(), proposals }));
    }
    entries
}

/// Returns the entries for the variants of commands added in feature level 10.
pub(crate) fn entries_of_level_10() -> Vec<(&'static str, Entry)> {
    let room: RoomId = "room-________________".parse().unwrap();
    let command = StoreReport { room, rendered: Rendered::Deferred }.into();
    let proposals = vec![proposal(1000, None, command)];
    vec![("store-report-deferred", Entry { floors: Vec::new(), proposals })]
}

/// Returns the entries for commands added in feature level 4.
pub(crate) fn entries_of_level_4() -> Vec<(&'static str, Entry)> {
    let room: RoomId = "room-________________".parse().unwrap();
    let outcome = Outcome::new(2, Some(Seat::A), EndReason::Rules);
    let commands: [(&str, Command); 3] = [
        (
            "end-battle-by-rules",
            EndBattle { room, after: 7, outcome, digest: Digest([6; 32]) }.into(),
        ),
        ("store-pack", store_pack(9, 2, 300).into()),
        ("fail-battle", FailBattle { room, after: 7, why: "ünknown".into() }.into()),
    ];
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (400..).zip(commands).map(to_named_entry).collect()
}
