//! Tests for the Socket.IO handshake: how connections are refused, and what must work immediately after connecting
//! (rows 6, 7).

use std::net::Ipv4Addr;

use serde_json::json;

use crate::harness::socket::Record;
use crate::harness::{
    Client, ClientBuilder, Server, TestBattle, connected_guest, eventually, guest, stats, team,
};
use crate::tokens::handshake_rejection;

#[tokio::test]
async fn handshake_with_unknown_player_is_refused() {
    let server = Server::start().await;
    for unknown_id in ["AAAAAAAAAAAAAAAAAAAAA", "x", "%F0%9F%90%A0", "a%00b", &"y".repeat(2000)] {
        assert_eq!(
            handshake_rejection(ClientBuilder::query(&server, &format!("playerId={unknown_id}&")))
                .await,
            "PLAYER_NOT_FOUND",
            "{unknown_id}"
        );
    }
}

#[tokio::test]
async fn guest_needs_no_token_and_invalid_token_is_ignored() {
    let server = Server::start().await;
    let id = guest(&server).await;
    ClientBuilder::player(&server, &id).open().await.settle().await;
    ClientBuilder::player(&server, &id).token("not.a.token").open().await.settle().await;
    ClientBuilder::query(&server, &format!("playerId={id}&token=nonsense&"))
        .open()
        .await
        .settle()
        .await;
}

#[tokio::test]
async fn open_packet_has_protocol_parameters() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    let open = client.records().into_iter().find_map(|record| match record {
        Record::Opened(open) => Some(open),
        _ => None,
    });
    let open = open.expect("the transport opens first");
    assert_eq!((&open["pingInterval"], &open["pingTimeout"]), (&json!(25_000), &json!(60_000)));
    assert!(open["maxPayload"].as_u64().unwrap() >= 1_000_000, "{open}");
    assert_eq!(open["upgrades"], json!([]));
    assert!(!client.socket_id().is_empty());
}

#[tokio::test]
async fn server_state_counts_players_tickets_and_rooms() {
    let server = Server::start().await;
    let (id, client) = connected_guest(&server).await;
    let get_state = || client.ok("getServerState", &[]);
    assert_eq!(
        get_state().await,
        json!({"onlinePlayers": 1, "matchmakingQueue": 0, "rooms": 0, "playersInRooms": 0})
    );
    let _battle = TestBattle::paired(&server).await;
    // Each session has its own ticket, and joining again adds none.
    let tab = ClientBuilder::player(&server, &id).session("tab").open().await;
    for session in [&client, &tab, &client] {
        session.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    }
    let state = get_state().await;
    assert_eq!([&state["onlinePlayers"], &state["matchmakingQueue"], &state["rooms"]], [3, 2, 1]);
    eventually("one healthy node", || stats(&server), |it| it["instances"]["healthy"] == 1).await;
}

#[tokio::test]
async fn unknown_events_and_events_without_callback_get_no_ack() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    client.emit("getServerState", &[]).await;
    client.emit("noSuchEvent", &[json!(1)]).await;
    let unacked = client.emit_for_ack("noSuchEvent", &[json!({"a": 1})]).await;
    client.settle().await;
    let records = client.records();
    let acks: Vec<u64> = records
        .iter()
        .filter_map(|r| if let Record::Ack { id, .. } = r { Some(*id) } else { None })
        .collect();
    assert_eq!(acks.len(), 1, "only the last request is acked: {acks:?}");
    assert!(!acks.contains(&unacked));
}

#[tokio::test]
async fn one_player_can_connect_from_several_ip_addresses() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let mut clients: Vec<Client> = Vec::new();
    for last_octet in 1..=5 {
        clients.push(
            ClientBuilder::player(&server, &id)
                .from(Ipv4Addr::new(127, 0, 0, last_octet))
                .open()
                .await,
        );
    }
    assert_eq!(
        clients[0].ok("getServerState", &[]).await["onlinePlayers"],
        1,
        "a player with several sockets counts once"
    );
}
