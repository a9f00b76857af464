//! Random steps and invariants for correspondence battles: each is either in memory or stored, and is due in time.

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::{
    Clocks, Command, CorrespondenceView, JoinChecked, JoinQueue, LeaveCorrespondence, LinkPlayer,
    Machine, MemoryRecords, OpenCorrespondence, PostTicket, RecordTurn, Records, RemoveWebhooks,
    RoomId, RuleSetChoice, SessionKey, SetWebhooks, Turn, WantedOpponent, WebhooksView,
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
    (actor(), any::<usize>(), 0..22u8).prop_map(|(actor, choice, action)| CorrespondenceStep {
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
    let post = |opponent| {
        let (session, socket) = (session.clone(), "k0".parse().unwrap());
        let join = JoinQueue { session, socket, team: "[]".into(), clocks: CLOCKS };
        // As on a real node, no live battle uses this rule set.
        let mut queue = crate::queues::queue_config(u8::from(choice.is_multiple_of(3)) * 2);
        queue.rule_set = format!("days-{}", queue.rule_set).parse().unwrap();
        let pack = machine.active_pack().unwrap().clone();
        let choice = RuleSetChoice::Default;
        PostTicket { request: JoinChecked { join, queue, known: None, pack, choice }, opponent }
    };
    match action {
        0..4 => post(WantedOpponent::Anyone).into(),
        4 => post(WantedOpponent::Invited).into(),
        5 => {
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
            RecordTurn { room, turn: Turn { after, prompts: [Some(after), None].into(), deadline } }
                .into()
        }
        19 => SetWebhooks { enabled: !choice.is_multiple_of(4) }.into(),
        20 => RemoveWebhooks { events: vec![(choice as u64 % 6, true)] }.into(),
        _ => LinkPlayer { player: session.player, external_id: (choice % 3).to_string().into() }
            .into(),
    }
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
