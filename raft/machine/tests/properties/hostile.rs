//! Commands that a correct node never proposes: other players' sessions, invalid values and oversized data.

use serverv2_machine::limits::{
    ADDRESS_LEN_MAX, ANIMATION_TEXT_MAX, NAME_CHARS_MAX, PACK_ENGINE_LEN_MAX, PACK_PART_BYTES_MAX,
    PACKS_PER_NODE_MAX, RATINGS_SYNCED_MAX, SELECTION_BYTES_MAX, TEAM_BYTES_MAX,
};
use serverv2_machine::{
    AbandonBattle, AbortBattle, AccountsLocation, ActivatePack, AppendInput, AppendStep, Blob,
    BlockPlayer, Clocks, CloseSession, Command, ConfirmStep, CreatePlayer, Digest, DrainNode,
    EndBattle, EndReason, FailBattle, Fingerprint, ForgetNode, GlickoState, Incarnation, Input,
    JoinQueue, JoinRuleSetQueue, LeaveReason, MarkRatingsStored, NanoId, NodeGone, NodeId, NodeUp,
    OpenExternalSession, OpenSession, Outcome, PackRef, Pairing, PauseClocks, PlayerId,
    QueueConfig, RaiseLevel, Rating, RatingSystem, RatingWindow, RenamePlayer, RoomId,
    SaveCheckpoint, Seat, SessionKey, SetAccountsLocation, SetEngines, SocketId, StartPrivateRoom,
    StateDigest, StorePack, TickBattle, WallTime,
};

/// Builds one such command for this session, socket and room.
pub(crate) fn command(
    selector: u8,
    session: SessionKey,
    socket: SocketId,
    room: RoomId,
) -> Command {
    let by = if selector.is_multiple_of(2) { Seat::A } else { Seat::B };
    let input = |input| AppendInput { session: session.clone(), room, input }.into();
    let unknown_player: PlayerId = "nobody_______________".parse().unwrap();
    let clocks = Clocks::correspondence(0, u32::MAX);
    let join = |length: usize| {
        let (session, socket) = (session.clone(), socket.clone());
        JoinQueue { session, socket, team: text(length), clocks }
    };
    match selector % 40 {
        0 => input(Input::Select(by, "x".repeat(SELECTION_BYTES_MAX + 1).as_str().into())),
        1 => input(Input::Select(by, "x".repeat(SELECTION_BYTES_MAX).as_str().into())),
        2 => input(animation(by, ANIMATION_TEXT_MAX + 1)),
        3 => input(animation(by, ANIMATION_TEXT_MAX)),
        4 => input(Input::EndAnimation { by, id: NanoId::from_entropy(&[selector; 32]) }),
        5 => input(Input::Leave(by, LeaveReason::GraceExpired)),
        6 => input(Input::Leave(Seat::ALL[1 - by.index()], LeaveReason::Disconnected)),
        7 => join(TEAM_BYTES_MAX + 1).into(),
        8 => join(TEAM_BYTES_MAX).into(),
        9 => open(session, socket, ADDRESS_LEN_MAX + 1).into(),
        10 => open(SessionKey { player: unknown_player, ..session }, socket, 1).into(),
        11 => CloseSession { session, socket, grace_ms: u64::MAX }.into(),
        12 => AbandonBattle { session, socket }.into(),
        13 => RenamePlayer { player: session.player, name: text(NAME_CHARS_MAX + 1) }.into(),
        14 => RenamePlayer { player: session.player, name: "".into() }.into(),
        15 => RenamePlayer { player: unknown_player, name: "x".into() }.into(),
        16 => CreatePlayer { player: session.player, name: text(NAME_CHARS_MAX + 1) }.into(),
        17 => ActivatePack { pack: pack(1) }.into(),
        // Some of these feature levels are valid.
        18 => RaiseLevel { level: u32::from(selector / 40 % 6) }.into(),
        19 => NodeUp { packs: packs(selector), level: u32::from(selector % 2), grace_ms: u64::MAX }
            .into(),
        20 => {
            let (node, incarnation) =
                (NodeId(u64::from(selector % 5)), Incarnation(u64::from(selector)));
            NodeGone { node, incarnation, grace_ms: u64::MAX }.into()
        }
        21 => TickBattle { room, after: u32::MAX }.into(),
        22 => AbortBattle { room, after: u32::MAX }.into(),
        // These test clusters store their players in the records.
        23 => {
            let open = open(SessionKey { player: unknown_player, ..session }, socket, 1);
            OpenExternalSession { open, name: "x".into() }.into()
        }
        24 => SetAccountsLocation { location: AccountsLocation::Database([selector; 16]) }.into(),
        25 => {
            let (node, incarnation) =
                (NodeId(u64::from(selector % 5)), Incarnation(u64::from(selector)));
            DrainNode { node, incarnation }.into()
        }
        26 => {
            let digest = Digest([selector; 32]);
            StateDigest {
                room,
                number: u32::from(selector),
                digest,
                rebuilt: selector.is_multiple_of(2),
            }
            .into()
        }
        27 if selector >= 128 => {
            let count = [0, 1, PACKS_PER_NODE_MAX + 1][usize::from(selector % 3)];
            SetEngines { engines: vec![PackRef::for_nodejs("node-24/1", "v24.1.0"); count] }.into()
        }
        27 => ForgetNode { node: NodeId(u64::from(selector % 5)) }.into(),
        28 => {
            let bytes = if selector < 40 { PACK_PART_BYTES_MAX + 1 } else { usize::from(selector) };
            let bytes = Blob(vec![selector; bytes].into());
            let part = u16::from(selector / 32);
            StorePack { pack: pack(PACK_ENGINE_LEN_MAX + 1), part, parts: 0, bytes }.into()
        }
        29 => FailBattle { room, after: u32::MAX, why: text(usize::from(selector)) }.into(),
        30 => {
            let outcome = Outcome::new(2, None, EndReason::Rules);
            EndBattle { room, after: u32::MAX, outcome, digest: Digest([9; 32]) }.into()
        }
        31 => JoinRuleSetQueue {
            join: join(2),
            queue: extreme_queue_config(),
            known: Some(extreme_rating()),
        }
        .into(),
        32 => JoinRuleSetQueue {
            join: join(TEAM_BYTES_MAX + 1),
            queue: extreme_queue_config(),
            known: None,
        }
        .into(),
        33 => BlockPlayer { by: session.player, target: session.player, blocked: true }.into(),
        34 => BlockPlayer { by: unknown_player, target: session.player, blocked: true }.into(),
        35 => {
            let stored = (session.player, extreme_queue_config().rule_set, u32::MAX);
            let stored = vec![stored; RATINGS_SYNCED_MAX + usize::from(selector / 40 % 2)];
            let found = vec![(session.player, extreme_queue_config().rule_set, extreme_rating())];
            MarkRatingsStored { stored, found }.into()
        }
        36 => {
            let rule_set = extreme_queue_config().rule_set;
            StartPrivateRoom { session, team: None, rule_set, clocks, terms: Default::default() }
                .into()
        }
        37 => PauseClocks { room, seat: by, ms: u32::MAX }.into(),
        38 => SaveCheckpoint { room, after: u32::MAX, bytes: Blob([selector].into()) }.into(),
        39 if selector / 40 % 3 == 1 => {
            let fingerprint =
                Fingerprint { events: Some(selector.into()), views: Default::default() };
            ConfirmStep { room, number: u32::from(selector / 80), fingerprint }.into()
        }
        39 if selector / 40 % 3 == 2 => {
            let (input, result) = (Input::Select(by, "x".into()), Blob([selector].into()));
            AppendStep { session: Some(session), room, after: u32::MAX, input, result }.into()
        }
        _ => {
            let outcome = Outcome::new(2, Some(by), EndReason::AllPetFainted);
            EndBattle { room, after: u32::MAX, outcome, digest: Digest([9; 32]) }.into()
        }
    }
}

