//! Background battle load for the Redis outage tests. Each slot runs battles back to back, between two new players on
//! different nodes. A lost match, ack or message fails the test with a timeout, and each client's state is compared
//! with the server's.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex as Locked;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, sleep};

use crate::harness::battle::{Message, messages};
use crate::harness::visibility::assert_same_messages;
use crate::harness::{
    Client, ClientBuilder, DEADLINE, Server, TestBattle, TestPlayer, eventually, team,
};
use crate::tokens::GuestTokens;

/// Number of concurrent battles.
const SLOTS: usize = 3;

/// Progress of the load so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LoadProgress {
    /// Counts of matches made, turns played and battles ended.
    pub(super) matches: usize,
    pub(super) turns: usize,
    pub(super) ended: usize,
}

/// A battle whose players have paused.
#[derive(Clone, Debug)]
pub(super) struct PausedBattle {
    pub(super) room: String,
    /// Player ids and their socket ids.
    pub(super) players: [(String, String); 2],
    /// The current turn, as seen by both players.
    pub(super) turn: u64,
}

impl PausedBattle {
    pub(super) async fn of(battle: &TestBattle) -> Self {
        let (a, b) = tokio::join!(battle.a.state(), battle.b.state());
        assert_eq!(a["currentTurn"], b["currentTurn"], "both players are on the same turn");
        Self {
            room: battle.room.clone(),
            players: [&battle.a, &battle.b].map(|it| (it.id.clone(), it.client.socket_id())),
            turn: a["currentTurn"].as_u64().expect("a turn has a number"),
        }
    }
}

/// Runs the battles of all slots.
pub(super) struct BattleLoad {
    /// Held while queueing, so that the two players of a slot are matched with each other.
    queue: Mutex<()>,
    running: watch::Sender<bool>,
    is_stopping: AtomicBool,
    idle_slots: AtomicUsize,
    progress: Locked<LoadProgress>,
    paused: Locked<[Option<PausedBattle>; SLOTS]>,
}

impl BattleLoad {
    pub(super) fn new() -> Self {
        Self {
            queue: Mutex::default(),
            running: watch::Sender::new(true),
            is_stopping: AtomicBool::new(false),
            idle_slots: AtomicUsize::new(0),
            progress: Locked::default(),
            paused: Locked::default(),
        }
    }

    /// Runs battles until `end` is called.
    pub(super) async fn run(&self, nodes: &[Server]) {
        let slots = (0..SLOTS).map(|slot| async move {
            let mut seed = slot as u64;
            while !self.is_stopping.load(Ordering::Relaxed) {
                self.battle(nodes, slot, seed).await;
                seed += SLOTS as u64;
            }
        });
        futures::future::join_all(slots).await;
    }

    pub(super) fn progress(&self) -> LoadProgress {
        *self.progress.lock()
    }

    /// Waits until the load has made this much more progress.
    pub(super) async fn wait_for_more(&self, more: LoadProgress) {
        let before = self.progress();
        let enough = |now: &LoadProgress| {
            now.matches >= before.matches + more.matches
                && now.turns >= before.turns + more.turns
                && now.ended >= before.ended + more.ended
        };
        eventually("more battles", || async { self.progress() }, enough).await;
    }

