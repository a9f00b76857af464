//! Rate limits per socket, player, IP address and event. A client that exceeds one is first warned, then rejected, then
//! disconnected.

use serde_json::json;

use crate::harness::jwt::SECRET;
use crate::harness::light_player::LightPlayer;
use crate::harness::{ClientBuilder, Http, RawSocket, Server, connected_guest, eventually, guest};

const EVENT: &str = "getServerState";

#[tokio::test]
async fn socket_is_warned_rejected_then_disconnected_at_each_limit() {
    for (setting, value, warning) in [
        ("SOCKET_EVENTS_PER_SECOND", "2", json!({"limit": "socket", "perSecond": 2, "burst": 60})),
        ("PLAYER_EVENTS_PER_SECOND", "2", json!({"limit": "player", "perSecond": 2, "burst": 6})),
        (
            "ADDRESS_EVENTS_PER_SECOND",
            "4",
            json!({"limit": "address", "perSecond": 4, "burst": 12}),
        ),
        (
            "EVENT_LIMITS",
            "getServerState=2",
            json!({"limit": "event", "event": EVENT, "perSecond": 2, "burst": 6}),
        ),
    ] {
        let server = Server::with(setting, value).start().await;
        let (_, client) = connected_guest(&server).await;
        let request = async || client.request_or_close(EVENT, &[]).await;
        let warnings = async || {
            client.ok(EVENT, &[]).await;
            client.events("rateLimitWarning").len()
        };
        eventually("a warning", warnings, |count| *count == 1).await;
        assert_eq!(client.event("rateLimitWarning").await.arg(), &warning);
        server.wait_for_log("a client is close to a rate limit").await;
        let details = async || client.request(EVENT, &[]).await["details"].clone();
        eventually("a rejection", details, |details| details == "RATE_LIMIT_EXCEEDED").await;
        eventually("the disconnect", request, Option::is_none).await;
    }
}

#[tokio::test]
async fn http_client_is_warned_rejected_then_disconnected() {
    for (setting, limit) in
        [("PLAYER_EVENTS_PER_SECOND", "player"), ("ADDRESS_EVENTS_PER_SECOND", "address")]
    {
        let server = Server::with(setting, "2").env("JWT_SECRET", SECRET).start().await;
        let id = guest(&server).await;
        let path = format!("/api/v1/players/{id}/blocks");
        let request = || Http::get(&server, &path).with_token_of(&id).send();
        let warned =
            eventually("a warning", request, |it| it.header("rate-limit-warning") == limit);
        assert_eq!(warned.await.status, 200);
        let rejected = eventually("a rejection", request, |it| it.status == 429).await;
        assert_eq!(rejected.header("connection"), "");
        eventually("the disconnect", request, |it| it.header("connection") == "close").await;
    }
}

#[tokio::test]
async fn event_limit_does_not_affect_other_events_or_players() {
    let server = Server::with("EVENT_LIMITS", "getServerState=1").start().await;
    let ((_, ann), (_, bob)) = (connected_guest(&server).await, connected_guest(&server).await);
    eventually("a rejection", || ann.request(EVENT, &[]), |ack| ack["status"] == "ERROR").await;
    ann.ok("getCurrentPrivateRoom", &[]).await;
    bob.ok(EVENT, &[]).await;
}

#[tokio::test]
async fn raising_socket_burst_also_raises_player_burst() {
    let server = Server::with("SOCKET_EVENTS_BURST", "1000").start().await;
    let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
    for _ in 0..700 {
        raw.send(r#"420["getServerState"]"#).await;
        let ack = raw.text_where("an ack", |text| text.starts_with("43")).await;
        assert!(ack.contains("SUCCESS"), "{ack}");
    }
}

#[tokio::test]
async fn player_sockets_and_requests_share_one_limit() {
    let server =
        Server::with("PLAYER_EVENTS_PER_SECOND", "2").env("JWT_SECRET", SECRET).start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let blocks = async |player: &str| {
        Http::get(&server, &format!("/api/v1/players/{player}/blocks"))
            .with_token_of(player)
            .send()
            .await
            .status
    };
    // The player's limit is a burst of 6, then 2 per second. Each socket on its own could send 60.
    let mut rejected = 0;
    for _ in 0..3 {
        let socket = ClientBuilder::player(&server, &ann).open().await;
        for _ in 0..5 {
            rejected += u32::from(socket.request("getServerState", &[]).await["status"] == "ERROR");
        }
    }
    assert!(rejected > 0, "15 events exceed the player's limit");
    let request = async || blocks(&ann).await;
    eventually("a REST rejection", request, |status| *status == 429).await;
    assert_eq!(blocks(&bob).await, 200, "other players have their own limit");
    eventually("the limit to recover", request, |status| *status == 200).await;
}

#[tokio::test]
async fn connections_are_limited_per_ip_address() {
    let server = Server::with("CONNECTIONS_PER_ADDRESS", "5").start().await;
    let id = guest(&server).await;
    let dial = async |last_octet| {
        LightPlayer::try_connect(
            server.address(),
            &id,
            std::net::Ipv4Addr::new(127, 0, 0, last_octet),
        )
        .await
    };
    let mut open = Vec::new();
    for _ in 0..5 {
        open.push(dial(9).await.expect("five connections are allowed"));
    }
    assert!(dial(9).await.is_err(), "a sixth connection is refused");
    open.push(dial(8).await.expect("other IP addresses have their own limit"));
    drop(open.remove(0));
    let can_connect = async || dial(9).await.is_ok();
    eventually("the closed connection's slot to be released", can_connect, |is_open| *is_open)
        .await;
}

#[tokio::test]
async fn animation_over_the_limit_is_acked_as_disabled() {
    let limited = Server::with("EVENT_LIMITS", "startAnimation=1");
    let server = limited.env("SOCKET_OVERRUNS_MAX", "1000").start().await;
    let (id, client) = connected_guest(&server).await;
    let animation = [json!({"source": "skill", "expectedDuration": 1000, "ownerId": id})];
    for _ in 0..20 {
        assert_eq!(client.ok("startAnimation", &animation).await, "disabled");
    }
}
