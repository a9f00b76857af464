//! Fixtures for feature level 11.

use serverv2_machine::{
    ActivatePack, Added, Clocks, Command, CorrespondenceView, CreatePlayer, Effect, Entry,
    JoinChecked, JoinQueue, LeaveCorrespondence, LinkPlayer, LogInLinked, LogTime, Machine,
    MemoryRecords, NodeUp, OpenCorrespondence, OpenPersistentRoom, OpenPrivateRoom, OpenSession,
    PostTicket, QueueConfig, RaiseLevel, RecordTurn, RemoveWebhooks, RoomId, RuleSetChoice,
    SetWebhooks, Tick, Turn, WantedOpponent,
};

use crate::matchmaking::config;
use crate::{LIFETIMES, pack, player, proposal, registered, session};

fn turn() -> Turn {
    Turn {
        after: 2,
        prompts: [Some(1), None].into(),
        deadline: Some(LogTime(259_200_000)),
        ..Turn::default()
    }
}

pub(crate) fn entries_of_level_11() -> Vec<(&'static str, Entry)> {
    let open = OpenPrivateRoom { session: session("ann", "1"), config: config("casual") };
    let room: RoomId = "room-________________".parse().unwrap();
    let commands: [(&str, Command); 11] = [
        ("open-invitation", OpenPersistentRoom { open, wait_ms: 86_400_000 }.into()),
        ("post-ticket", post("ann", WantedOpponent::Anyone)),
        ("post-invitation", post("ann", WantedOpponent::Invited)),
        ("accept-invitation", post("ann", WantedOpponent::Inviter(session("bob", "1")))),
        ("open-game", OpenCorrespondence { room, session: Some(session("ann", "1")) }.into()),
        ("leave-game", LeaveCorrespondence { session: session("ann", "1") }.into()),
        ("record-turn", RecordTurn { room, turn: turn(), news: Added::default() }.into()),
        ("set-webhooks", SetWebhooks { enabled: true }.into()),
        ("remove-webhooks", RemoveWebhooks { events: vec![(3, true), (300, false)] }.into()),
        ("link-player", link()),
        ("log-in-linked", LogInLinked { player: registered(), lifetimes: LIFETIMES }.into()),
    ];
    let to_named_entry = |(number, (name, command))| {
        (name, Entry { floors: Vec::new(), proposals: vec![proposal(number, None, command)] })
    };
    (1100..).zip(commands).map(to_named_entry).collect()
}

/// Returns a restored state with an idle correspondence battle, its webhooks, an invitation and a link.
pub(crate) fn state_with_idle_game() -> (Machine, MemoryRecords) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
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
    let mut commands: Vec<Command> = vec![
        NodeUp { packs: vec![pack()], level: 11, grace_ms: 0 }.into(),
        RaiseLevel { level: 11 }.into(),
        ActivatePack { pack: pack() }.into(),
        SetWebhooks { enabled: true }.into(),
    ];
    for name in ["ann", "bob"] {
        let open = OpenSession {
            session: session(name, "1"),
            socket: name.parse().unwrap(),
            address: "192.0.2.7".into(),
            client_chose_id: true,
            authenticated: true,
            token_expires: Default::default(),
            replaces: Default::default(),
        };
        let create = CreatePlayer { player: player(name), name: name.into() };
        commands.extend([create.into(), open.into(), post(name, WantedOpponent::Anyone)]);
    }
    commands.extend([post("ann", WantedOpponent::Invited), link()]);
    let rooms: Vec<_> = (1..).zip(commands).filter_map(|(at, it)| apply(at, it)).collect();
    apply(20, RecordTurn { room: rooms[0], turn: turn(), news: Added::default() }.into());
    apply(60, Tick.into());
    assert!(CorrespondenceView::new(&records).get(rooms[0]).unwrap().due.is_some());
    assert!(machine.mark_restored());
    (machine, records)
}

fn link() -> Command {
    LinkPlayer { player: player("ann"), external_id: "üser-7".into() }.into()
}

fn post(name: &str, opponent: WantedOpponent) -> Command {
    let (session, socket) = (session(name, "1"), name.parse().unwrap());
    let clocks = Clocks::correspondence(259_200, 0);
    let join = JoinQueue { session, socket, team: "[1]".into(), clocks };
    let (queue, choice) = (QueueConfig::casual(), RuleSetChoice::Default);
    let request =
        JoinChecked { join, queue, known: None, pack: pack(), choice, rematch_of: Added(None) };
    PostTicket { request, opponent, terms: Default::default() }.into()
}
