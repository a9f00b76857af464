//! `serverv2 drain`: a node makes way and ends, and this waits for it.

use std::time::Duration;

use clap::{ArgMatches, Command};
use hyper::Method;
use serverv2_base::system::output::complain;
use serverv2_node::control::client::{ControlError, Node};
use serverv2_node::control::{ClusterState, NodeState};
use tokio::time::{Instant, sleep, timeout_at};

use super::operate::{Target, told};

/// Pause between two looks at a node that drains.
const LOOK_PERIOD: Duration = Duration::from_millis(200);
/// Time for an answer to a look.
const LOOK_PATIENCE: Duration = Duration::from_secs(2);

pub(super) fn command() -> Command {
    Command::new("drain").about(
        "Let a node make way and end, like SIGTERM: not ready, lead handed over, clients sent elsewhere",
    )
}

pub(super) async fn drain(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let deadline = Instant::now() + target.timeout;
    warn(target).await;
    let mut node = target.node().await?;
    let state: NodeState = node.ask(Method::POST, "/v1/drain", &(), target.timeout).await?;
    told(flags, &format!("node {} (process {}) is draining", state.node, state.pid));
    // A connection of its own, since the node closes none before its end.
    let watching = async {
        match target.node().await {
            Ok(looking) => follow(flags, looking, state.clone()).await,
            // It has ended so far that nobody listens any more.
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
            "node {} is still making way after {} s, and goes on with it. Wait longer (--timeout), or end it with \
             `kill -9 {}`: nothing that was acknowledged is lost",
            state.node,
            target.timeout.as_secs(),
            state.pid
        )));
    }
    told(flags, &format!("node {} has ended", state.node));
    Ok(())
}

/// Says what it means if too few voters are left to decide anything. It is done all the same: a whole cluster is stopped
/// that way, too.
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
            "serverv2 drain: {left} of {all} voters are left then, which is no majority: battles stand still until another \
             one is started"
        ));
    }
}

/// Tells what changes, for ever: the end is seen elsewhere.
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
                    Some(leader) => format!("node {leader} leads"),
                    None => "no node leads".to_owned(),
                },
            );
        }
        if now.sockets != last.sockets {
            told(flags, &format!("{} clients are left", now.sockets));
        }
        last = now;
    }
}
