//! `serverv2 demo`: demonstrates failover with real processes.
//!
//! Three nodes form a cluster. Two guests are created over REST, connect to different nodes over WebSocket, are matched
//! and play a battle with real teams. In the middle of a turn the leader is killed with `kill -9`. At that point the
//! choice of the player connected to the leader is acknowledged, and the other player has not chosen yet.
//!
//! The first player reconnects through the third node. The other player, who is unaffected, chooses, and the turn
//! resolves with the choice made before the crash. Later the killed node is restarted with its data directory and
//! catches up.
//!
//! The demo succeeds only if both players saw the same result and all three nodes logged the same effects for every
//! Raft log entry. If it fails, it keeps the nodes' data and logs and prints their location.

mod cluster;
mod crash;
mod ledger;
mod player;
mod transcript;

use std::path::PathBuf;
use std::time::Duration;

use serverv2_node::server::shutdown::StopSignal;

use self::cluster::{Cluster, DataFolder, NODES, eventually};
use self::crash::{Crash, Return};
use self::player::{Ending, Player};
use self::transcript::Transcript;
use crate::client::ClientError;

/// Timeout for the whole demo. It allows for a very slow host; the demo normally takes a few seconds.
const SHOW_MAX: Duration = Duration::from_secs(180);
/// The earliest turn in which the leader may be killed.
const KILL_IN_TURN: u64 = 2;
/// Number of turns to play before the killed node is restarted.
const TURNS_WITHOUT: u64 = 2;

/// Error returned when the demo fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    /// A step of the demo failed.
    #[error("{doing}: {reason}")]
    Failed {
        /// The operation that failed.
        doing: &'static str,
        /// The cause of the failure.
        reason: String,
    },
    /// The two players received different results.
    #[error("the players saw different results: {0}, and {1}")]
    DifferentEnds(String, String),
    /// The demo timed out.
    #[error("the battle did not end within {} s", SHOW_MAX.as_secs())]
    TooLong,
    /// The demo was interrupted by a signal.
    #[error("interrupted: run the demo again to see the rest")]
    Stopped,
    /// Another error, with the directory in which the nodes' data and logs were kept.
    #[error("{why}\n  the nodes' data and logs are kept in {}: check them for details, and delete them afterwards", folder.display())]
    Kept {
        /// The underlying error.
        why: Box<DemoError>,
        /// The directory that contains the data and logs.
        folder: PathBuf,
    },
}

impl From<ClientError> for DemoError {
    fn from(ClientError { doing, reason }: ClientError) -> Self {
        Self::Failed { doing, reason }
    }
}

impl DemoError {
    fn failed(doing: &'static str) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |reason| Self::Failed { doing, reason: reason.to_string() }
    }
}

/// Runs the demo and prints its transcript to standard output.
pub(crate) async fn run() -> Result<(), DemoError> {
    let mut signal =
        StopSignal::listen().map_err(|e| DemoError::failed("listen for signals")(&e))?;
    let folder = DataFolder::make()?;
    let shown = tokio::select! {
        shown = tokio::time::timeout(SHOW_MAX, show(&folder)) => {
            shown.unwrap_or(Err(DemoError::TooLong))
        }
        () = signal.next() => return Err(DemoError::Stopped),
    };
    shown.map_err(|why| DemoError::Kept { why: Box::new(why), folder: folder.keep() })
}

