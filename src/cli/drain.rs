//! `serverv2 drain`: drains a node and waits for it to exit.

use std::time::Duration;

use clap::{ArgMatches, Command};
use hyper::Method;
use serverv2_base::system::output::complain;
use serverv2_node::control::client::{ControlError, Node};
use serverv2_node::control::{ClusterState, NodeState};
use tokio::time::{Instant, sleep, timeout_at};

use super::operate::{Target, told};

/// Interval between polls of a draining node.
const LOOK_PERIOD: Duration = Duration::from_millis(200);
/// Timeout for one poll.
const LOOK_PATIENCE: Duration = Duration::from_secs(2);

pub(super) fn command() -> Command {
    Command::new("drain").about(
        "Drain a node and stop it, like SIGTERM: it reports not ready, transfers leadership and moves its clients \
         to other nodes",
    )
}

pub(super) async fn drain(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let deadline = Instant::now() + target.timeout;
    warn(target).await;
    let mut node = target.node().await?;
    let state: NodeState = node.ask(Method::POST, "/v1/drain", &(), target.timeout).await?;
    told(flags, &format!("node {} (process {}) is draining", state.node, state.pid));
    // Poll on a separate connection. The node keeps the first one open until it exits.
    let watching = async {
        match target.node().await {
            Ok(looking) => follow(flags, looking, state.clone()).await,
            // The node has already stopped listening.
            Err(_) => std::future::pending().await,
        }
    };
    let ended = async {
        tokio::select! {
            () = node.ended() => {}
            () = watching => {}
        }
    };
    if timeout_at(deadline, ended).await.is_err() {
        return Err(ControlError::Broken(format!(
            "node {} is still draining after {} s, and will continue. Wait longer (--timeout), or stop it with \
             `kill -9 {}`: no acknowledged data is lost",
            state.node,
            target.timeout.as_secs(),
            state.pid
        )));
    }
    told(flags, &format!("node {} has exited", state.node));
    Ok(())
}

/// Warns if the remaining voters would not form a quorum. The drain proceeds anyway, because this is also how a whole
/// cluster is stopped.
async fn warn(target: &Target) {
    let Ok(mut node) = target.node().await else { return };
    let own = node.ask::<NodeState>(Method::GET, "/v1/node", &(), LOOK_PATIENCE).await;
    let Ok(NodeState { node: own, .. }) = own else { return };
    let state = node.ask::<ClusterState>(Method::GET, "/v1/cluster", &(), LOOK_PATIENCE).await;
    let Ok(ClusterState { view, .. }) = state else { return };
    let voters = view.members.iter().filter(|member| member.is_voter);
    let (all, left) = voters.fold((0, 0), |(all, left), member| {
        let stays = member.is_live && member.node != own;
        (all + 1, left + usize::from(stays))
    });
    if all > 1 && left <= all / 2 {
        complain(&format!(
            "serverv2 drain: only {left} of {all} voters will remain, which is not a quorum: battles will stall \
             until another voter is started"
        ));
    }
}

/// Prints changes in the node's state. Never returns, because the caller detects the exit.
async fn follow(flags: &ArgMatches, mut node: Node, mut last: NodeState) {
    loop {
        sleep(LOOK_PERIOD).await;
        let Ok(now) = node.ask::<NodeState>(Method::GET, "/v1/node", &(), LOOK_PATIENCE).await
        else {
            return std::future::pending().await;
        };
        if now.leader != last.leader {
            told(
                flags,
                &match now.leader {
                    Some(leader) => format!("node {leader} is the leader"),
                    None => "there is no leader".to_owned(),
                },
            );
        }
        if now.sockets != last.sockets {
            told(flags, &format!("{} clients remaining", now.sockets));
        }
        last = now;
    }
}
