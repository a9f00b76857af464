//! Fixtures for feature level 13.

use serverv2_machine::{
    AddTime, Added, AdvanceRestore, AssignedSeat, Assignment, ChangeWebhooks, Clocks, Command,
    DeclineRematch, Digest, Effect, EndLogins, EndReason, Entry, FinalResult, JoinChecked,
    JoinQueue, LinkPlayer, LogTime, Machine, MemoryRecords, News, NodeUp, Outcome, PackRef,
    PostTicket, QueueConfig, RaiseLevel, RecordRoundTrip, RecordTurn, RestoreStep, RoomId,
    RuleSetChoice, Seat, SeatRange, Seating, SessionKey, SetEngines, SetHoliday, SetWebhooks,
    Sides, StartBattle, Terms, Turn, WantedOpponent, WebhookChange,
};

use crate::{player, proposal, scripted_pack, scripted_state_with};

fn start() -> Command {
    let seat = |name: &str| AssignedSeat {
        player: player(name),
        name: name.into(),
        team: "null".into(),
        known: None,
    };
    let (key, request) = (Some(Digest([1; 32])), Digest([2; 32]));
    let start = StartBattle {
        seats: ["bob", "ann"].map(seat).into(),
        pack: scripted_pack(5),
        queue: QueueConfig::casual(),
        clocks: Clocks::correspondence(259_200, 0),
        ready_ms: 90_000,
        assignment: Assignment { key, request, reference: Some("cüp/1".into()), is_listed: false },
        options: Default::default(),
    };
    start.into()
}

fn commands(room: RoomId) -> [(&'static str, Command); 7] {
    let deadline = Some(LogTime(259_200_000));
    let (deadlines, warning_ms) = (Added([deadline, None].into()), Added(3_600_000));
    let turn = Turn {
        is_hidden: Added(false),
        after: 2,
        prompts: [Some(1), None].into(),
        deadline,
        deadlines,
        warning_ms,
        left: Default::default(),
    };
    let news = Added(vec![News { input: 2, seat: Seat::B, name: "draw offer".into() }]);
    let change = |change| ChangeWebhooks { change }.into();
    [
        ("record-turn", RecordTurn { room, turn, news }.into()),
        ("add-time", AddTime { room, players: vec![player("ann")], ms: 60_000 }.into()),
        ("set-holiday", SetHoliday { player: player("bob"), ms: 86_400_000 }.into()),
        ("has-receiver", change(WebhookChange::HasReceiver(true))),
        ("give-up", change(WebhookChange::GiveUp(vec![(1, "the response was 410".into())]))),
        ("gone", change(WebhookChange::Gone(Some(Digest([3; 32]))))),
        ("end-logins", EndLogins { player: player("ann"), grace_ms: 60_000 }.into()),
    ]
}

fn join(rematch_of: Option<RoomId>) -> JoinChecked {
    let session = SessionKey { player: player("ann"), session: "tab".parse().unwrap() };
    let (socket, clocks) = ("k".parse().unwrap(), Clocks::live(30, 900, 1_000));
    JoinChecked {
        join: JoinQueue { session, socket, team: "null".into(), clocks },
        queue: QueueConfig::casual(),
        known: None,
        pack: scripted_pack(5),
        choice: RuleSetChoice::Default,
        rematch_of: Added(rematch_of),
    }
}

fn invite_four() -> Command {
    let (seats, mut request) = (SeatRange::new(4, 4).unwrap(), join(None));
    let sides = Sides(vec![vec![Seat::A, Seat::C], vec![Seat::B, Seat::D]]);
    *request.queue.seating = Seating { range: seats, fill_after_s: 20, sides };
    let terms = Added(Terms::new(seats, Some(r#"{"rounds":3}"#.into())));
    PostTicket { request, opponent: WantedOpponent::Invited, terms }.into()
}

/// Returns an entry for every command, and for each kind of step.
pub(crate) fn entries() -> Vec<(&'static str, Entry)> {
    let room = "room-________________".parse().unwrap();
    let restore = |step| AdvanceRestore { step }.into();
    let result = FinalResult {
        room,
        outcome: Some(Outcome::lost_by(3, Seat::B, EndReason::Rules)),
        reason: "mate".into(),
    };
    let link = LinkPlayer { player: player("ann"), external_id: "üser-7".into() };
    let others: [(&str, Command); 13] = [
        ("start-battle", start()),
        ("record-round-trip", RecordRoundTrip { room, seat: Seat::B, ms: 300 }.into()),
        ("resend", ChangeWebhooks { change: WebhookChange::Resend(1, 9) }.into()),
        ("discard", ChangeWebhooks { change: WebhookChange::Discard(1, 9) }.into()),
        ("restore-ratings", restore(RestoreStep::Ratings(Vec::new()))),
        ("restore-results", restore(RestoreStep::Results(vec![result]))),
        ("restore-links", restore(RestoreStep::Links(vec![link]))),
        ("restore-reconciled", restore(RestoreStep::Reconciled)),
        ("restore-turns", restore(RestoreStep::AnnounceTurns)),
        ("offer-rematch", join(Some(room)).into()),
        ("decline-rematch", DeclineRematch { player: player("ann"), of: room }.into()),
        ("invite-four", invite_four()),
        (
            "set-engines",
            SetEngines { engines: vec![PackRef::for_nodejs("node-24/1", "v24.1.0")] }.into(),
        ),
    ];
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1300..).zip(commands(room).into_iter().chain(others)).map(to_named_entry).collect()
}

/// Returns a restored state with a battle that a backend has started, its changed clocks, and a failed webhook.
pub(crate) fn state() -> (Machine, MemoryRecords) {
    let up = NodeUp { packs: Vec::new(), level: 13, grace_ms: 0 };
    let first = [up.into(), RaiseLevel { level: 13 }.into()];
    let (mut machine, mut records) =
        scripted_state_with(first, |_| vec![SetWebhooks { enabled: true }.into()]);
    let mut apply = |sequence: u64, command: Command| {
        let entry =
            Entry { floors: Vec::new(), proposals: vec![proposal(sequence, None, command)] };
        let applied = machine.apply_entry(&mut records, sequence, &entry).remove(0);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied.effects.iter().find_map(|effect| match effect {
            Effect::RoomOpened { room, .. } => Some(*room),
            _ => None,
        })
    };
    let room = apply(20, start()).unwrap();
    for (sequence, (_, command)) in (21..).zip(commands(room)) {
        apply(sequence, command);
    }
    assert!(machine.mark_restored());
    (machine, records)
}
