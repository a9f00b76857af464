//! The command that starts a private room's battle.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::commands::{check_host, check_waiting};
use super::persistent;
use super::state::EditResult;
use super::{Member, PrivateRoom, PrivateRoomNotice, PrivateRoomRejection, PrivateRoomStage};
use crate::applied::InPrivateRoom;
use crate::battles::input::{Clocks, Digest, PackRef};
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::ids::{PlayerId, RoomId, RuleSetId, SessionKey};
use crate::levels::{CHECKS_LEVEL, SEATING_LEVEL, TABLES_LEVEL};
use crate::limits::TEAM_BYTES_MAX;
use crate::queues::QueueConfig;
use crate::rejection::Rejection;
use crate::seats::Seats;
use crate::starts::rules::{Audience, Origin, Start};
use crate::starts::seating::Terms;
use crate::starts::{BattlePlan, PlannedSeat};
use crate::state::{ApplyContext, Machine};

/// Starts a private room's battle, unless the pack or a team has changed since the teams were validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartCheckedPrivateRoom {
    /// The host, their team, and the rule set.
    pub start: StartPrivateRoom,
    /// The pack against which all teams were validated.
    pub pack: PackRef,
    /// The teams of the players other than the host.
    pub others: Vec<CheckedTeam>,
}

/// The validated team of a member of a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedTeam {
    player: PlayerId,
    /// Digest of the team text that the private room stored for this player.
    stored: Digest,
    /// The same team, in the form that the pack's engine accepts.
    team: Arc<str>,
}

impl CheckedTeam {
    /// Records that validating `stored` produced `team`.
    pub fn new(player: PlayerId, stored: &str, team: Arc<str>) -> Self {
        Self { player, stored: digest(stored), team }
    }
}

fn digest(team: &str) -> Digest {
    Digest(Sha256::digest(team).into())
}

impl CommandHandler for StartCheckedPrivateRoom {
    const POSITION: u32 = 53;
    const KIND: u8 = 54;
    const LEVEL: u32 = CHECKS_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        self.start.layout().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        if self.others.iter().any(|other| other.team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        if !machine.is_active_pack(&self.start.rule_set, &self.pack) {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        self.start.start(machine, ctx, |member: &Member, stored| {
            let is_match = |it: &&CheckedTeam| {
                it.player == member.session.player && it.stored == digest(stored)
            };
            self.others.iter().find(is_match).map(|checked| Arc::clone(&checked.team))
        })
    }
}

impl fmt::Display for StartCheckedPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for={}", self.start, self.pack)
    }
}

/// The host's part of a [`StartCheckedPrivateRoom`]. Below feature level 7, it is a command by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartPrivateRoom {
    /// The host's session.
    pub session: SessionKey,
    /// The host's normalised team as JSON text, if the host plays.
    pub team: Option<Arc<str>>,
    /// The rule set that all teams were validated against.
    pub rule_set: RuleSetId,
    /// The time limits of that rule set.
    pub clocks: Clocks,
    /// Its seats, and the room's options, which were validated against it.
    pub terms: Added<Terms, SEATING_LEVEL>,
    /// What else the rule set and its pack say.
    pub rules: Added<RoomRules, TABLES_LEVEL>,
}

/// A part of [`StartPrivateRoom`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoomRules {
    /// As in [`QueueConfig`].
    pub battles_at_once: u32,
    /// As in [`Audience::Members`].
    pub lists_report: bool,
}

impl StartPrivateRoom {
    /// Returns the feature level that its values need.
    pub(crate) fn layout(&self) -> u32 {
        self.terms.level().max(self.rules.layout()).max(self.clocks.grace.layout())
    }

