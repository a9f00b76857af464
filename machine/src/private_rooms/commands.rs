//! Commands that create, join and change private rooms.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::persistent;
use super::state::EditResult;
use super::{
    HashedPassword, Member, PrivateRoom, PrivateRoomConfig, PrivateRoomNotice,
    PrivateRoomRejection, PrivateRoomStage,
};
use crate::applied::{Done, InPrivateRoom};
use crate::battles::input::CodeHash;
use crate::codec::Added;
use crate::commands::CommandHandler;
use crate::ids::{PlayerId, PrivateRoomCode, RuleSetId, SessionKey};
use crate::levels::{
    DEFAULTS_LEVEL, LATE_SPECTATORS_LEVEL, PERSISTENT_ROOMS_LEVEL, QUEUES_LEVEL, REMATCH_LEVEL,
    SEATING_LEVEL, TABLES_LEVEL,
};
use crate::limits::{
    HOST_WAIT_MAX_MS, PRIVATE_ROOM_LOCK_BYTES_MAX, PRIVATE_ROOM_SPECTATORS_MAX,
    PRIVATE_ROOM_TRANSPORT_LEN_MAX, TEAM_BYTES_MAX,
};
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::starts::seating::Terms;
use crate::state::{ApplyContext, Machine};

/// Creates a private room with this session as its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenPrivateRoom {
    /// The host's session.
    pub session: SessionKey,
    /// The room's configuration.
    pub config: PrivateRoomConfig,
}

impl CommandHandler for OpenPrivateRoom {
    const POSITION: u32 = 41;
    const KIND: u8 = 42;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn required_level(&self) -> u32 {
        self.config.level().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        check_config(&self.config)?;
        machine.check_game(&self.config.rule_set)?;
        let code = machine.open_private_room(ctx, &self.session, self.config.clone())?;
        Ok(InPrivateRoom { code, battle: None })
    }
}

impl fmt::Display for OpenPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "open-private-room {} rules={}", self.session, self.config.rule_set)
    }
}

/// Creates a persistent private room (`private_rooms/persistent.rs`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenPersistentRoom {
    /// The room and its host.
    pub open: OpenPrivateRoom,
    /// How long the room waits for a host who is away, at most [`HOST_WAIT_MAX_MS`].
    pub wait_ms: u64,
}

impl CommandHandler for OpenPersistentRoom {
    const POSITION: u32 = 61;
    const KIND: u8 = 74;
    const LEVEL: u32 = PERSISTENT_ROOMS_LEVEL;

    fn required_level(&self) -> u32 {
        self.open.required_level().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        let opened = self.open.apply(machine, ctx)?;
        persistent::put(ctx.records, &opened.code, self.wait_ms.min(HOST_WAIT_MAX_MS));
        Ok(opened)
    }
}

impl fmt::Display for OpenPersistentRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} wait={}ms", self.open, self.wait_ms)
    }
}

fn check_config(config: &PrivateRoomConfig) -> Result<(), Rejection> {
    let locks = [&config.pack_lock, &config.asset_lock];
    let fits = locks.into_iter().flatten().all(|lock| lock.len() <= PRIVATE_ROOM_LOCK_BYTES_MAX);
    let fits =
        fits && config.terms.fits() && config.transport.len() <= PRIVATE_ROOM_TRANSPORT_LEN_MAX;
    if fits { Ok(()) } else { Err(Rejection::InputInvalid) }
}

/// Joins a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinPrivateRoom {
    /// The joining session.
    pub session: SessionKey,
    /// The room's code.
    pub code: PrivateRoomCode,
    /// The submitted password, hashed in the same way as the room's.
    pub password: Option<CodeHash>,
    /// The packs that the client has, as JSON text. Must equal the room's `pack_lock`, if it has one.
    pub packs: Option<Arc<str>>,
    /// The assets that the client has, as JSON text. Must equal the room's `asset_lock`, if it has one.
    pub assets: Option<Arc<str>>,
    /// Whether to join as a spectator instead of as a player.
    pub watches: bool,
}

