//! The workload that runs during the faults: battles with several rule sets and in private rooms, spectators, guest
//! creation, renames and token operations.
//!
//! Actors are independent, make their choices from the run's seed, and record every request. When a node does not
//! respond they switch to another, like clients behind a load balancer.

mod fighter;
mod guests;
mod hand;
mod late;
mod names;
mod operator;
mod party;
mod sight;
mod team;
mod tokens;
mod visit;
mod watcher;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::client::Npm;
use crate::cluster::Cluster;
use crate::record::{Actor, CASUAL, COMPETITIVE, History};

pub(crate) use self::fighter::{Fighter, Temper, story};
pub(crate) use self::hand::Hand;
pub(crate) use self::operator::Operator;

/// Number of actors of each kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Crowd {
    /// Players that play battles. With an odd number, one is always waiting.
    pub(crate) fighters: u32,
    /// How many of those players use the official client.
    pub(crate) npm: u32,
    /// Actors per node that create guests, to measure its availability.
    pub(crate) probes: u32,
    /// Actors that log in and out.
    pub(crate) tokens: u32,
    /// Groups of three actors that rename one player.
    pub(crate) names: u32,
    /// Actors that repeat requests long after the reply.
    pub(crate) late: u32,
    /// Pairs of players in the competitive rule set, which no other actor uses.
    pub(crate) rivals: u32,
    /// Groups of three actors that use private rooms.
    pub(crate) parties: u32,
    /// Spectators of other players' battles.
    pub(crate) watchers: u32,
}

/// One in this many players acts as a newer client, which names a rule set.
const NEWEST_EVERY: u32 = 4;

impl Default for Crowd {
    fn default() -> Self {
        Self { rivals: 1, parties: 1, watchers: 1, ..Self::OF_OLD }
    }
}

impl Crowd {
    /// Workload that uses only the features of legacy clients.
    pub(crate) const OF_OLD: Self = Self {
        fighters: 8,
        npm: 2,
        probes: 1,
        tokens: 3,
        names: 1,
        late: 1,
        rivals: 0,
        parties: 0,
        watchers: 0,
    };
}

/// Context shared by all actors.
#[derive(Clone)]
pub(crate) struct World {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) history: Arc<History>,
    pub(crate) seed: u64,
    stopping: watch::Receiver<bool>,
    matches: Arc<Mutex<Matches>>,
}

/// Match notifications that the players have received.
#[derive(Default)]
struct Matches {
    /// Number of notifications.
    told: usize,
    /// Room of the latest match.
    last: Option<String>,
}

impl World {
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
    fn matched(&self) -> usize {
        self.matches.lock().told
    }

    /// Records that a player was matched into this room.
    fn is_matched(&self, room: &str) {
        let mut matches = self.matches.lock();
        matches.told += 1;
        matches.last = Some(room.to_owned());
    }

    /// Returns the room of the latest match.
    fn last_match(&self) -> Option<String> {
        self.matches.lock().last.clone()
    }

    /// Sleeps for the given time, or until the run is stopping.
    pub(crate) async fn rest(&self, time: Duration) {
        let mut stopping = self.stopping.clone();
        let _ = tokio::time::timeout(time, stopping.wait_for(|stopping| *stopping)).await;
    }

    /// Returns the actor's own RNG stream.
    pub(crate) fn rng(&self, actor: Actor) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        // Lower stream numbers are reserved for the fault plan.
        rng.set_stream(1_000 + u64::from(actor));
        rng
    }
}

/// Starts all actors. They finish soon after the context is stopped.
pub(crate) fn start(world: &World, crowd: Crowd, temper: Temper, npm: Option<&Npm>) -> JoinSet<()> {
    let mut actors = JoinSet::new();
    // Scripted games define their own rule sets, private rooms and spectating.
    let has_rule_sets = world.cluster.make.games.is_empty();
    for number in 0..crowd.fighters {
        let npm = npm.filter(|_| number < crowd.npm).cloned();
        let is_newest = number % NEWEST_EVERY == 1 && has_rule_sets;
        let rule_set = Some(CASUAL).filter(|_| is_newest);
        let hand = Hand { npm, rule_set, ..Hand::new(world, 100 + number) };
        actors.spawn(fighter::go_on(hand, temper));
    }
    for at in world.cluster.all() {
        for number in 0..crowd.probes {
            let actor = 200 + u32::try_from(at).unwrap_or_default() * crowd.probes + number;
            actors.spawn(guests::probe(Hand::new(world, actor), at));
        }
    }
    for number in 0..crowd.tokens {
        actors.spawn(tokens::go_on(Hand::new(world, 300 + number)));
    }
    for number in 0..crowd.late {
        actors.spawn(late::go_on(Hand::new(world, 500 + number)));
    }
    for number in 0..crowd.names {
        actors.spawn(names::go_on(world.clone(), 400 + 10 * number));
    }
    if has_rule_sets {
        start_newest(world, crowd, temper, &mut actors);
    }
    actors
}

/// Starts the actors that use features only newer clients have.
fn start_newest(world: &World, crowd: Crowd, temper: Temper, actors: &mut JoinSet<()>) {
    for number in 0..2 * crowd.rivals {
        let hand = Hand { rule_set: Some(COMPETITIVE), ..Hand::new(world, 150 + number) };
        actors.spawn(fighter::go_on(hand, temper));
    }
    for number in 0..crowd.parties {
        actors.spawn(party::go_on(world.clone(), temper, 700 + 10 * number));
    }
    for number in 0..crowd.watchers {
        actors.spawn(watcher::go_on(Hand::new(world, 800 + number)));
    }
}
