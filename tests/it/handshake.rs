//! Tests for the Socket.IO handshake: how connections are refused, and what must work immediately after connecting
//! (rows 6, 7).

use std::net::Ipv4Addr;

use serde_json::json;

use crate::harness::socket::Record;
use crate::harness::{
    Client, ClientBuilder, RawSocket, Server, connected_guest, eventually, guest,
};

async fn connect_error(builder: ClientBuilder) -> String {
    match builder.try_open().await {
        Ok(_) => panic!("the handshake was accepted"),
        Err(text) => text,
    }
}

#[tokio::test]
async fn handshake_without_player_id_is_refused() {
    let server = Server::start().await;
    assert_eq!(connect_error(ClientBuilder::query(&server, "")).await, "PLAYER_ID_REQUIRED");
    assert_eq!(
        connect_error(ClientBuilder::query(&server, "playerId=&")).await,
        "PLAYER_ID_REQUIRED"
    );
}

#[tokio::test]
async fn handshake_with_unknown_player_is_refused() {
    let server = Server::start().await;
    for unknown_id in ["AAAAAAAAAAAAAAAAAAAAA", "x", "%F0%9F%90%A0", "a%00b", &"y".repeat(2000)] {
        assert_eq!(
            connect_error(ClientBuilder::query(&server, &format!("playerId={unknown_id}&"))).await,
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
async fn events_sent_right_after_connect_are_acked_in_order() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let mut raw = RawSocket::open(&server, &id).await;
    assert!(raw.send("40").await);
    raw.text_where("CONNECT response", |text| text.starts_with("40")).await;
    for packet in [r#"423["getServerState"]"#, r#"424["cancelMatchmaking"]"#, r#"425["getState"]"#]
    {
        assert!(raw.send(packet).await);
    }
    let first = raw.text_where("first ack", |text| {
        text.starts_with("433") || text.starts_with("434") || text.starts_with("435")
    });
    assert!(first.await.starts_with("433"), "the first request is acked first");
    raw.text_where("second ack", |text| text.starts_with("434")).await;
    raw.text_where("third ack", |text| text.starts_with("435")).await;
}

#[tokio::test]
async fn server_state_counts_online_players() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    let state = client.ok("getServerState", &[]).await;
    assert_eq!(
        state,
        json!({"onlinePlayers": 1, "matchmakingQueue": 0, "rooms": 0, "playersInRooms": 0})
    );
    let (_, _other) = connected_guest(&server).await;
    // The other session is committed shortly after its connection is confirmed.
    let get_state = || client.ok("getServerState", &[]);
    eventually("second player", get_state, |state| state["onlinePlayers"] == 2).await;
}

#[tokio::test]
async fn queries_without_battle_return_protocol_acks() {
    let server = Server::start().await;
    let (id, client) = connected_guest(&server).await;
    assert_eq!(client.ok("isTimerEnabled", &[]).await, json!(false));
    assert_eq!(client.ok("getPlayerTimerState", &[json!({"playerId": id})]).await, json!(null));
    assert_eq!(client.ok("getAllPlayerTimerStates", &[]).await, json!([]));
    assert_eq!(client.ok("getTimerConfig", &[]).await, json!({}));
    assert_eq!(
        client.rejected("getState", &[]).await,
        ("GET_STATE_ERROR".into(), "BATTLE_NOT_FOUND".into())
    );
    assert_eq!(client.ok("getAvailableSelection", &[]).await, json!([]));
    let surrender = json!({"type": "surrender", "player": id});
    let (code, details) = client.rejected("submitPlayerSelection", &[surrender]).await;
    assert_eq!((code.as_str(), details.as_str()), ("BATTLE_ACTION_ERROR", "INVALID_SELECTION"));
    let animation = json!({"source": "x", "expectedDuration": 500, "ownerId": id});
    assert_eq!(client.ok("startAnimation", &[animation]).await, json!("disabled"));
    assert_eq!(client.rejected("ready", &[]).await.0, "ROOM_NOT_FOUND");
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
async fn non_callback_trailing_argument_is_ignored() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    for argument in [json!(5), json!("callback"), json!(null), json!([]), json!({"f": 1})] {
        client.emit("cancelMatchmaking", std::slice::from_ref(&argument)).await;
        client.emit("getState", &[argument]).await;
    }
    client.settle().await;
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
