//! Actor that plays in a private room.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{IDLE_POLL_AFTER, PAUSE, RoomPlan};
use crate::record::{CASUAL, OutcomeClass, PrivateRoomAction, PrivateRoomState};
use crate::workload::battle_client::{BattleClient, ClientBehaviour};
use crate::workload::team;
use crate::workload::test_client::TestClient;

struct RoomPlayer {
    battle_client: BattleClient,
    plan: Arc<RoomPlan>,
    /// Whether this player creates the room.
    creates_room: bool,
    was_inside: bool,
    /// Room ids of the finished battles.
    finished_battles: BTreeSet<String>,
    /// An action with an unknown outcome, and its request id.
    pending_action: Option<(PrivateRoomAction, String)>,
}

/// Enters the room, plays its battles and leaves.
pub(super) async fn run(
    mut client: TestClient,
    behaviour: ClientBehaviour,
    plan: Arc<RoomPlan>,
    creates_room: bool,
) {
    let Some(guest) = client.create_guest().await else { return };
    let battle_client = BattleClient::new(client, guest, behaviour);
    let (finished_battles, pending_action) = (BTreeSet::new(), None);
    let mut player = RoomPlayer {
        battle_client,
        plan,
        creates_room,
        was_inside: false,
        finished_battles,
        pending_action,
    };
    while player.step().await {}
    player.battle_client.close().await;
}

impl RoomPlayer {
    /// Performs one step. Returns false once the player has finished.
    async fn step(&mut self) -> bool {
        if self.battle_client.session.socket.is_none() {
            if !self.battle_client.reconnect().await {
                return false;
            }
            if !self.battle_client.is_in_battle() {
                self.battle_client.session.refresh_private_room().await;
                // The end of the previous battle may have been repeated, and must not count as a message of the next.
                self.battle_client.drain_events().await;
            }
        }
        if self.battle_client.is_in_battle() {
            self.finished_battles.extend(self.battle_client.step().await);
            return true;
        }
        let Some(private_room) = self.battle_client.session.private_room.clone() else {
            return self.enter_room().await;
        };
        self.was_inside = true;
        if self.creates_room && self.plan.code.borrow().is_none() {
            self.plan.code.send_replace(Some(private_room.code.clone()));
        }
        let own = self.battle_client.session.guest.player.clone();
        if let Some(battle) =
            battle_of(&private_room, &own).filter(|room| !self.finished_battles.contains(*room))
        {
            self.battle_client.enter(battle.to_owned());
            return true;
        }
        let is_over = self.plan.is_over(&self.battle_client.session.client.context);
        let transfers_host =
            self.creates_room && self.plan.transfers_host && !self.finished_battles.is_empty();
        let is_finished = self.finished_battles.len() >= self.plan.battles
            || (private_room.players.len() < 2 && !self.finished_battles.is_empty());
        match next_action(&private_room, &own, is_finished, transfers_host) {
            _ if is_over => self.act(PrivateRoomAction::Leave, &private_room).await,
            Some(action) => self.act(action, &private_room).await,
            None => self.wait_for_event().await,
        }
        true
    }

    /// Creates the room, or joins it with its code. Returns false if the player has already left it, or time is up.
    async fn enter_room(&mut self) -> bool {
        let session = &mut self.battle_client.session;
        if self.was_inside || self.plan.is_over(&session.client.context) {
            // A battle may have started just as the player left.
            return !self.battle_client.confirm_unmatched().await;
        }
        if self.creates_room {
            self.act(PrivateRoomAction::Open, &PrivateRoomState::default()).await;
        } else if let Some(code) = self.plan.code(&mut session.client).await {
            self.act(
                PrivateRoomAction::Join,
                &PrivateRoomState { code, ..PrivateRoomState::default() },
            )
            .await;
        }
        true
    }

    async fn act(&mut self, action: PrivateRoomAction, private_room: &PrivateRoomState) {
        let request = match self.pending_action.take() {
            Some((previous, request)) if previous == action => request,
            _ => self.battle_client.session.client.new_request_id(),
        };
        let payload = self.payload(action, private_room);
        let result = self
            .battle_client
            .session
            .act(action, &private_room.code, &request, payload.as_ref())
            .await;
        // The events caused by an action arrive before its ack.
        let is_disconnected = self.battle_client.drain_events().await;
        let session = &mut self.battle_client.session;
        match result.class {
            OutcomeClass::Unknown => {
                self.pending_action = Some((action, request));
                tokio::time::sleep(PAUSE).await;
            }
            OutcomeClass::Ok if action == PrivateRoomAction::Leave => {
                let own = &session.guest.player;
                let started = session
                    .private_room
                    .as_ref()
                    .and_then(|private_room| battle_of(private_room, own));
                let started = started
                    .filter(|room| !self.finished_battles.contains(*room))
                    .map(str::to_owned);
                session.private_room = None;
                // A battle that has already started must still be played after leaving the room.
                if let Some(room) = started {
                    self.battle_client.enter(room);
                }
            }
            OutcomeClass::Ok | OutcomeClass::Fail => {
                if result.class == OutcomeClass::Fail {
                    tokio::time::sleep(PAUSE).await;
                }
                if !is_disconnected {
                    session.refresh_private_room().await;
                }
            }
        }
    }

