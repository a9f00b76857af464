//! Commands that create and join private rooms. The state that they act on is in [`crate::state::private_rooms`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use crate::applied::InPrivateRoom;
use crate::ids::{PrivateRoomCode, SessionKey};
use crate::input::CodeHash;
use crate::levels::{LATE_SPECTATORS_LEVEL, PERSISTENT_ROOMS_LEVEL, QUEUES_LEVEL};
use crate::limits::{
    HOST_WAIT_MAX_MS, PRIVATE_ROOM_LOCK_BYTES_MAX, PRIVATE_ROOM_TRANSPORT_LEN_MAX,
};
use crate::origins::Origin;
use crate::persistent_rooms;
use crate::private_rooms::{
    HashedPassword, PrivateRoom, PrivateRoomConfig, PrivateRoomRejection, PrivateRoomStage,
};
use crate::rejection::Rejection;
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
        let code = machine.open_private_room(ctx, &self.session, self.config.clone())?;
        Ok(InPrivateRoom { code, battle: None })
    }
}

impl fmt::Display for OpenPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "open-private-room {} rules={}", self.session, self.config.rule_set)
    }
}

/// Creates a persistent private room (`persistent_rooms.rs`).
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
        persistent_rooms::put(ctx.records, &opened.code, self.wait_ms.min(HOST_WAIT_MAX_MS));
        Ok(opened)
    }
}

impl fmt::Display for OpenPersistentRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} wait={}ms", self.open, self.wait_ms)
    }
}

pub(super) fn check_config(config: &PrivateRoomConfig) -> Result<(), Rejection> {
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
            && persistent_rooms::wait_ms(ctx.records, &self.code).is_some();
        // A player is never told of a block.
        let private_room = private_room.filter(|it| {
            !machine.is_kept_out(ctx.records, Origin::PrivateRoom, self.session.player, it.host)
        });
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
