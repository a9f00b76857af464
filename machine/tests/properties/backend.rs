//! Invariants for the battles that a studio's backend starts: each is the one requested, among players who may play, and
//! a key starts only one.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serverv2_generator::levels::EPOCH_LEVEL;
use serverv2_machine::limits::ASSIGNMENT_MS;
use serverv2_machine::{
    Applied, AssignmentsView, BansView, Command, Digest, Effect, ErasuresView, LogTime, Proposal,
    Records, Rejection, Reply, ResultsView, RoomId, StartBattle, Started,
};

use crate::CheckResult;
use crate::log::State;

#[derive(Default)]
pub(crate) struct BackendModel {
    /// The battle and the request of each key.
    keys: BTreeMap<Digest, (RoomId, Digest)>,
    ends: BTreeMap<RoomId, LogTime>,
}

impl BackendModel {
    pub(crate) fn check(
        &mut self,
        proposal: &Proposal,
        applied: &Applied,
        state: &State,
    ) -> CheckResult {
        let now = state.machine.last_at();
        for effect in &applied.effects {
            if let Effect::BattleEnded { room, .. } = effect {
                self.ends.insert(*room, now);
                // A battle can expire just before the level rises.
                if state.machine.level() >= EPOCH_LEVEL
                    && !matches!(proposal.command, Command::RaiseLevel(_))
                {
                    prop_assert!(
                        ResultsView::new(&state.records).get(*room).is_some(),
                        "an ended battle has a result"
                    );
                }
            }
        }
        let Command::StartBattle(start) = &proposal.command else { return Ok(()) };
        let (key, request) = (start.assignment.key, start.assignment.request);
        if let Some(&(room, first)) = key.and_then(|it| self.keys.get(&it))
            && self.ends.get(&room).is_none_or(|end| now.ms_since(*end) < ASSIGNMENT_MS)
        {
            let retried = (first == request).then_some(Started { room, is_new: false }.into());
            prop_assert_eq!(
                &applied.outcome,
                &retried.ok_or(Rejection::KeyReused),
                "a key starts one battle"
            );
        }
        let Ok(Reply::Started(Started { room, is_new: true })) = applied.outcome else {
            return Ok(());
        };
        self.keys.extend(key.map(|key| (key, (room, request))));
        for seat in &start.seats {
            let ban = BansView::new(&state.records).find(seat.player, None, proposal.wall);
            prop_assert!(ban.is_none() && !ErasuresView::new(&state.records).contains(seat.player));
        }
        battle_is_as_requested(start, room, applied, state)
    }
}

fn battle_is_as_requested(
    start: &StartBattle,
    id: RoomId,
    applied: &Applied,
    State { machine, records }: &State,
) -> CheckResult {
    let room = machine.room(id).unwrap();
    let (setup, mode, queue) = (room.setup, room.mode.unwrap(), &start.queue);
    prop_assert!(
        setup.pack == start.pack && machine.game_of(&queue.rule_set).unwrap().pack == start.pack
    );
    prop_assert!(setup.clocks == start.clocks && *setup.options == start.options);
    prop_assert!(mode.rule_set == queue.rule_set && mode.rating == queue.rating);
    prop_assert!(*mode.sides == queue.seating.sides);
    prop_assert!(queue.seating.range.contains(room.seats.count()));
    prop_assert!(AssignmentsView::new(records).get(id).as_ref() == Some(&start.assignment));
    prop_assert!(machine.listed_rooms(records).any(|it| it.id == id) == start.assignment.is_listed);
    let teams = setup.players.iter().map(|it| (it.player, &it.team));
    prop_assert!(teams.eq(start.seats.iter().map(|it| (it.player, &it.team))));
    // A player's other session may be paired by the same proposal.
    let is_new = |id| {
        applied
            .effects
            .iter()
            .any(|it| matches!(it, Effect::RoomOpened { room, .. } if *room == id))
    };
    for seat in room.seats.iter().filter(|_| !start.clocks.is_correspondence()) {
        let player = seat.session.player;
        prop_assert!(machine.uses_external_database() || records.player(player).is_some());
        prop_assert!(
            machine.live_rooms_of(player).all(|it| is_new(it.id)),
            "the backend has seated a player who is in a battle"
        );
        prop_assert!(machine.private_room_of(seat.session).is_none());
        let is_offline = machine.sessions_of(player).next().is_none();
        prop_assert!(
            seat.session.is_away() == is_offline && seat.lost_until.is_some() == is_offline
        );
    }
    Ok(())
}
