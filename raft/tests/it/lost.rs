//! Connections that are silently dropped, as when a firewall loses their state. Pending requests must be retried.

use std::time::Duration;

use serverv2_machine::NodeId;
use tokio::time::timeout;

use crate::broken_off::create;
use crate::common::DEADLINE;
use crate::links::Links;
use crate::peers::{Trio, eventually, insist};

/// Number of accounts for a snapshot of more than two chunks, and the bytes transferred by the middle of the third.
const PLAYERS: u32 = 4_000;
const MIDDLE_BYTES: usize = 600_000;
const ENTRIES: u64 = 100;

async fn apart(change: impl Fn(&mut serverv2_raft::NodeConfig)) -> (Trio, Links) {
    let mut trio = Trio::prepare();
    let links = Links::to(&trio.ports()).await;
    for (at, config) in trio.configs.iter_mut().enumerate() {
        change(config);
        config.peers =
            (0..3).map(|to| (NodeId(to as u64 + 1), links.address(at, to).to_owned())).collect();
    }
    trio.start_all([0, 1, 2]).await;
    (trio, links)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_goes_on_when_all_connections_are_lost() {
    let (trio, links) = apart(|_| ()).await;
    for round in 0..3 {
        for at in 0..3 {
            insist(trio.node(at), round * 3 + at as u8).await;
        }
        links.lose_connections();
    }
    let sure = Duration::from_secs(1);
    for at in 0..3 {
        insist(trio.node(at), 100 + at as u8).await;
        eventually("certainty", || trio.node(at).uncertainty().filter(|age| *age < sure)).await;
    }
    trio.settled().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_whose_connection_is_lost_is_sent_again_within_seconds() {
    let (mut trio, links) = apart(|config| {
        config.snapshot_entries = ENTRIES;
        config.keep_entries = ENTRIES;
    })
    .await;
    let leader = trio.leader().await;
    let [away, third] = [(leader + 1) % 3, (leader + 2) % 3];
    trio.kill(away);
    let known = trio.node(leader).status().last_log;
    create(trio.node(leader), PLAYERS).await;
    let forgotten = |at: usize| trio.node(at).status().purged > known;
    eventually("the logs to be purged", || (forgotten(leader) && forgotten(third)).then_some(())).await;

    links.hold_after(MIDDLE_BYTES, away);
    let starting = trio.begin_to_start(away);
    links.held(1).await;
    links.lose_connections();
    links.heal();
    let node = timeout(DEADLINE, starting).await.expect("another snapshot arrives in time").unwrap();
    trio.has_started(away, node);
    trio.settled().await;
}
