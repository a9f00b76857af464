//! Random steps and invariants for private rooms: membership, hosts and battles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::{
    PRIVATE_ROOM_LOCK_BYTES_MAX, PRIVATE_ROOM_SPECTATORS_MAX, PRIVATE_ROOMS_PER_PLAYER_MAX,
    TEAM_BYTES_MAX,
};
use serverv2_machine::{
    Added, Applied, ChangePrivateRoom, Clocks, CodeHash, Command, Effect, HashedPassword,
    InPrivateRoom, JoinPrivateRoom, Machine, Member, OpenPersistentRoom, OpenPrivateRoom, PlayerId,
    PrivateRoom, PrivateRoomChange, PrivateRoomChanged, PrivateRoomCode, PrivateRoomConfig,
    PrivateRoomStage, Reply, RuleSetId, SEATING_LEVEL, SeatRange, SessionKey, StartPrivateRoom,
    Terms,
};

use crate::steps::{Actor, actor};

type CheckResult = Result<(), TestCaseError>;

/// A step that affects private rooms. Its numbers select from small fixed sets of values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PrivateRoomStep {
    pub(crate) actor: Actor,
    pub(crate) target: u8,
    action: u8,
    private_room: usize,
    /// Whether to replace the chosen session with one that is allowed to perform the action.
    is_authorised: bool,
    /// Whether to use an invalid value; which one depends on the action.
    is_invalid: bool,
}

pub(crate) fn step() -> impl Strategy<Value = PrivateRoomStep> {
    let (often, rarely) = (prop::bool::weighted(0.7), prop::bool::weighted(0.05));
    (actor(), 0..4u8, 0..28u8, 0..3usize, often, rarely).prop_map(
        |(actor, target, action, private_room, is_authorised, is_invalid)| PrivateRoomStep {
            actor,
            target,
            action,
            private_room,
            is_authorised,
            is_invalid,
        },
    )
}

/// Converts the step to a command from this session (or an authorised one), targeting this player.
pub(crate) fn command(
    step: PrivateRoomStep,
    session: SessionKey,
    target: PlayerId,
    machine: &Machine,
) -> Command {
    let PrivateRoomStep { is_invalid, .. } = step;
    let private_room =
        machine.private_rooms().nth(step.private_room % machine.private_rooms().count().max(1));
    let authorised = private_room.filter(|_| step.is_authorised);
    let session_of = |member: &Member| member.session.clone();
    let host = || {
        authorised
            .and_then(|private_room| private_room.member_of(private_room.host))
            .map(session_of)
    };
    let non_host = || {
        let private_room = authorised?;
        private_room
            .players
            .iter()
            .find(|it| it.session.player != private_room.host)
            .map(session_of)
    };
    let newcomer = || {
        let is_free = |key: &SessionKey| {
            let is_member = private_room
                .is_some_and(|private_room| private_room.member_of(key.player).is_some());
            let is_busy = machine.ticket(key).is_some() || machine.live_seat_of(key).is_some();
            !is_member && !is_busy && machine.private_room_of(key).is_none()
        };
        let mut keys = machine.sessions().map(|(key, _)| key).filter(|_| step.is_authorised);
        keys.find(is_free)
    };
    let spectator =
        || authorised.and_then(|private_room| private_room.spectators.first()).map(session_of);
    let current_rule_set = private_room.map_or_else(
        || "casual".parse().unwrap(),
        |private_room| private_room.config.rule_set.clone(),
    );
    let (session, change) = match step.action {
        0..4 => {
            let open = OpenPrivateRoom { session, config: config(step.private_room, is_invalid) };
            let invitation = OpenPersistentRoom { open: open.clone(), wait_ms: 200_000 };
            return if step.action < 3 { open.into() } else { invitation.into() };
        }
        4..10 => {
            let code = private_room.map_or_else(
                || "NOBODY".parse().unwrap(),
                |private_room| private_room.code.clone(),
            );
            let password = (!is_invalid).then_some(PASSWORD);
            let (session, watches) = (newcomer().unwrap_or(session), step.action == 4);
            return JoinPrivateRoom { session, code, password, packs: None, assets: None, watches }
                .into();
        }
        10..15 => {
            let clocks = Clocks::live(30, 900, 1);
            let clocks = if step.action == 10 { crate::correspondence::CLOCKS } else { clocks };
            let terms = private_room.map(|it| it.config.terms.clone()).unwrap_or_default();
            let (session, team) = (host().unwrap_or(session), Some(team(is_invalid)));
            return StartPrivateRoom { session, team, rule_set: current_rule_set, clocks, terms }
                .into();
        }
        15..20 => {
            let team = (step.action > 15).then(|| team(is_invalid));
            let change = PrivateRoomChange::GetReady { team, rule_set: current_rule_set };
            (non_host().unwrap_or(session), change)
        }
        20 => (session, PrivateRoomChange::Leave),
        21 => (non_host().unwrap_or(session), PrivateRoomChange::Watch),
        22 => (spectator().unwrap_or(session), PrivateRoomChange::Play { team: team(is_invalid) }),
        23 => {
            let config = config(usize::from(step.target), is_invalid);
            (
                host().unwrap_or(session),
                PrivateRoomChange::Configure { config, again: step.is_authorised },
            )
        }
        24 => (host().unwrap_or(session), PrivateRoomChange::TransferHost { to: target }),
        25 => (host().unwrap_or(session), PrivateRoomChange::Kick { player: target }),
        _ => (session, PrivateRoomChange::Return),
    };
    ChangePrivateRoom { session, change }.into()
}

