//! Explains a queue ticket: numbers, a machine-readable reason, and human-readable sentences.

use serde::{Deserialize, Serialize};
use serverv2_base::language::Language;
use serverv2_machine::{
    LogTime, Machine, Pairing, Player, Records, TicketView, WaitReason, WaitStatus,
};
use serverv2_raft::{Cluster, QUORUM_SILENCE_MAX};
use utoipa::ToSchema;

/// A player's matchmaking status.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explained {
    /// The player's id.
    pub player_id: String,
    /// The player's name.
    pub player_name: String,
    /// The room of the player's current battle, or null if there is none.
    #[schema(required = true)]
    pub room_id: Option<String>,
    /// The player's tickets in the queue, one for each session that is looking for an opponent.
    pub tickets: Vec<Waiting>,
}

/// Builds the explanation without checking authorisation.
pub fn explain_player(cluster: &Cluster, player: &Player, language: Language) -> Explained {
    let now = ExplainContext::now(cluster, language);
    let (room, tickets) = cluster
        .read(|machine, records| {
            let room = machine.live_rooms_of(player.id).next().map(|room| room.id.to_string());
            let tickets = machine.tickets_of(player.id);
            let tickets =
                tickets.filter_map(|ticket| Waiting::explain(machine, records, &ticket, now));
            (room, tickets.collect())
        })
        .value;
    Explained {
        player_id: player.id.to_string(),
        player_name: player.name.to_string(),
        room_id: room,
        tickets,
    }
}

/// A ticket in the queue, and the reason why it has no match yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = QueueTicket)]
pub struct Waiting {
    /// The id of the session that joined the queue.
    pub session_id: String,
    /// The game.
    pub game: String,
    /// The rule set. Only players waiting for the same one are paired.
    pub rule_set_id: String,
    /// The player's rating in this rule set.
    pub rating: u32,
    /// How long the player has waited, excluding time without a leader.
    pub waited_ms: u64,
    /// Number of other players in this queue who could be paired.
    others: usize,
    /// Whether players are paired by similar rating rather than in order of arrival.
    is_by_rating: bool,
    /// The maximum rating difference that is currently allowed. Null if there is no limit.
    #[schema(required = true)]
    rating_difference_max: Option<u32>,
    reason: Reason,
    /// Time until the first opponent who is waiting now becomes eligible. Null if waiting alone does not help.
    #[schema(required = true)]
    fits_in_ms: Option<u64>,
    /// The reason, in English.
    pub why: String,
    /// The full explanation, in English.
    pub explanation: String,
    /// The full explanation, in Chinese unless the request has `lang`.
    message: String,
}

/// The log time and language of the request, and whether there is a quorum to pair players.
#[derive(Clone, Copy, Debug)]
pub struct ExplainContext {
    now: LogTime,
    has_majority: bool,
    language: Language,
}

impl ExplainContext {
    /// Returns the current values as seen by this node.
    pub fn now(cluster: &Cluster, language: Language) -> Self {
        let staleness = cluster.staleness();
        let has_majority = staleness.is_some_and(|staleness| staleness < QUORUM_SILENCE_MAX);
        Self { now: cluster.log_time(), has_majority, language }
    }
}

/// The reason why there is no match yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = WhyWaits)]
enum Reason {
    /// No majority of the nodes is reachable, so no players are paired.
    NoMajority,
    /// The player is disconnected. The ticket expires unless they reconnect in time.
    Away,
    /// The player is still in a battle.
    Fighting,
    /// The cluster has no active rules.
    NoRules,
    /// The cluster is overloaded, short of disk space or at its battle limit.
    TooManyBattles,
    /// The player has offered a rematch, which has yet to be accepted.
    OffersRematch,
    /// No other player is waiting.
    Alone,
    /// All other tickets are the player's own, or a rule for starts, such as a block, keeps their players apart.
    NobodyAllowed,
    /// The only eligible opponent is the previous one, and other players are waiting.
    FoughtJustNow,
    /// All other ratings are too far from the player's.
    TooFarApart,
    /// Some players are waiting, but fewer than a battle needs.
    TooFewPlayers,
    /// Enough players are waiting for a battle, which starts when it is full or their time is up.
    Filling,
    /// The player is being paired now.
    Now,
}

