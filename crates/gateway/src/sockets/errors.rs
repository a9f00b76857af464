//! Words the errors of use cases as acks, with the messages that clients show to players.

use serverv2_base::events::Event;
use serverv2_battle::engine::{ChoiceResult, TeamRejection};
use serverv2_battle::replica::InputResult;
use serverv2_machine::limits::CORRESPONDENCE_PER_PLAYER_MAX;
use serverv2_machine::{PrivateRoomRejection, Rejection};
use serverv2_service::{Error, GAME_RETIRED};
use tracing::debug;

use super::wire::{AckError, unavailable_error};

/// The explanation for a guest who has connected without a token.
const NEEDS_TOKEN: &str = "Correspondence battles need a player with a token. A guest gets one from /api/v1/auth/claim-guest.";

/// Returns the error ack for an event.
pub(crate) fn ack_error(event: Event, error: &Error) -> AckError {
    let is_join = event == Event::JoinMatchmaking;
    let (own, is_correspondence) = (event.error_code(), event.is_correspondence_event());
    let (code, details) = match error {
        Error::Unavailable => return unavailable_error(event),
        Error::NoPack if is_join || is_correspondence => return unavailable_error(event),
        Error::NoPack => return from_rejection(event, &Rejection::NoPack),
        Error::Rejected(rejection) => return from_rejection(event, rejection),
        Error::Internal => (own, "INTERNAL_ERROR"),
        Error::UnknownGame(unknown) => {
            return AckError::new(Rejection::GameUnknown.code(), unknown.to_string());
        }
        Error::UnknownRuleSet(ids) => {
            let text = format!(
                "This game has no such rule set, but has {}. For another game, set `game`.",
                ids.join(", ")
            );
            return AckError::new("INVALID_RULESET", text);
        }
        Error::NoRuleSet => ("INVALID_RULESET", "规则集ID不能为空"),
        Error::IsCorrespondence => {
            (own, "This rule set is played by correspondence: use requestCorrespondence.")
        }
        Error::NotCorrespondence => {
            ("INVALID_RULESET", "No rule set with this id has `correspondence = true`.")
        }
        Error::WrongKindOfRematch => {
            let right = if is_join { Event::RequestCorrespondence } else { Event::JoinMatchmaking };
            let text = format!("Ask for a rematch of this battle with {}.", right.name());
            return AckError::new(Rejection::RematchUnavailable.code(), text);
        }
        Error::Config(text) => ("INVALID_CONFIG", text.as_str()),
        Error::Team(TeamRejection::Unchecked) if is_join => return unavailable_error(event),
        Error::Team(refused) if is_join => return AckError::new(own, refused.to_string()),
        // A private room's page shows all violations.
        Error::Team(TeamRejection::RuleSet(violations)) if !is_correspondence => {
            let texts: Vec<_> = violations.iter().map(|it| it.message.as_str()).collect();
            return AckError::new("TEAM_VALIDATION_FAILED", texts.join("; "));
        }
        Error::Team(refused) => {
            return AckError::new("TEAM_VALIDATION_FAILED", refused.to_string());
        }
        Error::NoTeam => ("INVALID_TEAM", "队伍数据不能为空"),
        Error::NoHostTeam => ("INVALID_TEAM", "房主队伍不能为空"),
        Error::CannotShow(text) if is_join || event == Event::JoinSpectateBattle => {
            (own, text.as_str())
        }
        Error::CannotShow(text) => ("INVALID_STATE", text.as_str()),
        Error::TooManyGuesses => ("RATE_LIMIT_EXCEEDED", "房间码错误次数过多，请稍后再试"),
        Error::NoPeers => ("INVALID_STATE", "使用私密ID的玩家不能加入 p2p 房间"),
        Error::NoBot => ("BOT_UNAVAILABLE", "现在没有可用的机器人"),
        Error::RoomIsPlaying => {
            ("INVALID_STATE", "Leave your private room first, or wait until its battle has ended.")
        }
        Error::NoBattle => ("ROOM_NOT_FOUND", "BATTLE_NOT_FOUND"),
        Error::Choice(InputResult::Choice(result)) => (own, choice_error_details(*result)),
        Error::Choice(InputResult::Refused(reason)) => ("CHOICE_REFUSED", &**reason),
        // The request id was used for a different kind of input.
        Error::Choice(_) => (own, "INVALID_REQUEST_ID"),
        Error::CannotWatch => (own, "加入观战失败"),
    };
    AckError::new(code, details)
}

