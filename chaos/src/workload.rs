//! The workload that runs during the faults: battles with several rule sets and in private rooms, spectators, guest
//! creation, renames and token operations.
//!
//! Actors are independent, make their choices from the run's seed, and record every request. When a node does not
//! respond they switch to another, like clients behind a load balancer.

mod battle_client;
mod guests;
mod late_retries;
mod names;
mod operator;
mod private_room;
mod session;
mod team;
mod test_client;
mod tight_player;
mod tokens;
mod view;
mod watcher;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::client::NpmClient;
use crate::cluster::Cluster;
use crate::record::{ActorId, CASUAL, COMPETITIVE, History};

pub(crate) use self::battle_client::{BattleClient, ClientBehaviour, message_digest};
pub(crate) use self::operator::Operator;
pub(crate) use self::test_client::TestClient;

const MATCH_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Number of actors of each kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkloadMix {
    /// Players that play battles. With an odd number, one is always waiting.
    pub(crate) players: u32,
    /// How many of those players use the official client.
    pub(crate) official_clients: u32,
    /// Actors per node that create guests, to measure its availability.
    pub(crate) probes: u32,
    /// Actors that log in and out.
    pub(crate) token_clients: u32,
    /// Groups of three actors that rename one player.
    pub(crate) rename_groups: u32,
    /// Actors that repeat requests long after the reply.
    pub(crate) late_retriers: u32,
    /// Pairs of players in the competitive rule set, which no other actor uses.
    pub(crate) competitive_pairs: u32,
    /// Groups of three actors that use private rooms.
    pub(crate) private_rooms: u32,
    /// Spectators of other players' battles.
    pub(crate) spectators: u32,
}

/// One in this many players acts as a newer client, which names a rule set.
const NEWER_CLIENT_EVERY: u32 = 4;

impl Default for WorkloadMix {
    fn default() -> Self {
        Self { competitive_pairs: 1, private_rooms: 1, spectators: 1, ..Self::LEGACY }
    }
}

impl WorkloadMix {
    /// Workload that uses only the features of legacy clients.
    pub(crate) const LEGACY: Self = Self {
        players: 8,
        official_clients: 2,
        probes: 1,
        token_clients: 3,
        rename_groups: 1,
        late_retriers: 1,
        competitive_pairs: 0,
        private_rooms: 0,
        spectators: 0,
    };

    /// Workload beside the tables with tight clocks. Guests need no token there, so nobody logs out.
    pub(crate) const BESIDE_TABLES: Self =
        Self { players: 2, official_clients: 0, token_clients: 0, ..Self::LEGACY };
}

/// Context shared by all actors.
#[derive(Clone)]
pub(crate) struct WorkloadContext {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) history: Arc<History>,
    pub(crate) seed: u64,
    stopping: watch::Receiver<bool>,
    matches: Arc<Mutex<MatchStats>>,
}

/// Match notifications that the players have received.
#[derive(Default)]
struct MatchStats {
    /// Number of notifications.
    count: usize,
    /// Room of the latest match.
    last: Option<String>,
}

impl WorkloadContext {
    /// Creates a context. Its actors run until the returned sender is set to true.
    pub(crate) fn new(cluster: Arc<Cluster>, seed: u64) -> (Self, watch::Sender<bool>) {
        let (stop, stopping) = watch::channel(false);
        let history = cluster.history.clone();
        (Self { cluster, history, seed, stopping, matches: Arc::default() }, stop)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Returns the number of match notifications so far.
    fn match_count(&self) -> usize {
        self.matches.lock().count
    }

    /// Waits for this many further match notifications, or until [`MATCH_TIMEOUT`].
    pub(crate) async fn wait_for_matches(&self, count: usize) {
        let (started_at, before) = (Instant::now(), self.match_count());
        while self.match_count() < before + count && started_at.elapsed() < MATCH_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Records that a player was matched into this room.
    fn record_match(&self, room: &str) {
        let mut matches = self.matches.lock();
        matches.count += 1;
        matches.last = Some(room.to_owned());
    }

    /// Returns the room of the latest match.
    fn last_match(&self) -> Option<String> {
        self.matches.lock().last.clone()
    }

    /// Sleeps for the given time, or until the run is stopping.
    pub(crate) async fn sleep(&self, time: Duration) {
        let mut stopping = self.stopping.clone();
        let _ = tokio::time::timeout(time, stopping.wait_for(|stopping| *stopping)).await;
    }

    /// Returns the actor's own RNG stream.
    pub(crate) fn rng(&self, actor: ActorId) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        // Lower stream numbers are reserved for the fault plan.
        rng.set_stream(1_000 + u64::from(actor));
        rng
    }
}

/// Starts all actors. They finish soon after the context is stopped.
pub(crate) fn start(
    context: &WorkloadContext,
    mix: WorkloadMix,
    behaviour: ClientBehaviour,
    npm_client: Option<&NpmClient>,
) -> JoinSet<()> {
    let mut actors = JoinSet::new();
    // The actors that use rule sets and private rooms only know those of the built-in game.
    let is_built_in_game = context.cluster.spec.games.is_empty();
    for number in 0..mix.players {
        let npm_client = npm_client.filter(|_| number < mix.official_clients).cloned();
        let is_newer_client = number % NEWER_CLIENT_EVERY == 1 && is_built_in_game;
        let rule_set = is_newer_client.then_some(CASUAL);
        let client = TestClient { npm_client, rule_set, ..TestClient::new(context, 100 + number) };
        actors.spawn(battle_client::run(client, behaviour));
    }
    for index in context.cluster.all() {
        for number in 0..mix.probes {
            let actor = 200 + u32::try_from(index).unwrap_or_default() * mix.probes + number;
            actors.spawn(guests::probe(TestClient::new(context, actor), index));
        }
    }
    for number in 0..mix.token_clients {
        actors.spawn(tokens::run(TestClient::new(context, 300 + number)));
    }
    for number in 0..mix.late_retriers {
        actors.spawn(late_retries::run(TestClient::new(context, 500 + number)));
    }
    for number in 0..mix.rename_groups {
        actors.spawn(names::run(context.clone(), 400 + 10 * number));
    }
    let tables = context.cluster.spec.tables.iter();
    for (actor, table) in (1_000..).zip(tables.flat_map(|it| std::iter::repeat_n(it, it.seats))) {
        actors.spawn(tight_player::run(TestClient::new(context, actor), table.clone()));
    }
    if is_built_in_game {
        start_newer_clients(context, mix, behaviour, &mut actors);
    }
    if is_built_in_game || context.cluster.spec.has_rounds() {
        for number in 0..mix.spectators {
            actors.spawn(watcher::run(TestClient::new(context, 800 + number)));
        }
    }
    actors
}

/// Starts the actors that use features only newer clients have.
fn start_newer_clients(
    context: &WorkloadContext,
    mix: WorkloadMix,
    behaviour: ClientBehaviour,
    actors: &mut JoinSet<()>,
) {
    for number in 0..2 * mix.competitive_pairs {
        let client =
            TestClient { rule_set: Some(COMPETITIVE), ..TestClient::new(context, 150 + number) };
        actors.spawn(battle_client::run(client, behaviour));
    }
    for number in 0..mix.private_rooms {
        actors.spawn(private_room::run(context.clone(), behaviour, 700 + 10 * number));
    }
}
