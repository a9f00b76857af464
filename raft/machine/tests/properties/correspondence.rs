//! Random steps and invariants for correspondence battles: each is either in memory or stored, and is due in time.

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::{
    AddTime, Added, AssignedSeat, Assignment, ChangeWebhooks, Clocks, Command, CorrespondenceView,
    DeclineRematch, Digest, EndLogins, JoinChecked, JoinQueue, LeaveCorrespondence, LinkPlayer,
    Machine, MemoryRecords, OpenCorrespondence, PostTicket, RecordTurn, Records, RemoveWebhooks,
    RoomId, RuleSetChoice, SeatRange, SessionKey, SetHoliday, SetWebhooks, StartBattle, Terms,
    Turn, WantedOpponent, WebhookChange, WebhooksView,
};

use crate::steps::{Actor, actor};

pub(crate) const DAY_MS: u64 = 24 * 3_600_000;
pub(crate) const CLOCKS: Clocks = Clocks::correspondence(259_200, 0);

/// A step that affects correspondence battles, webhooks or links.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CorrespondenceStep {
    pub(crate) actor: Actor,
    pub(crate) choice: usize,
    action: u8,
}

pub(crate) fn step() -> impl Strategy<Value = CorrespondenceStep> {
    (actor(), any::<usize>(), 0..41u8).prop_map(|(actor, choice, action)| CorrespondenceStep {
        actor,
        choice,
        action,
    })
}

/// Converts the step to a command from this session, about this room.
pub(crate) fn command(
    CorrespondenceStep { choice, action, .. }: CorrespondenceStep,
    session: SessionKey,
    room: RoomId,
    machine: &Machine,
) -> Command {
    let post_for = |opponent, rematch_of| {
        let (session, socket) = (session.clone(), "k0".parse().unwrap());
        let join = JoinQueue { session, socket, team: "[]".into(), clocks: CLOCKS };
        // As on a real node, no live battle uses this rule set.
        let mut queue = crate::queues::queue_config(u8::from(choice.is_multiple_of(3)) * 2);
        queue.rule_set = format!("days-{}", queue.rule_set).parse().unwrap();
        let rematch_of = Added(rematch_of);
        let pack = machine.active_pack().unwrap().clone();
        let choice = RuleSetChoice::Default;
        let size = queue.seating.range.max();
        let seats = SeatRange::new(size, size).filter(|_| opponent == WantedOpponent::Invited);
        let terms = Added(Terms { seats: seats.unwrap_or_default(), options: None });
        PostTicket {
            request: JoinChecked { join, queue, known: None, pack, choice, rematch_of },
            opponent,
            terms,
        }
    };
    let post = |opponent| post_for(opponent, None);
    match action {
        28..33 => post_for(WantedOpponent::Anyone, Some(room)).into(),
        33 => DeclineRematch { player: session.player, of: room }.into(),
        34..40 => offer_live_rematch(session, room, machine),
        0..3 => post(WantedOpponent::Anyone).into(),
        3 => post(WantedOpponent::Invited).into(),
        4..6 => {
            let mut keys = machine.all_tickets().map(|ticket| ticket.session);
            let inviter = keys.find(|key| key.is_invitation()).unwrap_or(&session);
            post(WantedOpponent::Inviter(inviter.clone())).into()
        }
        6..10 => OpenCorrespondence { room, session: Some(session) }.into(),
        10 => OpenCorrespondence { room, session: None }.into(),
        11..13 => LeaveCorrespondence { session }.into(),
        13..19 => {
            let after = machine.room(room).map_or(0, |room| room.last_number());
            let deadline = (action > 14).then(|| machine.last_at().plus_ms(3 * DAY_MS));
            let turn =
                Turn { after, prompts: [Some(after), None].into(), deadline, ..Turn::default() };
            RecordTurn { room, turn, news: Added::default() }.into()
        }
        19 => SetWebhooks { enabled: !choice.is_multiple_of(4) }.into(),
        20 => RemoveWebhooks { events: vec![(choice as u64 % 6, true)] }.into(),
        21 => AddTime { room, players: vec![session.player], ms: 60_000 }.into(),
        22 => SetHoliday { player: session.player, ms: choice as u64 % 3 * DAY_MS }.into(),
        23 => EndLogins { player: session.player, grace_ms: 60_000 }.into(),
        24 => {
            let number = choice as u64 / 3 % 6;
            let change = match choice % 3 {
                0 => WebhookChange::GiveUp(vec![(number, "refused".into())]),
                1 => WebhookChange::Resend(0, number),
                _ => WebhookChange::Discard(number, number),
            };
            ChangeWebhooks { change }.into()
        }
        25..28 => start_battle(choice, &session, machine, action == 25),
        _ => LinkPlayer { player: session.player, external_id: (choice % 3).to_string().into() }
            .into(),
    }
}

/// Accepts an offer to this session's player, or else offers a rematch of this room.
fn offer_live_rematch(session: SessionKey, room: RoomId, machine: &Machine) -> Command {
    let offered = machine.rematch_offers(session.player).map(|(_, it)| it.of).next();
    let (socket, clocks) = ("k0".parse().unwrap(), Clocks::live(30, 900, 1));
    let join = JoinChecked {
        join: JoinQueue { session, socket, team: "[]".into(), clocks },
        queue: crate::queues::queue_config(0),
        known: None,
        pack: machine.active_pack().unwrap().clone(),
        choice: RuleSetChoice::Default,
        rematch_of: Added(offered.or(Some(room))),
    };
    join.into()
}

/// Starts a battle between this session's player and some other player who is connected.
fn start_battle(choice: usize, session: &SessionKey, machine: &Machine, is_live: bool) -> Command {
    let others: Vec<_> = machine.sessions().map(|(key, _)| key.player).collect();
    let other = others.get(choice % others.len().max(1)).copied().unwrap_or(session.player);
    let seat = |player| AssignedSeat { player, name: "".into(), team: "[]".into(), known: None };
    let (key, request) = (Some(Digest([(choice % 251) as u8; 32])), Digest([0; 32]));
    let start = StartBattle {
        seats: [session.player, other].map(seat).into(),
        pack: machine.active_pack().unwrap().clone(),
        queue: crate::queues::queue_config(0),
        clocks: if is_live { Clocks::live(30, 900, 20_000) } else { CLOCKS },
        ready_ms: 90_000,
        assignment: Assignment { key, request, reference: None, is_listed: true },
        options: Default::default(),
    };
    start.into()
}

/// Checks the correspondence battles among these rooms.
pub(crate) fn check(
    rooms: &[RoomId],
    machine: &Machine,
    records: &MemoryRecords,
) -> Result<(), TestCaseError> {
    let (view, mut running) = (CorrespondenceView::new(records), 0);
    for &id in rooms {
        let Some(game) = view.get(id) else { continue };
        let room = machine.room(id);
        prop_assert!(room.is_some() != game.due.is_some(), "{id} is not in exactly one place");
        prop_assert!(room.is_none_or(|room| room.is_live() == game.end.is_none()));
        prop_assert!(game.due.is_none() || machine.next_deadline(records).is_some());
        for &player in &game.players {
            prop_assert!(view.of_player(player).iter().any(|(it, _)| *it == id));
            prop_assert!(records.player(player).is_some(), "{id} has an erased player");
        }
        running += u64::from(game.end.is_none());
    }
    prop_assert_eq!(view.running(), running);
    let webhooks = WebhooksView::new(records);
    prop_assert_eq!(webhooks.pending(), webhooks.list(0, usize::MAX).len() as u64);
    Ok(())
}
