//! Data exposure tests. Recognisable values are planted, every route, event and command is tried in every role, and
//! each value must reach exactly the roles that a table names.
//!
//! The routes and events are those of the access matrix, and the commands come from `--help`, so new ones are covered.

mod commands;
mod findings;
mod requests;
mod scene;

use self::findings::{Allowed, Findings};
use self::scene::Scene;
use super::events::{RoomFixture, RoomStage, events, stage};
use crate::harness::process::Options;
use crate::harness::team::secret_name;
use crate::harness::{TestPlayer, connected_guest};

/// The role of whoever runs `serverv2` on the node's machine.
const COMMAND: &str = "command";
const OPERATORS: &[&str] = &["admin", "read-only", "operator", COMMAND];
const ANN_AND_OPERATORS: &[&str] = &["registered", "admin", "read-only", "operator", COMMAND];

/// The roles are those of the access matrix, in which `registered` is Ann, and those that [`Scene`] adds.
const IN_THE_SCENE: Allowed = &[
    ("Ann's email address", &["registered", "admin", "operator", COMMAND]),
    ("Ann's IP address", ANN_AND_OPERATORS),
    ("Ann's session id", ANN_AND_OPERATORS),
    ("Ann's hidden pet", ANN_AND_OPERATORS),
    ("Ann's external id", ANN_AND_OPERATORS),
    ("Ann's token", &["registered"]),
    ("a guest's IP address", OPERATORS),
    ("a guest's session id", OPERATORS),
    ("a banned network", OPERATORS),
    ("a room's password", &[]),
    ("the signing secret", &[]),
    ("the secret of the external login", &[]),
];

/// The roles are the members of a private room, and `outsider`.
const IN_A_PRIVATE_ROOM: Allowed = &[
    ("the host's session id", &["host"]),
    ("the player's session id", &["player"]),
    ("the spectator's session id", &["spectator"]),
    ("the host's hidden pet", &["host"]),
];

/// Returns options under which no rate limit hides a response, and no clock reveals a pet.
fn options() -> Options {
    Options::default()
        .env("TRUST_PROXY", "127.0.0.1")
        .env("PLAYER_EVENTS_PER_SECOND", "0")
        .env("TURN_TIME_LIMIT", "1800")
        .env("TOTAL_TIME_LIMIT", "1800")
}

#[tokio::test]
async fn planted_values_reach_only_the_allowed_roles() {
    let mut findings = Findings::new(IN_THE_SCENE);
    let scene = Scene::build(&mut findings).await;
    let commands = commands::discover().await;
    // Run all reads before the first request that changes the state.
    requests::read(&scene, &scene.callers, &mut findings).await;
    commands::read(&scene, &commands, &mut findings).await;
    scene.send_every_event(&mut findings).await;
    if let Some(claimant) = scene.claim_the_guest(&mut findings).await {
        requests::read(&scene, &[claimant], &mut findings).await;
    }
    requests::change(&scene, &mut findings).await;
    commands::change(&scene, &commands, &mut findings).await;
    for (role, _, client) in scene.sockets() {
        findings.read_socket(role, client).await;
    }
    findings.assert_as_allowed();
}

/// Sends each event in a room that is in the stage where the event has an effect. No single room covers all stages.
#[tokio::test]
async fn private_room_events_reveal_only_what_is_allowed() {
    let server = options().start().await;
    let mut findings = Findings::new(IN_A_PRIVATE_ROOM);
    let (id, outsider) = connected_guest(&server).await;
    for event in events(&server).await {
        let mut room = RoomFixture::in_stage(&server, stage(&event)).await;
        room.succeeds(&event, &id, &outsider).await;
        outsider.request("leavePrivateRoom", &[]).await;
        for index in 0..3 {
            let (_, member) = members(&room)[index];
            let succeeded = room.succeeds(&event, &member.id, &member.client).await;
            if succeeded && index < 2 && stage(&event) != RoomStage::InBattle {
                read_room(&room, &mut findings).await;
                room = RoomFixture::in_stage(&server, stage(&event)).await;
            }
        }
        outsider.request("getPrivateRoomInfo", std::slice::from_ref(&room.code)).await;
        read_room(&room, &mut findings).await;
    }
    findings.read_socket("outsider", &outsider).await;
    findings.assert_as_allowed();
}

fn members(room: &RoomFixture) -> [(&'static str, &TestPlayer); 3] {
    [("spectator", &room.spectator), ("player", &room.player), ("host", &room.host)]
}

/// Searches everything that a room's members have received.
async fn read_room(room: &RoomFixture, findings: &mut Findings) {
    findings.plant("the host's session id", &room.host.session);
    findings.plant("the player's session id", &room.player.session);
    findings.plant("the spectator's session id", &room.spectator.session);
    findings.plant("the host's hidden pet", &secret_name(1, &room.host.id));
    for (role, member) in members(room) {
        findings.read_socket(role, &member.client).await;
    }
}
