//! Errors of private room operations, with the messages that clients show to players.

use serverv2_base::events::Event;
use serverv2_machine::{PrivateRoomRejection, Rejection};

use crate::sockets::wire::AckError;

/// Converts the rejection of a change to an error ack.
pub(super) fn from_rejection(event: Event, rejection: &Rejection) -> AckError {
    let Rejection::PrivateRoom(reason) = rejection else { return other(event, rejection) };
    let (code, details) = match reason {
        PrivateRoomRejection::Unknown => ("ROOM_NOT_FOUND", "房间不存在"),
        PrivateRoomRejection::NotMember => ("NOT_IN_ROOM", "该会话不在任何房间中"),
        PrivateRoomRejection::InAnotherRoom => ("ALREADY_IN_ROOM", "该会话已在其他房间中"),
        PrivateRoomRejection::AlreadyMember => ("ALREADY_IN_ROOM", "该会话已在房间中"),
        PrivateRoomRejection::Queued => ("INVALID_STATE", "当前在匹配队列中，请先取消匹配"),
        PrivateRoomRejection::InBattle if event == Event::StartPrivateRoomBattle => {
            ("INVALID_STATE", "有玩家正在进行其他战斗")
        }
        PrivateRoomRejection::InBattle => ("INVALID_STATE", "当前在战斗中"),
        PrivateRoomRejection::NotWaiting => ("INVALID_STATE", not_waiting(event)),
        PrivateRoomRejection::PackMismatch => ("PACK_LOCK_MISMATCH", "资源包与房间要求不一致"),
        PrivateRoomRejection::AssetMismatch => ("ASSET_LOCK_MISMATCH", "资源文件与房间要求不一致"),
        PrivateRoomRejection::WrongPassword => ("INVALID_PASSWORD", "房间密码错误"),
        PrivateRoomRejection::Full if event == Event::SwitchToPlayer => {
            ("PLAYER_LIMIT_REACHED", "玩家数量已达上限")
        }
        PrivateRoomRejection::Full if event == Event::StartPrivateRoomBattle => {
            ("INVALID_STATE", "The room has more players than its rule set allows.")
        }
        PrivateRoomRejection::Full => ("ROOM_FULL", "房间已满"),
        PrivateRoomRejection::Kicked => ("KICKED_FROM_ROOM", "你已被房主移出该房间，请稍后再试"),
        PrivateRoomRejection::SeatTaken => ("SEAT_TAKEN", "该座位上的玩家已准备"),
        PrivateRoomRejection::TargetReconnecting => {
            ("PLAYER_RECONNECTING", "该玩家离线未满一分钟，请稍后再试")
        }
        PrivateRoomRejection::NotHost => return not_host(event),
        PrivateRoomRejection::TargetUnknown => ("PLAYER_NOT_FOUND", "目标用户不在房间中"),
        PrivateRoomRejection::TargetIsSelf if event == Event::KickPlayerFromPrivateRoom => {
            ("CANNOT_KICK_SELF", "不能踢出自己")
        }
        PrivateRoomRejection::TargetIsSelf => ("CANNOT_TRANSFER_TO_SELF", "不能转移房主权限给自己"),
        PrivateRoomRejection::NotAPlayer if event == Event::TogglePrivateRoomReady => {
            ("ROOM_NOT_FOUND", "玩家不在房间中")
        }
        PrivateRoomRejection::NotAPlayer => ("PLAYER_NOT_FOUND", "玩家不在房间中"),
        PrivateRoomRejection::NotASpectator => ("SPECTATOR_NOT_FOUND", "观战者不在房间中"),
        PrivateRoomRejection::TooFewPlayers => ("INVALID_STATE", "玩家数量不足"),
        PrivateRoomRejection::NotReady => ("INVALID_STATE", "还有玩家未设置队伍"),
        PrivateRoomRejection::RulesChanged => ("INVALID_STATE", "规则集已更改，请重试"),
        PrivateRoomRejection::TooManyRooms if event == Event::StartPrivateRoomBattle => {
            ("INVALID_STATE", "创建战斗房间失败")
        }
        PrivateRoomRejection::TooManyRooms => ("INTERNAL_ERROR", "创建房间失败"),
    };
    AckError::new(code, details)
}

