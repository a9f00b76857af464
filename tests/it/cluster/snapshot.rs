//! A node that is behind the purged log catches up from a snapshot, also while it has connected players and when the
//! transfer is interrupted.

use std::slice;

use serde_json::Value;

use crate::harness::battle::{Message, messages};
use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::links::Links;
use crate::harness::process::Options;
use crate::harness::visibility::assert_same_messages;
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually, guest};
use crate::metrics::raft_index;

/// Entries between snapshots, and entries retained behind one. This is the minimum.
const ENTRIES: u64 = 100;
/// Number of guests for a snapshot of three chunks.
const GUESTS: usize = 8_000;
/// Bytes transferred by the middle of the third chunk.
const MIDDLE_BYTES: usize = 600_000;
const RECEIVING_MESSAGE: &str = "receiving a snapshot";
const INSTALLED_MESSAGE: &str = "installed a snapshot from a peer";

fn short_log(options: Options) -> Options {
    options
        .env("RAFT_SNAPSHOT_ENTRIES", &ENTRIES.to_string())
        .env("RAFT_KEEP_ENTRIES", &ENTRIES.to_string())
        // No turn may time out, however slow the host is.
        .env("TURN_TIME_LIMIT", "600")
}

/// Creates guests until both nodes have purged their logs beyond the given index.
pub(crate) async fn purge_beyond(nodes: [&Server; 2], after: u64) {
    let purged_indexes = || async {
        for number in 0..40 {
            guest(nodes[number % 2]).await;
        }
        futures::future::join_all(nodes.map(|node| raft_index(node, "purged"))).await
    };
    eventually("purged logs", purged_indexes, |purged| purged.iter().all(|index| *index > after))
        .await;
}

#[tokio::test]
async fn snapshot_during_battles_loses_no_message_or_match() {
    let start = TestCluster::start_with_links(|_, options: Options| {
        short_log(options)
            // No node is marked dead, so the sockets stay open.
            .env("NODE_GONE_AFTER_MS", "600000")
    });
    let (cluster, links) = start.await;
    let leader = cluster.leader(0).await;
    let lagging = (leader + 1) % 3;
    let [second, third] = [(lagging + 1) % 3, (lagging + 2) % 3];
    let a = TestPlayer::new(&cluster.nodes[lagging], 0).await;
    let b = TestPlayer::new(&cluster.nodes[second], 1).await;
    let battle = TestBattle::pair(a, b).await;
    let local_battle = TestBattle::paired(&cluster.nodes[lagging]).await;
    let waiting = TestPlayer::new(&cluster.nodes[lagging], 2).await;
    waiting.join().await;
    battle.ready().await;
    local_battle.ready().await;
    battle.a.attack().await;

    links.isolate(lagging);
    let last_index = raft_index(&cluster.nodes[leader], "written").await;
    let partner = TestPlayer::new(&cluster.nodes[third], 3).await;
    partner.join().await;
    let room = partner.matched().await;
    let before = last_sequence(&battle.b);
    battle.b.attack().await;
    let missed_sequence = battle.b.message_after(before, "TURN_END").await.sequence;
    purge_beyond([&cluster.nodes[second], &cluster.nodes[third]], last_index).await;
    assert!(
        last_sequence(&battle.a) < missed_sequence,
        "the partitioned player has not received the turn"
    );
    assert!(
        waiting.client.events("matchSuccess").is_empty(),
        "nor has the waiting player received the match"
    );

    links.heal();
    cluster.nodes[lagging].wait_for_log(INSTALLED_MESSAGE).await;
    assert_eq!(waiting.matched().await, room);
    // That node's battles continue with turns that start after the snapshot was installed.
    battle.a.wait_for_prompt(missed_sequence).await;
    battle.attack_once(missed_sequence).await;
    local_battle.attack_once(-1).await;
    // Both players receive the same messages to the end, with no sequence number missing.
    for (battle, loser) in [(&battle, &battle.a), (&local_battle, &local_battle.b)] {
        loser.submit(&loser.surrender()).await;
        let (end_a, end_b) =
            tokio::join!(battle.a.message("BATTLE_END"), battle.b.message("BATTLE_END"));
        assert_eq!(end_a.data, end_b.data);
        let histories = [messages(&battle.a.client), messages(&battle.b.client)];
        let all: Vec<i64> = (0..=end_a.sequence).collect();
        assert_eq!(
            histories.each_ref().map(|received| sequence_numbers(received)),
            [all.clone(), all]
        );
        assert_same_messages(&histories[0], &histories[1]);
    }
    assert_eq!(waiting.client.events("matchSuccess").len(), 1);
    let path = format!("/api/v1/auth/check-player/{}", partner.id);
    assert_eq!(Http::get(&cluster.nodes[lagging], &path).send().await.status, 200);
}

