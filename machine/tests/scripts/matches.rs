//! Parses `match ACTION ID …`, and shows the matches. All are of the game `go`. Limits too large for a script are tested here.
//!
//! `SEAT` is a number, and `as=NAME` sends the credentials of the player who has joined under that name. `kind=lobby`
//! or `kind=open` is the kind of a new match, `from=NUMBER` adds a budget with that payer, and `deal=SIZE` a new state.

use std::fmt::Write as _;
use std::sync::Arc;

use goldenscript::ArgumentConsumer;
use serverv2_machine::limits::{
    MATCH_ID_BYTES_MAX, MATCH_MOVES_MAX, MATCH_SEAT_TEXTS_BYTES_MAX, MATCH_SEATS_MAX,
    MATCH_TEXT_BYTES_MAX, MATCH_VALUE_BYTES_MAX, MATCHES_MAX,
};
use serverv2_machine::{
    Added, Blob, ChangeMatch, Command, CreateMatch, Credential, DedupFloor, Entry, GameId,
    Incarnation, LogTime, MatchBudget, MatchChange, MatchKey, MatchKind, MatchPart, MatchPosition,
    MatchRejection, MatchState, MatchTotal, MatchesView, NodeId, Payer, Proposal, Records as _,
    Rejection, RemoveMatches, Reply, RequestId, SeatProof, Subject, WebhooksView,
};

use crate::packs::pack;
use crate::world::{ScriptError, World, number, positional};

fn game() -> GameId {
    "go".parse().unwrap()
}

fn bytes(args: &mut ArgumentConsumer<'_>, key: &str) -> Result<Blob, ScriptError> {
    Ok(Blob(vec![7; args.take_key(key).map_or(Ok(1), number)?].into()))
}

fn state(args: &mut ArgumentConsumer<'_>) -> Result<MatchState, ScriptError> {
    Ok(MatchState {
        bytes: bytes(args, "state")?,
        gameover: args.take_key("gameover").map(Into::into),
    })
}

fn budget(args: &mut ArgumentConsumer<'_>) -> Result<Option<MatchBudget>, ScriptError> {
    let Some(from) = args.take_key("from") else { return Ok(None) };
    let cluster_bytes = args.take_key("cluster").map_or(Ok(4 << 20), number)?;
    let payer = Some(Payer([number(from)?; 8]));
    Ok(Some(MatchBudget { payer, address_bytes: 1 << 20, game_bytes: 2 << 20, cluster_bytes }))
}

fn create(id: &str, args: &mut ArgumentConsumer<'_>) -> Result<CreateMatch, ScriptError> {
    Ok(CreateMatch {
        game: game(),
        id: id.into(),
        serial: args.take_key("serial").map_or(Ok(1), number)?,
        pack: pack("own-go"),
        seats: args.take_key("seats").map_or(Ok(2), number)?,
        setup_data: None,
        is_unlisted: args.take_key("unlisted").is_some(),
        keep_ms: 30 * 24 * 3_600_000,
        state: state(args)?,
        kind: Added(match args.take_key("kind") {
            Some("lobby") => MatchKind::Lobby,
            Some("open") => MatchKind::Open,
            _ => MatchKind::Unknown,
        }),
        budget: Added(budget(args)?),
    })
}

fn proof(args: &mut ArgumentConsumer<'_>) -> Result<SeatProof, ScriptError> {
    Ok(SeatProof {
        seat: number(positional(args)?)?,
        credential: args.take_key("as").map(Credential::of),
    })
}

