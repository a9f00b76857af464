//! Golden tests of the released encodings of all commands and snapshots, which must remain decodable.
//! `testdata/` has one file per format version, and a file never changes once its version is released.
//! `UPDATE_GOLDENFILES=1` writes the files of an unreleased version.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;

use goldenfile::Mint;
use serverv2_machine::{
    AccountsLocation, ActivatePack, Added, AppendInput, BindEmail, Blob, Clocks, CloseSession,
    CodeHash, CodeLimits, CodecError, Command, CreateCode, CreateGuestWithTokens, CreatePlayer,
    Digest, Effect, Email, EndBattle, EndReason, Entry, FailBattle, Incarnation, Input, Issued,
    JoinQueue, KeyScope, LogTime, Machine, MemoryRecords, NodeGone, NodeId, NodeUp, OpenSession,
    Outcome, PackRef, Player, PlayerId, Proposal, Purpose, RaiseLevel, Records, RefreshTokens,
    Rendered, Reply, RequestId, RevokeToken, RoomId, ScopedKey, Seat, SessionKey,
    SetAccountsLocation, SetReports, Snapshot, StorePack, StoreReport, TokenLifetimes, WallTime,
    decode_entry, encode_entry,
};

mod assets;
mod backend;
mod bans;
mod checks;
mod entries;
mod epochs;
mod games;
mod guests;
mod hex;
mod invalid;
mod matches;
mod matchmaking;
mod owners;
mod people;
mod presence;
mod scripted;
mod steps;
mod witnesses;

use bans::{entries_of_level_6, state_with_bans};
use checks::{entries_with_checks, state_with_held_ticket};
use entries::{entries, entries_of_level_4, entries_of_level_10};
use hex::{hex, unhex};
use matchmaking::{entries_of_level_5, state_with_matchmaking};
use presence::{entries_of_level_8, state_with_absent_spectator};
use scripted::{entries_of_level_7, state_with_checkpoint};

#[test]
fn command_encodings_match_golden_files() {
    let mut mint = Mint::new(testdata());
    for (file, entries) in files() {
        let mut file = mint.new_goldenfile(file).unwrap();
        for (name, entry) in entries {
            writeln!(file, "{name} {}", hex(&encode_entry(&entry).unwrap())).unwrap();
        }
    }
}

#[test]
fn released_commands_decode_to_equal_values() {
    for (file, entries) in files() {
        let stored = std::fs::read_to_string(testdata().join(file)).unwrap();
        assert_eq!(stored.lines().count(), entries.len());
        for (line, (name, entry)) in stored.lines().zip(entries) {
            let (stored_name, bytes) = line.split_once(' ').unwrap();
            assert_eq!(stored_name, name);
            assert_eq!(decode_entry(&unhex(bytes)).unwrap(), entry, "{name}");
        }
    }
}

/// Each later feature level has its own file, so that older files never change.
fn files() -> [(&'static str, Vec<(&'static str, Entry)>); 22] {
    [
        ("entries-1.txt", entries()),
        ("entries-1-level-4.txt", entries_of_level_4()),
        ("entries-1-level-5.txt", entries_of_level_5()),
        ("entries-1-level-6.txt", entries_of_level_6()),
        ("entries-1-level-7.txt", entries_of_level_7()),
        ("entries-1-level-7-checks.txt", entries_with_checks()),
        ("entries-1-level-8.txt", entries_of_level_8()),
        ("entries-1-level-10.txt", entries_of_level_10()),
        ("entries-1-level-11.txt", people::entries_of_level_11()),
        ("entries-1-level-12-steps.txt", steps::entries()),
        ("entries-1-level-14.txt", owners::entries()),
        ("entries-1-level-14-epochs.txt", epochs::entries()),
        ("entries-1-level-12-assets.txt", assets::entries_with_assets()),
        ("entries-1-level-15-epochs.txt", epochs::awaiting_entries()),
        ("entries-1-level-15-guests.txt", guests::entries()),
        ("entries-1-level-16-logins.txt", guests::handover_entries()),
        ("entries-1-level-15-games.txt", games::entries()),
        ("entries-1-level-16-games.txt", games::entries_with_first()),
        ("entries-1-level-15-matches.txt", matches::entries()),
        ("entries-1-level-16-matches.txt", matches::entries_with_budgets()),
        ("entries-1-level-15-witnesses.txt", witnesses::entries()),
        ("entries-1-level-13.txt", backend::entries()),
    ]
}

#[test]
fn every_command_has_golden_entry() {
    let kinds: BTreeSet<_> = files()
        .iter()
        .flat_map(|(_, entries)| entries)
        .flat_map(|(_, entry)| &entry.proposals)
        .map(|proposal| std::mem::discriminant(&proposal.command))
        .map(|kind| format!("{kind:?}"))
        .collect();
    // Update this number when adding a command. It appears nowhere else.
    assert_eq!(kinds.len(), 105);
}

