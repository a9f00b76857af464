//! The command with which a member changes their private room.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::private_rooms::check_config;
use crate::applied::Done;
use crate::codec::Added;
use crate::ids::{PlayerId, RuleSetId, SessionKey};
use crate::levels::{QUEUES_LEVEL, REMATCH_LEVEL, SEATING_LEVEL, TABLES_LEVEL};
use crate::limits::{PRIVATE_ROOM_SPECTATORS_MAX, TEAM_BYTES_MAX};
use crate::persistent_rooms;
use crate::private_rooms::{
    Member, PrivateRoom, PrivateRoomConfig, PrivateRoomNotice, PrivateRoomRejection,
};
use crate::rejection::Rejection;
use crate::seating::Terms;
use crate::seats::Seat;
use crate::state::private_rooms::EditResult;
use crate::state::{ApplyContext, Machine};

/// Applies a member's action to their private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePrivateRoom {
    /// The member's session.
    pub session: SessionKey,
    /// The action.
    pub change: PrivateRoomChange,
}

/// An action of a private room member. Append-only: existing variants and their fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrivateRoomChange {
    /// Leaves the room.
    Leave,
    /// Marks the player as ready with a team, or as not ready if there is no team. A host can be ready only in a
    /// persistent room, from [`REMATCH_LEVEL`] on.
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
        config: PrivateRoomConfig,
        /// Whether to clear the players' ready flags.
        again: bool,
    },
    /// Makes another member the host.
    #[serde(rename = "HandOver")]
    TransferHost {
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
        /// Its seats and options.
        terms: Added<Terms, SEATING_LEVEL>,
    },
    /// Moves a player to a seat. The players must get ready again.
    Sit {
        /// The sender, unless that is the host.
        player: PlayerId,
        /// The seat.
        seat: Seat,
    },
}

impl CommandHandler for ChangePrivateRoom {
    const POSITION: u32 = 43;
    const KIND: u8 = 44;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn required_level(&self) -> u32 {
        match &self.change {
            PrivateRoomChange::Configure { config, .. } => config.level().max(Self::LEVEL),
            PrivateRoomChange::SetRules { terms, .. } => terms.level().max(Self::LEVEL),
            PrivateRoomChange::Sit { .. } => TABLES_LEVEL,
            _ => Self::LEVEL,
        }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { session, change } = self;
        match change {
            PrivateRoomChange::Kick { player } => {
                return machine.kick(ctx, session, *player).map(|()| Done);
            }
            PrivateRoomChange::Leave => {
                return machine.leave_table(ctx, session, None).map(|()| Done);
            }
            PrivateRoomChange::Return if machine.private_rooms.of_session(session).is_none() => {
                let opened = machine.sessions.get(session).ok_or(Rejection::NotConnected)?.clone();
                return machine.rejoin_private_room(ctx, session, &opened).map(|()| Done);
            }
            PrivateRoomChange::GetReady { team: Some(team), .. }
            | PrivateRoomChange::Play { team }
                if team.len() > TEAM_BYTES_MAX =>
            {
                return Err(Rejection::TeamTooLarge);
            }
            PrivateRoomChange::Configure { config, .. } => check_config(config)?,
            PrivateRoomChange::SetRules { terms, .. } if !terms.fits() => {
                return Err(Rejection::InputInvalid);
            }
            _ => {}
        }
        let private_room =
            machine.private_rooms.of_session(session).ok_or(PrivateRoomRejection::NotMember)?;
        let code = private_room.code.clone();
        let is_spectator = private_room.spectators.iter().any(|it| it.session == *session);
        if is_spectator && matches!(change, PrivateRoomChange::Play { .. }) {
            machine.dismiss_spare_bot(ctx, &code);
        }
        let is_current = machine.level() >= TABLES_LEVEL;
        let host_can_be_ready = machine.level() >= REMATCH_LEVEL
            && persistent_rooms::wait_ms(ctx.records, &code).is_some();
        machine.change_private_room(ctx, &code, None, |room| {
            let before = (room.config.rule_set.clone(), room.config.is_among_peers);
            let result = self.change(room, host_can_be_ready)?;
            if is_current && before != (room.config.rule_set.clone(), room.config.is_among_peers) {
                room.clear_table();
            }
            Ok(result)
        })?;
        Ok(Done)
    }
}