fn choice_error_details(result: ChoiceResult) -> &'static str {
    match result {
        ChoiceResult::Accepted => "ACTION_ACCEPTED",
        ChoiceResult::NotLegal => "INVALID_SELECTION",
        ChoiceResult::UnknownSkill => "Unknown skill",
        ChoiceResult::UnknownPet => "Unknown pet",
        ChoiceResult::Malformed => "INVALID_SELECTION_DATA",
    }
}

fn from_rejection(event: Event, rejection: &Rejection) -> AckError {
    match event {
        Event::DeclineRematch => unavailable_error(event),
        _ if *rejection == Rejection::RematchUnavailable => AckError::new(
            rejection.code(),
            "No rematch is possible: your opponent has declined or left, or the battle ended too long ago.",
        ),
        _ if *rejection == Rejection::GameUnknown => AckError::new(rejection.code(), GAME_RETIRED),
        Event::JoinMatchmaking | Event::CancelMatchmaking => in_queue(event, rejection),
        Event::Ready
        | Event::SubmitPlayerSelection
        | Event::StartAnimation
        | Event::EndAnimation
        | Event::ReportAnimationEnd => in_battle(event, rejection),
        _ if event.is_correspondence_event() => by_correspondence(event, rejection),
        _ => in_private_room(event, rejection),
    }
}

fn in_battle(event: Event, rejection: &Rejection) -> AckError {
    let is_too_late =
        matches!(rejection, Rejection::RoomUnknown | Rejection::NotSeated | Rejection::BattleOver);
    let details = match event {
        _ if !is_too_late => rejection.code(),
        // Not `BATTLE_NOT_FOUND`, because the client may still have to show the ending.
        Event::SubmitPlayerSelection => "INVALID_SELECTION",
        _ => "BATTLE_NOT_FOUND",
    };
    AckError::new(event.error_code(), details)
}

/// The protocol has a single text for all failures to enqueue, so the actual cause is
/// logged.
fn in_queue(event: Event, rejection: &Rejection) -> AckError {
    debug!(event = event.name(), %rejection, "refused");
    match event {
        Event::JoinMatchmaking if *rejection == PrivateRoomRejection::InAnotherRoom.into() => {
            AckError::new("STATE_CONFLICT", "当前在私人房间中，请先离开房间")
        }
        Event::JoinMatchmaking => unavailable_error(event),
        _ => AckError::new(event.error_code(), rejection.code()),
    }
}

fn by_correspondence(event: Event, rejection: &Rejection) -> AckError {
    let (code, details) = match rejection {
        Rejection::TokenRequired => ("AUTHENTICATION_REQUIRED", NEEDS_TOKEN),
        Rejection::RoomUnknown => ("ROOM_NOT_FOUND", "You have no such battle."),
        Rejection::ClusterBusy => return AckError::busy(),
        Rejection::CorrespondenceFull => {
            let details = format!(
                "You can have {CORRESPONDENCE_PER_PLAYER_MAX} battles and requests at once."
            );
            return AckError::new("GAMES_FULL", details);
        }
        Rejection::PrivateRoom(PrivateRoomRejection::Unknown) => {
            ("INVITATION_NOT_FOUND", "This invitation was accepted or withdrawn, or has expired.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::TargetIsSelf) => {
            ("OWN_INVITATION", "This is your own invitation. Send it to a friend.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::InBattle) => {
            ("INVALID_STATE", "Finish your live battle first.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::Queued) => {
            ("INVALID_STATE", "Leave the queue first.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::RulesChanged) => {
            ("INVALID_STATE", "The rules have just changed. Try again.")
        }
        other => (event.error_code(), other.code()),
    };
    AckError::new(code, details)
}

fn in_private_room(event: Event, rejection: &Rejection) -> AckError {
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
        Rejection::NoPack => AckError::new("INVALID_STATE", "战斗系统未初始化"),
        Rejection::ClusterBusy => AckError::busy(),
        Rejection::TokenRequired => AckError::new("INVALID_STATE", NEEDS_TOKEN),
        Rejection::TeamTooLarge => AckError::new("INVALID_TEAM", "队伍数据过大"),
        other => AckError::new(event.error_code(), other.code()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_enqueue_failures_use_the_protocol_error_text() {
        for rejection in [Rejection::QueueFull, Rejection::NotConnected, Rejection::NoPack] {
            let text =
                serde_json::to_value(from_rejection(Event::JoinMatchmaking, &rejection)).unwrap();
            assert_eq!(text["code"], "VALIDATION_ERROR");
            assert_eq!(text["details"], "Failed to add to matchmaking queue");
        }
    }
}
