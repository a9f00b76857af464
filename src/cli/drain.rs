//! `serverv2 drain`: drains a node and waits for it to exit.

use std::time::Duration;

use clap::{ArgMatches, Command};
use hyper::Method;
use serverv2_base::system::output::print_error;
use serverv2_node::control::client::{ControlClient, ControlError};
use serverv2_node::control::{ClusterState, NodeState};
use tokio::time::{Instant, sleep, timeout_at};

use super::cluster::is_responding;
use super::confirm;
use super::operate::{Target, print_success};

/// Interval between polls of a draining node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for one poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn command() -> Command {
    Command::new("drain").arg(confirm::yes_flag()).about(
        "Drain a node and stop it, like SIGTERM: it reports not ready, transfers leadership and moves its clients \
         to other nodes",
    )
}

pub(super) async fn drain(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    if let Some(warning) = quorum_warning(target).await {
        print_error(&format!("serverv2 drain: {warning}"));
        confirm::ask(flags, "Stop the node anyway?")?;
    }
    let deadline = Instant::now() + target.timeout;
    let mut node = target.node().await?;
    let state: NodeState = node.request(Method::POST, "/v1/drain", &(), target.timeout).await?;
    print_success(flags, &format!("node {} (process {}) is draining", state.node, state.pid));
    // Poll on a separate connection. The node keeps the first one open until it exits.
    let watching = async {
        match target.node().await {
            Ok(connection) => print_progress(flags, connection, state.clone()).await,
            // The node has already stopped listening.
            Err(_) => std::future::pending().await,
        }
    };
    let ended = async {
        tokio::select! {
            () = node.wait_for_exit() => {}
            () = watching => {}
        }
    };
    if timeout_at(deadline, ended).await.is_err() {
        return Err(ControlError::Failed(format!(
            "node {} is still draining after {} s, and will continue. Wait longer (--timeout), or stop it with \
             `kill -9 {}`: no acknowledged data is lost",
            state.node,
            target.timeout.as_secs(),
            state.pid
        )));
    }
    print_success(flags, &format!("node {} has exited", state.node));
    Ok(())
}

/// Returns a warning if the remaining voters would not form a quorum. That is no error, because this is also how a
/// whole cluster is stopped.
async fn quorum_warning(target: &Target) -> Option<String> {
    let mut node = target.node().await.ok()?;
    let NodeState { node: drained_node, .. } =
        node.request(Method::GET, "/v1/node", &(), target.timeout).await.ok()?;
    let ClusterState { view, .. } =
        node.request(Method::GET, "/v1/cluster", &(), target.timeout).await.ok()?;
    let voters = view.members.iter().filter(|member| member.is_voter);
    let (all, left) = voters.fold((0, 0), |(all, left), member| {
        let stays = member.node != drained_node && is_responding(member);
        (all + 1, left + usize::from(stays))
    });
    (all > 1 && left <= all / 2).then(|| {
        format!(
            "only {left} of {all} voters will remain, which is not a quorum: battles will stall until another \
             voter is started"
        )
    })
}

/// Prints changes in the node's state. Never returns, because the caller detects the exit.
async fn print_progress(flags: &ArgMatches, mut node: ControlClient, mut last: NodeState) {
    loop {
        sleep(POLL_INTERVAL).await;
        let Ok(now) = node.request::<NodeState>(Method::GET, "/v1/node", &(), POLL_TIMEOUT).await
        else {
            return std::future::pending().await;
        };
        if now.leader != last.leader {
            print_success(
                flags,
                &match now.leader {
                    Some(leader) => format!("node {leader} is the leader"),
                    None => "there is no leader".to_owned(),
                },
            );
        }
        if now.sockets != last.sockets {
            print_success(flags, &format!("{} clients remaining", now.sockets));
        }
        last = now;
    }
}
