//! Invariants for private rooms: membership, hosts and battles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use serverv2_machine::limits::{
    PRIVATE_ROOM_SPECTATORS_MAX, PRIVATE_ROOMS_PER_PLAYER_MAX, SEATS_MAX, TEAM_BYTES_MAX,
};
use serverv2_machine::{
    Applied, CorrespondenceView, Effect, InPrivateRoom, Machine, PlayerId, PrivateRoom,
    PrivateRoomChanged, PrivateRoomCode, PrivateRoomStage, Records, Reply,
};

use crate::CheckResult;

/// Model built only from the effects and from the replies to commands that create private rooms.
#[derive(Default)]
pub(crate) struct PrivateRoomModel {
    private_rooms: BTreeMap<PrivateRoomCode, Arc<PrivateRoom>>,
    /// All codes seen, including those of closed rooms, because a reply may be repeated.
    known: BTreeSet<PrivateRoomCode>,
}

impl PrivateRoomModel {
    pub(crate) fn observe(&mut self, applied: &Applied, machine: &Machine) -> CheckResult {
        for effect in &applied.effects {
            match effect {
                Effect::PrivateRoomChanged(changed) => self.record(changed)?,
                Effect::BattleEnded { private_room, .. } => {
                    private_room.iter().try_for_each(|it| self.record(it))?;
                }
                // The end of an erasure anonymises the last results without telling the members.
                Effect::PlayerErased { player } => {
                    for (code, room) in &mut self.private_rooms {
                        if room.last_result.iter().flat_map(|it| &it.players).any(|it| it == player)
                            && let Some(actual) = machine.private_room(code)
                        {
                            Arc::make_mut(room).last_result.clone_from(&actual.last_result);
                        }
                    }
                }
                _ => {}
            }
        }
        // A room that waits for its host restarts its idle timeout without telling the members.
        for (code, room) in &mut self.private_rooms {
            if let Some(actual) = machine.private_room(code)
                && room.member_of(room.host).is_some_and(|host| !host.is_connected())
                && room.members().eq(actual.members())
                && (room.host, room.stage, &room.config, &room.last_result)
                    == (actual.host, actual.stage, &actual.config, &actual.last_result)
            {
                room.clone_from(actual);
            }
        }
        if let Ok(Reply::InPrivateRoom(InPrivateRoom { code, .. })) = &applied.outcome
            && self.known.insert(code.clone())
        {
            self.private_rooms.extend(
                machine
                    .private_room(code)
                    .map(|private_room| (code.clone(), Arc::clone(private_room))),
            );
        }
        Ok(())
    }

    fn record(&mut self, changed: &PrivateRoomChanged) -> CheckResult {
        let (code, private_room) =
            (changed.private_room.code.clone(), Arc::clone(&changed.private_room));
        // A host may choose fewer seats than there are players, but then no other can join.
        let before = self.private_rooms.get(&code).map_or(1, |it| it.players.len());
        prop_assert!(
            private_room.players.len() <= private_room.config.terms.seats.max().max(before)
        );
        if changed.is_closed() {
            self.private_rooms.remove(&code);
        } else {
            self.private_rooms.insert(code, private_room);
        }
        Ok(())
    }

    pub(crate) fn compare(&self, machine: &Machine, records: &dyn Records) -> CheckResult {
        model_matches_state(&self.private_rooms, machine)?;
        session_is_in_at_most_one_private_room(machine)?;
        host_is_a_member(machine)?;
        member_limits_hold(machine)?;
        member_connection_state_matches_session(machine)?;
        members_have_no_tickets(machine)?;
        stage_matches_live_rooms(machine, records)
    }
}

fn model_matches_state(
    modelled: &BTreeMap<PrivateRoomCode, Arc<PrivateRoom>>,
    machine: &Machine,
) -> CheckResult {
    prop_assert_eq!(Vec::from_iter(modelled.values()), Vec::from_iter(machine.private_rooms()));
    prop_assert!(
        modelled
            .iter()
            .all(|(code, private_room)| machine.private_room(code) == Some(private_room))
    );
    Ok(())
}

fn session_is_in_at_most_one_private_room(machine: &Machine) -> CheckResult {
    let mut members_seen = BTreeSet::new();
    for private_room in machine.private_rooms() {
        for member in private_room.members() {
            prop_assert!(
                members_seen.insert(&member.session),
                "in two private rooms: {}",
                member.session
            );
            prop_assert_eq!(machine.private_room_of(&member.session), Some(private_room));
        }
    }
    let found = machine.sessions().filter(|(key, _)| machine.private_room_of(key).is_some());
    prop_assert!(
        found.map(|(key, _)| key).all(|key| members_seen.contains(&key)),
        "a session is indexed in a private room but is not a member"
    );
    Ok(())
}

fn host_is_a_member(machine: &Machine) -> CheckResult {
    for private_room in machine.private_rooms() {
        let players: BTreeSet<_> =
            private_room.members().map(|member| member.session.player).collect();
        prop_assert_eq!(
            players.len(),
            private_room.members().count(),
            "a player is a member twice"
        );
        prop_assert!(players.contains(&private_room.host), "the host is not a member");
    }
    Ok(())
}

fn member_limits_hold(machine: &Machine) -> CheckResult {
    let mut of_player: BTreeMap<PlayerId, usize> = BTreeMap::new();
    for private_room in machine.private_rooms() {
        prop_assert!(private_room.players.len() <= SEATS_MAX);
        prop_assert!(private_room.spectators.len() <= PRIVATE_ROOM_SPECTATORS_MAX);
        let teams = private_room.members().filter_map(|member| member.team.as_ref());
        prop_assert!(teams.fold(0, |most, team| most.max(team.len())) <= TEAM_BYTES_MAX);
        private_room.members().for_each(|it| *of_player.entry(it.session.player).or_default() += 1);
    }
    prop_assert!(
        of_player.values().all(|private_rooms| *private_rooms <= PRIVATE_ROOMS_PER_PLAYER_MAX)
    );
    Ok(())
}

fn member_connection_state_matches_session(machine: &Machine) -> CheckResult {
    for member in machine.private_rooms().flat_map(|private_room| private_room.members()) {
        let is_connected = machine.session(&member.session).is_some();
        prop_assert_eq!(member.is_connected(), is_connected, "{}", member.session);
    }
    Ok(())
}

fn members_have_no_tickets(machine: &Machine) -> CheckResult {
    let mut queue = machine.queue();
    prop_assert!(queue.all(|ticket| machine.private_room_of(ticket.session).is_none()));
    Ok(())
}

fn stage_matches_live_rooms(machine: &Machine, records: &dyn Records) -> CheckResult {
    for private_room in machine.private_rooms() {
        let PrivateRoomStage::Fights(id) = private_room.stage else { continue };
        let game = CorrespondenceView::new(records).get(id);
        if game.is_some_and(|it| it.due.is_some() && it.end.is_none()) {
            continue;
        }
        let room = machine.room(id).filter(|room| room.is_live());
        let room_code = room.and_then(|room| room.mode?.private_room.as_ref());
        prop_assert_eq!(room_code, Some(&private_room.code));
    }
    for room in machine.rooms().filter(|room| room.is_live()) {
        let private_room =
            room.mode.and_then(|mode| machine.private_room(mode.private_room.as_ref()?));
        prop_assert!(
            private_room
                .is_none_or(|private_room| private_room.stage == PrivateRoomStage::Fights(room.id))
        );
    }
    Ok(())
}