/// Returns a queue configuration with nonsensical values.
fn extreme_queue_config() -> QueueConfig {
    let max = u32::MAX;
    let window = RatingWindow { initial: max, per_second: max, max: 0, timeout_s: max };
    let (pairing, rating) = (Pairing::ByRating(window), Some(RatingSystem::Glicko2));
    QueueConfig {
        rule_set: "strange".parse().unwrap(),
        pairing,
        rating,
        battles_at_once: max,
        seating: Default::default(),
    }
}

fn extreme_rating() -> Rating {
    let max = u32::MAX;
    let spread = Some(GlickoState { exact: max, deviation: 0, volatility: 0 });
    Rating { value: max, highest: 0, wins: max, losses: max, spread, ..Rating::new(WallTime(0)) }
}

fn text(length: usize) -> std::sync::Arc<str> {
    "x".repeat(length).into()
}

fn animation(by: Seat, length: usize) -> Input {
    Input::StartAnimation {
        by,
        source: text(length),
        expected_ms: u32::MAX,
        owner: Seat::ALL[1 - by.index()],
    }
}

/// The address consists of two-byte characters, to check that truncation does not split one.
fn open(session: SessionKey, socket: SocketId, length: usize) -> OpenSession {
    let address = format!("x{}", "\u{e9}".repeat(length)).into();
    OpenSession { session, socket, address, client_chose_id: true, authenticated: true }
}

fn packs(selector: u8) -> Vec<PackRef> {
    match selector % 3 {
        0 => Vec::new(),
        1 => vec![pack(PACK_ENGINE_LEN_MAX + 1)],
        _ => vec![pack(1); PACKS_PER_NODE_MAX + 1],
    }
}

fn pack(length: usize) -> PackRef {
    PackRef { engine: text(length), digest: Digest([8; 32]) }
}
