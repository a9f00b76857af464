//! Commands that create, join, change and start private rooms. The state that they act on is in
//! [`crate::state::parties`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Rule;
use crate::applied::{Done, InParty, Rejection};
use crate::ids::{PartyCode, PlayerId, RoomId, RuleSetId, SessionKey};
use crate::input::{Clocks, CodeHash};
use crate::levels::LINES_LEVEL;
use crate::limits::{
    PARTY_LOCK_BYTES_MAX, PARTY_SPECTATORS_MAX, PARTY_TRANSPORT_LEN_MAX, ROOMS_MAX, TEAM_BYTES_MAX,
};
use crate::lines::Terms;
use crate::parties::{
    Member, PARTY_PLAYERS, Party, PartyConfig, PartyNews, PartyRefusal, PartyStage, Password,
};
use crate::state::parties::Change;
use crate::state::rooms::Side;
use crate::state::{Machine, Turn};

/// Creates a private room with this session as its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenParty {
    /// The host's session.
    pub session: SessionKey,
    /// The room's configuration.
    pub config: PartyConfig,
}

impl Rule for OpenParty {
    const POSITION: u32 = 41;
    const KIND: u8 = 42;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<InParty, Rejection> {
        check_config(&self.config)?;
        let code = machine.open_party(turn, &self.session, self.config.clone())?;
        Ok(InParty { code, battle: None })
    }
}

impl fmt::Display for OpenParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "open-party {} rules={}", self.session, self.config.rule_set)
    }
}

fn check_config(config: &PartyConfig) -> Result<(), Rejection> {
    let locks = [&config.pack_lock, &config.asset_lock];
    let fits = locks.into_iter().flatten().all(|lock| lock.len() <= PARTY_LOCK_BYTES_MAX);
    let fits = fits && config.transport.len() <= PARTY_TRANSPORT_LEN_MAX;
    if fits { Ok(()) } else { Err(Rejection::InputInvalid) }
}

/// Joins a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinParty {
    /// The joining session.
    pub session: SessionKey,
    /// The room's code.
    pub code: PartyCode,
    /// The submitted password, hashed in the same way as the room's.
    pub password: Option<CodeHash>,
    /// The client's pack lock, as JSON text.
    pub packs: Option<Arc<str>>,
    /// The client's asset lock, as JSON text.
    pub assets: Option<Arc<str>>,
    /// Whether to join as a spectator instead of as a player.
    pub watches: bool,
}

impl Rule for JoinParty {
    const POSITION: u32 = 42;
    const KIND: u8 = 43;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<InParty, Rejection> {
        let party = machine.parties.get(&self.code);
        if party.is_some_and(|party| party.member(&self.session).is_some()) {
            return Err(PartyRefusal::Inside.into());
        }
        machine.check_free(&self.session)?;
        self.check(party.ok_or(PartyRefusal::Unknown)?)?;
        machine.join_party(turn, &self.code, &self.session, self.watches)?;
        Ok(InParty { code: self.code.clone(), battle: None })
    }
}

impl JoinParty {
    /// Checks whether the session may join. The order of the checks determines which error clients get.
    fn check(&self, party: &Party) -> Result<(), PartyRefusal> {
        let Party { config, .. } = party;
        let lacks =
            |wanted: &Option<Arc<str>>, has: &Option<Arc<str>>| wanted.is_some() && wanted != has;
        let knows = |it: &Password| self.password.is_some_and(|given| it.hash.is(&given));
        if !party.is_waiting() {
            Err(PartyRefusal::NotWaiting)
        } else if lacks(&config.pack_lock, &self.packs) {
            Err(PartyRefusal::OtherPacks)
        } else if lacks(&config.asset_lock, &self.assets) {
            Err(PartyRefusal::OtherAssets)
        } else if !config.password.as_ref().is_none_or(knows) {
            Err(PartyRefusal::WrongPassword)
        } else if party.member_of(self.session.player).is_some() {
            Err(PartyRefusal::Inside)
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for JoinParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "join-party {} {} watches={}", self.session, self.code, self.watches)
    }
}

/// Applies a member's action to their private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeParty {
    /// The member's session.
    pub session: SessionKey,
    /// The action.
    pub change: PartyChange,
}

/// An action of a private room member. Append-only: existing variants and their fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartyChange {
    /// Leaves the room.
    Leave,
    /// Marks the player as ready with a team, or as not ready if there is no team.
    GetReady {
        /// The normalised team, as JSON text.
        team: Option<Arc<str>>,
        /// The rule set that the team was validated against.
        rule_set: RuleSetId,
    },
    /// Switches from player to spectator.
    Watch,
    /// Switches from spectator to player, with a team.
    Play {
        /// The normalised team, as JSON text.
        team: Arc<str>,
    },
    /// Replaces the room's configuration.
    Configure {
        /// The complete new configuration.
        config: PartyConfig,
        /// Whether the players must get ready again.
        anew: bool,
    },
    /// Makes another member the host.
    HandOver {
        /// The new host.
        to: PlayerId,
    },
    /// Removes a member from the room.
    Kick {
        /// The member to remove.
        player: PlayerId,
    },
    /// Takes the place of a disconnected session of the same player.
    Return,
    /// Changes the rule set. The players must get ready again.
    SetRules {
        /// The new rule set.
        rule_set: RuleSetId,
    },
}

