//! Random steps and invariants for private rooms: membership, hosts and battles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::{
    PARTIES_PER_PLAYER_MAX, PARTY_LOCK_BYTES_MAX, PARTY_SPECTATORS_MAX, TEAM_BYTES_MAX,
};
use serverv2_machine::{
    Applied, ChangeParty, Clocks, CodeHash, Command, Effect, InParty, JoinParty, Machine, Member,
    OpenParty, PARTY_PLAYERS, Party, PartyChange, PartyChanged, PartyCode, PartyConfig, PartyStage,
    Password, PlayerId, Reply, RuleSetId, SessionKey, StartParty,
};

use crate::steps::{Who, who};

type Holds = Result<(), TestCaseError>;

/// A step that affects private rooms. Its numbers select from small fixed sets of values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartyStep {
    pub(crate) who: Who,
    pub(crate) whom: u8,
    what: u8,
    party: usize,
    /// Whether to replace the chosen session with one that is allowed to perform the action.
    is_proper: bool,
    /// Whether to use an invalid value; which one depends on the action.
    is_odd: bool,
}

pub(crate) fn step() -> impl Strategy<Value = PartyStep> {
    let (often, seldom) = (prop::bool::weighted(0.7), prop::bool::weighted(0.05));
    (who(), 0..4u8, 0..28u8, 0..3usize, often, seldom).prop_map(
        |(who, whom, what, party, is_proper, is_odd)| PartyStep {
            who,
            whom,
            what,
            party,
            is_proper,
            is_odd,
        },
    )
}

/// Converts the step to a command from this session (or an authorised one), targeting this player.
pub(crate) fn command(
    step: PartyStep,
    session: SessionKey,
    whom: PlayerId,
    machine: &Machine,
) -> Command {
    let PartyStep { is_odd, .. } = step;
    let party = machine.parties().nth(step.party % machine.parties().count().max(1));
    let proper = party.filter(|_| step.is_proper);
    let session_of = |member: &Member| member.session.clone();
    let host = || proper.and_then(|party| party.member_of(party.host)).map(session_of);
    let guest = || {
        let party = proper?;
        party.players.iter().find(|it| it.session.player != party.host).map(session_of)
    };
    let newcomer = || {
        let is_free = |key: &SessionKey| {
            let is_inside = party.is_some_and(|party| party.member_of(key.player).is_some());
            let is_busy = machine.ticket(key).is_some() || machine.live_seat_of(key).is_some();
            !is_inside && !is_busy && machine.party_of(key).is_none()
        };
        let mut keys = machine.sessions().map(|(key, _)| key).filter(|_| step.is_proper);
        keys.find(is_free)
    };
    let spectator = || proper.and_then(|party| party.spectators.first()).map(session_of);
    let rules =
        party.map_or_else(|| "casual".parse().unwrap(), |party| party.config.rule_set.clone());
    let (session, change) = match step.what {
        0..4 => return OpenParty { session, config: config(step.party, is_odd) }.into(),
        4..10 => {
            let code = party.map_or_else(|| "NOBODY".parse().unwrap(), |party| party.code.clone());
            let password = (!is_odd).then_some(PASSWORD);
            let (session, watches) = (newcomer().unwrap_or(session), step.what == 4);
            return JoinParty { session, code, password, packs: None, assets: None, watches }
                .into();
        }
        10..15 => {
            let clocks = Clocks { turn_s: 30, total_s: 900, animation_max_ms: 1 };
            let (session, team) = (host().unwrap_or(session), Some(team(is_odd)));
            return StartParty { session, team, rule_set: rules, clocks }.into();
        }
        15..20 => {
            let team = (step.what > 15).then(|| team(is_odd));
            let change = PartyChange::GetReady { team, rule_set: rules };
            (guest().unwrap_or(session), change)
        }
        20 => (session, PartyChange::Leave),
        21 => (guest().unwrap_or(session), PartyChange::Watch),
        22 => (spectator().unwrap_or(session), PartyChange::Play { team: team(is_odd) }),
        23 => {
            let config = config(usize::from(step.whom), is_odd);
            (host().unwrap_or(session), PartyChange::Configure { config, anew: step.is_proper })
        }
        24 => (host().unwrap_or(session), PartyChange::HandOver { to: whom }),
        25 => (host().unwrap_or(session), PartyChange::Kick { player: whom }),
        _ => (session, PartyChange::Return),
    };
    ChangeParty { session, change }.into()
}

const PASSWORD: CodeHash = CodeHash([4; 32]);

/// Returns a team, oversized if `is_odd` is set.
fn team(is_odd: bool) -> Arc<str> {
    "x".repeat(if is_odd { TEAM_BYTES_MAX + 1 } else { 2 }).into()
}

/// Returns one of three configurations. One has a password and one is peer-to-peer. If `is_odd` is set, the pack lock
/// is oversized.
fn config(sort: usize, is_odd: bool) -> PartyConfig {
    let rule_set: RuleSetId = if sort == 1 { "ranked" } else { "casual" }.parse().unwrap();
    PartyConfig {
        rule_set,
        is_private: false,
        password: (sort == 1).then_some(Password { salt: [0; 16], hash: PASSWORD }),
        is_among_peers: sort == 2,
        transport: "auto".into(),
        pack_lock: is_odd.then(|| "x".repeat(PARTY_LOCK_BYTES_MAX + 1).into()),
        asset_lock: None,
    }
}