    /// While the returned guard is held, none of the load's players is in the queue or joins it.
    pub(super) async fn lock_queue(&self) -> MutexGuard<'_, ()> {
        self.queue.lock().await
    }

    /// Pauses all battles before their next choice, and returns those in progress. The queue must be locked.
    pub(super) async fn pause_all(&self, _queue_guard: &MutexGuard<'_, ()>) -> Vec<PausedBattle> {
        self.running.send_replace(false);
        let idle_slots = || async { self.idle_slots.load(Ordering::Relaxed) };
        eventually("all slots to be idle", idle_slots, |idle_slots| *idle_slots == SLOTS).await;
        self.paused.lock().iter().flatten().cloned().collect()
    }

    /// Lets the running battles finish, and starts no new ones.
    pub(super) fn end(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.running.send_replace(true);
    }

    async fn battle(&self, nodes: &[Server], slot: usize, seed: u64) {
        let battle = {
            self.idle_slots.fetch_add(1, Ordering::Relaxed);
            let _guard = self.queue.lock().await;
            self.idle_slots.fetch_sub(1, Ordering::Relaxed);
            if self.is_stopping.load(Ordering::Relaxed) {
                return;
            }
            let index = (seed as usize) % nodes.len();
            let (a, b) = (player(&nodes[index], 0), player(&nodes[(index + 1) % nodes.len()], 1));
            let (a, b) = tokio::join!(a, b);
            TestBattle::pair(a, b).await
        };
        self.progress.lock().matches += 1;
        self.play(&battle, slot, seed).await;
        self.progress.lock().ended += 1;
        let (a, b) = (messages(&battle.a.client), messages(&battle.b.client));
        assert_same_messages(&a, &b);
        assert_eq!(a.last().expect("the battle has messages").data["reason"], "all_pet_fainted");
    }

    /// Plays a battle to its end.
    async fn play(&self, battle: &TestBattle, slot: usize, seed: u64) {
        battle.ready().await;
        let mut rng = StdRng::seed_from_u64(seed);
        let both = [&battle.a, &battle.b];
        let mut seen = -1;
        loop {
            let (a, b) = tokio::join!(next(battle, both[0], seen), next(battle, both[1], seen));
            assert_eq!(
                (a.sequence, &a.kind),
                (b.sequence, &b.kind),
                "both players receive the same message"
            );
            seen = a.sequence;
            if a.kind == "BATTLE_END" {
                return;
            }
            self.pause(battle, slot).await;
            for player in both.iter().filter(|player| a.prompts(&player.id)) {
                player.assert_state_in_sync().await;
                player.choose(&mut rng).await;
            }
            self.progress.lock().turns += 1;
        }
    }

    /// Waits while the load is paused.
    async fn pause(&self, battle: &TestBattle, slot: usize) {
        let mut running = self.running.subscribe();
        if *running.borrow_and_update() {
            return;
        }
        let paused = PausedBattle::of(battle).await;
        self.paused.lock()[slot] = Some(paused);
        self.idle_slots.fetch_add(1, Ordering::Relaxed);
        // The sender is owned by `self`, so this cannot fail.
        let _ = running.wait_for(|running| *running).await;
        self.idle_slots.fetch_sub(1, Ordering::Relaxed);
        self.paused.lock()[slot] = None;
    }
}

/// Waits for the next message after `seen` that prompts a player or ends the battle.
async fn next(battle: &TestBattle, viewer: &TestPlayer, seen: i64) -> Message {
    let prompts = |it: &Message| it.prompts(&battle.a.id) || it.prompts(&battle.b.id);
    let wanted = |it: &Message| it.sequence > seen && (it.kind == "BATTLE_END" || prompts(it));
    viewer.wait_message("that prompts a player or ends the battle", wanted).await
}

/// Logs a new player in on this node and connects their socket.
pub(super) async fn player(node: &Server, team: usize) -> TestPlayer {
    let tokens = GuestTokens::create(node).await;
    let session = format!("session-of-{}", &tokens.id[..8]);
    let client = connect_with_retry(tokens.builder(node).session(&session)).await;
    let team = team::player_schema(team, &tokens.id);
    TestPlayer { id: tokens.id, session, team, client }
}

/// Connects, retrying while the node's state is too stale to validate the token, which can happen on a busy host.
pub(super) async fn connect_with_retry(builder: ClientBuilder) -> Client {
    let started = Instant::now();
    loop {
        match builder.clone().try_open().await {
            Ok(client) => return client,
            Err(error) => assert_eq!(error, "AUTHENTICATION_ERROR"),
        }
        assert!(started.elapsed() < DEADLINE, "timed out connecting");
        sleep(Duration::from_millis(60)).await;
    }
}
