//! Browser tabs that share a session id, as a duplicated tab does. The player stays connected while any tab is open, on
//! any node, and events go to the newest open tab (contract 3.8).

use crate::harness::cluster::Trio;
use crate::harness::process::Options;
use crate::harness::{Client, Dial, Duel, Fighter, Server, eventually};

/// Waits until the feature level is raised. Before that, the Raft log only tracks a session's newest socket.
async fn is_upgraded(trio: &Trio) {
    let is_said = async || trio.nodes.iter().any(|node| node.says("raised the feature level"));
    eventually("the feature level to be raised", is_said, |is_said| *is_said).await;
}

/// No grace period: a player that is considered disconnected loses immediately.
const NO_GRACE: (&str, &str) = ("DISCONNECT_GRACE_PERIOD_TTL", "0");

/// Opens another tab for this player, with the same session id.
async fn duplicate(of: &Fighter, server: &Server) -> Client {
    let tab = Dial::player(server, &of.id).session(&of.session).open().await;
    tab.settle().await;
    tab
}

/// Waits until this tab is the session's current socket.
async fn is_current(tab: &Client, id: &str) {
    // A socket that becomes current during a battle receives the battle's state.
    let told = || async { tab.events("battleReconnect").len() };
    eventually(&format!("battleReconnect for {id}"), told, |told| *told > 0).await;
}

/// Asserts that the opponent saw no disconnect and that the room is still open.
fn noticed_nothing(opponent: &Fighter) {
    for event in ["opponentDisconnected", "roomClosed"] {
        assert!(opponent.client.events(event).is_empty(), "{}", opponent.client.transcript());
    }
}

/// Opens three tabs for a queued player, closes one, and closes another during the battle.
async fn closes_in_order(server: &Server, [first, second]: [usize; 2]) {
    let mut a = Fighter::new(server, 0).await;
    a.join().await;
    let (two, three) = (duplicate(&a, server).await, duplicate(&a, server).await);
    let mut tabs = [Some(std::mem::replace(&mut a.client, three)), Some(two), None];
    // The newest tab (index 2) is the fighter's client, which receives the events.
    if first == 2 {
        let next = tabs[1].take().expect("the second tab");
        std::mem::replace(&mut a.client, next).leave().await;
    } else {
        tabs[first].take().expect("an older tab").leave().await;
    }
    let b = Fighter::new(server, 1).await;
    b.join().await;
    let room = b.matched().await;
    assert_eq!(a.matched().await, room, "the newest open tab receives the match");
    let mut duel = Duel { a, b, room };
    duel.ready().await;
    let asked = duel.attack_once(-1).await;
    let newest = if first == 2 { 1 } else { 2 };
    let mut older = tabs.into_iter().flatten();
    let last = older.next().expect("one of the older tabs is open");
    if second == newest {
        std::mem::replace(&mut duel.a.client, last).leave().await;
        is_current(&duel.a.client, &duel.a.id).await;
        duel.a.client.resume().await;
    } else {
        last.leave().await;
    }
    duel.attack_once(asked).await;
    duel.a.assert_in_step().await;
    noticed_nothing(&duel.b);
}

#[tokio::test]
async fn whichever_tabs_of_three_close_the_last_one_keeps_queue_and_battle() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    for order in [[2, 1], [2, 0], [1, 2], [1, 0], [0, 2], [0, 1]] {
        closes_in_order(&server, order).await;
    }
}

#[tokio::test]
async fn before_the_cluster_is_upgraded_tabs_of_one_node_keep_queue_and_battle_too() {
    let old = Server::with(NO_GRACE.0, NO_GRACE.1).env("SERVERV2_PRETEND_LEVEL", "2");
    let server = old.start().await;
    for order in [[2, 1], [1, 2]] {
        closes_in_order(&server, order).await;
    }
}

#[tokio::test]
async fn the_last_tab_takes_the_player_along() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let Duel { a, b, .. } = Duel::started(&server).await;
    let newer = duplicate(&a, &server).await;
    newer.leave().await;
    noticed_nothing(&b);
    a.client.leave().await;
    let end = b.message("BATTLE_END").await;
    assert_eq!(end.data["reason"], "surrender");
}

