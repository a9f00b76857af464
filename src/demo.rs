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

use self::cluster::{DemoCluster, NODES, TempDataDir, eventually};
use self::crash::{Crash, Restart};
use self::player::{DemoPlayer, DemoResult};
use self::transcript::Transcript;
use crate::client::ClientError;

/// Timeout for the whole demo. It allows for a very slow host; the demo normally takes a few seconds.
const DEMO_TIMEOUT: Duration = Duration::from_secs(180);
/// The earliest turn in which the leader may be killed.
const KILL_IN_TURN: u64 = 2;
/// Number of turns to play before the killed node is restarted.
const TURNS_BEFORE_RESTART: u64 = 2;

/// Error returned when the demo fails.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    /// A step of the demo failed.
    #[error("{operation}: {reason}")]
    Failed {
        /// The operation that failed.
        operation: &'static str,
        /// The cause of the failure.
        reason: String,
    },
    /// The two players received different results.
    #[error("the players saw different results: {0}, and {1}")]
    DifferentResults(String, String),
    /// The demo timed out.
    #[error("the battle did not end within {} s", DEMO_TIMEOUT.as_secs())]
    Timeout,
    /// The demo was interrupted by a signal.
    #[error("interrupted: run the demo again to see the rest")]
    Interrupted,
    /// Another error, with the directory in which the nodes' data and logs were kept.
    #[error("{cause}\n  the nodes' data and logs are kept in {}: check them for details, and delete them afterwards", dir.display())]
    WithDataDir {
        /// The underlying error.
        cause: Box<DemoError>,
        /// The directory that contains the data and logs.
        dir: PathBuf,
    },
}

impl From<ClientError> for DemoError {
    fn from(ClientError { operation, reason }: ClientError) -> Self {
        Self::Failed { operation, reason }
    }
}

impl DemoError {
    fn failed(operation: &'static str) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |reason| Self::Failed { operation, reason: reason.to_string() }
    }
}

/// Runs the demo and prints its transcript to standard output.
pub(crate) async fn run() -> Result<(), DemoError> {
    let mut signal =
        StopSignal::listen().map_err(|e| DemoError::failed("listen for signals")(&e))?;
    let dir = TempDataDir::create()?;
    let outcome = tokio::select! {
        outcome = tokio::time::timeout(DEMO_TIMEOUT, run_scenario(&dir)) => {
            outcome.unwrap_or(Err(DemoError::Timeout))
        }
        () = signal.next() => return Err(DemoError::Interrupted),
    };
    outcome.map_err(|cause| DemoError::WithDataDir { cause: Box::new(cause), dir: dir.keep() })
}

async fn run_scenario(dir: &TempDataDir) -> Result<(), DemoError> {
    let transcript = Transcript::start();
    transcript.heading("three nodes start with empty data directories and form a cluster");
    let mut cluster = DemoCluster::start(dir.path(), &transcript).await?;
    let leader = cluster.leader(NODES[0]).await?;
    transcript.note(&format!("node {leader} is the leader"));

    transcript.heading("two guests are created over REST and connect to different nodes");
    let ann = DemoPlayer::create(("Ann", 0), (&cluster, leader), &transcript).await?;
    let follower = NODES.into_iter().find(|node| *node != leader).unwrap_or_default();
    let bob = DemoPlayer::create(("Bob", 1), (&cluster, follower), &transcript).await?;
    let mut players = [ann, bob];

    transcript.heading("they join the queue with real teams, are matched and get ready");
    for player in &mut players {
        player.queue().await?;
    }
    for player in &mut players {
        player.enter_battle().await?;
    }

    transcript.heading("the battle starts");
    let (mut crash, mut restarted) = (None::<Crash>, None::<Restart>);
    let end = loop {
        let [ann, bob] = &mut players;
        match (ann.wait_for_prompt().await?, bob.wait_for_prompt().await?) {
            (None, None) => {}
            (Some(a), Some(b)) if a == b => break a,
            (a, b) => {
                return Err(DemoError::DifferentResults(
                    describe_result(a.as_ref()),
                    describe_result(b.as_ref()),
                ));
            }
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
                if restarted.is_none() && turn >= crash.turn + TURNS_BEFORE_RESTART {
                    restarted = Some(crash::restart(&mut cluster, crash, turn, &transcript).await?);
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
        return Err(DemoError::Failed { operation: "play the battle", reason });
    };
    let restarted = match restarted {
        Some(restarted) => restarted,
        None => crash::restart(&mut cluster, &crash, players[0].turn(), &transcript).await?,
    };
    for player in &mut players {
        player.wait_for_room_closed().await?;
    }
    let log = verify_logs_match(&cluster, &transcript).await?;
    cluster.kill_all().await;
    print_summary(&transcript, &end, &crash, &restarted, &log);
    Ok(())
}

fn describe_result(end: Option<&DemoResult>) -> String {
    end.map_or_else(|| "none yet".to_owned(), ToString::to_string)
}

/// Waits until all nodes have applied the same entries and logged the same effects for them.
async fn verify_logs_match(
    cluster: &DemoCluster,
    transcript: &Transcript,
) -> Result<String, DemoError> {
    let mut last_difference = String::new();
    let agreed = eventually("matching log on all nodes", async || {
        let mut applied = Vec::new();
        for node in NODES {
            applied.push(cluster.status(node).await?.applied_index);
        }
        let counts: Result<Vec<usize>, String> =
            NODES.into_iter().map(|node| transcript.compare(node)).collect();
        match counts {
            Ok(counts) if applied.iter().all(|index| *index == applied[0]) => {
                Ok(Some((applied[0], counts)))
            }
            Ok(_) => {
                last_difference = format!("the nodes' applied indexes are {applied:?}");
                Ok(None)
            }
            Err(difference) => {
                last_difference = difference;
                Ok(None)
            }
        }
    });
    let (index, counts) = match agreed.await {
        Ok(agreed) => agreed,
        Err(error) => {
            return Err(DemoError::failed("compare the logs")(&format!(
                "{error}; {last_difference}"
            )));
        }
    };
    let counts: Vec<String> = NODES
        .iter()
        .zip(counts)
        .map(|(node, effects)| format!("{effects} from node {node}"))
        .collect();
    let nodes = NODES.len();
    Ok(format!(
        "applied by {nodes} of {nodes} nodes up to #{index}; effects compared: {}",
        counts.join(", ")
    ))
}

fn print_summary(
    transcript: &Transcript,
    end: &DemoResult,
    crash: &Crash,
    restarted: &Restart,
    log: &str,
) {
    transcript.heading("summary");
    let winner = end.winner.as_deref().unwrap_or("none: a draw");
    let DemoResult { reason, last, .. } = end;
    transcript.summary_line(
        "winner",
        &format!("{winner} ({reason}, message #{last}); both players saw the same result"),
    );
    crash.print_summary(transcript);
    restarted.print_summary(transcript);
    transcript.summary_line("same log", log);
}