    fn payload(&self, action: PrivateRoomAction, private_room: &PrivateRoomState) -> Option<Value> {
        let session = &self.battle_client.session;
        let team = || team::allowed(session.client.team, CASUAL);
        let own = &session.guest.player;
        match action {
            PrivateRoomAction::Open => {
                let config =
                    json!({"ruleSetId": CASUAL, "isPrivate": false, "p2pTransport": "auto"});
                Some(json!({ "config": config }))
            }
            PrivateRoomAction::Join | PrivateRoomAction::Watch => {
                Some(json!({ "roomCode": private_room.code }))
            }
            PrivateRoomAction::Ready => Some(json!({ "team": team() })),
            PrivateRoomAction::Start => Some(json!({ "hostTeam": team() })),
            PrivateRoomAction::TransferHost => {
                let other = private_room.players.iter().find(|player| *player != own);
                Some(json!({ "targetPlayerId": other }))
            }
            PrivateRoomAction::Leave => None,
        }
    }

    /// Waits for an event, and polls the room's state if none arrives.
    async fn wait_for_event(&mut self) {
        match self.battle_client.session.next_event(IDLE_POLL_AFTER).await {
            None => self.battle_client.session.refresh_private_room().await,
            event => self.battle_client.handle(event).await,
        }
    }
}

/// Returns the battle that this player is currently playing in the private room, if any.
fn battle_of<'a>(private_room: &'a PrivateRoomState, player: &String) -> Option<&'a str> {
    let is_playing = private_room.status == "started" && private_room.players.contains(player);
    private_room.battle.as_deref().filter(|_| is_playing)
}

/// Returns a player's next action in a waiting room, or `None` if the other player must act.
fn next_action(
    private_room: &PrivateRoomState,
    own: &String,
    is_finished: bool,
    transfers_host: bool,
) -> Option<PrivateRoomAction> {
    let others_are_ready = private_room
        .players
        .iter()
        .filter(|player| *player != own)
        .all(|it| private_room.ready.contains(it));
    if private_room.status != "waiting" {
        None
    } else if is_finished {
        Some(PrivateRoomAction::Leave)
    } else if private_room.host != *own {
        (!private_room.ready.contains(own)).then_some(PrivateRoomAction::Ready)
    } else if private_room.players.len() < 2 {
        None
    } else if transfers_host {
        Some(PrivateRoomAction::TransferHost)
    } else {
        others_are_ready.then_some(PrivateRoomAction::Start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_becomes_ready_and_host_starts() {
        let private_room = |players: &[&str], ready: &[&str]| {
            let all = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
            let (players, ready) = (all(players), all(ready));
            let (host, status) = ("ann".to_owned(), "waiting".to_owned());
            PrivateRoomState { host, status, players, ready, ..PrivateRoomState::default() }
        };
        let action_of = |private_room: &PrivateRoomState, player: &str| {
            next_action(private_room, &player.to_owned(), false, false)
        };
        let alone = private_room(&["ann"], &[]);
        assert_eq!(action_of(&alone, "ann"), None);
        let both = private_room(&["ann", "bob"], &[]);
        assert_eq!(
            (action_of(&both, "ann"), action_of(&both, "bob")),
            (None, Some(PrivateRoomAction::Ready))
        );
        let ready = private_room(&["ann", "bob"], &["bob"]);
        assert_eq!(
            (action_of(&ready, "ann"), action_of(&ready, "bob")),
            (Some(PrivateRoomAction::Start), None)
        );
        assert_eq!(
            next_action(&ready, &"ann".to_owned(), false, true),
            Some(PrivateRoomAction::TransferHost)
        );
        assert_eq!(
            next_action(&ready, &"bob".to_owned(), true, false),
            Some(PrivateRoomAction::Leave)
        );
        let started = PrivateRoomState {
            status: "started".to_owned(),
            battle: Some("r".to_owned()),
            ..ready
        };
        assert_eq!(action_of(&started, "ann"), None);
        assert_eq!(battle_of(&started, &"bob".to_owned()), Some("r"));
        assert_eq!(battle_of(&started, &"cid".to_owned()), None, "Cid is only a spectator");
    }
}
