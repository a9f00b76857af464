//! Commands that begin an epoch, and exchange with an external database what has to outlive one.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{BlockPlayer, CommandHandler, FinalResult, ProtectGuest, PutBan, check_not_erased};
use crate::applied::Done;
use crate::assignments::{self, AssignmentsView};
use crate::bans::{self, Ban};
use crate::codec::Added;
use crate::epochs::Epoch;
use crate::levels::{DEFAULTS_LEVEL, EPOCH_LEVEL};
use crate::limits::{ADOPTED_MAX, RESTORED_MAX};
use crate::protections::{self, Protection};
use crate::ratings::{RatedBattle, RatingsWriter};
use crate::records::{self, Counter, Single, counter_key, single_key};
use crate::rejection::Rejection;
use crate::results::{ResultRecord, ResultsView, ResultsWriter};
use crate::state::restore::RestoreStage;
use crate::state::results::anonymise_erased;
use crate::state::{ApplyContext, Machine};

/// Records the cluster's id. If it had another, it was restored or recovered, and
/// [`AdvanceRestore`](crate::AdvanceRestore) follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginEpoch {
    /// The cluster's id.
    pub id: [u8; 16],
}

impl CommandHandler for BeginEpoch {
    const POSITION: u32 = 91;
    const KIND: u8 = 104;
    const LEVEL: u32 = EPOCH_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let before = Epoch::load(ctx.records).map(|it| it.id);
        if before == Some(self.id) {
            return Ok(Done);
        }
        // Later results may be of battles that have expired since this node started.
        let view = ResultsView::new(ctx.records);
        let common = match machine.uses_external_database() {
            true => view.first_unstored(),
            false => view.numbers().start,
        };
        Epoch { id: self.id, previous: before.map(|id| (id, common)) }.store(ctx.records);
        if before.is_some() {
            machine.mark_restored();
            ctx.records.set(counter_key(Counter::ReconciledRestore), None);
        }
        Ok(Done)
    }
}

impl fmt::Display for BeginEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "begin-epoch {:x}", u128::from_be_bytes(self.id))
    }
}

/// Records how far the external database has the results and the protections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkArchived {
    /// The number after that of the last result.
    pub results: u64,
    /// The version of the last protection. At most [`RESTORED_MAX`] are marked.
    pub protections: u64,
}

impl CommandHandler for MarkArchived {
    const POSITION: u32 = 92;
    const KIND: u8 = 105;
    const LEVEL: u32 = EPOCH_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        ResultsWriter(ctx.records).mark_stored(self.results);
        protections::mark_stored(ctx.records, self.protections, RESTORED_MAX);
        Ok(Done)
    }
}

impl fmt::Display for MarkArchived {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "mark-archived results={} protections={}", self.results, self.protections)
    }
}

/// Adopts what the external database has from an earlier epoch: at most [`ADOPTED_MAX`] items. It is safe to repeat, and
/// changes nothing once the restore is reconciled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptArchived {
    /// Results, oldest first. Each ends its battle if that is running.
    pub results: Vec<ResultRecord>,
    /// Protections.
    pub protections: Vec<Protection>,
}

impl CommandHandler for AdoptArchived {
    const POSITION: u32 = 93;
    const KIND: u8 = 106;
    const LEVEL: u32 = EPOCH_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        let has_access = self.protections.iter().any(|it| matches!(it, Protection::Access(..)));
        if has_access { DEFAULTS_LEVEL } else { Self::LEVEL }
    }

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if self.results.len() + self.protections.len() > ADOPTED_MAX
            || !self.results.iter().all(ResultRecord::is_valid)
        {
            return Err(Rejection::InputInvalid);
        }
        if machine.restore_stage(ctx.records) == Some(RestoreStage::Reconcile) {
            self.results.iter().for_each(|it| adopt_result(machine, ctx, it.clone()));
            for protection in &self.protections {
                // One about an erased player, or beyond a limit, is left out.
                let _ = adopt_protection(machine, ctx, protection);
            }
        }
        Ok(Done)
    }
}

impl fmt::Display for AdoptArchived {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (results, protections) = (self.results.len(), self.protections.len());
        write!(f, "adopt-archived results={results} protections={protections}")
    }
}