impl Waiting {
    /// Explains a ticket at a time that is not earlier than the state machine's log time.
    pub fn explain(
        machine: &Machine,
        records: &dyn Records,
        ticket: &TicketView<'_>,
        ExplainContext { now, has_majority, language }: ExplainContext,
    ) -> Option<Self> {
        let WaitStatus { reason, others, queue, rating, .. } =
            machine.wait_status(records, ticket.session)?;
        let reason = has_majority.then_some(reason);
        let waited_ms = now.ms_since(ticket.at);
        let window = match queue.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => Some(window),
        };
        let mut waiting = Self {
            session_id: ticket.session.session.to_string(),
            game: machine.game_id(Some(&queue.rule_set)).to_string(),
            rule_set_id: queue.rule_set.name().to_owned(),
            rating,
            waited_ms,
            others,
            is_by_rating: window.is_some(),
            rating_difference_max: window.and_then(|window| window.width_after_ms(waited_ms)),
            reason: Reason::from_machine(reason),
            fits_in_ms: match reason {
                Some(
                    WaitReason::RematchDelayed { until }
                    | WaitReason::TooFarApart { until, .. }
                    | WaitReason::Filling { until },
                ) => Some(until.ms_since(now)),
                _ => None,
            },
            why: english(reason, now),
            explanation: String::new(),
            message: String::new(),
        };
        waiting.explanation = waiting.in_english();
        waiting.message = match language {
            Language::Chinese => waiting.in_chinese(&chinese(reason, now)),
            Language::English => waiting.explanation.clone(),
        };
        Some(waiting)
    }

    fn in_english(&self) -> String {
        let (seconds, rules, rating) = (self.waited_ms / 1_000, &self.rule_set_id, self.rating);
        let mut text = format!(
            "The player has waited {seconds} s for an opponent in rule set {rules}, with a rating of {rating}."
        );
        match self.rating_difference_max {
            Some(most) => {
                text += &format!(" The opponent's rating may currently differ by up to {most}.");
            }
            None if self.is_by_rating => text += " The opponent may now have any rating.",
            None => {}
        }
        match self.others {
            0 => {}
            1 => text += " One other player is in this queue.",
            others => text += &format!(" {others} other players are in this queue."),
        }
        text + &format!(" No match yet: {}.", self.why)
    }

    fn in_chinese(&self, why: &str) -> String {
        let (seconds, rules, rating) = (self.waited_ms / 1_000, &self.rule_set_id, self.rating);
        let mut text = format!("已等待{seconds}秒，规则集{rules}，评分{rating}。");
        match self.rating_difference_max {
            Some(most) => text += &format!("目前可接受的评分差距为{most}。"),
            None if self.is_by_rating => text += "目前可接受任何评分的对手。",
            None => {}
        }
        if self.others > 0 {
            text += &format!("另有{}名玩家在等待。", self.others);
        }
        text + why + "。"
    }
}

impl Reason {
    /// Converts the state machine's reason. `None` means that there is no quorum.
    fn from_machine(why: Option<WaitReason>) -> Self {
        let Some(why) = why else { return Self::NoMajority };
        match why {
            WaitReason::Suspended => Self::Away,
            WaitReason::InBattle(_) => Self::Fighting,
            WaitReason::NoPack => Self::NoRules,
            WaitReason::TooManyBattles => Self::TooManyBattles,
            WaitReason::OffersRematch => Self::OffersRematch,
            WaitReason::Alone => Self::Alone,
            WaitReason::NoEligibleOpponent => Self::NobodyAllowed,
            WaitReason::RematchDelayed { .. } => Self::FoughtJustNow,
            WaitReason::TooFarApart { .. } => Self::TooFarApart,
            WaitReason::TooFewPlayers { .. } => Self::TooFewPlayers,
            WaitReason::Filling { .. } => Self::Filling,
            WaitReason::OpponentFound => Self::Now,
        }
    }
}

