//! The events that a member gets for a change of their private room.

use serverv2_machine::{GameId, PrivateRoomChanged, PrivateRoomNotice, SessionKey};
use serverv2_service::GAME_RETIRED;

use super::{ConfigInfo, MemberInfo, PrivateRoomEvent, PrivateRoomInfo, ResultInfo};

/// Returns the events to send to this session for a change, in order.
pub(crate) fn events_for<'a>(
    changed: &'a PrivateRoomChanged,
    to: &SessionKey,
    is_extended: bool,
) -> Vec<PrivateRoomEvent<'a>> {
    let private_room = &*changed.private_room;
    let game = is_extended.then_some(&changed.game);
    let mut events: Vec<_> =
        changed.events.iter().filter_map(|news| event(changed, news, to, game)).collect();
    // A second update that shows the room as started would restart the battle in the built-in game's clients.
    let may_update = private_room.is_waiting()
        || changed.events.contains(&PrivateRoomNotice::Started)
        || is_extended;
    let sends_update = may_update && !changed.is_closed() && private_room.member(to).is_some();
    events.extend(sends_update.then(|| {
        PrivateRoomEvent::RoomUpdate(PrivateRoomInfo::new(private_room, Some(to), game.cloned()))
    }));
    events
}

fn event<'a>(
    changed: &'a PrivateRoomChanged,
    news: &'a PrivateRoomNotice,
    to: &SessionKey,
    game: Option<&GameId>,
) -> Option<PrivateRoomEvent<'a>> {
    let private_room = &*changed.private_room;
    Some(match news {
        // The member who joined would otherwise see themselves twice.
        PrivateRoomNotice::PlayerJoined(session) | PrivateRoomNotice::SpectatorJoined(session)
            if session == to =>
        {
            return None;
        }
        PrivateRoomNotice::PlayerJoined(session) => {
            let member = private_room.member(session)?;
            let is_ready = Some(member.is_ready);
            PrivateRoomEvent::PlayerJoined(MemberInfo {
                is_ready,
                ..MemberInfo::new(member, Some(to))
            })
        }
        PrivateRoomNotice::SpectatorJoined(session) => PrivateRoomEvent::SpectatorJoined(
            MemberInfo::new(private_room.member(session)?, Some(to)),
        ),
        PrivateRoomNotice::Left(player) => PrivateRoomEvent::PlayerLeft { player_id: *player },
        PrivateRoomNotice::Kicked { player, by } => {
            PrivateRoomEvent::PlayerKicked { player_id: *player, kicked_by: *by }
        }
        PrivateRoomNotice::Ready { player, is_ready } => {
            PrivateRoomEvent::PlayerReady { player_id: *player, is_ready: *is_ready }
        }
        PrivateRoomNotice::BecameSpectator(player) => {
            PrivateRoomEvent::PlayerSwitchedToSpectator { player_id: *player }
        }
        PrivateRoomNotice::BecamePlayer(player) => {
            PrivateRoomEvent::SpectatorSwitchedToPlayer { player_id: *player }
        }
        PrivateRoomNotice::Configured { before, by } => PrivateRoomEvent::RoomConfigChanged {
            old_config: ConfigInfo::new(private_room, before, game.cloned()),
            new_config: ConfigInfo::new(private_room, &private_room.config, game.cloned()),
            changed_by: *by,
        },
        PrivateRoomNotice::RuleSetChanged { rule_set, by } => {
            PrivateRoomEvent::RuleSetChanged { rule_set_id: rule_set.name(), changed_by: *by }
        }
        PrivateRoomNotice::HostChanged { from, to, is_inherited } => {
            PrivateRoomEvent::HostTransferred {
                old_host_id: *from,
                new_host_id: *to,
                transferred_by: if *is_inherited { "system" } else { from.as_str() },
            }
        }
        PrivateRoomNotice::BattleEnded(result) => {
            PrivateRoomEvent::BattleFinished { battle_result: ResultInfo::from(result) }
        }
        // The room update and the reason for closing already report these.
        PrivateRoomNotice::Started | PrivateRoomNotice::GameRetired => return None,
        PrivateRoomNotice::Closed => PrivateRoomEvent::RoomClosed { reason: close_reason(changed) },
    })
}

/// Returns the reason for closing. A room that still has its game and a player was closed for inactivity.
fn close_reason(changed: &PrivateRoomChanged) -> &'static str {
    let private_room = &changed.private_room;
    if changed.events.contains(&PrivateRoomNotice::GameRetired) {
        GAME_RETIRED
    } else if private_room.member_of(private_room.host).is_none() || private_room.players.is_empty()
    {
        "房间为空"
    } else {
        "房间已过期"
    }
}