async fn show(folder: &DataFolder) -> Result<(), DemoError> {
    let transcript = Transcript::begin();
    transcript.scene("three nodes start with empty data directories and form a cluster");
    let mut cluster = Cluster::start(folder.path(), &transcript).await?;
    let leader = cluster.leader(NODES[0]).await?;
    transcript.note(&format!("node {leader} is the leader"));

    transcript.scene("two guests are created over REST and connect to different nodes");
    let ann = Player::create(("Ann", 0), (&cluster, leader), &transcript).await?;
    let follower = NODES.into_iter().find(|node| *node != leader).unwrap_or_default();
    let bob = Player::create(("Bob", 1), (&cluster, follower), &transcript).await?;
    let mut players = [ann, bob];

    transcript.scene("they join the queue with real teams, are matched and get ready");
    for player in &mut players {
        player.queue().await?;
    }
    for player in &mut players {
        player.enter_battle().await?;
    }

    transcript.scene("the battle starts");
    let (mut crash, mut back) = (None::<Crash>, None::<Return>);
    let end = loop {
        let [ann, bob] = &mut players;
        match (ann.until_prompt().await?, bob.until_prompt().await?) {
            (None, None) => {}
            (Some(a), Some(b)) if a == b => break a,
            (a, b) => return Err(DemoError::DifferentEnds(told(a.as_ref()), told(b.as_ref()))),
        }
        // The choices requested now are for the next turn.
        let turn = ann.turn() + 1;
        match &mut crash {
            None if ann.is_turn() && turn >= KILL_IN_TURN => {
                crash = crash::crash(&mut cluster, &mut players, &transcript).await?;
                continue;
            }
            Some(crash) => {
                crash.check(&players)?;
                if back.is_none() && turn >= crash.turn + TURNS_WITHOUT {
                    back = Some(crash::restart(&mut cluster, crash, turn, &transcript).await?);
                }
            }
            None => {}
        }
        for player in &mut players {
            player.choose().await?;
        }
    };
    let Some(crash) = crash else {
        let reason = "the battle ended before the leader could be killed".to_owned();
        return Err(DemoError::Failed { doing: "play the battle", reason });
    };
    let back = match back {
        Some(back) => back,
        None => crash::restart(&mut cluster, &crash, players[0].turn(), &transcript).await?,
    };
    for player in &mut players {
        player.until_closed().await?;
    }
    let log = same_log(&cluster, &transcript).await?;
    cluster.end().await;
    sum_up(&transcript, &end, &crash, &back, &log);
    Ok(())
}

fn told(end: Option<&Ending>) -> String {
    end.map_or_else(|| "none yet".to_owned(), ToString::to_string)
}

/// Waits until all nodes have applied the same entries and logged the same effects for them.
async fn same_log(cluster: &Cluster, transcript: &Transcript) -> Result<String, DemoError> {
    let mut differing = String::new();
    let same = eventually("matching log on all nodes", async || {
        let mut applied = Vec::new();
        for node in NODES {
            applied.push(cluster.status(node).await?.applied_index);
        }
        let told: Result<Vec<usize>, String> =
            NODES.into_iter().map(|node| transcript.compare(node)).collect();
        match told {
            Ok(told) if applied.iter().all(|index| *index == applied[0]) => {
                Ok(Some((applied[0], told)))
            }
            Ok(_) => {
                differing = format!("the nodes' applied indexes are {applied:?}");
                Ok(None)
            }
            Err(difference) => {
                differing = difference;
                Ok(None)
            }
        }
    });
    let (index, told) = match same.await {
        Ok(same) => same,
        Err(error) => {
            return Err(DemoError::failed("compare the logs")(&format!("{error}; {differing}")));
        }
    };
    let told: Vec<String> = NODES
        .iter()
        .zip(told)
        .map(|(node, decisions)| format!("{decisions} from node {node}"))
        .collect();
    let nodes = NODES.len();
    Ok(format!(
        "applied by {nodes} of {nodes} nodes up to #{index}; effects compared: {}",
        told.join(", ")
    ))
}

fn sum_up(transcript: &Transcript, end: &Ending, crash: &Crash, back: &Return, log: &str) {
    transcript.scene("summary");
    let winner = end.winner.as_deref().unwrap_or("none: a draw");
    let Ending { reason, last, .. } = end;
    transcript.sum_up(
        "winner",
        &format!("{winner} ({reason}, message #{last}); both players saw the same result"),
    );
    crash.sum_up(transcript);
    back.sum_up(transcript);
    transcript.sum_up("same log", log);
}