impl ChangePrivateRoom {
    fn change(
        &self,
        private_room: &mut PrivateRoom,
        host_can_be_ready: bool,
    ) -> Result<EditResult, PrivateRoomRejection> {
        let player = self.session.player;
        let position_in =
            |members: &[Member]| members.iter().position(|it| it.session == self.session);
        let event = match &self.change {
            PrivateRoomChange::GetReady { team, rule_set } => {
                let at =
                    position_in(&private_room.players).ok_or(PrivateRoomRejection::NotAPlayer)?;
                let is_news = team.is_some() || private_room.players[at].is_ready;
                let counts = player != private_room.host || (host_can_be_ready && is_news);
                // Ignore instead of rejecting: clients cancel their ready state whenever they leave the room's page,
                // and so at the start of every battle.
                if !counts || !private_room.is_waiting() {
                    return Ok(EditResult::Unchanged);
                }
                if team.is_some() && *rule_set != private_room.config.rule_set {
                    return Err(PrivateRoomRejection::RulesChanged);
                }
                let is_ready = team.is_some();
                let member = &mut private_room.players[at];
                (member.is_ready, member.team) = (is_ready, team.clone());
                PrivateRoomNotice::Ready { player, is_ready }
            }
            PrivateRoomChange::Watch => {
                check_waiting(private_room)?;
                let at =
                    position_in(&private_room.players).ok_or(PrivateRoomRejection::NotAPlayer)?;
                if private_room.spectators.len() >= PRIVATE_ROOM_SPECTATORS_MAX {
                    return Err(PrivateRoomRejection::Full);
                }
                private_room.fix_sides();
                let mut member = private_room.players.remove(at);
                (member.is_ready, member.team, *member.seat) = (false, None, None);
                private_room.spectators.push(member);
                PrivateRoomNotice::BecameSpectator(player)
            }
            PrivateRoomChange::Play { team } => {
                check_waiting(private_room)?;
                let at = position_in(&private_room.spectators)
                    .ok_or(PrivateRoomRejection::NotASpectator)?;
                if private_room.players.len() >= private_room.config.terms.seats.max() {
                    return Err(PrivateRoomRejection::Full);
                }
                let mut member = private_room.spectators.remove(at);
                (member.is_ready, member.team) = (false, Some(Arc::clone(team)));
                private_room.players.push(member);
                PrivateRoomNotice::BecamePlayer(player)
            }
            PrivateRoomChange::Configure { config, again } => {
                check_host(private_room, player)?;
                check_waiting(private_room)?;
                let before = std::mem::replace(&mut private_room.config, config.clone());
                if *again {
                    private_room.clear_ready();
                }
                PrivateRoomNotice::Configured { before: before.into(), by: player }
            }
            PrivateRoomChange::SetRules { rule_set, terms } => {
                check_host(private_room, player)?;
                check_waiting(private_room)?;
                private_room.config.terms = terms.clone();
                private_room.config.rule_set = rule_set.clone();
                private_room.clear_ready();
                PrivateRoomNotice::RuleSetChanged { rule_set: rule_set.clone(), by: player }
            }
            PrivateRoomChange::TransferHost { to } => {
                check_host(private_room, player)?;
                if *to == player {
                    return Err(PrivateRoomRejection::TargetIsSelf);
                }
                private_room.member_of(*to).ok_or(PrivateRoomRejection::TargetUnknown)?;
                private_room.host = *to;
                PrivateRoomNotice::HostChanged { from: player, to: *to, is_inherited: false }
            }
            PrivateRoomChange::Sit { player: target, seat } => {
                check_waiting(private_room)?;
                private_room.seat_player(player, *target, *seat)?;
                return Ok(EditResult::Changed(Vec::new()));
            }
            // Already handled in `apply`, or the session is already a member.
            PrivateRoomChange::Leave
            | PrivateRoomChange::Kick { .. }
            | PrivateRoomChange::Return => {
                return Ok(EditResult::Unchanged);
            }
        };
        Ok(EditResult::Changed(vec![event]))
    }
}

pub(super) fn check_host(
    private_room: &PrivateRoom,
    player: PlayerId,
) -> Result<(), PrivateRoomRejection> {
    if private_room.host == player { Ok(()) } else { Err(PrivateRoomRejection::NotHost) }
}

pub(super) fn check_waiting(private_room: &PrivateRoom) -> Result<(), PrivateRoomRejection> {
    if private_room.is_waiting() { Ok(()) } else { Err(PrivateRoomRejection::NotWaiting) }
}

impl fmt::Display for ChangePrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "change-private-room {} ", self.session)?;
        match &self.change {
            PrivateRoomChange::Leave => f.write_str("leave"),
            PrivateRoomChange::GetReady { team, .. } => write!(f, "ready={}", team.is_some()),
            PrivateRoomChange::Watch => f.write_str("watch"),
            PrivateRoomChange::Play { .. } => f.write_str("play"),
            PrivateRoomChange::Configure { config, .. } => write!(f, "rules={}", config.rule_set),
            PrivateRoomChange::TransferHost { to } => write!(f, "host={to}"),
            PrivateRoomChange::Kick { player } => write!(f, "kick={player}"),
            PrivateRoomChange::Sit { player, seat } => write!(f, "sit={player} {seat}"),
            PrivateRoomChange::Return => f.write_str("return"),
            PrivateRoomChange::SetRules { rule_set, .. } => write!(f, "set-rules={rule_set}"),
        }
    }
}