fn sequence_numbers(received: &[Message]) -> Vec<i64> {
    received.iter().map(|message| message.sequence).collect()
}

/// Returns the sequence number of the last message that a player has received.
fn last_sequence(player: &TestPlayer) -> i64 {
    sequence_numbers(&messages(&player.client)).last().copied().unwrap_or(-1)
}

/// A cluster in which one node is halfway through receiving a snapshot, and the data that it must not lose.
struct MidSnapshot {
    cluster: TestCluster,
    links: Links,
    leader: usize,
    lagging: usize,
    third: usize,
    acknowledged: Vec<String>,
    battle: TestBattle,
    battle_state: Value,
}

impl MidSnapshot {
    async fn start() -> Self {
        let (mut cluster, links) =
            TestCluster::start_with_links(|_, options| short_log(options)).await;
        let leader = cluster.leader(0).await;
        let [lagging, third] = [(leader + 1) % 3, (leader + 2) % 3];
        let creators = GuestCreators::start(&cluster.nodes, 16);
        for _ in 0..4 {
            creators.wait_for_more(GUESTS / 4).await;
        }
        let mut acknowledged = creators.stop().await;
        cluster.nodes[lagging].kill9();
        let last_index = raft_index(&cluster.nodes[leader], "written").await;
        // The stopped node misses this battle and these guests.
        let battle = TestBattle::started(&cluster.nodes[third]).await;
        battle.attack_once(-1).await;
        let late = GuestCreators::start(slice::from_ref(&cluster.nodes[third]), 1);
        late.wait_for_more(20).await;
        acknowledged.extend(late.stop().await);
        purge_beyond([&cluster.nodes[leader], &cluster.nodes[third]], last_index).await;
        let battle_state = battle.a.state().await;

        links.hold_after(MIDDLE_BYTES, lagging);
        cluster.nodes[lagging].start_again();
        links.held(1).await;
        // The node has already logged this, but its output is read with a delay.
        cluster.nodes[lagging].wait_for_log(RECEIVING_MESSAGE).await;
        assert!(!cluster.nodes[lagging].has_logged(INSTALLED_MESSAGE));
        Self { cluster, links, leader, lagging, third, acknowledged, battle, battle_state }
    }

    /// With all nodes running, asserts that the lagging node installed a complete snapshot and lacks no data.
    async fn assert_nothing_is_missing(mut self) {
        let nodes = &self.cluster.nodes;
        nodes[self.lagging].wait_for_log(INSTALLED_MESSAGE).await;
        let applied = || async {
            let [one, two, three] = [0, 1, 2].map(|index| raft_index(&nodes[index], "applied"));
            tokio::join!(one, two, three)
        };
        eventually("all nodes to apply the same index", applied, |all| {
            all.0 == all.1 && all.1 == all.2
        })
        .await;
        let sample: Vec<String> = self.acknowledged.iter().step_by(8).cloned().collect();
        let lost = missing(slice::from_ref(&nodes[self.lagging]), &sample).await;
        assert!(lost.is_empty(), "{} of {} guests are lost", lost.len(), sample.len());

        self.battle.a.reconnect(&nodes[self.lagging]).await;
        assert_eq!(
            self.battle.a.client.resume().await,
            self.battle_state,
            "the battle state is unchanged"
        );
        self.battle.a.attack().await;
        self.battle.b.attack().await;
        let [player_a, player_b] = [&self.battle.a, &self.battle.b];
        let after = self.battle_state["sequenceId"].as_i64().expect("a number");
        let (turn, turn_b) = tokio::join!(
            player_a.message_after(after, "TURN_END"),
            player_b.message_after(after, "TURN_END")
        );
        assert_eq!((turn.sequence, turn.data), (turn_b.sequence, turn_b.data));
    }
}

#[tokio::test]
async fn node_killed_mid_snapshot_receives_it_again_in_full() {
    let mut fixture = MidSnapshot::start().await;
    fixture.cluster.nodes[fixture.lagging].kill9();
    fixture.links.heal();
    fixture.cluster.nodes[fixture.lagging].restart().await;
    fixture.assert_nothing_is_missing().await;
}

#[tokio::test]
async fn new_leader_resends_a_snapshot_after_the_old_one_is_killed() {
    let mut fixture = MidSnapshot::start().await;
    fixture.cluster.nodes[fixture.leader].kill9();
    // Data still in the dead leader's socket buffers is lost too.
    fixture.links.break_held();
    fixture.links.heal();
    // The lagging node is needed for a majority.
    fixture.cluster.nodes[fixture.lagging].until_ready().await;
    assert_eq!(fixture.cluster.leader(fixture.lagging).await, fixture.third);
    fixture.cluster.nodes[fixture.leader].restart().await;
    fixture.assert_nothing_is_missing().await;
}
