//! The command that starts a private room's battle.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::CommandHandler;
use super::private_rooms::{check_host, check_waiting};
use crate::applied::InPrivateRoom;
use crate::codec::Added;
use crate::ids::{PlayerId, PrivateRoomCode, RoomId, RuleSetId, SessionKey};
use crate::input::Clocks;
use crate::levels::{CORRESPONDENCE_LEVEL, QUEUES_LEVEL, SEATING_LEVEL};
use crate::limits::TEAM_BYTES_MAX;
use crate::persistent_rooms;
use crate::private_rooms::{Member, PrivateRoomNotice, PrivateRoomRejection, PrivateRoomStage};
use crate::queues::BattleMode;
use crate::rejection::Rejection;
use crate::seating::Terms;
use crate::seats::Seats;
use crate::state::capacity::StartKind;
use crate::state::private_rooms::EditResult;
use crate::state::rooms::RoomSide;
use crate::state::{ApplyContext, Machine};

/// Starts a private room's battle.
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
}

impl CommandHandler for StartPrivateRoom {
    const POSITION: u32 = 44;
    const KIND: u8 = 45;
    const LEVEL: u32 = QUEUES_LEVEL;

    fn required_level(&self) -> u32 {
        self.terms.layout().max(Self::LEVEL)
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InPrivateRoom, Rejection> {
        self.start(machine, ctx, |_, stored| Some(Arc::clone(stored)))
    }
}

impl StartPrivateRoom {
    /// Starts the battle. `validated_team` maps a member's stored team to the team to use in the battle, or to `None`
    /// if that team was not validated.
    pub(super) fn start(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        validated_team: impl Fn(&Member, &Arc<str>) -> Option<Arc<str>>,
    ) -> Result<InPrivateRoom, Rejection> {
        if self.team.as_ref().is_some_and(|team| team.len() > TEAM_BYTES_MAX) {
            return Err(Rejection::TeamTooLarge);
        }
        let private_room = machine.private_rooms.of_session(&self.session);
        let private_room = private_room.ok_or(PrivateRoomRejection::NotMember)?;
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
            || private_room.config.terms.options != self.terms.options
        {
            return Err(PrivateRoomRejection::RulesChanged.into());
        }
        let side = |member: &Member| {
            let host_team = self.team.as_ref().filter(|_| member.session.player == host);
            let is_ready =
                member.is_connected() && (member.is_ready || member.session.player == host);
            let team = host_team.or(member.team.as_ref()).filter(|_| is_ready);
            let team = team.ok_or(PrivateRoomRejection::NotReady)?;
            let team = host_team.cloned().or_else(|| validated_team(member, team));
            Ok(RoomSide {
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
            false => Some(self.open_battle(machine, ctx, &code, sides.clone())?),
        };
        let stage = battle.map_or(PrivateRoomStage::FightsAmongPeers, PrivateRoomStage::Fights);
        machine.change_private_room(ctx, &code, None, |private_room| {
            private_room.stage = stage;
            for (member, side) in private_room.players.iter_mut().zip(sides) {
                member.team = Some(side.team);
            }
            Ok(EditResult::Changed(vec![PrivateRoomNotice::Started]))
        })?;
        Ok(InPrivateRoom { code, battle })
    }

    fn open_battle(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
        mut sides: Seats<RoomSide>,
    ) -> Result<RoomId, Rejection> {
        let pack = machine.playable_pack(ctx.records).cloned().ok_or(Rejection::NoPack)?;
        machine.check_capacity(StartKind::direct(self.clocks))?;
        if sides.iter().any(|side| machine.rooms.live_seat(&side.session).is_some()) {
            return Err(PrivateRoomRejection::InBattle.into());
        }
        for side in sides.iter().filter(|_| self.clocks.is_correspondence()) {
            if machine.level < CORRESPONDENCE_LEVEL {
                return Err(Rejection::UnsupportedByNode);
            }
            super::correspondence::check_authenticated(machine, &side.session)?;
            machine.check_game_limit(ctx.records, side.session.player)?;
        }
        let last = machine.private_rooms.get(code).and_then(|it| it.last_result.as_ref());
        if let Some(last) = last.filter(|_| persistent_rooms::wait_ms(ctx.records, code).is_some())
        {
            sides = next_seats(&sides, &last.players);
        }
        let mode = BattleMode::unrated(self.rule_set.clone(), Some(code.clone()));
        Ok(machine.open_room(
            ctx,
            pack,
            sides,
            (self.clocks, self.terms.options.clone()),
            Some(mode),
        ))
    }
}

/// Returns the seats of a rematch. The same players each move up one seat. Otherwise they sit in the order of joining,
/// moved up by one if that would give anybody their last seat again.
fn next_seats(sides: &Seats<RoomSide>, last: &Seats<PlayerId>) -> Seats<RoomSide> {
    let of = |player: &PlayerId| sides.iter().find(|side| side.session.player == *player).cloned();
    let as_before = last.iter().map(of).collect::<Option<_>>().and_then(Seats::new);
    let sides = as_before.filter(|it| it.count() == sides.count()).unwrap_or_else(|| sides.clone());
    match sides.iter().zip(last).any(|(side, player)| side.session.player == *player) {
        true => sides.map_seats(|seat| sides[sides.after(seat)].clone()),
        false => sides,
    }
}

impl fmt::Display for StartPrivateRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start-private-room {} rules={}", self.session, self.rule_set)
    }
}
