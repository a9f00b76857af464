//! The events that battles cause for a studio's backend. Their storage is in [`crate::webhooks`].

use serde::Serialize;

use super::{EventId, Subject, Webhook, WebhookEvent, WebhooksView, WebhooksWriter};
use crate::backend::{self, AssignmentsView};
use crate::battles::input::Input;
use crate::battles::outcome::BattleResult;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::correspondence::{
    CorrespondenceRow, CorrespondenceView, CorrespondenceWriter, News, Turn,
};
use crate::effect::Effect;
use crate::ids::RoomId;
use crate::levels::{BACKEND_LEVEL, EPOCH_LEVEL, WEBHOOKS_LEVEL};
use crate::limits::{WEBHOOK_TEXT_BYTES_MAX, truncated};
use crate::restores::Epoch;
use crate::results::{ResultRecord, ResultsView};
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};
use crate::timers::{self, Timer};

impl ApplyContext<'_> {
    /// Converts a later log time to wall time, for display.
    pub(crate) fn wall_at(&self, at: LogTime) -> WallTime {
        WallTime(self.wall.0.saturating_add(at.ms_since(self.now)))
    }
}

impl Machine {
    /// Writes an event about a battle to the outbox, if webhooks are enabled. The battle may be idle.
    pub(crate) fn push_webhook(&self, ctx: &mut ApplyContext<'_>, id: RoomId, event: WebhookEvent) {
        self.push_caused(ctx, id, event, &());
    }

    /// Like `push_webhook`. `cause` distinguishes the event from others of its battle with the same content.
    fn push_caused(
        &self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        event: WebhookEvent,
        cause: &impl Serialize,
    ) {
        if self.level < WEBHOOKS_LEVEL || !WebhooksView::new(ctx.records).is_enabled() {
            return;
        }
        if matches!(event, WebhookEvent::Ended(_))
            && let Some(record) = ResultsView::new(ctx.records).get(id)
        {
            return self.announce_result(ctx, &record);
        }
        let (players, rule_set, is_correspondence) = if let Some(room) = self.rooms.get(id) {
            let rule_set = self.rooms.modes.get(&id).map(|mode| mode.rule_set.clone());
            (room.setup.player_ids(), rule_set, room.is_correspondence())
        } else if let Some(battle) = CorrespondenceView::new(ctx.records).get(id) {
            (battle.players, Some(battle.rule_set), true)
        } else {
            return;
        };
        let reference =
            Added(AssignmentsView::new(ctx.records).get(id).and_then(|it| it.reference));
        let (room, at, wall) = (id, ctx.now, ctx.wall);
        let id = Added((self.level >= EPOCH_LEVEL).then(|| EventId::new(room, &(&event, cause))));
        let webhook =
            Webhook { room, players, rule_set, is_correspondence, at, wall, event, reference, id };
        WebhooksWriter(ctx.records).push(&Subject::Battle(webhook).into(), self.level);
    }

    /// Tells the backend a result, if webhooks are enabled. The cluster need not have the battle.
    pub(crate) fn announce_result(&self, ctx: &mut ApplyContext<'_>, record: &ResultRecord) {
        if !WebhooksView::new(ctx.records).is_enabled() {
            return;
        }
        let told = BattleResult { outcome: record.outcome, reason: Some(record.reason.clone()) };
        let webhook = Webhook {
            room: record.room,
            players: record.players(),
            rule_set: record.rule_set.clone(),
            is_correspondence: record.is_correspondence,
            at: ctx.now,
            wall: record.ended,
            event: WebhookEvent::Ended(told),
            reference: Added(record.assignment.as_ref().and_then(|it| it.reference.clone())),
            id: Added(Some(EventId::of_result(record))),
        };
        WebhooksWriter(ctx.records).push(&Subject::Battle(webhook).into(), self.level);
    }

    /// Stores whose turn it is, and notifies the players to whom the turn has come or who have news.
    pub(crate) fn record_turn(
        &self,
        ctx: &mut ApplyContext<'_>,
        id: RoomId,
        turn: Turn,
        news: &[News],
    ) {
        let Some(mut battle) = CorrespondenceView::new(ctx.records).get(id) else { return };
        let before = std::mem::replace(&mut battle.turn, turn);
        if before.prompts != turn.prompts {
            battle.moved_at = ctx.now;
        }
        let unanswered = self.unanswered_news((id, &battle), before.after, news);
        let unanswered = crate::Added::at_level(self.level, unanswered);
        let has_other_news = battle.news != unanswered;
        battle.news = unanswered;
        CorrespondenceWriter(ctx.records).put(id, &battle);
        for (at, News { input, seat, name }) in news.iter().enumerate() {
            if *input > before.after && battle.players.get(*seat).is_some() {
                let name = truncated(name, WEBHOOK_TEXT_BYTES_MAX);
                // Another epoch may have had another input with this number.
                let made = self.rooms.get(id).and_then(|it| it.inputs.get(*input as usize - 1));
                let earlier = news[..at].iter().filter(|it| it.input == *input).count();
                let cause = (input, made.map(|it| it.wall), earlier);
                self.push_caused(ctx, id, WebhookEvent::News(*seat, name), &cause);
            }
        }
        for seat in battle.players.seats() {
            let is_new = turn.prompts[seat].is_some() && turn.prompts[seat] != before.prompts[seat];
            if is_new && !self.continues_turn(id, seat, &before) {
                self.announce_turn(ctx, (id, &battle), seat);
            }
            reschedule_warning(ctx, (id, seat), before.low_time_at(seat), turn.low_time_at(seat));
        }
        if has_other_news
            || (before.prompts, before.deadlines, before.left)
                != (turn.prompts, turn.deadlines, turn.left)
        {
            ctx.emit(Effect::CorrespondenceChanged { players: battle.players });
        }
    }