impl CommandHandler for JoinPrivateRoom {
    const POSITION: u32 = 42;
    const KIND: u8 = 43;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        let private_room = machine.private_rooms.get(&self.code);
        if private_room.is_some_and(|private_room| private_room.member(&self.session).is_some()) {
            return Err(PrivateRoomRejection::AlreadyMember.into());
        }
        machine.check_can_join_private_room(&self.session)?;
        let may_be_late = self.watches
            && machine.level() >= LATE_SPECTATORS_LEVEL
            && persistent::wait_ms(ctx.records, &self.code).is_some();
        // A player is never told of a block.
        let private_room =
            private_room.filter(|it| !machine.hides_private_room(ctx.records, it, &self.session));
        self.check(private_room.ok_or(PrivateRoomRejection::Unknown)?, may_be_late)?;
        if machine.kicks.contains(&self.code, self.session.player, ctx.now) {
            return Err(PrivateRoomRejection::Kicked.into());
        }
        if !self.watches && !self.session.player.is_bot() {
            machine.dismiss_spare_bot(ctx, &self.code);
        }
        machine.join_private_room(ctx, &self.code, &self.session, self.watches)?;
        Ok(InPrivateRoom { code: self.code.clone(), battle: None })
    }
}

impl JoinPrivateRoom {
    /// Checks whether the session may join. The order of the checks determines which error clients get.
    fn check(
        &self,
        private_room: &PrivateRoom,
        may_be_late: bool,
    ) -> Result<(), PrivateRoomRejection> {
        let PrivateRoom { config, .. } = private_room;
        let mismatches = |required: &Option<Arc<str>>, actual: &Option<Arc<str>>| {
            required.is_some() && required != actual
        };
        let matches_password = |it: &HashedPassword| {
            self.password.is_some_and(|given| it.hash.constant_time_eq(&given))
        };
        let is_fighting = matches!(private_room.stage, PrivateRoomStage::Fights(_));
        if !(private_room.is_waiting() || may_be_late && is_fighting) {
            Err(PrivateRoomRejection::NotWaiting)
        } else if mismatches(&config.pack_lock, &self.packs) {
            Err(PrivateRoomRejection::PackMismatch)
        } else if mismatches(&config.asset_lock, &self.assets) {
            Err(PrivateRoomRejection::AssetMismatch)
        } else if !config.password.as_ref().is_none_or(matches_password) {
            Err(PrivateRoomRejection::WrongPassword)
        } else if private_room.member_of(self.session.player).is_some() {
            Err(PrivateRoomRejection::AlreadyMember)
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for JoinPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "join-private-room {} {} watches={}", self.session, self.code, self.watches)
    }
}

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
    /// Lets a player whom the host has removed join again.
    Readmit {
        /// The removed player.
        player: PlayerId,
    },
    /// Removes a host who has kept the others waiting ([`PrivateRoom::has_waited_for_host`]). Nodes propose it for a player.
    DropHost {
        /// How long they must have waited.
        wait_ms: u64,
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
            PrivateRoomChange::Readmit { .. } | PrivateRoomChange::DropHost { .. } => {
                DEFAULTS_LEVEL
            }
            _ => Self::LEVEL,
        }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { session, change } = self;
        match change {
            PrivateRoomChange::Kick { player } => {
                return machine.kick(ctx, session, *player).map(|()| Done);
            }
            PrivateRoomChange::Readmit { player } => {
                return machine.readmit(session, *player).map(|()| Done);
            }
            PrivateRoomChange::DropHost { wait_ms } => {
                return machine.drop_host(ctx, session, *wait_ms).map(|()| Done);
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
        if let PrivateRoomChange::Configure { config: PrivateRoomConfig { rule_set, .. }, .. }
        | PrivateRoomChange::SetRules { rule_set, .. } = change
            && rule_set.prefix() != private_room.config.rule_set.prefix()
        {
            // A room keeps its game.
            return Err(Rejection::InputInvalid);
        }
        let code = private_room.code.clone();
        let is_spectator = private_room.spectators.iter().any(|it| it.session == *session);
        if is_spectator && matches!(change, PrivateRoomChange::Play { .. }) {
            machine.dismiss_spare_bot(ctx, &code);
        }
        let is_current = machine.level() >= TABLES_LEVEL;
        let host_can_be_ready =
            machine.level() >= REMATCH_LEVEL && persistent::wait_ms(ctx.records, &code).is_some();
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
            | PrivateRoomChange::Readmit { .. }
            | PrivateRoomChange::DropHost { .. }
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
            PrivateRoomChange::Readmit { player } => write!(f, "readmit={player}"),
            PrivateRoomChange::DropHost { wait_ms } => write!(f, "drop-host={wait_ms}ms"),
            PrivateRoomChange::Sit { player, seat } => write!(f, "sit={player} {seat}"),
            PrivateRoomChange::Return => f.write_str("return"),
            PrivateRoomChange::SetRules { rule_set, .. } => write!(f, "set-rules={rule_set}"),
        }
    }
}
