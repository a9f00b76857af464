//! What the routes for a studio's backend need from the packs and the replicas: the command that starts a battle, and
//! the status of a running one.

use std::time::Duration;

use serde_json::Value as Json;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::replica::Replica;
use serverv2_machine::{
    AssignedSeat, Assignment, Checkpoint, LogTime, Player, RoomId, RuleSetChoice, SeatRange, Seats,
    StartBattle,
};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::Gateway;

/// Time after which a battle's status counts as unknown.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the replays for battles that have no replica on this node.
static REPLAYS: Semaphore = Semaphore::const_new(2);

/// Reason why a battle cannot be started.
#[derive(Debug)]
pub enum StartError {
    /// This node has no pack yet.
    NoPack,
    /// The pack has no such rule set, but has these.
    UnknownRuleSet(Vec<String>),
    /// The battle is to be rated, but its rule set has no ratings.
    NoRatings,
    /// The team of the player at this index is refused, for this reason.
    Team(usize, String),
    /// The rule set has this number of seats instead.
    Seats(SeatRange),
    /// The options are refused, for this reason.
    Options(String),
}

/// How a battle stands after one of its inputs.
#[derive(Clone, Debug)]
pub struct BattleStatus {
    /// Number of that input.
    pub after: u32,
    /// Whether the battle has reached its end, which may not be recorded yet.
    pub is_over: bool,
    /// For each seat, whether the battle waits for it, and until when.
    pub seats: Seats<(bool, Option<LogTime>)>,
}

impl BattleStatus {
    fn of(replica: &Replica) -> Self {
        let seats = replica.setup().players.map_seats(|seat| match replica.ready_deadline() {
            Some(deadline) => {
                (!replica.is_ready(seat), Some(deadline).filter(|_| !replica.is_ready(seat)))
            }
            None => (replica.progress().pending.contains(&seat), replica.battle().deadline(seat)),
        });
        Self { after: replica.last_input(), is_over: replica.is_over(), seats }
    }
}

impl Gateway {
    /// Builds the command that starts a battle between these players with their teams. Without `is_rated`, the rule set
    /// decides.
    pub async fn start_command(
        &self,
        players: Seats<(Player, Json)>,
        (rule_set_id, is_rated, options): (&str, Option<bool>, Option<&Json>),
        assignment: Assignment,
    ) -> Result<StartBattle, StartError> {
        let active = self.active_pack().await.ok_or(StartError::NoPack)?;
        let all = active.engine.rule_sets();
        let unknown =
            || StartError::UnknownRuleSet(all.iter().map(|it| it.id().to_owned()).collect());
        let terms =
            rule_set_id.parse().ok().and_then(|id| active.resolve(RuleSetChoice::Named(id)).ok());
        let terms =
            terms.ok_or_else(unknown)?.with_options(options).await.map_err(StartError::Options)?;
        if !terms.seats().contains(players.count()) {
            return Err(StartError::Seats(terms.seats()));
        }
        let mut queue = terms.rule_set.queue();
        if is_rated == Some(true) && queue.rating.is_none() {
            return Err(StartError::NoRatings);
        }
        queue.rating = queue.rating.filter(|_| is_rated != Some(false));
        let mut seats = Vec::new();
        for (at, (Player { id, name, .. }, team)) in players.into_iter().enumerate() {
            let admitted = terms.admit(SubmittedTeam::named(id, &name, team), TeamPurpose::Battle);
            let team = admitted.await.map_err(|error| StartError::Team(at, error.to_string()))?;
            let known = self.reports.ratings.stored_rating(id, &queue.rule_set).await;
            seats.push(AssignedSeat { player: id, name, team, known });
        }
        Ok(StartBattle {
            seats: Seats::new(seats).ok_or(StartError::NoPack)?,
            pack: active.pack.clone(),
            queue,
            clocks: terms.clocks(),
            ready_ms: terms.rule_set.ready_ms(),
            assignment,
            options: terms.options,
        })
    }

    /// Returns the status of a battle in memory, from this node's replica, from the owner's, or else from a replay.
    pub async fn battle_status(&self, room: RoomId) -> Option<BattleStatus> {
        let find = async {
            let last = self.cluster.read(|it, _| Some(it.room(room)?.last_number())).value?;
            let (send, local) = oneshot::channel();
            self.host
                .with_replica(room, move |it| _ = send.send(it.map(|it| BattleStatus::of(it))));
            match local.await.ok().flatten().filter(|status| status.after >= last) {
                Some(status) => Some(status),
                None => {
                    match self.host.fetch_replica(room).await.filter(|it| it.last_input() >= last) {
                        Some(copy) => Some(BattleStatus::of(&copy)),
                        None => self.replayed_status(room).await,
                    }
                }
            }
        };
        timeout(STATUS_TIMEOUT, find).await.ok().flatten()
    }

    async fn replayed_status(&self, id: RoomId) -> Option<BattleStatus> {
        let permit = REPLAYS.acquire().await.ok()?;
        let source = self.cluster.read(|machine, records| {
            let room = machine.room(id)?;
            let rule_set = room.mode.map(|mode| mode.rule_set.clone());
            Some((
                room.setup.clone(),
                room.inputs.to_vec(),
                rule_set,
                Checkpoint::load(records, id),
            ))
        });
        let ((setup, inputs, rule_set, checkpoint), engines) =
            (source.value?, self.engines.clone());
        let replay = tokio::task::spawn_blocking(move || {
            let (_permit, engine) = (permit, engines.get(&setup.pack)?);
            let resumed =
                Replica::resume(id, &setup, rule_set.as_ref(), &*engine, checkpoint.as_ref());
            let mut replica = resumed.ok()?;
            replica.replay(&inputs).ok()?;
            Some(BattleStatus::of(&replica))
        });
        replay.await.ok().flatten()
    }
}
