//! What a studio's backend and operators do with battles: start one between named players, read its status, add time, and
//! abort it. They also send failed webhooks again, or discard them.

use std::time::Duration;

use serde_json::Value as Json;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::engine::TeamRejection;
use serverv2_battle::replica::Replica;
use serverv2_machine::{
    AbortBattle, AddTime, AssignedSeat, Assignment, AssignmentsView, ChangeWebhooks, Checkpoint,
    LogTime, Player, PlayerId, PrivateRoomRejection, Rejection, RoomId, RuleSetChoice, ScopedKey,
    SeatRange, Seats, SetHoliday, StartBattle, Started, UnknownGame, WebhookChange, WebhooksView,
};
use serverv2_raft::ProposeError;
use serverv2_stores::accounts::StoreError;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use crate::{Error, Service, bans};

/// Time after which a battle's status counts as unknown.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the replays for battles that have no replica on this node.
static REPLAYS: Semaphore = Semaphore::const_new(2);
/// Number of attempts to abort a battle whose players keep submitting inputs.
const ABORT_ATTEMPTS: usize = 50;

/// The battle that a backend asks for.
#[derive(Clone, Copy)]
pub struct WantedTerms<'a> {
    /// The id of the game, unless that is the default.
    pub game: Option<&'a str>,
    /// The id of the rule set.
    pub rule_set: &'a str,
    /// Whether it is rated, unless the rule set is to decide.
    pub is_rated: Option<bool>,
    /// The values of the rule set's options.
    pub options: Option<&'a Json>,
}

/// Reason why a battle cannot be started.
#[derive(Debug)]
pub enum StartError {
    /// An earlier request with the same key asked for another battle.
    KeyReused,
    /// This node has no pack yet, or cannot run its rules now.
    Unavailable,
    /// The cluster does not offer the game.
    UnknownGame(UnknownGame),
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
    /// The player at this index has no account.
    NoPlayer(usize),
    /// The player at this index is banned.
    Banned(usize),
    /// The player at this index is in a live battle.
    Busy(usize),
    /// The player at this index has too many correspondence battles and requests.
    GamesFull(usize),
    /// An account cannot be read.
    Lookup(StoreError),
    /// The outcome may be unknown.
    Proposal(ProposeError),
}

/// Reason why a battle was not aborted.
pub enum AbortError {
    /// The cluster has no such room.
    Unknown,
    /// The battle has ended.
    Over,
    /// Its players kept submitting inputs.
    Overtaken,
    /// The outcome may be unknown.
    Proposal(ProposeError),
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
                (!replica.is_ready(seat), (!replica.is_ready(seat)).then_some(deadline))
            }
            None => (replica.progress().pending.contains(&seat), replica.battle().deadline(seat)),
        });
        Self { after: replica.last_input(), is_over: replica.is_over(), seats }
    }
}

impl Service {
    /// Returns the battle that an earlier request with the same key has started. A retry gets it even if a player has been
    /// banned or erased since, or the rules have changed.
    pub async fn earlier_start(
        &self,
        assignment: &Assignment,
    ) -> Result<Option<Started>, StartError> {
        let earlier = self
            .cluster
            .read_linearizable(|_, it| AssignmentsView::new(it).by_key(assignment.key?));
        match earlier.await.map_err(StartError::Proposal)?.value {
            Some((_, earlier)) if earlier.request != assignment.request => {
                Err(StartError::KeyReused)
            }
            earlier => Ok(earlier.map(|(room, _)| Started { room, is_new: false })),
        }
    }

    /// Starts a battle between these players with their teams.
    pub async fn start_battle(
        &self,
        players: Vec<(PlayerId, Json)>,
        terms: WantedTerms<'_>,
        assignment: Assignment,
    ) -> Result<Started, StartError> {
        let mut accounts = Vec::new();
        for (at, (id, team)) in players.into_iter().enumerate() {
            let account = self.accounts.player(id).await.map_err(StartError::Lookup)?;
            accounts.push((account.ok_or(StartError::NoPlayer(at))?, team));
        }
        let command = self.start_command(accounts, terms, assignment).await?;
        let players = command.seats.each_ref().map(|seat| seat.player);
        let started = self.cluster.propose(command, None).await;
        started.map(|it| it.reply).map_err(|error| {
            self.blame(&error, players.as_slice()).unwrap_or(StartError::Proposal(error))
        })
    }

    /// Names the player because of whom a start was rejected.
    fn blame(&self, error: &ProposeError, players: &[PlayerId]) -> Option<StartError> {
        let (cluster, mut players) = (&self.cluster, players.iter().copied());
        match error {
            ProposeError::Rejected(Rejection::Banned) => players
                .position(|id| bans::find(cluster, Some(id), None).is_some())
                .map(StartError::Banned),
            ProposeError::Rejected(Rejection::PrivateRoom(PrivateRoomRejection::InBattle)) => {
                players
                    .position(|id| cluster.read(|it, _| it.has_live_seat(id)).value)
                    .map(StartError::Busy)
            }
            ProposeError::Rejected(Rejection::CorrespondenceFull) => {
                let is_full = |id| {
                    cluster.read(|it, records| it.check_game_limit(records, id)).value.is_err()
                };
                players.position(is_full).map(StartError::GamesFull)
            }
            _ => None,
        }
    }