#[test]
fn snapshot_encodings_match_golden_files() {
    let mut mint = Mint::new(testdata());
    for (name, (machine, records)) in snapshots() {
        let mut file = mint.new_goldenfile(name).unwrap();
        for line in Snapshot::take(&machine, &records).encode().chunks(48) {
            writeln!(file, "{}", hex(line)).unwrap();
        }
    }
}

#[test]
fn released_snapshots_decode_to_equal_state() {
    for (name, (machine, records)) in snapshots() {
        let stored = std::fs::read_to_string(testdata().join(name)).unwrap();
        let bytes: Vec<u8> = stored.lines().flat_map(unhex).collect();
        let (restored, restored_records) = Snapshot::decode(&bytes).unwrap().restore();
        assert_eq!(restored, machine);
        assert_eq!(restored_records, records.all().collect::<Vec<_>>());
    }
}

/// Returns a state for each snapshot version, and states with records added by later feature levels.
fn snapshots() -> [(&'static str, (Machine, MemoryRecords)); 21] {
    [
        ("snapshot-1.txt", populated_state()),
        ("snapshot-2.txt", state_with_two_sockets()),
        ("snapshot-3.txt", state_with_matchmaking()),
        ("snapshot-1-level-4.txt", state_with_scripted_pack()),
        ("snapshot-1-level-6.txt", state_with_bans()),
        ("snapshot-3-level-7.txt", state_with_checkpoint()),
        ("snapshot-4.txt", state_with_held_ticket()),
        ("snapshot-5.txt", state_with_absent_spectator()),
        ("snapshot-1-level-10.txt", state_with_stored_logins()),
        ("snapshot-6.txt", people::state_with_idle_game()),
        ("snapshot-level-12-steps.txt", steps::state()),
        ("snapshot-1-level-12-assets.txt", assets::state_with_assets()),
        ("snapshot-level-14-epochs.txt", epochs::state()),
        ("snapshot-level-13.txt", backend::state()),
        ("snapshot-level-15-epochs.txt", epochs::awaiting_state()),
        ("snapshot-level-15-guests.txt", guests::state()),
        ("snapshot-level-15-games.txt", games::state()),
        ("snapshot-level-15-matches.txt", matches::state()),
        ("snapshot-level-16-matches.txt", matches::state_with_budgets()),
        ("snapshot-level-15-witnesses.txt", witnesses::state()),
        ("snapshot-level-14.txt", owners::state()),
    ]
}

/// Returns a state whose records have a refreshed login and a revocation.
fn state_with_stored_logins() -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let (player, remaining_ms) = (player("ann"), 50_000);
    let lifetimes = TokenLifetimes { access_ms: 20_000, refresh_ms: remaining_ms };
    let [token, other] = ["a", "b"].map(|letter| letter.repeat(21).parse().unwrap());
    let commands: [Command; 5] = [
        NodeUp { packs: Vec::new(), level: 10, grace_ms: 0 }.into(),
        RaiseLevel { level: 10 }.into(),
        CreatePlayer { player, name: "ann".into() }.into(),
        RefreshTokens::new((player, token), remaining_ms, lifetimes, 1).into(),
        RevokeToken { token: other, remaining_ms }.into(),
    ];
    let proposals =
        (1..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    machine.apply_entry(&mut records, 1, &Entry { floors: Vec::new(), proposals });
    assert_eq!(machine.token_counts(&records), (1, 1));
    (machine, records)
}

/// Returns a state with a scripted pack, an incomplete pack, and a battle whose rules failed.
fn state_with_scripted_pack() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 4, grace_ms: 0 };
    scripted_state_with([up.into(), RaiseLevel { level: 4 }.into()], |room| {
        vec![FailBattle { room, after: 0, why: "x is undefined".into() }.into()]
    })
}