impl Rule for ChangeParty {
    const POSITION: u32 = 43;
    const KIND: u8 = 44;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Done, Rejection> {
        let Self { session, change } = self;
        let player = session.player;
        match change {
            PartyChange::Leave => return machine.leave_party(turn, session, None).map(|()| Done),
            PartyChange::Return if machine.parties.of(session).is_none() => {
                let opened = machine.sessions.get(session).ok_or(Rejection::SessionGone)?.clone();
                return machine.return_to_party(turn, session, &opened).map(|()| Done);
            }
            PartyChange::GetReady { team: Some(team), .. } | PartyChange::Play { team }
                if team.len() > TEAM_BYTES_MAX =>
            {
                return Err(Rejection::TeamTooLarge);
            }
            PartyChange::Configure { config, .. } => check_config(config)?,
            _ => {}
        }
        let party = machine.parties.of(session).ok_or(PartyRefusal::NotIn)?;
        let code = party.code.clone();
        if let PartyChange::Kick { player: whom } = change {
            check_host(party, player)?;
            if *whom == player {
                return Err(PartyRefusal::Oneself.into());
            }
            let target = party.member_of(*whom).ok_or(PartyRefusal::TargetUnknown)?;
            let target = target.session.clone();
            return machine.leave_party(turn, &target, Some(player)).map(|()| Done);
        }
        machine.change_party(turn, &code, None, |party| self.change(party))?;
        Ok(Done)
    }
}

impl ChangeParty {
    fn change(&self, party: &mut Party) -> Result<Change, PartyRefusal> {
        let player = self.session.player;
        let place = |places: &[Member]| places.iter().position(|it| it.session == self.session);
        let news = match &self.change {
            PartyChange::GetReady { team, rule_set } => {
                let at = place(&party.players).ok_or(PartyRefusal::NotPlaying)?;
                // Ignore instead of rejecting: clients cancel their ready state whenever they leave the room's page,
                // and so at the start of every battle.
                if player == party.host || !party.is_waiting() {
                    return Ok(Change::Nothing);
                }
                if team.is_some() && *rule_set != party.config.rule_set {
                    return Err(PartyRefusal::OtherRules);
                }
                let is_ready = team.is_some();
                let member = &mut party.players[at];
                (member.is_ready, member.team) = (is_ready, team.clone());
                PartyNews::Ready { player, is_ready }
            }
            PartyChange::Watch => {
                check_waiting(party)?;
                let at = place(&party.players).ok_or(PartyRefusal::NotPlaying)?;
                if party.spectators.len() >= PARTY_SPECTATORS_MAX {
                    return Err(PartyRefusal::Full);
                }
                let mut member = party.players.remove(at);
                (member.is_ready, member.team) = (false, None);
                party.spectators.push(member);
                PartyNews::Watches(player)
            }
            PartyChange::Play { team } => {
                check_waiting(party)?;
                let at = place(&party.spectators).ok_or(PartyRefusal::NotWatching)?;
                if party.players.len() >= PARTY_PLAYERS {
                    return Err(PartyRefusal::Full);
                }
                let mut member = party.spectators.remove(at);
                (member.is_ready, member.team) = (false, Some(Arc::clone(team)));
                party.players.push(member);
                PartyNews::Plays(player)
            }
            PartyChange::Configure { config, anew } => {
                check_host(party, player)?;
                check_waiting(party)?;
                let before = std::mem::replace(&mut party.config, config.clone());
                if *anew {
                    party.players.iter_mut().for_each(|member| member.is_ready = false);
                }
                PartyNews::Configured { before: before.into(), by: player }
            }
            PartyChange::SetRules { rule_set } => {
                check_host(party, player)?;
                check_waiting(party)?;
                party.config.rule_set = rule_set.clone();
                party.players.iter_mut().for_each(|member| member.is_ready = false);
                PartyNews::RuledBy { rule_set: rule_set.clone(), by: player }
            }
            PartyChange::HandOver { to } => {
                check_host(party, player)?;
                if *to == player {
                    return Err(PartyRefusal::Oneself);
                }
                party.member_of(*to).ok_or(PartyRefusal::TargetUnknown)?;
                party.host = *to;
                PartyNews::HandedOver { from: player, to: *to, is_inherited: false }
            }
            // Already handled in `apply`, or the session is already a member.
            PartyChange::Leave | PartyChange::Kick { .. } | PartyChange::Return => {
                return Ok(Change::Nothing);
            }
        };
        Ok(Change::Told(vec![news]))
    }
}

