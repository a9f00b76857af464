//! Browser tabs that share a session id, as a duplicated tab does. The player stays connected while any tab is open, on
//! any node, and events go to the newest open tab (docs/protocol §3.8).

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{Client, ClientBuilder, Server, TestBattle, TestPlayer, eventually};

/// No grace period: a player that is considered disconnected loses immediately.
const NO_GRACE: (&str, &str) = ("DISCONNECT_GRACE_PERIOD_TTL", "0");

/// Opens another tab for this player, with the same session id.
async fn duplicate(player: &TestPlayer, server: &Server) -> Client {
    let tab = ClientBuilder::player(server, &player.id).session(&player.session).open().await;
    tab.settle().await;
    tab
}

/// Waits until this tab is the session's current socket.
async fn wait_until_current(tab: &Client, id: &str) {
    // A socket that becomes current during a battle receives the battle's state.
    let reconnects = || async { tab.events("battleReconnect").len() };
    eventually(&format!("battleReconnect for {id}"), reconnects, |reconnects| *reconnects > 0)
        .await;
}

/// Asserts that the opponent saw no disconnect and that the room is still open.
fn assert_noticed_nothing(opponent: &TestPlayer) {
    for event in ["opponentDisconnected", "roomClosed"] {
        assert!(opponent.client.events(event).is_empty(), "{}", opponent.client.transcript());
    }
}

/// Opens three tabs for a queued player, closes one, and closes another during the battle.
async fn close_tabs_in_order(server: &Server, [first, second]: [usize; 2]) {
    let mut a = TestPlayer::new(server, 0).await;
    a.join().await;
    let (two, three) = (duplicate(&a, server).await, duplicate(&a, server).await);
    let mut tabs = [Some(std::mem::replace(&mut a.client, three)), Some(two), None];
    // The newest tab (index 2) is the player's client, which receives the events.
    if first == 2 {
        let next = tabs[1].take().expect("the second tab");
        std::mem::replace(&mut a.client, next).leave().await;
    } else {
        tabs[first].take().expect("an older tab").leave().await;
    }
    let b = TestPlayer::new(server, 1).await;
    b.join().await;
    let room = b.matched().await;
    assert_eq!(a.matched().await, room, "the newest open tab receives the match");
    let mut battle = TestBattle { a, b, room };
    battle.ready().await;
    let prompt = battle.attack_once(-1).await;
    let newest = if first == 2 { 1 } else { 2 };
    let mut older = tabs.into_iter().flatten();
    let last = older.next().expect("one of the older tabs is open");
    if second == newest {
        std::mem::replace(&mut battle.a.client, last).leave().await;
        wait_until_current(&battle.a.client, &battle.a.id).await;
        battle.a.client.resume().await;
    } else {
        last.leave().await;
    }
    battle.attack_once(prompt).await;
    battle.a.assert_state_in_sync().await;
    assert_noticed_nothing(&battle.b);
}

#[tokio::test]
async fn last_open_tab_keeps_ticket_and_battle_in_any_closing_order() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    for order in [[2, 1], [2, 0], [1, 2], [1, 0], [0, 2], [0, 1]] {
        close_tabs_in_order(&server, order).await;
    }
}

#[tokio::test]
async fn closing_the_last_tab_disconnects_the_player() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    let newer = duplicate(&a, &server).await;
    newer.leave().await;
    assert_noticed_nothing(&b);
    a.client.leave().await;
    let end = b.message("BATTLE_END").await;
    assert_eq!(end.data["reason"], "surrender");
}

#[tokio::test]
async fn older_tab_takes_over_when_the_newer_misses_its_heartbeat() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let battle = TestBattle::started(&server).await;
    let dead = duplicate(&battle.a, &server).await;
    dead.go_silent();
    let prompt = battle.b.wait_for_prompt(-1).await;
    wait_until_current(&battle.a.client, &battle.a.id).await;
    assert!(dead.is_closed(), "it missed its heartbeat");
    battle.a.client.resume().await;
    battle.attack_once(prompt).await;
    assert_noticed_nothing(&battle.b);
    battle.a.assert_state_in_sync().await;
}

#[tokio::test]
async fn dead_older_socket_does_not_keep_the_player_connected() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    a.client.go_silent();
    duplicate(&a, &server).await.leave().await;
    let end = b.message("BATTLE_END").await;
    assert_eq!(end.data["reason"], "surrender");
    assert!(a.client.is_closed(), "it missed its heartbeat");
}

/// How a node is lost.
#[derive(Clone, Copy, PartialEq)]
enum NodeLoss {
    Killed,
    Stopped,
    Partitioned,
}

/// Two players, one queued and one in a battle, have newer tabs on a different node than their older ones. That node is
/// then lost.
async fn lose_node_of_newer_tabs(loss: NodeLoss) {
    let without_grace = |_, options: Options| options.env(NO_GRACE.0, NO_GRACE.1);
    let (mut cluster, links) = TestCluster::start_with_links(without_grace).await;
    let leader = cluster.leader(0).await;
    let [surviving, lost] = [leader, (leader + 1) % 3];
    let battle = TestBattle::started_on(&cluster.nodes[surviving], &cluster.nodes[surviving]).await;
    let prompt = battle.attack_once(-1).await;
    let queued = TestPlayer::new(&cluster.nodes[surviving], 2).await;
    queued.join().await;
    let newer = [
        duplicate(&battle.a, &cluster.nodes[lost]).await,
        duplicate(&queued, &cluster.nodes[lost]).await,
    ];
    match loss {
        NodeLoss::Killed => cluster.nodes[lost].kill9(),
        NodeLoss::Stopped => assert!(cluster.nodes[lost].terminate().await.success()),
        NodeLoss::Partitioned => links.isolate(lost),
    }
    wait_until_current(&battle.a.client, &battle.a.id).await;
    battle.a.client.resume().await;
    battle.attack_once(prompt).await;
    battle.a.assert_state_in_sync().await;
    assert_noticed_nothing(&battle.b);
    let other = TestPlayer::new(&cluster.nodes[surviving], 3).await;
    other.join().await;
    assert_eq!(queued.matched().await, other.matched().await);
    drop(newer);
}

#[tokio::test]
async fn older_tab_takes_over_when_newer_tabs_node_is_killed() {
    lose_node_of_newer_tabs(NodeLoss::Killed).await;
}

#[tokio::test]
async fn older_tab_takes_over_when_newer_tabs_node_is_stopped() {
    lose_node_of_newer_tabs(NodeLoss::Stopped).await;
}

#[tokio::test]
async fn older_tab_takes_over_when_newer_tabs_node_is_partitioned() {
    lose_node_of_newer_tabs(NodeLoss::Partitioned).await;
}

#[tokio::test]
async fn older_tab_continues_when_a_newer_tab_on_another_node_closes() {
    let cluster = TestCluster::start_with(|_, options| options.env(NO_GRACE.0, NO_GRACE.1)).await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    let prompt = battle.attack_once(-1).await;
    duplicate(&battle.a, &cluster.nodes[2]).await.leave().await;
    wait_until_current(&battle.a.client, &battle.a.id).await;
    battle.a.client.resume().await;
    battle.attack_once(prompt).await;
    assert_noticed_nothing(&battle.b);
    // The reverse case: the older tab closes while a newer one is open.
    let newer = duplicate(&battle.a, &cluster.nodes[2]).await;
    std::mem::replace(&mut battle.a.client, newer).leave().await;
    let prompt = battle.a.client.resume().await["sequenceId"].as_i64().expect("a number");
    battle.attack_once(prompt).await;
    assert_noticed_nothing(&battle.b);
}