/// Returns a state with two packs and a battle, applying `first` before and `last` after.
fn scripted_state_with(
    first: [Command; 2],
    last: impl FnOnce(RoomId) -> Vec<Command>,
) -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let mut sequence = 0;
    let mut apply = |command: Command| {
        sequence += 1;
        let proposals = vec![proposal(sequence, None, command)];
        let entry = Entry { floors: Vec::new(), proposals };
        let applied = machine.apply_entry(&mut records, sequence, &entry).remove(0);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied
    };
    for command in first {
        apply(command);
    }
    apply(SetReports { enabled: true }.into());
    apply(store_pack(5, 0, 2).into());
    apply(store_pack(5, 1, 2).into());
    apply(store_pack(6, 0, 2).into());
    apply(ActivatePack { pack: scripted_pack(5) }.into());
    let mut room = None;
    for name in ["ann", "bob"] {
        apply(CreatePlayer { player: player(name), name: name.into() }.into());
        let (session, socket) = (session(name, "1"), format!("{name}-1").parse().unwrap());
        let (client_chose_id, authenticated) = (true, false);
        let address = "192.0.2.7".into();
        apply(
            OpenSession {
                session,
                socket,
                address,
                client_chose_id,
                authenticated,
                token_expires: Default::default(),
                replaces: Default::default(),
            }
            .into(),
        );
    }
    for name in ["ann", "bob"] {
        let (session, socket) = (session(name, "1"), format!("{name}-1").parse().unwrap());
        let clocks = Clocks::live(30, 900, 20_000);
        let joined = apply(JoinQueue { session, socket, team: "[1]".into(), clocks }.into());
        room = joined.effects.iter().find_map(|effect| match effect {
            Effect::RoomOpened { room, .. } => Some(*room),
            _ => None,
        });
    }
    for command in last(room.unwrap()) {
        apply(command);
    }
    (machine, records)
}

/// Returns a state with a session that has two sockets, which requires feature level 3.
fn state_with_two_sockets() -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let open = |socket: &str| -> Command {
        let (session, socket) = (session("ann", "1"), socket.parse().unwrap());
        let address = "192.0.2.7".into();
        OpenSession {
            session,
            socket,
            address,
            client_chose_id: true,
            authenticated: false,
            token_expires: Default::default(),
            replaces: Default::default(),
        }
        .into()
    };
    let commands: [Command; 5] = [
        NodeUp { packs: Vec::new(), level: 3, grace_ms: 0 }.into(),
        RaiseLevel { level: 3 }.into(),
        CreatePlayer { player: player("ann"), name: "ann".into() }.into(),
        open("older"),
        open("newer"),
    ];
    let proposals =
        (1..).zip(commands).map(|(number, command)| proposal(number, None, command)).collect();
    machine.apply_entry(&mut records, 1, &Entry { floors: Vec::new(), proposals });
    (machine, records)
}

#[test]
fn player_encoding_matches_golden_file_and_round_trips() {
    let guest = Player {
        id: player("ann"),
        name: "Ann Ø".into(),
        created: WallTime(1_750_406_400_000),
        last_login: WallTime(1_750_406_400_001),
        email: None,
        email_bound: None,
    };
    let email = Some("bob@example.com".into());
    let registered =
        Player { id: player("bob"), email, email_bound: Some(WallTime(7)), ..guest.clone() };
    let mut mint = Mint::new(testdata());
    let mut file = mint.new_goldenfile("players-1.txt").unwrap();
    for player in [&guest, &registered] {
        writeln!(file, "{}", hex(&player.encode())).unwrap();
    }
    let stored = std::fs::read_to_string(testdata().join("players-1.txt")).unwrap_or_default();
    for (line, player) in stored.lines().zip([guest, registered]) {
        assert_eq!(Player::decode(&unhex(line)), Ok(player));
    }
    assert_eq!(Player::decode(&[9]), Err(CodecError::UnknownVersion(9)));
}

const LIFETIMES: TokenLifetimes =
    TokenLifetimes { access_ms: 15_552_000_000, refresh_ms: 31_536_000_000 };

