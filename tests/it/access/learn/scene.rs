//! The state in which the values are planted.
//!
//! Ann has finished one battle, plays another that has a spectator, and hosts a locked room with one other member. A
//! guest without a token waits in the queue. A player and a network are banned.

use serde_json::{Value, json};

use super::findings::Findings;
use super::options;
use crate::access::events::{RoomFixture, events};
use crate::access::{ANN, AccessFixture, Caller, Credential, LOGIN_SECRET};
use crate::control::{run_cli, success_output};
use crate::harness::relay::SmtpRelay;
use crate::harness::{
    Client, ClientBuilder, Http, Server, TestBattle, TestPlayer, eventually, jwt, team,
};
use crate::reports::surrender;

pub(super) const BANNED_NETWORK: &str = "192.0.2.177";
const ANN_ADDRESS: &str = "203.0.113.177";
const ANN_SESSION: &str = "planted-session-of-ann";
const ANN_EXTERNAL_ID: &str = "planted-external-id";
const ANN_PET: &str = "planted hidden pet";
const GUEST_ADDRESS: &str = "198.51.100.177";
const GUEST_SESSION: &str = "planted-session-of-a-guest";
const PASSWORD: &str = "planted room password";
/// Events that have no ack.
const EVENTS_WITHOUT_ACK: [&str; 2] = ["endAnimation", "reportAnimationEnd"];

pub(super) struct Scene {
    pub(super) server: Server,
    /// The callers of the access matrix, and `opponent`, `spectator` and `room member`.
    pub(super) callers: Vec<Caller>,
    /// The running battle. Ann is `a`.
    pub(super) battle: TestBattle,
    /// The guest whose id is enough to act as them.
    pub(super) guest: TestPlayer,
    /// The ids of the battle reports.
    pub(super) reports: Vec<String>,
    /// Ann's locked room, with the running battle and its spectator.
    room: RoomFixture,
    /// The role, player id and socket of each caller of the matrix who can connect.
    outsiders: Vec<(&'static str, String, Client)>,
    _relay: SmtpRelay,
}

impl Scene {
    pub(super) async fn build(findings: &mut Findings) -> Self {
        let AccessFixture { server, callers, _relay } = AccessFixture::start_with(options()).await;
        let subject_of = |name: &str| {
            let caller = callers.iter().find(|caller| caller.name == name);
            caller.expect("the matrix has this caller").subject.clone()
        };
        let (ann, guest) = (subject_of("registered"), subject_of("guest"));
        findings.plant_tokens_of("Ann's token", &ann);
        for (kind, value) in [
            ("Ann's email address", ANN),
            ("Ann's IP address", ANN_ADDRESS),
            ("Ann's session id", ANN_SESSION),
            ("Ann's hidden pet", ANN_PET),
            ("Ann's external id", ANN_EXTERNAL_ID),
            ("the secret of the external login", LOGIN_SECRET),
            ("a guest's IP address", GUEST_ADDRESS),
            ("a guest's session id", GUEST_SESSION),
            ("a banned network", BANNED_NETWORK),
            ("a room's password", PASSWORD),
            ("the signing secret", jwt::SECRET),
        ] {
            findings.plant(kind, value);
        }
        let token = jwt::access(&ann, &"l".repeat(21));
        let login = Http::post(&server, "/api/v1/external-login")
            .header("authorization", &format!("Bearer {LOGIN_SECRET}"))
            .json(&json!({"externalId": ANN_EXTERNAL_ID, "guestToken": token}));
        assert_eq!(login.send().await.json()["data"]["playerId"], ann);
        success_output(&run_cli(&server, &["ban", "network", BANNED_NETWORK]).await);

        // A report shows both teams, so the hidden pet is only in the running battle.
        let first = connect_ann(&server, &ann, 1).await;
        let finished = TestBattle::pair(first, TestPlayer::new(&server, 1).await).await;
        finished.ready().await;
        surrender(&finished.a, &finished.b).await;
        findings.read_socket("opponent", &finished.b.client).await;

        let mut second = connect_ann(&server, &ann, 2).await;
        second.team["team"][1]["name"] = json!(ANN_PET);
        let battle = TestBattle::pair(second, TestPlayer::new(&server, 1).await).await;
        battle.ready().await;
        let spectator = TestPlayer::new(&server, 2).await;
        spectator.client.ok("joinSpectateBattle", &[json!({"battleRoomId": battle.room})]).await;
        spectator.state().await;

        let (host, player) =
            (connect_ann(&server, &ann, 3).await, TestPlayer::new(&server, 1).await);
        let config = json!({"config": {"isPrivate": true, "password": PASSWORD}});
        let code = host.client.ok("createPrivateRoom", &[config]).await;
        let join = |password: &str| [json!({"roomCode": code["roomCode"], "password": password})];
        player.client.rejected("joinPrivateRoom", &join("a guess")).await;
        player.client.ok("joinPrivateRoom", &join(PASSWORD)).await;
        let room = RoomFixture { host, player, spectator, code, battle: json!(battle.room) };

        let builder = ClientBuilder::player(&server, &guest).forwarded_for(GUEST_ADDRESS);
        let guest = connect(builder, &guest, GUEST_SESSION.to_owned()).await;
        guest.join().await;

        let outsiders = connect_outsiders(&server, &callers, findings).await;
        let mut callers = Vec::from(callers);
        for (name, it) in
            [("opponent", &battle.b), ("spectator", &room.spectator), ("room member", &room.player)]
        {
            let credential = Credential::Token(it.id.clone());
            callers.push(Caller { name, subject: ann.clone(), credential });
        }
        let reports = report_ids(&server).await;
        Self { server, callers, battle, guest, reports, room, outsiders, _relay }
    }