impl World {
    pub(crate) fn match_command(
        &self,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let (action, id) = (positional(args)?, positional(args)?);
        let key = MatchKey::new(&game(), id);
        let change = match action {
            "create" => return Ok(create(id, args)?.into()),
            "remove-idle" => {
                let idle_ms = number(positional(args)?)?;
                let keys = id.split('+').map(|id| MatchKey::new(&game(), id)).collect();
                return Ok(RemoveMatches { keys, idle_ms, is_expiry: true }.into());
            }
            "join" => {
                let name = positional(args)?;
                let (seat, credential) =
                    (args.next_pos().map(number).transpose()?, Credential::of(name));
                let name = name.repeat(args.take_key("repeat").map_or(Ok(1), number)?).into();
                MatchChange::Join { seat, credential, name, data: None }
            }
            "leave" => MatchChange::Leave(proof(args)?),
            "update" => {
                let [name, data] = ["name", "data"].map(|key| args.take_key(key).map(Into::into));
                MatchChange::Update { by: proof(args)?, name, data }
            }
            "again" => {
                MatchChange::PlayAgain(proof(args)?, create(positional(args)?, args)?.into())
            }
            "move" => {
                let now =
                    MatchesView::new(&self.records).get(key).ok_or("no such match")?.position();
                let moves = args.take_key("after").map_or(Ok(now.moves), number)?;
                let serial = args.take_key("serial").map_or(Ok(now.serial), number)?;
                let after = MatchPosition { serial, moves, ..now };
                MatchChange::Move {
                    by: proof(args)?,
                    after,
                    state: state(args)?,
                    log: bytes(args, "log")?,
                }
            }
            "chat" => MatchChange::Chat(proof(args)?, "\"hi\"".into()),
            "connected" => MatchChange::Connected(number(positional(args)?)?),
            "remove" => MatchChange::Remove,
            _ => return Err("no such action".into()),
        };
        let deal = args.take_key("deal").map(number).transpose()?;
        let deal =
            deal.map(|size| MatchState { bytes: Blob(vec![7; size].into()), gameover: None });
        Ok(ChangeMatch { key, change, budget: Added(budget(args)?), deal: Added(deal) }.into())
    }

    pub(crate) fn show_matches(&self, out: &mut String) -> Result<(), ScriptError> {
        let matches = MatchesView::new(&self.records);
        for (_, key) in [false, true].into_iter().flat_map(|it| matches.latest(&game(), it)) {
            let row = matches.get(key).ok_or("the index has a match that is gone")?;
            let state = matches.part(key, MatchPart::State).ok_or("no state")?.len();
            let log = matches.log(key, 0, row.position().log_bytes).len();
            write!(out, "{} moves={} state={state} log={log}", row.id, row.moves)?;
            for (seat, connected) in row.seats.iter().zip(row.connected(&self.machine)) {
                write!(out, " [{}", seat.name.as_deref().unwrap_or("free"))?;
                seat.data.iter().try_for_each(|it| write!(out, " data={it}"))?;
                connected.iter().try_for_each(|it| write!(out, " connected={it}"))?;
                out.push(']');
            }
            row.gameover.iter().try_for_each(|it| write!(out, " gameover={it}"))?;
            row.next.iter().try_for_each(|it| write!(out, " next={it}"))?;
            writeln!(out, "{}", if row.is_unlisted { " unlisted" } else { "" })?;
        }
        for (_, entry) in WebhooksView::new(&self.records).list(0, usize::MAX) {
            if let Subject::Match(it) = entry.subject {
                writeln!(out, "webhook {} end={} gameover={:?}", it.id, it.is_end, it.gameover)?;
            }
        }
        if let bytes @ 1.. = MatchTotal::Cluster.read(&self.records) {
            write!(out, "bytes={bytes} ")?;
        }
        let records = self.records.all().filter(|(key, _)| b";>?@J".contains(&key[0])).count();
        Ok(writeln!(out, "matches={} records={records}", matches.count())?)
    }
}

/// Returns a cluster with the game, and with the match `a`.
fn world_with_match() -> World {
    let mut world = World::at_latest_level();
    let script = "start\nstore-pack own-go 0/1\noffer-games \"pets:starter\" \"go:own-go\"\nmatch create a\n---\n";
    goldenscript::generate(&mut world, script).unwrap();
    world
}

/// Applies a command without the checks of a script, which would take too long here.
fn apply(
    world: &mut World,
    sequence: u64,
    command: impl Into<Command>,
) -> Result<Reply, Rejection> {
    let (node, incarnation, command) = (NodeId(1), Incarnation(1), command.into());
    let (request, at) = (RequestId { node, incarnation, sequence: 100 + sequence }, LogTime(0));
    let proposal =
        Proposal { request, client_key: None, at, wall: world.wall(), seed: [0; 16], command };
    let floors = vec![DedupFloor { node, incarnation, lowest_open: request.sequence }];
    let entry = Entry { floors, proposals: vec![proposal] };
    world.machine.apply_entry(&mut world.records, request.sequence, &entry).remove(0).outcome
}

fn small_state() -> MatchState {
    MatchState { bytes: Blob([1][..].into()), gameover: None }
}