/// Returns a state with data in every part.
fn populated_state() -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let mut sequence = 0;
    let mut apply = |node: u64, key: Option<&str>, command: Command| {
        sequence += 1;
        let client_key = key.map(|key| ScopedKey {
            scope: KeyScope::Player(player("cat")),
            key: key.parse().unwrap(),
        });
        let mut proposal = proposal(sequence, client_key, command);
        proposal.request.node = NodeId(node);
        let entry = Entry { floors: Vec::new(), proposals: vec![proposal] };
        let applied = machine.apply_entry(&mut records, sequence, &entry).remove(0);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied
    };
    for node in 1..=2 {
        apply(node, None, NodeUp { packs: vec![pack()], level: 1, grace_ms: 0 }.into());
    }
    apply(1, None, ActivatePack { pack: pack() }.into());
    apply(1, None, SetAccountsLocation { location: AccountsLocation::Cluster }.into());
    apply(1, None, SetReports { enabled: true }.into());
    let names = ["ann", "bob", "cat", "dan", "eve"];
    for (name, node) in names.into_iter().zip([1, 1, 2, 2, 2]) {
        apply(1, None, CreatePlayer { player: player(name), name: name.into() }.into());
        let open = OpenSession {
            session: session(name, "1"),
            socket: format!("{name}-1").parse().unwrap(),
            address: "192.0.2.7".into(),
            client_chose_id: true,
            authenticated: false,
            token_expires: Default::default(),
            replaces: Default::default(),
        };
        apply(node, None, open.into());
    }
    let join = |name: &str| -> Command {
        let socket = format!("{name}-1").parse().unwrap();
        let clocks = Clocks::live(30, 900, 20_000);
        JoinQueue { session: session(name, "1"), socket, team: "[1]".into(), clocks }.into()
    };
    let mut rooms = Vec::new();
    for name in names {
        for effect in apply(1, None, join(name)).effects {
            if let Effect::RoomOpened { room, .. } = effect {
                rooms.push(room);
            }
        }
    }
    let second = rooms[1];
    let close = CloseSession {
        session: session("bob", "1"),
        socket: "bob-1".parse().unwrap(),
        grace_ms: 60_000,
        was_isolated: Added::default(),
        lag_ms: Added::default(),
    };
    apply(1, None, close.into());
    let input = AppendInput {
        session: session("cat", "1"),
        room: second,
        input: Input::Select(Seat::A, "{}".into()),
        reading: Added::default(),
    };
    apply(2, Some("retry-1"), input.into());
    let outcome = Outcome::new(2, None, EndReason::AllPetFainted);
    let end = EndBattle { room: second, after: 1, outcome, digest: Digest([8; 32]) };
    apply(2, None, end.into());
    apply(2, None, StoreReport { room: second, rendered: blob(b"messages") }.into());
    for name in ["fay", "gus"] {
        let guest = CreatePlayer { player: player(name), name: name.into() };
        let reply = apply(1, None, CreateGuestWithTokens { guest, lifetimes: LIFETIMES }.into());
        let Ok(Reply::Issued(Issued { player, pair })) = reply.outcome else { panic!("{reply}") };
        let (player, token, lifetimes) = (player.id, pair.refresh, LIFETIMES);
        apply(1, None, RefreshTokens::new((player, token), 7, lifetimes, 1).into());
        if name == "gus" {
            apply(1, None, RevokeToken { token: pair.access, remaining_ms: 7 }.into());
        }
    }
    apply(1, None, create_code("ann@x.co", Purpose::Bind, "fay").into());
    let (player, hash, lifetimes) = (player("fay"), HASH, LIFETIMES);
    apply(
        1,
        None,
        BindEmail { player, authenticated: false, email: email(), hash, lifetimes }.into(),
    );
    apply(1, None, create_code("ann@x.co", Purpose::Recover, "fay").into());
    let gone = NodeGone { node: NodeId(2), incarnation: Incarnation(1), grace_ms: 0 };
    apply(1, None, gone.into());
    (machine, records)
}

/// Returns an account as loaded from an external database.
fn registered() -> Player {
    Player {
        id: player("ann"),
        name: "Änn".into(),
        created: WallTime(1_750_406_400_000),
        last_login: WallTime(1_750_406_400_001),
        email: Some("ann@x.co".into()),
        email_bound: Some(WallTime(7)),
    }
}

fn blob(bytes: &[u8]) -> Rendered {
    Rendered::Messages(Blob(bytes.into()))
}

const HASH: CodeHash = CodeHash([12; 32]);

fn email() -> Email {
    "ann@x.co".parse().unwrap()
}

fn create_code(email: &str, purpose: Purpose, player_name: &str) -> CreateCode {
    CreateCode {
        email: email.parse().unwrap(),
        purpose,
        player: Some(player(player_name)),
        source: "192.0.2.7".into(),
        hash: HASH,
        limits: CodeLimits { per_address: 5, per_source: 20 },
    }
}

fn proposal(sequence: u64, client_key: Option<ScopedKey>, command: Command) -> Proposal {
    Proposal {
        request: RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence },
        client_key,
        at: LogTime(1_000 * sequence),
        wall: WallTime(1_700_000_000_000 + sequence),
        seed: [11; 16],
        command,
    }
}

fn player(name: &str) -> PlayerId {
    format!("{name:_<21}").parse().unwrap()
}

fn session(player_name: &str, id: &str) -> SessionKey {
    SessionKey { player: player(player_name), session: id.parse().unwrap() }
}

fn scripted_pack(digest: u8) -> PackRef {
    PackRef { engine: "js/1".into(), digest: Digest([digest; 32]) }
}

fn store_pack(digest: u8, part: u16, parts: u16) -> StorePack {
    StorePack { pack: scripted_pack(digest), part, parts, bytes: Blob(b"rules"[..].into()) }
}

fn pack() -> PackRef {
    PackRef { engine: "builtin/1".into(), digest: Digest([5; 32]) }
}

fn testdata() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("testdata")
}