fn check_host(party: &Party, player: PlayerId) -> Result<(), PartyRefusal> {
    if party.host == player { Ok(()) } else { Err(PartyRefusal::NotHost) }
}

fn check_waiting(party: &Party) -> Result<(), PartyRefusal> {
    if party.is_waiting() { Ok(()) } else { Err(PartyRefusal::NotWaiting) }
}

impl fmt::Display for ChangeParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "change-party {} ", self.session)?;
        match &self.change {
            PartyChange::Leave => f.write_str("leave"),
            PartyChange::GetReady { team, .. } => write!(f, "ready={}", team.is_some()),
            PartyChange::Watch => f.write_str("watch"),
            PartyChange::Play { .. } => f.write_str("play"),
            PartyChange::Configure { config, .. } => write!(f, "rules={}", config.rule_set),
            PartyChange::HandOver { to } => write!(f, "host={to}"),
            PartyChange::Kick { player } => write!(f, "kick={player}"),
            PartyChange::Return => f.write_str("return"),
            PartyChange::SetRules { rule_set } => write!(f, "set-rules={rule_set}"),
        }
    }
}

/// Starts a private room's battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartParty {
    /// The host's session.
    pub session: SessionKey,
    /// The host's normalised team as JSON text, if the host plays.
    pub team: Option<Arc<str>>,
    /// The rule set that all teams were validated against.
    pub rule_set: RuleSetId,
    /// The time limits of that rule set.
    pub clocks: Clocks,
}

impl Rule for StartParty {
    const POSITION: u32 = 44;
    const KIND: u8 = 45;
    const LEVEL: u32 = LINES_LEVEL;

    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<InParty, Rejection> {
        self.start(machine, turn, |_, stored| Some(Arc::clone(stored)))
    }
}

impl StartParty {
    /// Starts the battle. `checked` maps a member's stored team to the team to use in the battle, or to `None` if that
    /// team was not validated.
    pub(super) fn start(
        &self,
        machine: &mut Machine,
        turn: &mut Turn<'_>,
        checked: impl Fn(&Member, &Arc<str>) -> Option<Arc<str>>,
    ) -> Result<InParty, Rejection> {
        if self.team.as_ref().is_some_and(|team| team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        let party = machine.parties.of(&self.session).ok_or(PartyRefusal::NotIn)?;
        let (code, host) = (party.code.clone(), self.session.player);
        check_host(party, host)?;
        check_waiting(party)?;
        if party.players.len() < PARTY_PLAYERS {
            return Err(PartyRefusal::TooFew.into());
        }
        if party.config.rule_set != self.rule_set {
            return Err(PartyRefusal::OtherRules.into());
        }
        let side = |member: &Member| {
            let own = self.team.as_ref().filter(|_| member.session.player == host);
            let is_ready = member.is_here() && (member.is_ready || member.session.player == host);
            let team = own.or(member.team.as_ref()).filter(|_| is_ready);
            let team = team.ok_or(PartyRefusal::NotReady)?;
            let team = own.cloned().or_else(|| checked(member, team));
            Ok(Side {
                session: member.session.clone(),
                team: team.ok_or(PartyRefusal::OtherRules)?,
            })
        };
        let sides = party.players.iter().map(side).collect::<Result<Vec<_>, PartyRefusal>>()?;
        let sides: [Side; 2] = sides.try_into().map_err(|_| PartyRefusal::NotReady)?;
        let battle = match party.config.is_among_peers {
            true => None,
            false => Some(self.open_battle(machine, turn, &code, sides.clone())?),
        };
        let stage = battle.map_or(PartyStage::FightsAmongPeers, PartyStage::Fights);
        machine.change_party(turn, &code, None, |party| {
            party.stage = stage;
            for (member, side) in party.players.iter_mut().zip(sides) {
                member.team = Some(side.team);
            }
            Ok(Change::Told(vec![PartyNews::Started]))
        })?;
        Ok(InParty { code, battle })
    }

    fn open_battle(
        &self,
        machine: &mut Machine,
        turn: &mut Turn<'_>,
        code: &PartyCode,
        sides: [Side; 2],
    ) -> Result<RoomId, Rejection> {
        let pack = machine.playable_pack(turn.records).cloned().ok_or(Rejection::NoPack)?;
        if machine.rooms.len() >= ROOMS_MAX {
            return Err(PartyRefusal::TooMany.into());
        }
        if sides.iter().any(|side| machine.rooms.live_seat(&side.session).is_some()) {
            return Err(PartyRefusal::Fighting.into());
        }
        let rule_set = self.rule_set.clone();
        let terms = Terms { rule_set, rating: None, party: Some(code.clone()) };
        Ok(machine.open_room(turn, pack, sides, self.clocks, Some(terms)))
    }
}

impl fmt::Display for StartParty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start-party {} rules={}", self.session, self.rule_set)
    }
}
