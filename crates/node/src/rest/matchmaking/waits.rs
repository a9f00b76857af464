//! Explains a queue ticket: numbers, a machine-readable reason, and human-readable sentences.
//!
//! The state machine reports why a ticket is not paired. Below feature level 5 it has a single queue and pairs the two
//! oldest tickets; this module derives the reason for that case itself.

use serde::{Deserialize, Serialize};
use serverv2_machine::{LogTime, Machine, Pairing, Records, TicketView, Wait, WhyWaits};
use serverv2_raft::{Cluster, MAJORITY_SILENT_MAX};
use utoipa::ToSchema;

/// Maximum number of tickets examined in the single queue.
const LOOK_MAX: usize = 200;

/// A ticket in the queue, and the reason why it has no match yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = QueueTicket)]
pub struct Waiting {
    /// The id of the session that joined the queue.
    pub session_id: String,
    /// The rule set. Only players waiting for the same one are paired. Null until the cluster's upgrade is complete;
    /// until then there is a single queue.
    #[schema(required = true)]
    pub(crate) rule_set_id: Option<String>,
    /// The player's rating in this rule set.
    #[schema(required = true)]
    pub(crate) rating: Option<u32>,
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
    pub(crate) why: String,
    /// The full explanation, in English.
    pub explanation: String,
    /// The full explanation, in Chinese.
    message: String,
}

/// The log time of the request, and whether there is a quorum to pair players.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    now: LogTime,
    has_majority: bool,
}

impl Moment {
    /// Returns the current values as seen by this node.
    pub(crate) fn now(cluster: &Cluster) -> Self {
        let silent = cluster.uncertainty();
        let has_majority = silent.is_some_and(|silent| silent < MAJORITY_SILENT_MAX);
        Self { now: cluster.log_time(), has_majority }
    }
}

/// The reason why there is no match yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = WhyWaits)]
enum Reason {
    /// No majority of the nodes is reachable, so no players are paired.
    NoMajority,
    /// The player is disconnected.
    Away,
    /// The player is still in a battle.
    Fighting,
    /// The cluster has no active rules.
    NoRules,
    /// The cluster has reached its battle limit.
    TooManyBattles,
    /// No other player is waiting.
    Alone,
    /// All other tickets belong to blocked players, to players who have blocked this one, or to the player's own
    /// sessions.
    NobodyAllowed,
    /// The only eligible opponent is the previous one, and other players are waiting.
    FoughtJustNow,
    /// All other ratings are too far from the player's.
    TooFarApart,
    /// The player is being paired now.
    Now,
}

impl Waiting {
    /// Explains a ticket at a time that is not earlier than the state machine's log time.
    pub(crate) fn of(
        machine: &Machine,
        records: &dyn Records,
        ticket: &TicketView<'_>,
        Moment { now, has_majority }: Moment,
    ) -> Self {
        let wait = machine.wait_of(records, ticket.session);
        let (why, others) = match &wait {
            Some(Wait { why, others, .. }) => (*why, *others),
            None => of_all(machine, ticket),
        };
        let why = has_majority.then_some(why);
        let waited_ms = now.ms_since(ticket.at);
        let window = wait.as_ref().and_then(|wait| match wait.line.pairing {
            Pairing::FirstCome => None,
            Pairing::ByRating(window) => Some(window),
        });
        let mut waiting = Self {
            session_id: ticket.session.session.to_string(),
            rule_set_id: wait.as_ref().map(|wait| wait.line.rule_set.to_string()),
            rating: wait.map(|wait| wait.rating),
            waited_ms,
            others,
            is_by_rating: window.is_some(),
            rating_difference_max: window.and_then(|window| window.width_after_ms(waited_ms)),
            reason: Reason::of(why),
            fits_in_ms: match why {
                Some(WhyWaits::FoughtJustNow { until } | WhyWaits::TooFarApart { until, .. }) => {
                    Some(until.ms_since(now))
                }
                _ => None,
            },
            why: english(why, now),
            explanation: String::new(),
            message: String::new(),
        };
        waiting.explanation = waiting.in_english();
        waiting.message = waiting.in_chinese(&chinese(why, now));
        waiting
    }

