//! What players, backends and operators can do, whichever transport carries their requests.
//!
//! A use case is a method of [`Service`]. It takes typed arguments, checks what needs the pack or a replica, proposes a
//! command, and returns a typed result or an error. A transport parses its request, calls the method, and words the
//! answer.
//!
//! A transport with connections implements two traits: [`sockets::Socket`], through which the [`dispatcher`] delivers
//! the effects of the Raft log, and [`Responder`], through which a request is answered in order with those effects.

pub mod access;
pub mod accounts;
pub mod backend;
pub mod bans;
pub mod battle;
pub mod bots;
pub mod chat;
mod commit;
pub mod connections;
pub mod correspondence;
pub mod dispatcher;
pub mod erasure;
mod error;
pub mod explanation;
pub mod matches;
pub mod matchmaking;
pub mod private_rooms;
mod recheck;
pub mod rematches;
pub mod retry_keys;
mod revoked;
pub mod rules_calls;
mod serving;
pub mod sessions;
pub mod sockets;
pub mod spectators;
mod terms;
mod timekeeper;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serverv2_battle::engines::Engines;
use serverv2_battle::host::{BattleHost, EmitBatcher};
use serverv2_config::Settings;
use serverv2_raft::{Cluster, EffectFeed};
use serverv2_stores::accounts::Accounts;
use serverv2_stores::credentials::{CodeKey, TokenKeys};
use serverv2_stores::redis::blacklist::Blacklist;
use serverv2_stores::redis::mirror::DirtySet;
use serverv2_stores::reports::LocalReports;
use tokio::sync::watch;

use self::bots::RunningBots;
use self::commit::Acks;
pub use self::commit::{COMMIT_TIMEOUT, Request, Responder};
use self::dispatcher::Dispatcher;
pub use self::error::{Error, GAME_RETIRED};
use self::matches::Matches;
use self::private_rooms::guesses::RoomCodeGuesses;
use self::rules_calls::RulesCalls;
use self::sessions::LocalSessions;
use self::spectators::Spectators;

/// The use cases of a node.
pub struct Service {
    /// The Raft log and this node's replica of the state machine.
    pub cluster: Cluster,
    /// Runs this node's battle replicas.
    pub host: Arc<BattleHost>,
    /// The sessions connected to this node.
    pub sessions: Arc<LocalSessions>,
    /// Account storage.
    pub accounts: Arc<dyn Accounts>,
    /// Raft log index up to which all effects have been delivered.
    pub delivered: watch::Receiver<u64>,
    settings: Arc<Settings>,
    engines: Engines,
    rules_calls: Arc<RulesCalls>,
    reports: Arc<LocalReports>,
    codes: Arc<CodeKey>,
    tokens: Arc<TokenKeys>,
    blacklist: Option<Arc<Blacklist>>,
    acks: Acks,
    /// Players who did not reconnect to their battle in time, and players who did.
    reconnects: [AtomicU64; 2],
    /// Set once this node starts shutting down.
    stopping: AtomicBool,
    /// Tracks lookups of private rooms that do not exist.
    guesses: RoomCodeGuesses,
    spectators: Spectators,
    bots: RunningBots,
    matches: Matches,
}

/// The stores that the use cases need.
pub struct Stores {
    /// Account storage.
    pub accounts: Arc<dyn Accounts>,
    /// Battle reports and ratings.
    pub reports: Arc<LocalReports>,
    /// Key for hashing the passwords of private rooms, and for deriving secret ids.
    pub codes: Arc<CodeKey>,
    /// Verifies tokens.
    pub tokens: Arc<TokenKeys>,
    /// Revocations by other services, if Redis is configured.
    pub blacklist: Option<Arc<Blacklist>>,
    /// Records changes for the Redis mirror.
    pub mirror_changes: Option<Arc<DirtySet>>,
}

impl Service {
    /// Starts the battle workers and the background tasks, which run until the effect feed ends.
    pub fn start(
        cluster: &Cluster,
        feed: EffectFeed,
        engines: Engines,
        stores: Stores,
        batcher: &EmitBatcher,
        settings: Settings,
    ) -> std::io::Result<Arc<Self>> {
        let Stores { accounts, reports, codes, tokens, blacklist, mirror_changes } = stores;
        let host = Arc::new(BattleHost::start(cluster, &engines, &reports.recordings, batcher)?);
        let (delivered_sender, delivered) = watch::channel(0);
        let public_delay = settings.public_battles.then_some(settings.spectator_delay);
        let service = Arc::new(Self {
            cluster: cluster.clone(),
            spectators: Spectators::new(cluster.clone(), host.clone(), public_delay),
            host,
            sessions: Arc::default(),
            accounts,
            delivered: delivered.clone(),
            settings: Arc::new(settings),
            engines,
            rules_calls: Arc::default(),
            reports,
            codes,
            tokens,
            blacklist: blacklist.clone(),
            acks: Acks::default(),
            reconnects: Default::default(),
            stopping: AtomicBool::new(false),
            guesses: RoomCodeGuesses::default(),
            bots: RunningBots::default(),
            matches: Matches::default(),
        });
        let (sessions, weak) = (|| service.sessions.clone(), || Arc::downgrade(&service));
        tokio::spawn(Dispatcher::new(service.clone(), mirror_changes, delivered_sender).run(feed));
        tokio::spawn(timekeeper::run_ticks(cluster.clone(), delivered.clone()));
        tokio::spawn(connections::watch_isolation(weak(), delivered.clone()));
        if let Some(blacklist) = blacklist {
            tokio::spawn(revoked::watch(
                cluster.clone(),
                (sessions(), blacklist),
                delivered.clone(),
            ));
        }
        tokio::spawn(serving::run(weak(), delivered.clone()));
        tokio::spawn(serving::hold_absent_seats(weak(), delivered.clone()));
        tokio::spawn(recheck::run(weak(), delivered.clone()));
        tokio::spawn(private_rooms::start_due_rooms(weak()));
        tokio::spawn(matches::apply_keep(weak()));
        tokio::spawn(matches::follow_nodes(weak(), delivered.clone()));
        tokio::spawn(bots::run(weak(), delivered));
        Ok(service)
    }

    /// Returns the grace period in milliseconds for a player to reconnect to a battle. With 0, they lose immediately.
    pub fn grace_ms(&self) -> u64 {
        millis(self.settings.disconnect_grace)
    }

    /// Returns the reconnect counts by outcome.
    pub fn reconnects(&self) -> [(&'static str, u64); 2] {
        let [too_late, back] = self.reconnects.each_ref().map(|it| it.load(Ordering::Relaxed));
        [("too_late", too_late), ("back", back)]
    }
}

fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