const PASSWORD: CodeHash = CodeHash([4; 32]);

/// Returns a team, oversized if `is_invalid` is set.
fn team(is_invalid: bool) -> Arc<str> {
    "x".repeat(if is_invalid { TEAM_BYTES_MAX + 1 } else { 2 }).into()
}

/// Returns the terms of a configuration. The first is for one to three players.
fn terms(variant: usize) -> Added<Terms, SEATING_LEVEL> {
    Added(Terms {
        seats: SeatRange::new(1, 3).filter(|_| variant == 0).unwrap_or_default(),
        options: None,
    })
}

/// Returns one of three configurations. One has a password and one is peer-to-peer. If `is_invalid` is set, the pack
/// lock is oversized.
fn config(variant: usize, is_invalid: bool) -> PrivateRoomConfig {
    let rule_set: RuleSetId = if variant == 1 { "ranked" } else { "casual" }.parse().unwrap();
    PrivateRoomConfig {
        rule_set,
        is_private: false,
        password: (variant == 1).then_some(HashedPassword { salt: [0; 16], hash: PASSWORD }),
        is_among_peers: variant == 2,
        transport: "auto".into(),
        pack_lock: is_invalid.then(|| "x".repeat(PRIVATE_ROOM_LOCK_BYTES_MAX + 1).into()),
        asset_lock: None,
        terms: terms(variant),
    }
}

/// Model built only from the effects and from the replies to commands that create private rooms.
#[derive(Default)]
pub(crate) struct PrivateRoomModel {
    private_rooms: BTreeMap<PrivateRoomCode, Arc<PrivateRoom>>,
    /// All codes seen, including those of closed rooms, because a reply may be repeated.
    known: BTreeSet<PrivateRoomCode>,
}

impl PrivateRoomModel {
    pub(crate) fn observe(&mut self, applied: &Applied, machine: &Machine) {
        for effect in &applied.effects {
            match effect {
                Effect::PrivateRoomChanged(changed) => self.record(changed),
                Effect::BattleEnded { private_room, .. } => {
                    private_room.iter().for_each(|it| self.record(it));
                }
                _ => {}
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
    }

    fn record(&mut self, changed: &PrivateRoomChanged) {
        let (code, private_room) =
            (changed.private_room.code.clone(), Arc::clone(&changed.private_room));
        if changed.is_closed() {
            self.private_rooms.remove(&code);
        } else {
            self.private_rooms.insert(code, private_room);
        }
    }

    pub(crate) fn compare(&self, machine: &Machine) -> CheckResult {
        model_matches_state(&self.private_rooms, machine)?;
        session_is_in_at_most_one_private_room(machine)?;
        host_is_a_member(machine)?;
        member_limits_hold(machine)?;
        member_connection_state_matches_session(machine)?;
        members_have_no_tickets(machine)?;
        stage_matches_live_rooms(machine)
    }
}

fn model_matches_state(
    modelled: &BTreeMap<PrivateRoomCode, Arc<PrivateRoom>>,
    machine: &Machine,
) -> CheckResult {
    prop_assert!(modelled.values().eq(machine.private_rooms()), "{modelled:?}");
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
        prop_assert!(private_room.players.len() <= terms(0).seats.max());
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

fn stage_matches_live_rooms(machine: &Machine) -> CheckResult {
    for private_room in machine.private_rooms() {
        let PrivateRoomStage::Fights(id) = private_room.stage else { continue };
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