    /// Returns the latest news for each player who has not chosen since. The row covers the inputs up to `recorded`.
    fn unanswered_news(
        &self,
        (id, battle): (RoomId, &CorrespondenceRow),
        recorded: u32,
        added: &[News],
    ) -> Vec<News> {
        let inputs = self.rooms.get(id).and_then(|room| room.inputs.get(recorded as usize..));
        let latest = |seat| {
            let all = battle.news.iter().chain(added.iter().filter(|it| it.input > recorded));
            let news = all.filter(|it| it.seat == seat).max_by_key(|it| it.input)?;
            let is_answered = inputs.unwrap_or_default().iter().any(|it| {
                it.number > news.input && matches!(it.input, Input::Select(by, _) if by == seat)
            });
            let name = truncated(&news.name, WEBHOOK_TEXT_BYTES_MAX);
            (!is_answered).then_some(News { input: news.input, seat, name })
        };
        battle.players.seats().filter_map(latest).collect()
    }

    /// Returns whether a player was on turn, and nothing but their own choices has moved the battle on since.
    fn continues_turn(&self, id: RoomId, seat: Seat, before: &Turn) -> bool {
        let inputs = self.rooms.get(id).and_then(|room| room.inputs.get(before.after as usize..));
        let is_foreign = |input: &Input| match input {
            Input::Select(by, _) => *by != seat,
            other => *other == Input::Tick,
        };
        self.level >= BACKEND_LEVEL
            && before.prompts[seat].is_some()
            && !inputs.unwrap_or_default().iter().any(|it| is_foreign(&it.input))
    }

    /// Tells the backend that a player is on turn.
    pub(crate) fn announce_turn(
        &self,
        ctx: &mut ApplyContext<'_>,
        (id, battle): (RoomId, &CorrespondenceRow),
        seat: Seat,
    ) {
        let deadline = battle.turn.deadline.map(|first| match self.level >= BACKEND_LEVEL {
            true => self.correspondence_deadline(battle, seat),
            false => first,
        });
        let deadline = deadline.map(|at| ctx.wall_at(at));
        // A turn that a restore brings back is a new one to a player who had moved.
        let cause = (battle.turn.after, Epoch::load(ctx.records).map(|it| it.id));
        self.push_caused(ctx, id, WebhookEvent::Turn(seat, deadline), &cause);
    }

    /// Fires a batch of the timers in the records.
    pub(crate) fn fire_timers(&self, ctx: &mut ApplyContext<'_>) {
        for (id, timer) in timers::take_due(ctx.records, ctx.now) {
            match timer {
                Timer::AssignmentEnd => backend::remove(ctx.records, id),
                Timer::LowTime(seat) => {
                    let Some(battle) = CorrespondenceView::new(ctx.records).get(id) else {
                        continue;
                    };
                    let deadline = self.correspondence_deadline(&battle, seat);
                    // A restore may have postponed it, and has then announced the turn again.
                    if battle.turn.deadline_of(seat) == Some(deadline) {
                        self.push_webhook(
                            ctx,
                            id,
                            WebhookEvent::LowTime(seat, ctx.wall_at(deadline)),
                        );
                    }
                }
            }
        }
    }
}

/// Moves a seat's warning. A turn that begins with little time has none, because its own event has the deadline.
fn reschedule_warning(
    ctx: &mut ApplyContext<'_>,
    (id, seat): (RoomId, Seat),
    before: Option<LogTime>,
    after: Option<LogTime>,
) {
    if before == after {
        return;
    }
    before.into_iter().for_each(|at| timers::cancel(ctx.records, at, id, Timer::LowTime(seat)));
    if let Some(at) =
        after.filter(|at| *at > ctx.now && WebhooksView::new(ctx.records).is_enabled())
    {
        timers::set(ctx.records, at, id, Timer::LowTime(seat));
    }
}
