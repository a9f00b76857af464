//! Three actors in a private room: one creates it, one joins with its code, and one spectates. They play one or two
//! battles, possibly with a host transfer, and leave. Each acts on the server's events and may use any node.

mod player;
mod spectator;

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::Rng as _;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::World;
use super::fighter::Temper;
use super::hand::{Done, Hand};
use super::visit::Visit;
use crate::record::{Call, Class, Deed, Party};

/// Range of the number of battles per room.
const BATTLES: std::ops::Range<usize> = 1..3;
/// Maximum time that an actor stays in a room. A battle in progress is still played to its end.
const TOGETHER_MAX: Duration = Duration::from_secs(40);
/// Time without events after which an actor polls the room's state.
const SILENCE: Duration = Duration::from_secs(1);
/// Pause after a rejected or unacknowledged request. It applies even while the run is stopping.
const PAUSE: Duration = Duration::from_millis(100);

/// The plan that the three actors share.
struct Meeting {
    /// The room code, once the room has been created.
    code: watch::Sender<Option<String>>,
    battles: usize,
    /// Whether the creator transfers the host role after the first battle.
    hands_over: bool,
    began: Instant,
}

impl Meeting {
    /// Whether the actors should stop waiting and leave.
    fn is_over(&self, world: &World) -> bool {
        world.is_stopping() || self.began.elapsed() > TOGETHER_MAX
    }

    /// Returns the room code, or backs off and returns `None` if it is not known yet.
    async fn code(&self, hand: &mut Hand) -> Option<String> {
        let code = self.code.borrow().clone();
        if code.is_none() {
            hand.again().await;
        }
        code
    }
}

/// Runs one private room after another until the run stops.
pub(super) async fn go_on(world: World, temper: Temper, first: u32) {
    let mut host = Hand::new(&world, first);
    while !world.is_stopping() {
        let meeting = Arc::new(Meeting {
            code: watch::Sender::new(None),
            battles: host.rng.random_range(BATTLES),
            hands_over: host.chance(0.5),
            began: Instant::now(),
        });
        // Use a different part of the RNG stream for each round.
        let word = host.rng.get_word_pos() << 32;
        let hand = |number: u32| {
            let mut hand = Hand::new(&world, first + number);
            hand.rng.set_word_pos(word);
            hand
        };
        let mut three = JoinSet::new();
        three.spawn(player::take_part(hand(1), temper, meeting.clone(), true));
        three.spawn(player::take_part(hand(2), temper, meeting.clone(), false));
        three.spawn(spectator::take_part(hand(3), meeting));
        three.join_all().await;
    }
}

impl Visit {
    /// Performs a private room action.
    async fn act(&self, deed: Deed, party: &str, request: &str, payload: Option<&Value>) -> Done {
        let (player, session) = self.whom();
        let (party, request) = (party.to_owned(), request.to_owned());
        let call = Call::Party { player, session, party, deed, request };
        self.ask(call, (deed.event(), payload), Value::clone).await
    }

    /// Fetches the state of the session's private room. If no room is known, checks whether the session is in one.
    async fn look_at_party(&mut self) {
        let (player, session) = self.whom();
        let party = self.party.as_ref().map(|party| party.code.clone());
        let payload = party.as_ref().map(|code| json!({ "roomCode": code }));
        let event = if party.is_some() { "getPrivateRoomInfo" } else { "getCurrentPrivateRoom" };
        let found = parking_lot::Mutex::new(None);
        let read = |info: &Value| {
            let party = told(info);
            let out = json!(party);
            *found.lock() = party;
            out
        };
        let call = Call::PartyInfo { player, session, party: party.unwrap_or_default() };
        let done = self.ask(call, (event, payload.as_ref()), read).await;
        if done.class != Class::Info {
            // The server describes a room to any client that knows its code, so check for membership.
            let own = &self.guest.player;
            let is_inside = |party: &Party| {
                party.players.iter().chain(&party.spectators).any(|member| member == own)
            };
            self.party = found.into_inner().filter(is_inside);
        }
    }
}

/// Parses the server's description of a private room.
pub(super) fn told(info: &Value) -> Option<Party> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let ids = |members: &Value, wanted: fn(&Value) -> bool| {
        let members = members.as_array().into_iter().flatten().filter(|member| wanted(member));
        members.filter_map(|member| text(&member["playerId"])).collect()
    };
    Some(Party {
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
    fn a_room_is_understood_as_the_server_tells_it() {
        let member = |id: &str, is_ready: bool| json!({"playerId": id, "isReady": is_ready});
        let info = json!({"config": {"roomCode": "A1B2C3", "hostPlayerId": "ann"}, "status": "started",
                          "players": [member("ann", false), member("bob", true)],
                          "spectators": [member("cid", false)], "battleRoomId": "r"});
        let all = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
        let expected = Party {
            code: "A1B2C3".to_owned(),
            host: "ann".to_owned(),
            players: all(&["ann", "bob"]),
            ready: all(&["bob"]),
            spectators: all(&["cid"]),
            status: "started".to_owned(),
            battle: Some("r".to_owned()),
        };
        assert_eq!(told(&info), Some(expected));
        assert_eq!(told(&Value::Null), None, "the session is not in a room");
    }
}