#[tokio::test]
async fn a_newer_tab_that_is_silently_dead_gives_the_battle_back_once_that_is_noticed() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let duel = Duel::started(&server).await;
    let dead = duplicate(&duel.a, &server).await;
    dead.go_silent();
    let asked = duel.b.wait_until_asked(-1).await;
    is_current(&duel.a.client, &duel.a.id).await;
    assert!(dead.is_closed(), "it missed its heartbeat");
    duel.a.client.resume().await;
    duel.attack_once(asked).await;
    noticed_nothing(&duel.b);
    duel.a.assert_in_step().await;
}

#[tokio::test]
async fn a_socket_that_was_dead_before_the_player_came_back_does_not_keep_him_here() {
    let server = Server::with(NO_GRACE.0, NO_GRACE.1).start().await;
    let Duel { a, b, .. } = Duel::started(&server).await;
    a.client.go_silent();
    duplicate(&a, &server).await.leave().await;
    let end = b.message("BATTLE_END").await;
    assert_eq!(end.data["reason"], "surrender");
    assert!(a.client.is_closed(), "it missed its heartbeat");
}

/// How a node is lost.
#[derive(Clone, Copy, PartialEq)]
enum Loss {
    Killed,
    Stopped,
    CutOff,
}

/// Two players, one queued and one in a battle, have newer tabs on a different node than their older ones. That node is
/// then lost.
async fn loses_the_newer_tabs_node(loss: Loss) {
    let quick = |_, options: Options| options.env(NO_GRACE.0, NO_GRACE.1);
    let (mut trio, links) = Trio::start_apart(quick).await;
    is_upgraded(&trio).await;
    let leader = trio.leader(0).await;
    let [stays, goes] = [leader, (leader + 1) % 3];
    let a = Fighter::new(&trio.nodes[stays], 0).await;
    let b = Fighter::new(&trio.nodes[stays], 1).await;
    let duel = Duel::pair(a, b).await;
    duel.ready().await;
    let asked = duel.attack_once(-1).await;
    let queued = Fighter::new(&trio.nodes[stays], 2).await;
    queued.join().await;
    let newer =
        [duplicate(&duel.a, &trio.nodes[goes]).await, duplicate(&queued, &trio.nodes[goes]).await];
    match loss {
        Loss::Killed => trio.nodes[goes].kill9(),
        Loss::Stopped => assert!(trio.nodes[goes].terminate().await.success()),
        Loss::CutOff => links.isolate(goes),
    }
    is_current(&duel.a.client, &duel.a.id).await;
    duel.a.client.resume().await;
    duel.attack_once(asked).await;
    duel.a.assert_in_step().await;
    noticed_nothing(&duel.b);
    let other = Fighter::new(&trio.nodes[stays], 3).await;
    other.join().await;
    assert_eq!(queued.matched().await, other.matched().await);
    drop(newer);
}

#[tokio::test]
async fn an_older_tab_keeps_queue_and_battle_when_the_newer_ones_node_is_killed() {
    loses_the_newer_tabs_node(Loss::Killed).await;
}

#[tokio::test]
async fn an_older_tab_keeps_queue_and_battle_when_the_newer_ones_node_is_stopped() {
    loses_the_newer_tabs_node(Loss::Stopped).await;
}

#[tokio::test]
async fn an_older_tab_keeps_queue_and_battle_when_the_newer_ones_node_is_cut_off() {
    loses_the_newer_tabs_node(Loss::CutOff).await;
}

#[tokio::test]
async fn a_newer_tab_at_another_node_closes_and_the_older_one_plays_on() {
    let trio = Trio::start_with(|_, options| options.env(NO_GRACE.0, NO_GRACE.1)).await;
    is_upgraded(&trio).await;
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[1], 1).await;
    let mut duel = Duel::pair(a, b).await;
    duel.ready().await;
    let asked = duel.attack_once(-1).await;
    duplicate(&duel.a, &trio.nodes[2]).await.leave().await;
    is_current(&duel.a.client, &duel.a.id).await;
    duel.a.client.resume().await;
    duel.attack_once(asked).await;
    noticed_nothing(&duel.b);
    // The reverse case: the older tab closes while a newer one is open.
    let newer = duplicate(&duel.a, &trio.nodes[2]).await;
    std::mem::replace(&mut duel.a.client, newer).leave().await;
    let asked = duel.a.client.resume().await["sequenceId"].as_i64().expect("a number");
    duel.attack_once(asked).await;
    noticed_nothing(&duel.b);
}
