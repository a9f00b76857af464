//! Access to each event in the server's AsyncAPI document: which callers can connect, and what they can do in other
//! players' rooms and battles.

use serde_json::{Value, json};

use super::{Caller, Cast, Proof, Table};
use crate::harness::{Client, Dial, Fighter, Http, Raw, Server, team};

async fn events(server: &Server) -> Vec<String> {
    let document = Http::get(server, "/asyncapi.json").send().await.json();
    let operations = document["operations"].as_object().expect("operations").iter();
    let received = operations.filter(|(name, it)| it["action"] == "receive" && *name != "pong");
    received.map(|(name, _)| name.clone()).collect()
}

/// Whether the caller can connect as its subject. If not, the event is sent anyway and must get no ack.
async fn is_let_in(server: &Server, caller: &Caller, event: &str) -> bool {
    let knock = format!("40{}", json!({"token": caller.token()}));
    let mut raw = Raw::open(server, &caller.about).await;
    raw.send(&knock).await;
    if raw.next_packet().await.is_some_and(|answer| answer.starts_with("40")) {
        return true;
    }
    raw.send(&format!(r#"421["{event}",{{}}]"#)).await;
    raw.send(&knock).await;
    let next = raw.next_packet().await;
    assert!(
        next.as_ref().is_none_or(|it| it.starts_with("44")),
        "{} {event}: {next:?}",
        caller.name
    );
    false
}

#[tokio::test]
async fn no_event_is_heard_of_whom_the_handshake_refuses() {
    let Cast { server, callers, _relay } = Cast::start().await;
    let events = events(&server).await;
    let mut table = Table::of("Handshake", callers.iter().map(|caller| caller.name));
    for caller in &callers {
        let mut is_in = false;
        for event in &events {
            is_in = is_in || is_let_in(&server, caller, event).await;
        }
        table.note("/socket.io/", "", is_in);
    }
    table.assert_on_page();
}

/// The state that a private room must be in for an event to apply.
#[derive(Clone, Copy, PartialEq)]
enum Stage {
    /// The second player has switched to spectating, so a seat is free.
    HasSeat,
    Waits,
    /// Waiting, in peer-to-peer battle mode.
    Signals,
    Fights,
}

fn stage(event: &str) -> Stage {
    match event {
        "joinPrivateRoom" | "switchToPlayer" => Stage::HasSeat,
        "sendPrivateRoomPeerSignal" => Stage::Signals,
        "switchToSpectator" => Stage::Waits,
        _ if event.contains("PrivateRoom") || event.contains("Matchmaking") => Stage::Waits,
        _ => Stage::Fights,
    }
}

/// A private room and its members.
struct Room {
    host: Fighter,
    player: Fighter,
    spectator: Fighter,
    code: Value,
    battle: Value,
}

impl Room {
    async fn at(server: &Server, stage: Stage) -> Self {
        let new = |team| Fighter::new(server, team);
        let (host, player, spectator) = tokio::join!(new(0), new(1), new(2));
        let mode = if stage == Stage::Signals { "p2p" } else { "server" };
        let code =
            host.client.ok("createPrivateRoom", &[json!({"config": {"battleMode": mode}})]).await;
        let mut room = Self { host, player, spectator, code, battle: Value::Null };
        room.does(&room.player, "joinPrivateRoom").await;
        room.does(&room.spectator, "joinPrivateRoomAsSpectator").await;
        let next =
            if stage == Stage::HasSeat { "switchToSpectator" } else { "togglePrivateRoomReady" };
        room.does(&room.player, next).await;
        if stage == Stage::Fights {
            room.battle =
                room.does(&room.host, "startPrivateRoomBattle").await["battleRoomId"].take();
            tokio::join!(room.does(&room.host, "ready"), room.does(&room.player, "ready"));
            room.host.message("TURN_ACTION").await;
            room.does(&room.spectator, "joinSpectateBattle").await;
        }
        room
    }

    async fn does(&self, who: &Fighter, event: &str) -> Value {
        who.client.ok(event, self.payload(event, &who.id).as_slice()).await
    }

    /// Returns a valid payload for the event. A payload that names a player names the host, or a player other than the
    /// sender.
    fn payload(&self, event: &str, sender: &str) -> Option<Value> {
        let Self { host, player, .. } = self;
        let other = if sender == player.id { &host.id } else { &player.id };
        Some(match event {
            "joinMatchmaking" => team::schema(0, sender),
            "submitPlayerSelection" => host.surrender(),
            "getPlayerTimerState" => json!({"playerId": host.id}),
            "startAnimation" => {
                json!({"source": "x", "expectedDuration": 15_000, "ownerId": host.id})
            }
            "createPrivateRoom" => json!({"config": {}}),
            "joinPrivateRoom" | "joinPrivateRoomAsSpectator" | "getPrivateRoomInfo" => {
                self.code.clone()
            }
            "togglePrivateRoomReady" | "switchToPlayer" => json!({"team": player.team["team"]}),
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
            "switchToSpectator" => json!({}),
            _ => return None,
        })
    }

    /// Whether the event has its intended effect for this sender.
    async fn gives(&self, event: &str, sender: &str, client: &Client) -> bool {
        if matches!(event, "endAnimation" | "reportAnimationEnd") {
            return self.lets_clocks_run(event, client).await;
        }
        let ack = client.ask(event, self.payload(event, sender).as_slice()).await;
        if event == "joinMatchmaking" {
            client.ask("cancelMatchmaking", &[]).await;
        }
        let nothing = [Value::Null, json!(false), json!([]), json!("disabled")];
        ack["status"] != "ERROR" && !nothing.contains(&ack["data"])
    }

    /// Ending an animation has no ack, so check its effect on the clock.
    async fn lets_clocks_run(&self, event: &str, client: &Client) -> bool {
        let runs = async || {
            // This ack arrives after all earlier battle events.
            self.does(&self.host, "getPlayerTimerState").await;
            let told = self.host.client.events("timerSnapshot").pop().expect("the host has a clock");
            told.arg()["snapshots"][0]["hasActiveAnimations"] == false
        };
        let end = [json!({"animationId": self.does(&self.host, "startAnimation").await})];
        assert!(!runs().await, "an animation pauses the clock");
        client.emit(event, &end).await;
        client.settle().await;
        let has_ended = runs().await;
        self.host.client.emit(event, &end).await;
        has_ended
    }
}

#[tokio::test]
async fn each_event_gives_of_a_room_what_its_page_says() {
    let Cast { server, callers, _relay } = Cast::start().await;
    let names = ["other guest", "other player", "admin"];
    let mut strangers = Vec::new();
    for caller in callers.iter().filter(|caller| names.contains(&caller.name)) {
        let (Proof::Token(id), Some(token)) = (&caller.proof, caller.token()) else { continue };
        strangers.push((id, Dial::player(&server, id).token(&token).open().await));
    }
    let mut table = Table::of("Event", names.into_iter().chain(["spectator", "player", "host"]));
    for event in events(&server).await {
        let mut room = Room::at(&server, stage(&event)).await;
        let mut anybody = false;
        for (id, client) in &strangers {
            let gets = room.gives(&event, id, client).await;
            table.note(&event, "", gets);
            anybody |= gets;
            client.ask("leavePrivateRoom", &[]).await;
        }
        let mut is_changed = false;
        for place in 0..3 {
            if is_changed {
                room = Room::at(&server, stage(&event)).await;
            }
            let member = [&room.spectator, &room.player, &room.host][place];
            let gets = room.gives(&event, &member.id, &member.client).await;
            table.note(&event, "", gets);
            anybody |= gets;
            is_changed = gets && stage(&event) != Stage::Fights;
        }
        assert!(anybody, "{event} needs a payload or a stage in this test");
    }
    table.assert_on_page();
}