    async fn start_command(
        &self,
        players: Vec<(Player, Json)>,
        WantedTerms { game, rule_set, is_rated, options }: WantedTerms<'_>,
        assignment: Assignment,
    ) -> Result<StartBattle, StartError> {
        let active = self.active_pack(game).await.map_err(|error| match error {
            Error::UnknownGame(unknown) => StartError::UnknownGame(unknown),
            _ => StartError::Unavailable,
        })?;
        let unknown = || StartError::UnknownRuleSet(active.rule_set_ids());
        let terms =
            rule_set.parse().ok().and_then(|id| active.resolve(RuleSetChoice::Named(id)).ok());
        let terms = terms.ok_or_else(unknown)?.with_options(options).await;
        let terms = terms.map_err(|error| match error {
            Error::Config(why) => StartError::Options(why),
            _ => StartError::Unavailable,
        })?;
        if !terms.seats().contains(players.len()) {
            return Err(StartError::Seats(terms.seats()));
        }
        let mut queue = terms.queue();
        if is_rated == Some(true) && queue.rating.is_none() {
            return Err(StartError::NoRatings);
        }
        queue.rating = queue.rating.filter(|_| is_rated != Some(false));
        let mut seats = Vec::new();
        for (at, (Player { id, name, .. }, team)) in players.into_iter().enumerate() {
            let admitted = terms.admit(SubmittedTeam::named(id, &name, team), TeamPurpose::Battle);
            let team = admitted.await.map_err(|error| match error {
                TeamRejection::Unchecked => StartError::Unavailable,
                _ => StartError::Team(at, error.to_string()),
            })?;
            let known = self.reports.ratings.stored_rating(id, &queue.rule_set).await;
            seats.push(AssignedSeat { player: id, name, team, known });
        }
        Ok(StartBattle {
            seats: Seats::new(seats).ok_or(StartError::Unavailable)?,
            pack: active.game.pack.clone(),
            queue,
            clocks: terms.clocks(),
            ready_ms: terms.rule_set.ready_ms(),
            assignment,
            options: terms.options,
        })
    }

    /// Aborts a battle, unless its players may have been told a result.
    pub async fn abort_battle(&self, room: RoomId) -> Result<(), AbortError> {
        for _ in 0..ABORT_ATTEMPTS {
            self.load_battle(room).await;
            let last =
                self.cluster.read(|it, _| it.room(room).map(|it| (it.is_live(), it.last_number())));
            let (true, last) = last.value.ok_or(AbortError::Unknown)? else {
                return Err(AbortError::Over);
            };
            // A battle whose rules hang has no status, and can still be aborted.
            let status = self.battle_status(room).await;
            if status.as_ref().is_some_and(|it| it.is_over) {
                return Err(AbortError::Over);
            }
            let after = status.map_or(last, |it| it.after);
            match self.cluster.propose(AbortBattle { room, after }, None).await {
                Ok(_) => return Ok(()),
                Err(ProposeError::Rejected(
                    Rejection::StaleInput | Rejection::BattleOver | Rejection::RoomUnknown,
                )) => {}
                Err(error) => return Err(AbortError::Proposal(error)),
            }
        }
        Err(AbortError::Overtaken)
    }

    /// Adds time to the clocks of a battle's players.
    pub async fn add_time(
        &self,
        time: AddTime,
        key: Option<ScopedKey>,
    ) -> Result<(), ProposeError> {
        self.load_battle(time.room).await;
        self.cluster.propose(time, key).await.map(drop)
    }

    /// Pauses a player's correspondence clocks for this long, or resumes them with 0. Returns the number of battles affected.
    pub async fn set_holiday(&self, player: PlayerId, ms: u64) -> Result<u32, ProposeError> {
        Ok(self.cluster.propose(SetHoliday { player, ms }, None).await?.reply.affected)
    }

    /// Applies a change to all failed webhooks in an inclusive range, and returns their number.
    pub async fn change_failed_webhooks(
        &self,
        (from, to): (u64, u64),
        change: fn(u64, u64) -> WebhookChange,
    ) -> Result<u32, ProposeError> {
        let (mut next, mut count) = (Some(from), 0);
        while let Some(from) = next.filter(|from| *from <= to) {
            let command = ChangeWebhooks { change: change(from, to) };
            let swept = self.cluster.propose(command, None).await?.reply;
            (next, count) = (swept.next, count + swept.affected);
        }
        Ok(count)
    }

    /// Resumes the delivery of webhooks to a receiver that was gone. Returns whether it was.
    pub async fn resume_webhooks(&self) -> Result<bool, ProposeError> {
        let was_gone = self.cluster.read(|_, it| WebhooksView::new(it).gone().is_some()).value;
        if was_gone {
            self.cluster
                .propose(ChangeWebhooks { change: WebhookChange::Gone(None) }, None)
                .await?;
        }
        Ok(was_gone)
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