/// The database's result replaces the cluster's, which may have aborted the battle while it waited for the database.
fn adopt_result(machine: &mut Machine, ctx: &mut ApplyContext<'_>, mut record: ResultRecord) {
    let room = record.room;
    if ResultsView::new(ctx.records).get(room).is_some_and(|own| own.is_same_end(&record)) {
        return;
    }
    anonymise_erased(ctx.records, &mut record);
    ResultsWriter(ctx.records).put(&record, ctx.now);
    adopt_ratings(machine, ctx, &record);
    machine.open_correspondence(ctx, room, None);
    if machine.rooms.get(room).is_some_and(|it| it.is_live()) {
        let result = FinalResult { room, outcome: record.outcome, reason: record.reason };
        return result.adopt(machine, ctx);
    }
    if let Some(assignment) = &record.assignment
        && AssignmentsView::new(ctx.records).get(room).is_none()
    {
        // An earlier restore had lost this key's battle, and the backend has had it played again.
        if let Some((lost, _)) =
            assignment.key.and_then(|key| AssignmentsView::new(ctx.records).by_key(key))
        {
            assignments::remove(ctx.records, lost);
            machine.open_correspondence(ctx, lost, None);
            machine.finish(ctx, lost, None);
        }
        assignments::insert(ctx.records, room, assignment);
        assignments::end(ctx.records, room, ctx.now);
    }
    machine.announce_result(ctx, &record);
}

fn adopt_ratings(machine: &Machine, ctx: &mut ApplyContext<'_>, record: &ResultRecord) {
    let (Some(outcome), Some(rule_set)) = (record.outcome, &record.rule_set) else { return };
    for (seat, own) in outcome.standings() {
        // Partners share their place.
        let others = outcome.standings().filter(|(other, _)| *other != seat);
        let best = others.min_by_key(|(_, other)| (other.place == own.place, other.place));
        let (Some((before, after)), Some((best, _))) = (&record.seats[seat].rating, best) else {
            continue;
        };
        let battle = RatedBattle {
            room: record.room,
            opponent: record.seats[best].player,
            score: own.score,
            before: *before,
            after: after.value,
            at: record.ended,
            is_unlisted: Added(record.is_unlisted),
        };
        let (player, is_external) = (record.seats[seat].player, machine.uses_external_database());
        RatingsWriter(ctx.records).adopt_game((player, rule_set), after, &battle, is_external);
    }
    records::count(ctx.records, Counter::LargeRatedBattles, (record.seats.count() > 2).into());
}

fn adopt_protection(
    machine: &mut Machine,
    ctx: &mut ApplyContext<'_>,
    protection: &Protection,
) -> Result<(), Rejection> {
    if machine.has_protection(ctx.records, protection, ctx.wall) {
        return Ok(());
    }
    match *protection {
        Protection::Ban(target, ref ban, key) => {
            let ban = ban.as_ref().filter(|it| it.is_active(ctx.wall));
            if let Some(Ban { until, reason, by, .. }) = ban {
                let (until, reason, by) = (*until, Arc::clone(reason), Arc::clone(by));
                PutBan { target, until, reason, by }.apply(machine, ctx)?;
            }
            if let Some(key) =
                key.filter(|_| ctx.records.get(&single_key(Single::BanKey)).is_none())
            {
                ctx.records.set(single_key(Single::BanKey), Some(key[..].into()));
            }
            bans::set(ctx.records, target, ban, ctx.wall);
            machine.archive_ban(ctx, target);
        }
        Protection::Block(by, target, blocked) => {
            BlockPlayer { by, target, blocked }.apply(machine, ctx)?;
        }
        Protection::Guest(player) => {
            ProtectGuest { player }.apply(machine, ctx)?;
        }
        Protection::Logout(token, until) => {
            machine.revoke(ctx, token, ctx.now.plus_ms(until.0.saturating_sub(ctx.wall.0)))?;
        }
        Protection::LoginsEnded(player, at) => {
            check_not_erased(ctx, player)?;
            machine.end_logins(ctx, player, at);
        }
        Protection::Access(player, ref access) => {
            check_not_erased(ctx, player)?;
            machine.set_access(ctx, player, access.clone())?;
        }
    }
    Ok(())
}
