//! The steps that complete a restore. See [`crate::state::restore`].

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{CommandHandler, LinkPlayer};
use crate::applied::Done;
use crate::correspondence::CorrespondenceView;
use crate::ids::{PlayerId, RoomId, RuleSetId};
use crate::input::{Digest, Input};
use crate::levels::RESULTS_LEVEL;
use crate::limits::{END_REASON_BYTES_MAX, RESTORED_MAX, truncated};
use crate::outcome::Outcome;
use crate::ratings::{Rating, RatingsWriter};
use crate::records::{Counter, Single, counter_key, number, single_key};
use crate::rejection::Rejection;

use crate::state::restore::RestoreStage;
use crate::state::{ApplyContext, Machine};
use crate::webhooks::{Subject, WebhooksView, WebhooksWriter};

/// Takes one step of a restore. Every step is safe to repeat, and one that is out of order changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceRestore {
    /// The step.
    pub step: RestoreStep,
}

/// A step of a restore. Each list has at most [`RESTORED_MAX`] items. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Adopts the ratings in the external database that count more battles than the cluster's, or that it lacks.
    Ratings(Vec<(PlayerId, RuleSetId, Rating)>),
    /// Ends running battles as the external database has them, without rating them again.
    Results(Vec<FinalResult>),
    /// Links the external ids that the external database has.
    Links(Vec<LinkPlayer>),
    /// Records that the steps above are complete, and tells the backend of the restore.
    Reconciled,
    /// Tells the backend whose turn it is in the next correspondence battles.
    AnnounceTurns,
}

/// The end of a battle, as the external database has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalResult {
    /// The battle's room.
    pub room: RoomId,
    /// `None` if it was aborted.
    pub outcome: Option<Outcome>,
    /// The reason that players were told.
    pub reason: Arc<str>,
}

impl CommandHandler for AdvanceRestore {
    const POSITION: u32 = 82;
    const KIND: u8 = 95;
    const LEVEL: u32 = RESULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if self.step.count() > RESTORED_MAX {
            return Err(Rejection::InputInvalid);
        }
        match (machine.restore_stage(ctx.records), &self.step) {
            (Some(RestoreStage::Reconcile), RestoreStep::Ratings(ratings)) => {
                for (player, rule_set, rating) in ratings {
                    RatingsWriter(ctx.records).import(*player, rule_set, rating);
                    RatingsWriter(ctx.records).adopt_newer(*player, rule_set, rating);
                }
            }
            (Some(RestoreStage::Reconcile), RestoreStep::Results(results)) => {
                results.iter().for_each(|result| result.adopt(machine, ctx));
            }
            (Some(RestoreStage::Reconcile), RestoreStep::Links(links)) => {
                // A player who is erased or has another id stays as they are.
                links.iter().for_each(|link| drop(link.apply(machine, ctx)));
            }
            (Some(RestoreStage::Reconcile), RestoreStep::Reconciled) => reconciled(machine, ctx),
            (Some(RestoreStage::AnnounceTurns), RestoreStep::AnnounceTurns) => {
                announce_turns(machine, ctx);
            }
            _ => {}
        }
        Ok(Done)
    }
}

impl RestoreStep {
    fn count(&self) -> usize {
        match self {
            Self::Ratings(ratings) => ratings.len(),
            Self::Results(results) => results.len(),
            Self::Links(links) => links.len(),
            Self::Reconciled | Self::AnnounceTurns => 0,
        }
    }
}

impl FinalResult {
    pub(super) fn adopt(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) {
        let Self { room: id, outcome, .. } = *self;
        machine.open_correspondence(ctx, id, None);
        let Some(room) = machine.rooms.get(id).filter(|room| room.is_live()) else { return };
        if room.has_final_result()
            || outcome.is_some_and(|it| it.standings().count() != room.seats.count())
        {
            return;
        }
        let reason = truncated(&self.reason, END_REASON_BYTES_MAX);

        let is_scripted = room.setup.pack.is_scripted();
        let Some(outcome) = outcome else { return machine.record_end(ctx, id, None, Some(reason)) };
        // The replicas of a scripted battle tell its players, and then record the end as usual.
        let input = Input::FinalResult { outcome, reason: Arc::clone(&reason) };
        if machine.append(ctx, id, input).is_ok() && !is_scripted {
            machine.record_end(ctx, id, Some((outcome, Digest([0; 32]))), Some(reason));
        }
    }
}

fn reconciled(machine: &Machine, ctx: &mut ApplyContext<'_>) {
    let until = machine.restored_until.unwrap_or_default();
    ctx.records.set(counter_key(Counter::ReconciledRestore), Some(number(until.0)));
    let is_enabled = WebhooksView::new(ctx.records).is_enabled();
    ctx.records.set(single_key(Single::AnnouncedBattle), is_enabled.then(|| [0][..].into()));
    if is_enabled {
        let event =
            Subject::Restore { at: ctx.now, wall: ctx.wall, grace_until: ctx.wall_at(until) };
        WebhooksWriter(ctx.records).push(&event.into(), machine.level);
    }
}

fn announce_turns(machine: &Machine, ctx: &mut ApplyContext<'_>) {
    let key = single_key(Single::AnnouncedBattle);
    let last = ctx.records.get(&key).and_then(|it| std::str::from_utf8(&it).ok()?.parse().ok());
    let page: Vec<_> =
        CorrespondenceView::new(ctx.records).after(last).take(RESTORED_MAX).collect();
    for (id, battle) in &page {
        let is_over =
            battle.end.is_some() || machine.rooms.get(*id).is_some_and(|it| it.is_forfeited());
        for seat in
            battle.players.seats().filter(|it| !is_over && battle.turn.prompts[*it].is_some())
        {
            machine.announce_turn(ctx, (*id, battle), seat);
        }
    }
    let next = page.last().filter(|_| page.len() == RESTORED_MAX);
    ctx.records.set(key, next.map(|(id, _)| id.as_str().as_bytes().into()));
}

impl fmt::Display for AdvanceRestore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.step.count();
        match &self.step {
            RestoreStep::Ratings(_) => write!(f, "restore ratings {count}"),
            RestoreStep::Results(_) => write!(f, "restore results {count}"),
            RestoreStep::Links(_) => write!(f, "restore links {count}"),
            RestoreStep::Reconciled => f.write_str("restore reconciled"),
            RestoreStep::AnnounceTurns => f.write_str("restore announce-turns"),
        }
    }
}
