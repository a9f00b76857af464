//! Access to each event in the server's AsyncAPI document: which callers can connect, and what they can do in other
//! players' rooms and battles.

use serde_json::{Value, json};

use super::{AccessFixture, AccessTable, Caller, Credential};
use crate::harness::{Client, ClientBuilder, Http, RawSocket, Server, TestPlayer, team};

pub(super) async fn events(server: &Server) -> Vec<String> {
    let document = Http::get(server, "/asyncapi.json").send().await.json();
    let operations = document["operations"].as_object().expect("operations").iter();
    let received = operations.filter(|(name, it)| it["action"] == "receive" && *name != "pong");
    received.map(|(name, _)| name.clone()).collect()
}

/// Whether the caller can connect as its subject. If not, the event is sent anyway and must get no ack.
async fn can_connect(server: &Server, caller: &Caller, event: &str) -> bool {
    let connect_packet = format!("40{}", json!({"token": caller.token()}));
    let mut raw = RawSocket::open(server, &caller.subject).await;
    raw.send(&connect_packet).await;
    if raw.next_packet().await.is_some_and(|packet| packet.starts_with("40")) {
        return true;
    }
    raw.send(&format!(r#"421["{event}",{{}}]"#)).await;
    raw.send(&connect_packet).await;
    let next = raw.next_packet().await;
    assert!(
        next.as_ref().is_none_or(|it| it.starts_with("44")),
        "{} {event}: {next:?}",
        caller.name
    );
    false
}

#[tokio::test]
async fn no_event_is_handled_after_a_rejected_handshake() {
    let AccessFixture { server, callers, _relay } = AccessFixture::start().await;
    let events = events(&server).await;
    let mut table = AccessTable::new("Handshake", callers.iter().map(|caller| caller.name));
    for caller in &callers {
        // Each rejected attempt waits a second, so they run concurrently.
        let mut attempts = events.iter().map(|event| can_connect(&server, caller, event));
        let is_connected = attempts.next().unwrap().await
            || futures::future::join_all(attempts).await.contains(&true);
        table.record("/socket.io/", "", is_connected);
    }
    table.assert_matches_docs();
}

/// The state that a private room must be in for an event to apply.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RoomStage {
    /// The second player has switched to spectating, so a seat is free.
    SeatFree,
    Waiting,
    /// Waiting, in peer-to-peer battle mode.
    WaitingP2p,
    InBattle,
}

pub(super) fn stage(event: &str) -> RoomStage {
    match event {
        "joinPrivateRoom" | "switchToPlayer" | "addPrivateRoomBot" => RoomStage::SeatFree,
        "sendPrivateRoomPeerSignal" => RoomStage::WaitingP2p,
        "switchToSpectator" => RoomStage::Waiting,
        _ if event.contains("PrivateRoom") || event.contains("Matchmaking") => RoomStage::Waiting,
        _ => RoomStage::InBattle,
    }
}

/// A private room and its members.
pub(super) struct RoomFixture {
    pub(super) host: TestPlayer,
    pub(super) player: TestPlayer,
    pub(super) spectator: TestPlayer,
    pub(super) code: Value,
    pub(super) battle: Value,
}

impl RoomFixture {
    pub(super) async fn in_stage(server: &Server, stage: RoomStage) -> Self {
        let new = |team| TestPlayer::new(server, team);
        let (host, player, spectator) = tokio::join!(new(0), new(1), new(2));
        let mode = if stage == RoomStage::WaitingP2p { "p2p" } else { "server" };
        let code =
            host.client.ok("createPrivateRoom", &[json!({"config": {"battleMode": mode}})]).await;
        let mut room = Self { host, player, spectator, code, battle: Value::Null };
        room.emit_ok(&room.player, "joinPrivateRoom").await;
        room.emit_ok(&room.spectator, "joinPrivateRoomAsSpectator").await;
        let next = if stage == RoomStage::SeatFree {
            "switchToSpectator"
        } else {
            "togglePrivateRoomReady"
        };
        room.emit_ok(&room.player, next).await;
        if stage == RoomStage::InBattle {
            room.battle =
                room.emit_ok(&room.host, "startPrivateRoomBattle").await["battleRoomId"].take();
            tokio::join!(room.emit_ok(&room.host, "ready"), room.emit_ok(&room.player, "ready"));
            room.host.message("TURN_ACTION").await;
            room.emit_ok(&room.spectator, "joinSpectateBattle").await;
        }
        room
    }

    async fn emit_ok(&self, member: &TestPlayer, event: &str) -> Value {
        member.client.ok(event, self.payload(event, &member.id).as_slice()).await
    }

    /// Returns a valid payload for the event. A payload that names a player names the host, or a player other than the
    /// sender.
    pub(super) fn payload(&self, event: &str, sender: &str) -> Option<Value> {
        let Self { host, player, .. } = self;
        let other = if sender == player.id { &host.id } else { &player.id };
        Some(match event {
            "joinMatchmaking" => team::player_schema(0, sender),
            "submitPlayerSelection" => host.surrender(),
            "getPlayerTimerState" => json!({"playerId": host.id}),
            "startAnimation" => {
                json!({"source": "x", "expectedDuration": 15_000, "ownerId": host.id})
            }
            "choosePrivateRoomSeat" => json!({"seat": 1, "targetPlayerId": host.id}),
            "createPrivateRoom" => json!({"config": {}}),
            "joinPrivateRoom" | "joinPrivateRoomAsSpectator" | "getPrivateRoomInfo" => {
                self.code.clone()
            }
            "togglePrivateRoomReady" | "switchToPlayer" | "addPrivateRoomBot" => {
                json!({"team": player.team["team"]})
            }
            "startPrivateRoomBattle" => json!({"hostTeam": host.team["team"]}),
            "updatePrivateRoomConfig" | "updatePrivateRoomRuleSet" => {
                json!({"ruleSetId": "competitive_ruleset"})
            }
            "transferPrivateRoomHost" | "kickPlayerFromPrivateRoom" => {
                json!({"targetPlayerId": other})
            }
            "sendPrivateRoomPeerSignal" => {
                let signal = json!({"transport": "webrtc", "kind": "offer", "payload": {}});
                json!({"targetPlayerId": other, "signal": signal})
            }
            "joinSpectateBattle" | "leaveSpectateBattle" => json!({"battleRoomId": self.battle}),
            "openBattle" | "declineRematch" => json!({"roomId": self.battle}),
            "sendPostBattleChat" => json!({"roomId": self.battle, "text": "gg"}),
            "switchToSpectator" | "requestCorrespondence" => json!({}),
            _ => return None,
        })
    }

    /// Whether the event has its intended effect for this sender.
    pub(super) async fn succeeds(&self, event: &str, sender: &str, client: &Client) -> bool {
        if matches!(event, "endAnimation" | "reportAnimationEnd") {
            return self.resumes_clocks(event, client).await;
        }
        let ack = client.request(event, self.payload(event, sender).as_slice()).await;
        if event == "joinMatchmaking" {
            client.request("cancelMatchmaking", &[]).await;
        }
        let empty_results = [Value::Null, json!(false), json!([]), json!("disabled")];
        ack["status"] != "ERROR" && !empty_results.contains(&ack["data"])
    }

    /// Ending an animation has no ack, so check its effect on the clock.
    async fn resumes_clocks(&self, event: &str, client: &Client) -> bool {
        let is_clock_running = async || {
            // This ack arrives after all earlier battle events.
            self.emit_ok(&self.host, "getPlayerTimerState").await;
            let snapshot =
                self.host.client.events("timerSnapshot").pop().expect("the host has a clock");
            snapshot.arg()["snapshots"][0]["hasActiveAnimations"] == false
        };
        let end = [json!({"animationId": self.emit_ok(&self.host, "startAnimation").await})];
        assert!(!is_clock_running().await, "an animation pauses the clock");
        client.emit(event, &end).await;
        client.settle().await;
        let has_ended = is_clock_running().await;
        self.host.client.emit(event, &end).await;
        has_ended
    }
}

#[tokio::test]
async fn event_access_matches_the_docs() {
    let AccessFixture { server, callers, _relay } = AccessFixture::start().await;
    let names = ["other guest", "other player", "admin"];
    let mut outsiders = Vec::new();
    for caller in callers.iter().filter(|caller| names.contains(&caller.name)) {
        let (Credential::Token(id), Some(token)) = (&caller.credential, caller.token()) else {
            continue;
        };
        outsiders.push((id, ClientBuilder::player(&server, id).token(&token).open().await));
    }
    let mut table =
        AccessTable::new("Event", names.into_iter().chain(["spectator", "player", "host"]));
    for event in events(&server).await {
        let mut room = RoomFixture::in_stage(&server, stage(&event)).await;
        let mut any_succeeded = false;
        for (id, client) in &outsiders {
            let succeeded = room.succeeds(&event, id, client).await;
            table.record(&event, "", succeeded);
            any_succeeded |= succeeded;
            client.request("leavePrivateRoom", &[]).await;
        }
        let mut is_changed = false;
        for index in 0..3 {
            if is_changed {
                room = RoomFixture::in_stage(&server, stage(&event)).await;
            }
            let member = [&room.spectator, &room.player, &room.host][index];
            let succeeded = room.succeeds(&event, &member.id, &member.client).await;
            table.record(&event, "", succeeded);
            any_succeeded |= succeeded;
            is_changed = succeeded && stage(&event) != RoomStage::InBattle;
        }
        // These need scripted rules: correspondence.test.mjs and post-battle-chat.test.mjs in tests/js/rules.
        let is_elsewhere =
            ["requestCorrespondence", "cancelCorrespondence", "openBattle", "sendPostBattleChat"];
        assert!(
            any_succeeded != is_elsewhere.contains(&&*event),
            "{event} needs a payload or a stage in this test"
        );
    }
    table.assert_matches_docs();
}