#[test]
fn log_is_complete_up_to_the_limit_on_moves() {
    let (mut world, key, mut log) = (world_with_match(), MatchKey::new(&game(), "a"), Vec::new());
    for moves in 0..=MATCH_MOVES_MAX {
        let line = format!("move {moves}\n").into_bytes();
        let after = MatchPosition { serial: 1, moves, log_bytes: log.len().try_into().unwrap() };
        let (by, state) = (SeatProof { seat: 0, credential: None }, small_state());
        let change = MatchChange::Move { by, after, state, log: Blob(line[..].into()) };
        match apply(&mut world, moves.into(), ChangeMatch::new(key, change)) {
            Ok(_) => log.extend(line),
            Err(error) => {
                assert_eq!((moves, error), (MATCH_MOVES_MAX, MatchRejection::LogFull.into()));
            }
        }
    }
    let matches = MatchesView::new(&world.records);
    let end = matches.get(key).unwrap().position();
    assert_eq!(end.moves, MATCH_MOVES_MAX);
    for from in [0, 4_095, 4_096, 100_001, end.log_bytes] {
        assert!(matches.log(key, from, end.log_bytes) == log[from as usize..], "from {from}");
    }
    assert_eq!(matches.log(key, 7, 14), b"move 1\n");
}

#[test]
fn leaving_and_expiry_are_counted_for_the_next_scrub() {
    let mut world = world_with_match();
    for (commands, deletions) in [
        ("match join a ann\nmatch join a bob\nmatch leave a 0 as=bob", 0),
        ("match leave a 0 as=ann", 1),
        ("wait 2592000000\ntick", 2),
    ] {
        goldenscript::generate(&mut world, &format!("{commands}\n---\n")).unwrap();
        assert_eq!(MatchesView::new(&world.records).deletions(), deletions, "{commands}");
    }
}

#[test]
fn seats_of_the_largest_match_share_a_limit_on_their_texts() {
    let mut world = world_with_match();
    let mut script = format!("match create b seats={MATCH_SEATS_MAX}\n");
    let fitting = MATCH_SEAT_TEXTS_BYTES_MAX / MATCH_TEXT_BYTES_MAX;
    for seat in (0..MATCH_SEATS_MAX).rev().take(fitting + 1) {
        writeln!(script, "match join b p{seat:03} {seat} repeat={}", MATCH_TEXT_BYTES_MAX / 4)
            .unwrap();
    }
    writeln!(script, "match connected b {}\n---", 1_u128 << (MATCH_SEATS_MAX - 1)).unwrap();
    goldenscript::generate(&mut world, &script).unwrap();
    let row = MatchesView::new(&world.records).get(MatchKey::new(&game(), "b")).unwrap();
    assert_eq!(row.seats.iter().filter(|it| it.name.is_some()).count(), fitting);
    assert!(row.connected(&world.machine).ends_with(&[None, Some(true)]));
}

#[test]
fn matches_and_their_texts_are_limited() {
    let (mut world, key) = (world_with_match(), MatchKey::new(&game(), "a"));
    let create = |id: Arc<str>, setup_data| CreateMatch {
        game: game(),
        id,
        serial: 1,
        pack: pack("own-go"),
        seats: 2,
        setup_data,
        is_unlisted: false,
        keep_ms: 1,
        state: small_state(),
        kind: Added::default(),
        budget: Added(None),
    };
    let by = SeatProof { seat: 0, credential: None };
    let update = |name, data| ChangeMatch::new(key, MatchChange::Update { by, name, data });
    let mut sequence = 0..;
    for (excess, expected) in [(1, Some(MatchRejection::TooLarge.into())), (0, None)] {
        let text = |limit: usize| Arc::<str>::from("7".repeat(limit + excess));
        let commands: [Command; 5] = [
            create(text(MATCH_ID_BYTES_MAX), None).into(),
            create("b".into(), Some(text(MATCH_VALUE_BYTES_MAX))).into(),
            update(Some(text(MATCH_TEXT_BYTES_MAX)), None).into(),
            update(None, Some(text(MATCH_TEXT_BYTES_MAX))).into(),
            ChangeMatch::new(key, MatchChange::Chat(by, text(MATCH_TEXT_BYTES_MAX))).into(),
        ];
        for (command, sequence) in commands.into_iter().zip(&mut sequence) {
            assert_eq!(apply(&mut world, sequence, command).err(), expected, "{sequence}");
        }
    }
    let setup_data =
        MatchesView::new(&world.records).part(MatchKey::new(&game(), "b"), MatchPart::SetupData);
    assert_eq!(setup_data, Some(vec![b'7'; MATCH_VALUE_BYTES_MAX]));

    // The counter of matches.
    world.records.set(vec![b'c', 37], Some((MATCHES_MAX - 1).to_be_bytes().into()));
    assert!(apply(&mut world, 20, create("c".into(), None)).is_ok());
    let refused = apply(&mut world, 21, create("d".into(), None));
    assert_eq!(refused, Err(MatchRejection::MatchesFull.into()));
}