/// Model built only from the effects and from the replies to commands that create private rooms.
#[derive(Default)]
pub(crate) struct Watcher {
    parties: BTreeMap<PartyCode, Arc<Party>>,
    /// All codes seen, including those of closed rooms, because a reply may be repeated.
    known: BTreeSet<PartyCode>,
}

impl Watcher {
    pub(crate) fn follow(&mut self, applied: &Applied, machine: &Machine) {
        for effect in &applied.effects {
            match effect {
                Effect::PartyChanged(changed) => self.note(changed),
                Effect::BattleEnded { party, .. } => party.iter().for_each(|it| self.note(it)),
                _ => {}
            }
        }
        if let Ok(Reply::InParty(InParty { code, .. })) = &applied.outcome
            && self.known.insert(code.clone())
        {
            self.parties.extend(machine.party(code).map(|party| (code.clone(), Arc::clone(party))));
        }
    }

    fn note(&mut self, changed: &PartyChanged) {
        let (code, party) = (changed.party.code.clone(), Arc::clone(&changed.party));
        if changed.is_closed() {
            self.parties.remove(&code);
        } else {
            self.parties.insert(code, party);
        }
    }

    pub(crate) fn compare(&self, machine: &Machine) -> Holds {
        whoever_listens_knows_each_party_as_it_is(&self.parties, machine)?;
        a_session_is_in_at_most_one_party(machine)?;
        a_party_has_one_host_who_is_in_it(machine)?;
        no_more_are_in_a_party_than_may(machine)?;
        a_member_is_here_exactly_while_he_is_connected(machine)?;
        whoever_is_in_a_party_has_no_ticket(machine)?;
        a_party_fights_in_a_live_room_that_names_it_or_gathers(machine)
    }
}

fn whoever_listens_knows_each_party_as_it_is(
    heard: &BTreeMap<PartyCode, Arc<Party>>,
    machine: &Machine,
) -> Holds {
    prop_assert!(heard.values().eq(machine.parties()), "{heard:?}");
    prop_assert!(heard.iter().all(|(code, party)| machine.party(code) == Some(party)));
    Ok(())
}

fn a_session_is_in_at_most_one_party(machine: &Machine) -> Holds {
    let mut inside = BTreeSet::new();
    for party in machine.parties() {
        for member in party.members() {
            prop_assert!(inside.insert(&member.session), "in two private rooms: {}", member.session);
            prop_assert_eq!(machine.party_of(&member.session), Some(party));
        }
    }
    let found = machine.sessions().filter(|(key, _)| machine.party_of(key).is_some());
    prop_assert!(found.map(|(key, _)| key).all(|key| inside.contains(&key)), "a session is indexed in a private room but is not a member");
    Ok(())
}

fn a_party_has_one_host_who_is_in_it(machine: &Machine) -> Holds {
    for party in machine.parties() {
        let players: BTreeSet<_> = party.members().map(|member| member.session.player).collect();
        prop_assert_eq!(players.len(), party.members().count(), "a player is a member twice");
        prop_assert!(players.contains(&party.host), "the host is not a member");
    }
    Ok(())
}

fn no_more_are_in_a_party_than_may(machine: &Machine) -> Holds {
    let mut of_player: BTreeMap<PlayerId, usize> = BTreeMap::new();
    for party in machine.parties() {
        prop_assert!(party.players.len() <= PARTY_PLAYERS);
        prop_assert!(party.spectators.len() <= PARTY_SPECTATORS_MAX);
        let teams = party.members().filter_map(|member| member.team.as_ref());
        prop_assert!(teams.fold(0, |most, team| most.max(team.len())) <= TEAM_BYTES_MAX);
        party.members().for_each(|it| *of_player.entry(it.session.player).or_default() += 1);
    }
    prop_assert!(of_player.values().all(|parties| *parties <= PARTIES_PER_PLAYER_MAX));
    Ok(())
}

fn a_member_is_here_exactly_while_he_is_connected(machine: &Machine) -> Holds {
    for member in machine.parties().flat_map(|party| party.members()) {
        let is_connected = machine.session(&member.session).is_some();
        prop_assert_eq!(member.is_here(), is_connected, "{}", member.session);
    }
    Ok(())
}

fn whoever_is_in_a_party_has_no_ticket(machine: &Machine) -> Holds {
    let mut queue = machine.queue();
    prop_assert!(queue.all(|ticket| machine.party_of(ticket.session).is_none()));
    Ok(())
}

fn a_party_fights_in_a_live_room_that_names_it_or_gathers(machine: &Machine) -> Holds {
    for party in machine.parties() {
        let PartyStage::Fights(id) = party.stage else { continue };
        let room = machine.room(id).filter(|room| room.is_live());
        let named = room.and_then(|room| room.terms?.party.as_ref());
        prop_assert_eq!(named, Some(&party.code));
    }
    for room in machine.rooms().filter(|room| room.is_live()) {
        let party = room.terms.and_then(|terms| machine.party(terms.party.as_ref()?));
        prop_assert!(party.is_none_or(|party| party.stage == PartyStage::Fights(room.id)));
    }
    Ok(())
}