/// Returns the reason as an English phrase that is short enough for a table.
fn english(why: Option<WaitReason>, now: LogTime) -> String {
    let Some(why) = why else { return "no majority of the nodes is reachable".into() };
    match why {
        WaitReason::Suspended => {
            "disconnected; the ticket expires unless the player returns".into()
        }
        WaitReason::InBattle(_) => "still in a battle; matching resumes when it ends".into(),
        WaitReason::NoPack => "no pack is active, so there are no rules to play with".into(),
        WaitReason::TooManyBattles => {
            "the cluster is overloaded, full or short of disk space".into()
        }
        WaitReason::OffersRematch => "the offer of a rematch has not been accepted yet".into(),
        WaitReason::Alone => "no other player is waiting".into(),
        WaitReason::NoEligibleOpponent => {
            "nobody who is waiting may be paired with the player".into()
        }
        WaitReason::RematchDelayed { until } => {
            format!("the only opponent is the previous one; rematch in {} s", seconds(until, now))
        }
        WaitReason::TooFarApart { difference, until } => {
            let seconds = seconds(until, now);
            format!("closest rating is {difference} away; match possible in {seconds} s")
        }
        WaitReason::TooFewPlayers { missing } => {
            format!("too few players are waiting; the battle needs {missing} more")
        }
        WaitReason::Filling { until } => {
            format!("waiting for more players; the battle starts in {} s", seconds(until, now))
        }
        WaitReason::OpponentFound => "an opponent was found; the battle is starting".into(),
    }
}

/// Returns the reason in Chinese, for players.
fn chinese(why: Option<WaitReason>, now: LogTime) -> String {
    let Some(why) = why else { return "集群暂时不可用，恢复后继续匹配".into() };
    match why {
        WaitReason::Suspended => "连接已断开，及时重新连接即可继续匹配，超时将退出队列".into(),
        WaitReason::InBattle(_) => "上一场对战尚未结束，结束后即可匹配".into(),
        WaitReason::NoPack => "服务器尚未启用对战规则".into(),
        WaitReason::TooManyBattles => "当前对战数量已达上限，请稍候".into(),
        WaitReason::OffersRematch => "正在等待对手接受再战".into(),
        WaitReason::Alone => "暂时没有其他玩家在等待".into(),
        WaitReason::NoEligibleOpponent => "等待中的玩家均无法与您匹配".into(),
        WaitReason::RematchDelayed { until } => {
            format!("唯一的对手刚刚与您交战过，{}秒后可再次匹配", seconds(until, now))
        }
        WaitReason::TooFarApart { difference, until } => {
            format!("最接近的对手评分相差{difference}，{}秒后可以匹配", seconds(until, now))
        }
        WaitReason::TooFewPlayers { missing } => format!("还需要{missing}名玩家"),
        WaitReason::Filling { until } => {
            format!("正在等待更多玩家，{}秒后开始", seconds(until, now))
        }
        WaitReason::OpponentFound => "已找到对手，对战即将开始".into(),
    }
}

/// Returns the seconds from `now` to `until`, rounded up.
fn seconds(until: LogTime, now: LogTime) -> u64 {
    until.ms_since(now).div_ceil(1_000)
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{NanoId, RoomId};

    use super::*;

    #[test]
    fn reasons_fit_a_table_and_agree_in_both_languages() {
        let until = LogTime(179_500);
        let room = RoomId(NanoId::from_entropy(&[1; 32]));
        let reasons = [
            WaitReason::Suspended,
            WaitReason::InBattle(room),
            WaitReason::NoPack,
            WaitReason::TooManyBattles,
            WaitReason::OffersRematch,
            WaitReason::Alone,
            WaitReason::NoEligibleOpponent,
            WaitReason::RematchDelayed { until },
            WaitReason::TooFarApart { difference: 2_900, until },
            WaitReason::OpponentFound,
        ];
        for why in reasons.map(Some).into_iter().chain([None]) {
            let text = english(why, LogTime(0));
            assert!(text.len() <= 60 && !text.ends_with('.'), "{text}");
            let has_seconds = text.contains("180 s");
            assert_eq!(chinese(why, LogTime(0)).contains("180秒"), has_seconds, "{text}");
        }
    }
}
