//! Actor that plays in a private room.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{Meeting, PAUSE, SILENCE};
use crate::record::{CASUAL, Class, Deed, Party};
use crate::workload::fighter::{Fighter, Temper};
use crate::workload::hand::Hand;
use crate::workload::team;

struct Player {
    fighter: Fighter,
    meeting: Arc<Meeting>,
    /// Whether this player creates the room.
    opens: bool,
    was_inside: bool,
    /// Room ids of the finished battles.
    fought: BTreeSet<String>,
    /// An action with an unknown outcome, and its request id.
    unanswered: Option<(Deed, String)>,
}

/// Enters the room, plays its battles and leaves.
pub(super) async fn take_part(mut hand: Hand, temper: Temper, meeting: Arc<Meeting>, opens: bool) {
    let Some(guest) = hand.guest().await else { return };
    let fighter = Fighter::new(hand, guest, temper);
    let (fought, unanswered) = (BTreeSet::new(), None);
    let mut player = Player { fighter, meeting, opens, was_inside: false, fought, unanswered };
    while player.goes_on().await {}
    player.fighter.close().await;
}

impl Player {
    /// Performs one step. Returns false once the player has finished.
    async fn goes_on(&mut self) -> bool {
        if self.fighter.visit.socket.is_none() {
            if !self.fighter.come_back().await {
                return false;
            }
            if !self.fighter.is_fighting() {
                self.fighter.visit.look_at_party().await;
            }
        }
        if self.fighter.is_fighting() {
            self.fought.extend(self.fighter.fight_on().await);
            return true;
        }
        let Some(party) = self.fighter.visit.party.clone() else { return self.comes_in().await };
        self.was_inside = true;
        if self.opens && self.meeting.code.borrow().is_none() {
            self.meeting.code.send_replace(Some(party.code.clone()));
        }
        let own = self.fighter.visit.guest.player.clone();
        if let Some(battle) = battle_of(&party, &own).filter(|room| !self.fought.contains(*room)) {
            self.fighter.enter(battle.to_owned());
            return true;
        }
        let is_over = self.meeting.is_over(&self.fighter.visit.hand.world);
        let hands_over = self.opens && self.meeting.hands_over && !self.fought.is_empty();
        let is_enough = self.fought.len() >= self.meeting.battles
            || (party.players.len() < 2 && !self.fought.is_empty());
        match next(&party, &own, is_enough, hands_over) {
            _ if is_over => self.act(Deed::Leave, &party).await,
            Some(deed) => self.act(deed, &party).await,
            None => self.listen().await,
        }
        true
    }

    /// Creates the room, or joins it with its code. Returns false if the player has already left it, or time is up.
    async fn comes_in(&mut self) -> bool {
        let visit = &mut self.fighter.visit;
        if self.was_inside || self.meeting.is_over(&visit.hand.world) {
            // A battle may have started just as the player left.
            return !self.fighter.look_back().await;
        }
        if self.opens {
            self.act(Deed::Open, &Party::default()).await;
        } else if let Some(code) = self.meeting.code(&mut visit.hand).await {
            self.act(Deed::Join, &Party { code, ..Party::default() }).await;
        }
        true
    }

    async fn act(&mut self, deed: Deed, party: &Party) {
        let request = match self.unanswered.take() {
            Some((former, request)) if former == deed => request,
            _ => self.fighter.visit.hand.request(),
        };
        let payload = self.payload(deed, party);
        let done = self.fighter.visit.act(deed, &party.code, &request, payload.as_ref()).await;
        // The events caused by an action arrive before its ack.
        let is_gone = self.fighter.socket_is_gone().await;
        let visit = &mut self.fighter.visit;
        match done.class {
            Class::Info => {
                self.unanswered = Some((deed, request));
                tokio::time::sleep(PAUSE).await;
            }
            Class::Ok if deed == Deed::Leave => {
                let own = &visit.guest.player;
                let begun = visit.party.as_ref().and_then(|party| battle_of(party, own));
                let begun = begun.filter(|room| !self.fought.contains(*room)).map(str::to_owned);
                visit.party = None;
                // A battle that has already started must still be played after leaving the room.
                if let Some(room) = begun {
                    self.fighter.enter(room);
                }
            }
            Class::Ok | Class::Fail => {
                if done.class == Class::Fail {
                    tokio::time::sleep(PAUSE).await;
                }
                if !is_gone {
                    visit.look_at_party().await;
                }
            }
        }
    }