fn not_waiting(event: Event) -> &'static str {
    match event {
        Event::SwitchToSpectator | Event::SwitchToPlayer => "只能在等待状态下转换角色",
        Event::UpdatePrivateRoomRuleSet => "只能在等待状态下更改规则集",
        Event::UpdatePrivateRoomConfig => "只能在等待状态下更改房间配置",
        Event::StartPrivateRoomBattle => "无法开始战斗",
        Event::KickPlayerFromPrivateRoom => "当前在战斗中",
        _ => "房间状态不允许加入",
    }
}

fn not_host(event: Event) -> AckError {
    let details = match event {
        Event::StartPrivateRoomBattle => return AckError::new("INVALID_STATE", "无法开始战斗"),
        Event::KickPlayerFromPrivateRoom => "只有房主可以踢出玩家",
        Event::TransferPrivateRoomHost => "只有房主可以转移房主权限",
        Event::UpdatePrivateRoomRuleSet => "只有房主可以更改规则集",
        Event::ChoosePrivateRoomSeat => "只有房主可以调整其他玩家的座位",
        Event::AddPrivateRoomBot => "只有房主可以添加机器人",
        _ => "只有房主可以更改房间配置",
    };
    AckError::new("NOT_HOST", details)
}

fn other(event: Event, rejection: &Rejection) -> AckError {
    match rejection {
        Rejection::NotConnected => AckError::new("AUTHENTICATION_REQUIRED", "需要认证"),
        Rejection::NoPack => no_engine(),
        Rejection::ClusterBusy => AckError::busy(),
        Rejection::TokenRequired => {
            AckError::new("INVALID_STATE", crate::socketio::correspondence::NEEDS_TOKEN)
        }
        Rejection::TeamTooLarge => AckError::new("INVALID_TEAM", "队伍数据过大"),
        other => AckError::new(event.error_code(), other.code()),
    }
}

/// The error for a client that has tried too many unknown codes. It is the same whether or not the room exists.
pub(super) fn too_many_guesses() -> AckError {
    AckError::new("RATE_LIMIT_EXCEEDED", "房间码错误次数过多，请稍后再试")
}

pub(super) fn bad_config(details: impl Into<String>) -> AckError {
    AckError::new("INVALID_CONFIG", details)
}

/// The error for a client that cannot show a battle with the room's number of players.
pub(super) fn cannot_show(details: String) -> AckError {
    AckError::new("INVALID_STATE", details)
}

pub(super) fn no_rule_set() -> AckError {
    AckError::new("INVALID_RULESET", "规则集ID不能为空")
}

pub(super) fn no_team() -> AckError {
    AckError::new("INVALID_TEAM", "队伍数据不能为空")
}

pub(super) fn no_host_team() -> AckError {
    AckError::new("INVALID_TEAM", "房主队伍不能为空")
}

pub(super) fn bad_team(details: impl Into<String>) -> AckError {
    AckError::new("TEAM_VALIDATION_FAILED", details)
}

/// The error for a client with a secret id, which it would send to its peer.
pub(super) fn no_peers() -> AckError {
    AckError::new("INVALID_STATE", "使用私密ID的玩家不能加入 p2p 房间")
}

pub(super) fn no_signals() -> AckError {
    AckError::new("INVALID_STATE", "只有 p2p 房间可以转发点对点信令")
}

/// The error for an unknown signal target. `is_known` means that the player is in the room with another session.
pub(super) fn no_target(is_known: bool) -> AckError {
    match is_known {
        true => AckError::new("SIGNAL_TARGET_NOT_FOUND", "目标会话不在房间中"),
        false => AckError::new("PLAYER_NOT_FOUND", "目标用户不在房间中"),
    }
}

/// The error for when bots are disabled or all of them are busy.
pub(super) fn no_bot() -> AckError {
    AckError::new("BOT_UNAVAILABLE", "现在没有可用的机器人")
}

/// The error for when there are no active rules.
pub(super) fn no_engine() -> AckError {
    AckError::new("INVALID_STATE", "战斗系统未初始化")
}
