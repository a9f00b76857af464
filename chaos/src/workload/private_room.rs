//! Three actors in a private room: one creates it, one joins with its code, and one spectates. They play one or two
//! battles, possibly with a host transfer, and leave. Each acts on the server's events and may use any node.

mod player;
mod spectator;

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::WorkloadContext;
use super::battle_client::ClientBehaviour;
use super::session::PlayerSession;
use super::test_client::{OpResult, TestClient};
use crate::record::{Call, OutcomeClass, PrivateRoomAction, PrivateRoomState};

/// Range of the number of battles per room.
const BATTLES: std::ops::Range<usize> = 1..3;
/// Maximum time that an actor stays in a room. A battle in progress is still played to its end.
const ROOM_TIME_MAX: Duration = Duration::from_secs(40);
/// Time without events after which an actor polls the room's state.
const IDLE_POLL_AFTER: Duration = Duration::from_secs(1);
/// Pause after a rejected or unacknowledged request. It applies even while the run is stopping.
const PAUSE: Duration = Duration::from_millis(100);

/// The plan that the three actors share.
struct RoomPlan {
    /// The room code, once the room has been created.
    code: watch::Sender<Option<String>>,
    battles: usize,
    /// Whether the creator transfers the host role after the first battle.
    transfers_host: bool,
    started_at: Instant,
}

impl RoomPlan {
    /// Whether the actors should stop waiting and leave.
    fn is_over(&self, context: &WorkloadContext) -> bool {
        context.is_stopping() || self.started_at.elapsed() > ROOM_TIME_MAX
    }

    /// Returns the room code, or backs off and returns `None` if it is not known yet.
    async fn code(&self, client: &mut TestClient) -> Option<String> {
        let code = self.code.borrow().clone();
        if code.is_none() {
            client.back_off().await;
        }
        code
    }
}

/// Runs one private room after another until the run stops.
pub(super) async fn run(context: WorkloadContext, behaviour: ClientBehaviour, first: u32) {
    let mut host = TestClient::new(&context, first);
    while !context.is_stopping() {
        let plan = Arc::new(RoomPlan {
            code: watch::Sender::new(None),
            battles: host.rng.random_range(BATTLES),
            transfers_host: host.with_probability(0.5),
            started_at: Instant::now(),
        });
        // Use a different part of the RNG stream for each round.
        let word = host.rng.get_word_pos() << 32;
        let client = |number: u32| {
            let mut client = TestClient::new(&context, first + number);
            client.rng.set_word_pos(word);
            client
        };
        let mut actors = JoinSet::new();
        actors.spawn(player::run(client(1), behaviour, plan.clone(), true));
        actors.spawn(player::run(client(2), behaviour, plan.clone(), false));
        actors.spawn(spectator::run(client(3), plan));
        actors.join_all().await;
    }
}

impl PlayerSession {
    /// Performs a private room action.
    async fn act(
        &self,
        action: PrivateRoomAction,
        private_room: &str,
        request: &str,
        payload: Option<&Value>,
    ) -> OpResult {
        let (player, session) = self.ids();
        let (private_room, request) = (private_room.to_owned(), request.to_owned());
        let call = Call::PrivateRoom { player, session, code: private_room, action, request };
        self.emit(call, (action.event(), payload), Value::clone).await
    }

    /// Fetches the state of the session's private room. If no room is known, checks whether the session is in one.
    async fn refresh_private_room(&mut self) {
        let (player, session) = self.ids();
        let private_room = self.private_room.as_ref().map(|private_room| private_room.code.clone());
        let payload = private_room.as_ref().map(|code| json!({ "roomCode": code }));
        let event =
            if private_room.is_some() { "getPrivateRoomInfo" } else { "getCurrentPrivateRoom" };
        let found = parking_lot::Mutex::new(None);
        let read = |info: &Value| {
            let private_room = parse_private_room(info);
            let out = json!(private_room);
            *found.lock() = private_room;
            out
        };
        let call =
            Call::PrivateRoomInfo { player, session, code: private_room.unwrap_or_default() };
        let result = self.emit(call, (event, payload.as_ref()), read).await;
        if result.class != OutcomeClass::Unknown {
            // The server describes a room to any client that knows its code, so check for membership.
            let own = &self.guest.player;
            let is_inside = |private_room: &PrivateRoomState| {
                private_room
                    .players
                    .iter()
                    .chain(&private_room.spectators)
                    .any(|member| member == own)
            };
            self.private_room = found.into_inner().filter(is_inside);
        }
    }
}

/// Parses the server's description of a private room.
pub(super) fn parse_private_room(info: &Value) -> Option<PrivateRoomState> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let ids = |members: &Value, wanted: fn(&Value) -> bool| {
        let members = members.as_array().into_iter().flatten().filter(|member| wanted(member));
        members.filter_map(|member| text(&member["playerId"])).collect()
    };
    Some(PrivateRoomState {
        code: text(&info["config"]["roomCode"])?,
        host: text(&info["config"]["hostPlayerId"])?,
        players: ids(&info["players"], |_| true),
        ready: ids(&info["players"], |member| member["isReady"] == true),
        spectators: ids(&info["spectators"], |_| true),
        status: text(&info["status"])?,
        battle: text(&info["battleRoomId"]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_servers_room_description() {
        let member = |id: &str, is_ready: bool| json!({"playerId": id, "isReady": is_ready});
        let info = json!({"config": {"roomCode": "A1B2C3", "hostPlayerId": "ann"}, "status": "started",
                          "players": [member("ann", false), member("bob", true)],
                          "spectators": [member("cid", false)], "battleRoomId": "r"});
        let all = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
        let expected = PrivateRoomState {
            code: "A1B2C3".to_owned(),
            host: "ann".to_owned(),
            players: all(&["ann", "bob"]),
            ready: all(&["bob"]),
            spectators: all(&["cid"]),
            status: "started".to_owned(),
            battle: Some("r".to_owned()),
        };
        assert_eq!(parse_private_room(&info), Some(expected));
        assert_eq!(parse_private_room(&Value::Null), None, "the session is not in a room");
    }
}
