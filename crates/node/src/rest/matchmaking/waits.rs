//! A place in the queue, explained: numbers, a word for programs, and sentences for people.
//!
//! The machine knows why it pairs somebody with nobody. Below behaviour level 5 it has one queue for all, and pairs the
//! oldest two: what follows from that is found here.

use serde::{Deserialize, Serialize};
use serverv2_machine::{LogTime, Machine, Pairing, Records, TicketView, Wait, WhyWaits};
use serverv2_raft::{Cluster, MAJORITY_SILENT_MAX};
use utoipa::ToSchema;

/// Tickets of the one queue for all that are looked at.
const LOOK_MAX: usize = 200;

/// A place in the queue, and why there is no match yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = QueueTicket)]
pub struct Waiting {
    pub session_id: String,
    /// The rule set: only who waits for the same one is paired. Null while the cluster's upgrade is not complete: until
    /// then all wait together.
    #[schema(required = true)]
    pub(crate) rule_set_id: Option<String>,
    /// The player's rating by this rule set.
    #[schema(required = true)]
    pub(crate) rating: Option<u32>,
    /// How long the player has waited, without the time in which no node led.
    pub waited_ms: u64,
    /// Others who could be paired there.
    others: usize,
    /// Whether similar ratings are paired, or who came first.
    is_by_rating: bool,
    /// How far away an opponent's rating may be now. Null: as far as it likes.
    #[schema(required = true)]
    rating_difference_max: Option<u32>,
    reason: Reason,
    /// When the first opponent who waits now fits. Null: that is not a matter of time.
    #[schema(required = true)]
    fits_in_ms: Option<u64>,
    /// Why, in English.
    pub(crate) why: String,
    /// All this in sentences, in English.
    pub explanation: String,
    /// The same in Chinese.
    message: String,
}

/// When it is asked, and whether anybody can be paired then.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    now: LogTime,
    has_majority: bool,
}

impl Moment {
    /// Now, as this node knows it.
    pub(crate) fn now(cluster: &Cluster) -> Self {
        let silent = cluster.uncertainty();
        let has_majority = silent.is_some_and(|silent| silent < MAJORITY_SILENT_MAX);
        Self { now: cluster.log_time(), has_majority }
    }
}

/// Why there is no match yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = WhyWaits)]
enum Reason {
    /// No majority of the nodes answers, so nobody is paired.
    NoMajority,
    /// The connection is lost.
    Away,
    /// A battle of the player still goes on.
    Fighting,
    /// The cluster has no rules to play by.
    NoRules,
    /// The cluster has as many battles as it can have.
    TooManyBattles,
    /// Nobody else waits.
    Alone,
    /// All who wait are blocked, have blocked the player, or are the player's own sessions.
    NobodyAllowed,
    /// The only opponent was the last one, too, and others wait.
    FoughtJustNow,
    /// All ratings are too far away.
    TooFarApart,
    /// It happens now.
    Now,
}

impl Waiting {
    /// How it stands with this ticket at that moment, which is not before the machine's own.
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
                "The player has waited {seconds} s for an opponent by {rules}, with a rating of {rating}."
            ),
            _ => format!("The player has waited {seconds} s for an opponent."),
        };
        match self.rating_difference_max {
            Some(most) => {
                text += &format!(" The opponent's rating may be up to {most} away now.");
            }
            None if self.is_by_rating => text += " The opponent may have any rating by now.",
            None => {}
        }
        match self.others {
            0 => {}
            1 => text += " One other player waits there.",
            others => text += &format!(" {others} others wait there."),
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
    /// What the machine says; `None`: no majority would let it do anything.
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

/// Why there is no match yet: a part of a sentence, short enough for a table.
fn english(why: Option<WhyWaits>, now: LogTime) -> String {
    let Some(why) = why else { return "no majority of the nodes answers".into() };
    match why {
        WhyWaits::Away => "the connection is lost; the place counts again with it".into(),
        WhyWaits::Fights(_) => "a battle still goes on; a match comes after it".into(),
        WhyWaits::NoPack => "there are no rules to play by: no pack is active".into(),
        WhyWaits::TooManyBattles => "the cluster has as many battles as it can have".into(),
        WhyWaits::Alone => "nobody else waits".into(),
        WhyWaits::NobodyAllowed => "all others are blocked, or the same player".into(),
        WhyWaits::FoughtJustNow { until } => {
            format!("the only opponent was the last one, too; again in {} s", seconds(until, now))
        }
        WhyWaits::TooFarApart { difference, until } => {
            let seconds = seconds(until, now);
            format!("the nearest rating is {difference} away; one fits in {seconds} s")
        }
        WhyWaits::Now => "another player is there: the battle begins now".into(),
    }
}

/// The same for players.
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

/// Whole seconds until then, rounded up.
fn seconds(until: LogTime, now: LogTime) -> u64 {
    until.ms_since(now).div_ceil(1_000)
}

/// The same where all wait in one queue: why, and how many others can be paired.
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