    fn in_english(&self) -> String {
        let seconds = self.waited_ms / 1_000;
        let mut text = match (&self.rule_set_id, self.rating) {
            (Some(rules), Some(rating)) => format!(
                "The player has waited {seconds} s for an opponent in rule set {rules}, with a rating of {rating}."
            ),
            _ => format!("The player has waited {seconds} s for an opponent."),
        };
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
        let mut text = format!("已等待{}秒", self.waited_ms / 1_000);
        if let (Some(rules), Some(rating)) = (&self.rule_set_id, self.rating) {
            text += &format!("，规则集{rules}，评分{rating}");
        }
        text += "。";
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
    fn of(why: Option<WhyWaits>) -> Self {
        let Some(why) = why else { return Self::NoMajority };
        match why {
            WhyWaits::Away => Self::Away,
            WhyWaits::Fights(_) => Self::Fighting,
            WhyWaits::NoPack => Self::NoRules,
            WhyWaits::TooManyBattles => Self::TooManyBattles,
            WhyWaits::Alone => Self::Alone,
            WhyWaits::NobodyAllowed => Self::NobodyAllowed,
            WhyWaits::FoughtJustNow { .. } => Self::FoughtJustNow,
            WhyWaits::TooFarApart { .. } => Self::TooFarApart,
            WhyWaits::Now => Self::Now,
        }
    }
}

/// Returns the reason as an English phrase that is short enough for a table.
fn english(why: Option<WhyWaits>, now: LogTime) -> String {
    let Some(why) = why else { return "no majority of the nodes is reachable".into() };
    match why {
        WhyWaits::Away => "disconnected; the ticket resumes on reconnect".into(),
        WhyWaits::Fights(_) => "still in a battle; matching resumes when it ends".into(),
        WhyWaits::NoPack => "no pack is active, so there are no rules to play with".into(),
        WhyWaits::TooManyBattles => "the cluster has reached its battle limit".into(),
        WhyWaits::Alone => "no other player is waiting".into(),
        WhyWaits::NobodyAllowed => "all other tickets are blocked or the player's own".into(),
        WhyWaits::FoughtJustNow { until } => {
            format!("the only opponent is the previous one; rematch in {} s", seconds(until, now))
        }
        WhyWaits::TooFarApart { difference, until } => {
            let seconds = seconds(until, now);
            format!("closest rating is {difference} away; match possible in {seconds} s")
        }
        WhyWaits::Now => "an opponent was found; the battle is starting".into(),
    }
}

/// Returns the reason in Chinese, for players.
fn chinese(why: Option<WhyWaits>, now: LogTime) -> String {
    let Some(why) = why else { return "集群暂时不可用，恢复后继续匹配".into() };
    match why {
        WhyWaits::Away => "连接已断开，重新连接后继续匹配".into(),
        WhyWaits::Fights(_) => "上一场对战尚未结束，结束后即可匹配".into(),
        WhyWaits::NoPack => "服务器尚未启用对战规则".into(),
        WhyWaits::TooManyBattles => "当前对战数量已达上限，请稍候".into(),
        WhyWaits::Alone => "暂时没有其他玩家在等待".into(),
        WhyWaits::NobodyAllowed => "其他等待中的玩家已被屏蔽，或为同一玩家".into(),
        WhyWaits::FoughtJustNow { until } => {
            format!("唯一的对手刚刚与您交战过，{}秒后可再次匹配", seconds(until, now))
        }
        WhyWaits::TooFarApart { difference, until } => {
            format!("最接近的对手评分相差{difference}，{}秒后可以匹配", seconds(until, now))
        }
        WhyWaits::Now => "已找到对手，对战即将开始".into(),
    }
}

/// Returns the seconds from `now` to `until`, rounded up.
fn seconds(until: LogTime, now: LogTime) -> u64 {
    until.ms_since(now).div_ceil(1_000)
}

/// For the single queue, returns the reason and the number of other tickets that can be paired.
fn of_all(machine: &Machine, ticket: &TicketView<'_>) -> (WhyWaits, usize) {
    let fight = |ticket: &TicketView<'_>| machine.live_seat_of(ticket.session);
    let others = machine.queue().take(LOOK_MAX).filter(|other| other.session != ticket.session);
    let others: Vec<_> = others
        .filter(|other| !other.suspended && fight(other).is_none())
        .map(|other| other.session.player)
        .collect();
    let why = if ticket.suspended {
        WhyWaits::Away
    } else if let Some((room, _)) = fight(ticket) {
        WhyWaits::Fights(room)
    } else if others.is_empty() {
        WhyWaits::Alone
    } else if others.iter().all(|player| *player == ticket.session.player) {
        WhyWaits::NobodyAllowed
    } else {
        WhyWaits::Now
    };
    (why, others.len())
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{NanoId, RoomId};

    use super::*;

    #[test]
    fn each_reason_is_short_enough_for_a_table_and_said_in_both_languages() {
        let until = LogTime(179_500);
        let room = RoomId(NanoId::from_entropy(&[1; 32]));
        let reasons = [
            WhyWaits::Away,
            WhyWaits::Fights(room),
            WhyWaits::NoPack,
            WhyWaits::TooManyBattles,
            WhyWaits::Alone,
            WhyWaits::NobodyAllowed,
            WhyWaits::FoughtJustNow { until },
            WhyWaits::TooFarApart { difference: 2_900, until },
            WhyWaits::Now,
        ];
        for why in reasons.map(Some).into_iter().chain([None]) {
            let text = english(why, LogTime(0));
            assert!(text.len() <= 60 && !text.ends_with('.'), "{text}");
            let is_moment = text.contains("180 s");
            assert_eq!(chinese(why, LogTime(0)).contains("180秒"), is_moment, "{text}");
        }
    }
}