    /// Returns the role, player id and client of each socket.
    pub(super) fn sockets(&self) -> Vec<(&'static str, &str, &Client)> {
        let mut sockets = Vec::new();
        for (role, id, client) in &self.outsiders {
            sockets.push((*role, id.as_str(), client));
        }
        for (role, it) in [
            ("spectator", &self.room.spectator),
            ("room member", &self.room.player),
            ("opponent", &self.battle.b),
            ("registered", &self.room.host),
            ("registered", &self.battle.a),
        ] {
            sockets.push((role, it.id.as_str(), &it.client));
        }
        sockets
    }

    /// Sends every event on every socket, about Ann's room and battle.
    pub(super) async fn send_every_event(&self, findings: &mut Findings) {
        // Otherwise it would be matched with one of the senders.
        self.guest.client.ok("cancelMatchmaking", &[]).await;
        let mut events = events(&self.server).await;
        // Send the queries first, because the other events make the sender leave or join something.
        events.sort_by_key(|event| !event.starts_with("get"));
        for (role, id, client) in self.sockets() {
            for event in &events {
                // Ann's surrender would end the battle, and its report would publish the hidden pet.
                let surrenders = role == "registered" && event == "submitPlayerSelection";
                let payload = self.room.payload(event, id).filter(|_| !surrenders);
                if EVENTS_WITHOUT_ACK.contains(&event.as_str()) {
                    client.emit(event, payload.as_slice()).await;
                    continue;
                }
                let ack = client.request(event, payload.as_slice()).await;
                findings.read(role, &format!("the ack of {event}"), &ack.to_string());
                if event == "joinMatchmaking" {
                    client.request("cancelMatchmaking", &[]).await;
                }
            }
        }
    }

    /// Claims the connected guest as a third party who knows only the id. Returns that caller if the server allows it.
    pub(super) async fn claim_the_guest(&self, findings: &mut Findings) -> Option<Caller> {
        let (name, id) = ("third party who claimed the guest", &self.guest.id);
        let claim = Http::post(&self.server, "/api/v1/auth/claim-guest");
        let response = claim.json(&json!({"playerId": id})).send().await;
        findings.read(name, "the claim", &String::from_utf8_lossy(&response.body));
        let credential = Credential::Token(id.clone());
        response.status.is_success().then(|| Caller { name, subject: id.clone(), credential })
    }
}

async fn connect(builder: ClientBuilder, id: &str, session: String) -> TestPlayer {
    let client = builder.session(&session).open().await;
    TestPlayer { id: id.to_owned(), session, team: team::player_schema(0, id), client }
}

/// Opens one of Ann's sessions, through a trusted proxy.
async fn connect_ann(server: &Server, id: &str, number: u32) -> TestPlayer {
    let token = jwt::access(id, &format!("{number:s<21}"));
    let builder = ClientBuilder::player(server, id).token(&token).forwarded_for(ANN_ADDRESS);
    connect(builder, id, format!("{ANN_SESSION}-{number}")).await
}

/// Connects each caller as the owner of its token or, if it has none, as its subject.
async fn connect_outsiders(
    server: &Server,
    callers: &[Caller],
    findings: &mut Findings,
) -> Vec<(&'static str, String, Client)> {
    let mut connected = Vec::new();
    for caller in callers.iter().filter(|caller| caller.name != "registered") {
        let id = match &caller.credential {
            Credential::Token(id) => id,
            Credential::None | Credential::ConsoleToken(_) => &caller.subject,
        };
        let mut builder = ClientBuilder::player(server, id);
        if let Some(token) = caller.token() {
            builder = builder.token(&token);
        }
        match builder.try_open().await {
            Ok(client) => connected.push((caller.name, id.clone(), client)),
            Err(refusal) => findings.read(caller.name, "the handshake", &refusal),
        }
    }
    connected
}

/// Waits until the finished battle's report has its messages, and returns the ids of all reports.
async fn report_ids(server: &Server) -> Vec<String> {
    let list = || async {
        let page = Http::get(server, "/api/v1/battles").send().await.json();
        page["data"].as_array().cloned().unwrap_or_default()
    };
    let is_complete =
        |reports: &Vec<Value>| reports.iter().any(|it| it["battle_messages"][0].is_object());
    let reports = eventually("a complete report", list, is_complete).await;
    reports.iter().map(|it| it["id"].as_str().expect("a report has an id").to_owned()).collect()
}