    fn payload(&self, deed: Deed, party: &Party) -> Option<Value> {
        let visit = &self.fighter.visit;
        let team = || team::allowed(visit.hand.team, CASUAL);
        let own = &visit.guest.player;
        match deed {
            Deed::Open => {
                let config =
                    json!({"ruleSetId": CASUAL, "isPrivate": false, "p2pTransport": "auto"});
                Some(json!({ "config": config }))
            }
            Deed::Join | Deed::Watch => Some(json!({ "roomCode": party.code })),
            Deed::Ready => Some(json!({ "team": team() })),
            Deed::Start => Some(json!({ "hostTeam": team() })),
            Deed::HandOver => {
                let other = party.players.iter().find(|player| *player != own);
                Some(json!({ "targetPlayerId": other }))
            }
            Deed::Leave => None,
        }
    }

    /// Waits for an event, and polls the room's state if none arrives.
    async fn listen(&mut self) {
        match self.fighter.visit.hear(SILENCE).await {
            None => self.fighter.visit.look_at_party().await,
            event => self.fighter.handle(event).await,
        }
    }
}

/// Returns the battle that this player is currently playing in the private room, if any.
fn battle_of<'a>(party: &'a Party, player: &String) -> Option<&'a str> {
    let fights = party.status == "started" && party.players.contains(player);
    party.battle.as_deref().filter(|_| fights)
}

/// Returns a player's next action in a waiting room, or `None` if the other player must act.
fn next(party: &Party, own: &String, is_enough: bool, hands_over: bool) -> Option<Deed> {
    let others_are_ready =
        party.players.iter().filter(|player| *player != own).all(|it| party.ready.contains(it));
    if party.status != "waiting" {
        None
    } else if is_enough {
        Some(Deed::Leave)
    } else if party.host != *own {
        (!party.ready.contains(own)).then_some(Deed::Ready)
    } else if party.players.len() < 2 {
        None
    } else if hands_over {
        Some(Deed::HandOver)
    } else {
        others_are_ready.then_some(Deed::Start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guest_gets_ready_and_the_host_starts() {
        let party = |players: &[&str], ready: &[&str]| {
            let all = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect();
            let (players, ready) = (all(players), all(ready));
            let (host, status) = ("ann".to_owned(), "waiting".to_owned());
            Party { host, status, players, ready, ..Party::default() }
        };
        let does = |party: &Party, who: &str| next(party, &who.to_owned(), false, false);
        let alone = party(&["ann"], &[]);
        assert_eq!(does(&alone, "ann"), None);
        let both = party(&["ann", "bob"], &[]);
        assert_eq!((does(&both, "ann"), does(&both, "bob")), (None, Some(Deed::Ready)));
        let ready = party(&["ann", "bob"], &["bob"]);
        assert_eq!((does(&ready, "ann"), does(&ready, "bob")), (Some(Deed::Start), None));
        assert_eq!(next(&ready, &"ann".to_owned(), false, true), Some(Deed::HandOver));
        assert_eq!(next(&ready, &"bob".to_owned(), true, false), Some(Deed::Leave));
        let started = Party { status: "started".to_owned(), battle: Some("r".to_owned()), ..ready };
        assert_eq!(does(&started, "ann"), None);
        assert_eq!(battle_of(&started, &"bob".to_owned()), Some("r"));
        assert_eq!(battle_of(&started, &"cid".to_owned()), None, "Cid is only a spectator");
    }
}
