//! Tests of a single-node cluster.

use std::collections::BTreeSet;

use futures::future::join_all;
use serverv2_machine::{
    Command, Effect, ForgetNode, LATEST_LEVEL, LeaveQueue, NodeId, Rejection, Reply, RequestId,
    Tick,
};
use serverv2_raft::{Cluster, FeedItem, NodeConfig, ProposeError};

use crate::common::{config, connect, create, join, player_id, session, start};

#[tokio::test]
async fn new_node_becomes_leader_and_commits() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&config(dir.path())).await;
    let created = cluster.propose(create(1), None).await.unwrap();
    assert_eq!(created.reply.id, player_id(1));
    let read = cluster.read(|_, records| records.player(player_id(1)));
    assert!(read.index >= created.index);
    assert_eq!(read.value, Some(created.reply));
    let status = cluster.status();
    assert!(status.ready && status.is_leader, "{status:?}");
    assert_eq!(status.leader, Some(cluster.node()));
    assert_eq!(status.members, [cluster.node()]);
    cluster.shutdown().await;
    assert_eq!(cluster.propose(Tick, None).await, Err(ProposeError::Stopped));
}

#[tokio::test]
async fn first_pack_is_active_after_startup() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path());
    let (cluster, _feed) = start(&config).await;
    let active = cluster.read(|machine, _| machine.game(None).ok().map(|it| it.pack)).value;
    assert_eq!(active.as_ref(), config.packs.first());
}

#[tokio::test]
async fn rejection_is_returned_to_the_proposer() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&config(dir.path())).await;
    cluster.propose(create(1), None).await.unwrap();
    let again = cluster.propose(create(1), None).await;
    assert_eq!(again, Err(ProposeError::Rejected(Rejection::PlayerExists)));
}

#[tokio::test]
async fn feed_delivers_all_effects_in_order_up_to_a_read() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, mut feed) = start(&config(dir.path())).await;
    for number in 1..=2 {
        cluster.propose(create(number), None).await.unwrap();
        cluster.propose(connect(number), None).await.unwrap();
        cluster.propose(join(number), None).await.unwrap();
    }
    let read = cluster.read(|machine, _| machine.counts().rooms);
    assert_eq!(read.value, 1);
    let mut last = 0;
    let mut matches = 0;
    while last < read.index {
        let Some(FeedItem::Applied(entry)) = feed.recv().await else {
            panic!("the feed should not reset")
        };
        assert!(entry.index > last);
        last = entry.index;
        let effects = entry.applied.iter().flat_map(|applied| &applied.effects);
        matches += effects.filter(|effect| matches!(effect, Effect::MatchFound { .. })).count();
    }
    assert_eq!((last, matches), (read.index, 2));
}

/// Every request is applied exactly once, and batching produces far fewer entries than requests.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_proposals_are_batched_into_few_entries() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, mut feed) = start(&config(dir.path())).await;
    let before = cluster.status().last_log;
    let submissions: Vec<_> = (0..1000)
        .map(|_| {
            let cluster = cluster.clone();
            tokio::spawn(async move {
                let request = cluster.next_request();
                let leave = LeaveQueue { session: session(1) };
                (request, cluster.submit(request, leave.into(), None).await.unwrap())
            })
        })
        .collect();
    let responses = join_all(submissions).await;
    let mut last = 0;
    let requests: BTreeSet<RequestId> = responses
        .into_iter()
        .map(|response| {
            let (request, response) = response.unwrap();
            last = last.max(response.index);
            request
        })
        .collect();
    assert_eq!(requests.len(), 1000);
    let entries = cluster.status().last_log - before;
    assert!(entries <= 100, "{entries} entries for 1,000 proposals");

    let mut applied = Vec::new();
    loop {
        let Some(FeedItem::Applied(entry)) = feed.recv().await else {
            panic!("the feed should not reset")
        };
        applied.extend(entry.applied.iter().map(|applied| applied.request));
        if entry.index == last {
            break;
        }
    }
    for request in &requests {
        assert_eq!(applied.iter().filter(|other| *other == request).count(), 1, "{request}");
    }
}

#[tokio::test]
async fn retried_request_is_applied_once() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&config(dir.path())).await;
    let request = cluster.next_request();
    let submit = || cluster.submit(request, create(1).into(), None);
    let (first, second) = tokio::join!(submit(), submit());
    let third = submit().await.unwrap();
    for response in [first.unwrap(), second.unwrap(), third] {
        let Ok(Reply::Player(player)) = response.outcome else { panic!("{response:?}") };
        assert_eq!(player.id, player_id(1));
    }
}

#[tokio::test]
async fn dropped_submit_is_still_applied() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, mut feed) = start(&config(dir.path())).await;
    let request = cluster.next_request();
    {
        let submit = std::pin::pin!(cluster.submit(request, create(1).into(), None));
        assert!(futures::poll!(submit).is_pending());
    }
    loop {
        let Some(FeedItem::Applied(entry)) = feed.recv().await else {
            panic!("the feed should not reset")
        };
        if entry.applied.iter().any(|applied| applied.request == request) {
            break;
        }
    }
    assert!(cluster.read(|_, records| records.player(player_id(1))).value.is_some());
}

#[tokio::test]
async fn full_queue_returns_busy_and_applies_accepted_proposals() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.waiting_proposals_max = 8;
    let (cluster, _feed) = start(&config).await;
    // This test is single-threaded, so all requests try to enqueue before any of them waits.
    let submissions = (0..200).map(|_| {
        let cluster = &cluster;
        async move {
            let request = cluster.next_request();
            cluster.submit(request, Command::from(Tick), None).await
        }
    });
    let responses = join_all(submissions).await;
    let done = responses.iter().filter(|response| response.is_ok()).count();
    let busy = responses.iter().filter(|response| **response == Err(ProposeError::Busy)).count();
    assert_eq!(done + busy, 200);
    assert!(done >= 8 && busy > 0, "{done} done, {busy} busy");
    cluster.propose(create(1), None).await.unwrap();
}

#[tokio::test]
async fn linearizable_read_sees_acknowledged_writes() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, _feed) = start(&config(dir.path())).await;
    let created = cluster.propose(create(1), None).await.unwrap();
    let read = cluster.read_linearizable(|_, records| records.player(player_id(1))).await.unwrap();
    assert!(read.index >= created.index);
    assert!(read.value.is_some());
}

#[tokio::test]
async fn cluster_handle_is_clone_send_and_sync() {
    fn assert_shareable<T: Clone + Send + Sync + 'static>() {}
    assert_shareable::<Cluster>();
}

#[tokio::test]
async fn command_above_the_active_level_is_rejected_until_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    // Without a pack the node is not the founder of a new cluster, so the level is not raised automatically.
    let (cluster, _feed) = start(&NodeConfig { packs: Vec::new(), ..config(dir.path()) }).await;
    assert_eq!(cluster.levels().available_upgrade(), Some(LATEST_LEVEL));
    let forget = ForgetNode { node: NodeId(9) };
    let before = cluster.status().last_log;
    let refused = cluster.propose(forget, None).await.unwrap_err();
    assert_eq!(refused, ProposeError::Rejected(Rejection::UnsupportedByNode));
    assert_eq!(cluster.status().last_log, before, "the command is not in the Raft log");
    assert_eq!(cluster.upgrade().await, Ok(LATEST_LEVEL));
    cluster.propose(forget, None).await.unwrap();
    assert_eq!(cluster.levels().available_upgrade(), None);
}