    /// Starts the battle. `validated_team` maps a member's stored team to the team to use in the battle, or to `None`
    /// if that team was not validated.
    pub(crate) fn start(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        validated_team: impl Fn(&Member, &Arc<str>) -> Option<Arc<str>>,
    ) -> Result<InPrivateRoom, Rejection> {
        if self.team.as_ref().is_some_and(|team| team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        let private_room = machine.private_rooms.of_session(&self.session);
        let private_room = &Arc::clone(private_room.ok_or(PrivateRoomRejection::NotMember)?);
        let (code, host) = (private_room.code.clone(), self.session.player);
        check_host(private_room, host)?;
        check_waiting(private_room)?;
        if private_room.players.len() < self.terms.seats.min() {
            return Err(PrivateRoomRejection::TooFewPlayers.into());
        }
        if private_room.players.len() > self.terms.seats.max() {
            return Err(PrivateRoomRejection::Full.into());
        }
        if private_room.config.rule_set != self.rule_set
            || !self.terms.sides.fit()
            || private_room.config.terms.options != self.terms.options
        {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        let keeps_bots =
            machine.keeps_table(ctx.records, &code) && !self.clocks.is_correspondence();
        // The server sends no team when it starts the battle for the host.
        let is_by_host = self.team.is_some() || !*private_room.config.auto_start;
        let side = |member: &Member| {
            let host_team = self.team.as_ref().filter(|_| member.session.player == host);
            let is_willing =
                is_by_host && member.session.player == host || keeps_bots && member.is_bot();
            let is_ready = member.is_connected() && (member.is_ready || is_willing);
            let team = host_team.or(member.team.as_ref()).filter(|_| is_ready);
            let team = team.ok_or(PrivateRoomRejection::NotReady)?;
            let team = host_team.cloned().or_else(|| validated_team(member, team));
            Ok(PlannedSeat {
                session: member.session.clone(),
                team: team.ok_or(PrivateRoomRejection::RulesChanged)?,
            })
        };
        let sides = private_room
            .players
            .iter()
            .map(side)
            .collect::<Result<Vec<_>, PrivateRoomRejection>>()?;
        let sides = Seats::new(sides).ok_or(PrivateRoomRejection::NotReady)?;
        let battle = match private_room.config.is_among_peers {
            true => None,
            false => Some(self.open_battle(machine, ctx, private_room, &sides)?),
        };
        let stage = battle.map_or(PrivateRoomStage::FightsAmongPeers, PrivateRoomStage::Fights);
        machine.change_private_room(ctx, &code, None, |private_room| {
            private_room.stage = stage;
            private_room.config.terms.sides.clone_from(&self.terms.sides);
            for (member, side) in private_room.players.iter_mut().zip(sides) {
                member.team = Some(side.team);
            }
            Ok(EditResult::Changed(vec![PrivateRoomNotice::Started]))
        })?;
        Ok(InPrivateRoom { code, battle })
    }

    /// `seats` are in the order of joining.
    fn open_battle(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        room: &PrivateRoom,
        seats: &Seats<PlannedSeat>,
    ) -> Result<RoomId, Rejection> {
        let pack = machine.playable_pack(ctx.records, &self.rule_set).ok_or(Rejection::NoPack)?;
        let RoomRules { battles_at_once, lists_report } = *self.rules;
        let mut rule_set = QueueConfig {
            rule_set: self.rule_set.clone(),
            battles_at_once,
            ..QueueConfig::casual()
        };
        rule_set.seating.sides.clone_from(&self.terms.sides);
        let (origin, clocks) = (Origin::PrivateRoom, self.clocks);
        let sessions = seats.each_ref().map(|it| it.session.clone());
        machine.admit(
            ctx,
            Start::new(machine, origin, &rule_set, &[]),
            clocks,
            sessions.as_slice(),
        )?;
        let is_persistent = persistent::wait_ms(ctx.records, &room.code).is_some();
        let seats = match room.last_result.as_ref().filter(|_| is_persistent) {
            Some(last) if machine.level < TABLES_LEVEL => seats.rotated_after(&last.players),
            _ => {
                let mut seated: Vec<_> = room.seats().into_iter().zip(seats).collect();
                seated.sort_by_key(|(seat, _)| *seat);
                Seats::new(seated.into_iter().map(|(_, it)| it.clone()).collect())
                    .ok_or(PrivateRoomRejection::NotReady)?
            }
        };
        let audience =
            Some(Audience::Members { lists_report: lists_report || !pack.is_scripted() });
        let options = self.terms.options.clone();
        Ok(machine
            .start(ctx, BattlePlan { origin, pack, rule_set, clocks, options, audience, seats }))
    }
}

impl fmt::Display for StartPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start-private-room {} rules={}", self.session, self.rule_set)
    }
}
