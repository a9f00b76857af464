//! Commands that begin an epoch, exchange with an external database what has to outlive one, and complete a restore.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::protections::{self, Protection};
use super::{Epoch, RestoreStage};
use crate::accounts::external_ids::LinkPlayer;
use crate::applied::Done;
use crate::backend::{self, AssignmentsView};
use crate::bans::commands::PutBan;
use crate::bans::{self, Ban};
use crate::battles::input::{Digest, Input};
use crate::battles::outcome::Outcome;
use crate::codec::{self, Added};
use crate::commands::CommandHandler;
use crate::correspondence::CorrespondenceView;
use crate::erasures::state::check_not_erased;
use crate::guests::commands::{AccessChange, ChangeAccess, ProtectGuest};
use crate::ids::{PlayerId, RoomId, RuleSetId};
use crate::levels::{DEFAULTS_LEVEL, EPOCH_LEVEL, RESULTS_LEVEL, SAFEGUARDS_LEVEL};
use crate::limits::{ADOPTED_MAX, END_REASON_BYTES_MAX, RESTORED_MAX, truncated};
use crate::queues::view::TicketView;
use crate::ratings::{RatedBattle, Rating, RatingsWriter};
use crate::records::{self, Counter, Single, counter_key, number, single_key};
use crate::rejection::Rejection;
use crate::results::{ResultRecord, ResultsView, ResultsWriter, anonymise_erased};
use crate::starts::blocks::BlockPlayer;
use crate::state::{ApplyContext, Machine};
use crate::webhooks::{Subject, WebhooksView, WebhooksWriter};

/// Records the cluster's id. If it had another, it was restored or recovered, and
/// [`AdvanceRestore`] follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginEpoch {
    /// The cluster's id.
    pub id: [u8; 16],
    /// Whether no deadline decides a running battle against a player who has not returned to it (`restores/returns.rs`).
    pub awaits_players: Added<bool, DEFAULTS_LEVEL>,
    /// Whether the verification codes and invitations end. Any of them may have been used or withdrawn since the backup.
    pub ends_offers: Added<bool, SAFEGUARDS_LEVEL>,
}

impl BeginEpoch {
    /// Returns the command for a cluster at this feature level.
    pub fn new(id: [u8; 16], level: u32) -> Self {
        Self {
            id,
            awaits_players: Added::at_level(level, true),
            ends_offers: Added::at_level(level, true),
        }
    }
}

impl CommandHandler for BeginEpoch {
    const POSITION: u32 = 91;
    const KIND: u8 = 104;
    const LEVEL: u32 = EPOCH_LEVEL;

    fn required_level(&self) -> u32 {
        Self::LEVEL.max(codec::layout_of(self))
    }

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
            if *self.awaits_players {
                *machine.restored_at = Some(ctx.now);
            }
            if *self.ends_offers {
                end_offers(machine, ctx);
            }
            ctx.records.set(counter_key(Counter::ReconciledRestore), None);
        }
        Ok(Done)
    }
}

fn end_offers(machine: &mut Machine, ctx: &mut ApplyContext<'_>) {
    machine.codes.end_all();
    let invitations = machine.all_tickets().filter(TicketView::is_invitation);
    for session in invitations.map(|it| it.session.clone()).collect::<Vec<_>>() {
        machine.drop_ticket(ctx, &session);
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
        let levels = self.protections.iter().map(|it| match it {
            Protection::Access(..) | Protection::Binding(..) => DEFAULTS_LEVEL,
            Protection::Renewal(..) => SAFEGUARDS_LEVEL,
            _ => Self::LEVEL,
        });
        levels.fold(Self::LEVEL.max(codec::layout_of(&self.results)), u32::max)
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
            backend::remove(ctx.records, lost);
            machine.open_correspondence(ctx, lost, None);
            machine.finish(ctx, lost, None);
        }
        backend::insert(ctx.records, room, assignment);
        backend::end(ctx.records, room, ctx.now);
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
        Protection::Binding(player, binding) => {
            ChangeAccess { player, change: AccessChange::Binding(binding) }.apply(machine, ctx)?;
        }
        Protection::Renewal(player, pair, repeatable) => {
            check_not_erased(ctx, player)?;
            if !machine.uses_external_database() || pair.access.family() != pair.refresh.family() {
                return Err(Rejection::InputInvalid);
            }
            machine.adopt_renewal(ctx, (player, pair, repeatable));
        }
    }
    Ok(())
}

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
    fn adopt(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) {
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
