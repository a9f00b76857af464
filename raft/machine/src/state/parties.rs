//! State transitions of private rooms.
//!
//! A session is in at most one private room, and must be neither queued nor in a battle when it joins. A member who
//! disconnects stays in the room. Another session of the same player may replace them if it is authenticated by token
//! or comes from the same IP address. When the host leaves, the longest-present player becomes host; if there is none,
//! the room is closed. A room therefore always has exactly one host, who is a member. A room that is idle for a day is
//! also closed.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::due::Due;
use super::sessions::Session;
use super::{Machine, Turn};
use crate::applied::Rejection;
use crate::clock::LogTime;
use crate::effect::Effect;
use crate::ids::{NanoId, PartyCode, PlayerId, RoomId, SessionKey};
use crate::input::Outcome;
use crate::limits::{PARTIES_MAX, PARTIES_PER_PLAYER_MAX, PARTY_LIFE_MS, PARTY_SPECTATORS_MAX};
use crate::parties::{
    Member, PARTY_PLAYERS, Party, PartyChanged, PartyConfig, PartyNews, PartyRefusal, PartyResult,
    PartyStage,
};

/// All private rooms. Serialized separately because snapshot version 1 has no field for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Parties {
    by_code: BTreeMap<PartyCode, Arc<Party>>,
    #[serde(skip)]
    by_session: BTreeMap<SessionKey, PartyCode>,
}

impl Parties {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_code.is_empty()
    }

    pub(crate) fn get(&self, code: &PartyCode) -> Option<&Arc<Party>> {
        self.by_code.get(code)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Party>> {
        self.by_code.values()
    }

    pub(crate) fn of(&self, session: &SessionKey) -> Option<&Arc<Party>> {
        self.by_code.get(self.by_session.get(session)?)
    }

    /// Returns the private rooms of this player's sessions, in session id order.
    pub(crate) fn of_player(&self, player: PlayerId) -> impl Iterator<Item = &Arc<Party>> {
        let from = SessionKey::before_all_of(player);
        let codes = self.by_session.range(from..).take_while(move |(key, _)| key.player == player);
        codes.filter_map(|(_, code)| self.by_code.get(code))
    }

    /// Returns the player's sessions that are in a private room.
    pub(crate) fn sessions_of(&self, player: PlayerId) -> Vec<SessionKey> {
        let from = SessionKey::before_all_of(player);
        let keys = self.by_session.range(from..).map(|(key, _)| key);
        keys.take_while(|key| key.player == player).cloned().collect()
    }

    pub(crate) fn reindex(&mut self) {
        self.by_code.retain(|code, party| party.code == *code);
        let members = self.by_code.values().flat_map(|party| {
            party.members().map(|member| (member.session.clone(), party.code.clone()))
        });
        self.by_session = members.collect();
    }

    pub(crate) fn ends(&self) -> impl Iterator<Item = (PartyCode, LogTime)> {
        self.by_code.values().map(|party| (party.code.clone(), end_of(party)))
    }
}

fn end_of(party: &Party) -> LogTime {
    party.changed_at.plus_ms(PARTY_LIFE_MS)
}

/// Result of editing a private room.
pub(crate) enum Change {
    /// The room changed; its members receive these events.
    Told(Vec<PartyNews>),
    /// The room did not change.
    Nothing,
}

impl Machine {
    /// Creates a private room with this session as its host and only player.
    pub(crate) fn open_party(
        &mut self,
        turn: &mut Turn<'_>,
        session: &SessionKey,
        config: PartyConfig,
    ) -> Result<PartyCode, Rejection> {
        self.check_free(session)?;
        if self.parties.by_code.len() >= PARTIES_MAX {
            return Err(PartyRefusal::TooMany.into());
        }
        let code = loop {
            let code = PartyCode::from_entropy(&turn.draw(b"party"));
            turn.pairs += 1;
            if self.parties.get(&code).is_none() {
                break code;
            }
        };
        let party = Party {
            id: NanoId::from_entropy(&turn.draw(b"party-id")),
            code: code.clone(),
            config,
            host: session.player,
            players: vec![self.new_member(turn, session)],
            spectators: Vec::new(),
            stage: PartyStage::Waiting,
            last_result: None,
            created: turn.wall,
            changed: turn.wall,
            changed_at: turn.now,
        };
        self.parties.by_session.insert(session.clone(), code.clone());
        self.due.add(end_of(&party), Due::PartyEnd(code.clone()));
        self.parties.by_code.insert(code.clone(), Arc::new(party));
        Ok(code)
    }

    /// Checks that a session may join a private room.
    pub(crate) fn check_free(&self, session: &SessionKey) -> Result<(), Rejection> {
        if self.sessions.get(session).is_none() {
            return Err(Rejection::SessionGone);
        }
        let refusal = if self.parties.of(session).is_some() {
            PartyRefusal::Elsewhere
        } else if self.queue.get(session).is_some() {
            PartyRefusal::Queued
        } else if self.rooms.live_seat(session).is_some() {
            PartyRefusal::Fighting
        } else if self.parties.of_player(session.player).count() >= PARTIES_PER_PLAYER_MAX {
            PartyRefusal::TooMany
        } else {
            return Ok(());
        };
        Err(refusal.into())
    }

    /// Adds a session to a private room. The caller must have called `check_free`.
    pub(crate) fn join_party(
        &mut self,
        turn: &mut Turn<'_>,
        code: &PartyCode,
        session: &SessionKey,
        watches: bool,
    ) -> Result<(), Rejection> {
        let member = self.new_member(turn, session);
        self.change_party(turn, code, None, |party| {
            let (places, max) = match watches {
                true => (&mut party.spectators, PARTY_SPECTATORS_MAX),
                false => (&mut party.players, PARTY_PLAYERS),
            };
            if places.len() >= max {
                return Err(PartyRefusal::Full);
            }
            places.push(member);
            let news = if watches { PartyNews::SpectatorJoined } else { PartyNews::PlayerJoined };
            Ok(Change::Told(vec![news(session.clone())]))
        })?;
        self.parties.by_session.insert(session.clone(), code.clone());
        Ok(())
    }

    fn new_member(&self, turn: &Turn<'_>, session: &SessionKey) -> Member {
        Member {
            session: session.clone(),
            name: self.display_name(turn.records, session),
            joined: turn.wall,
            is_ready: false,
            team: None,
            away: None,
        }
    }

    /// Edits a private room, notifies its members and resets its idle timeout. `former` is a removed member to notify
    /// as well.
    pub(crate) fn change_party(
        &mut self,
        turn: &mut Turn<'_>,
        code: &PartyCode,
        former: Option<SessionKey>,
        change: impl FnOnce(&mut Party) -> Result<Change, PartyRefusal>,
    ) -> Result<(), Rejection> {
        let changed = self.edit_party(turn, code, former, change)?;
        if let Some(changed) = changed {
            turn.emit(Effect::PartyChanged(changed));
        }
        Ok(())
    }

    fn edit_party(
        &mut self,
        turn: &Turn<'_>,
        code: &PartyCode,
        former: Option<SessionKey>,
        change: impl FnOnce(&mut Party) -> Result<Change, PartyRefusal>,
    ) -> Result<Option<PartyChanged>, Rejection> {
        let known = self.parties.by_code.get(code).ok_or(PartyRefusal::Unknown)?;
        let mut party = Party::clone(known);
        let news = match change(&mut party)? {
            Change::Nothing => return Ok(None),
            Change::Told(news) => news,
        };
        self.due.cancel(end_of(known), Due::PartyEnd(code.clone()));
        (party.changed, party.changed_at) = (turn.wall, turn.now);
        self.due.add(end_of(&party), Due::PartyEnd(code.clone()));
        let party = Arc::new(party);
        self.parties.by_code.insert(code.clone(), Arc::clone(&party));
        Ok(Some(PartyChanged { party, news, former }))
    }

    /// Removes a member who leaves or is kicked by the host.
    pub(crate) fn leave_party(
        &mut self,
        turn: &mut Turn<'_>,
        session: &SessionKey,
        kicked_by: Option<PlayerId>,
    ) -> Result<(), Rejection> {
        let code = self.parties.of(session).ok_or(PartyRefusal::NotIn)?.code.clone();
        let player = session.player;
        let former = kicked_by.map(|_| session.clone());
        let mut is_over = false;
        self.parties.by_session.remove(session);
        self.change_party(turn, &code, former, |party| {
            party.players.retain(|member| member.session != *session);
            party.spectators.retain(|member| member.session != *session);
            let mut news = Vec::new();
            if party.host == player {
                match party.players.first() {
                    Some(next) => {
                        let to = next.session.player;
                        news.push(PartyNews::HandedOver { from: player, to, is_inherited: true });
                        party.host = to;
                    }
                    None => is_over = true,
                }
            }
            news.push(match kicked_by {
                Some(by) => PartyNews::Kicked { player, by },
                None => PartyNews::Left(player),
            });
            if is_over {
                news.push(PartyNews::Closed);
            }
            // Browsers do not report the end of a peer-to-peer battle, so end it when a member leaves.
            if party.stage == PartyStage::FightsAmongPeers {
                gather(party);
            }
            Ok(Change::Told(news))
        })?;
        if is_over {
            self.forget_party(&code);
        }
        Ok(())
    }

    /// Closes a private room that has been idle for too long.
    pub(crate) fn end_party(&mut self, turn: &mut Turn<'_>, code: &PartyCode) {
        let closed = |_: &mut Party| Ok(Change::Told(vec![PartyNews::Closed]));
        // Cannot fail: removing a private room also cancels its expiry.
        let _ = self.change_party(turn, code, None, closed);
        self.forget_party(code);
    }

    fn forget_party(&mut self, code: &PartyCode) {
        if let Some(party) = self.parties.by_code.remove(code) {
            self.due.cancel(end_of(&party), Due::PartyEnd(code.clone()));
            for member in party.members() {
                self.parties.by_session.remove(&member.session);
            }
        }
    }

    /// Updates a member's connection state and notifies the other members.
    pub(crate) fn note_in_party(
        &mut self,
        turn: &mut Turn<'_>,
        session: &SessionKey,
        away: Option<Arc<str>>,
    ) {
        let Some(party) = self.parties.of(session) else { return };
        let code = party.code.clone();
        let noted = self.change_party(turn, &code, None, |party| {
            let member = party.member_mut(session).ok_or(PartyRefusal::NotIn)?;
            if member.away == away {
                return Ok(Change::Nothing);
            }
            member.away = away;
            Ok(Change::Told(Vec::new()))
        });
        debug_assert!(noted.is_ok(), "the private room was looked up by this session");
    }

    /// Replaces a disconnected member with another session of the same player, if that is allowed.
    pub(crate) fn return_to_party(
        &mut self,
        turn: &mut Turn<'_>,
        key: &SessionKey,
        session: &Session,
    ) -> Result<(), Rejection> {
        let may_have = |member: &Member| {
            let left_from = member.away.as_ref().filter(|address| !address.is_empty());
            let is_same_place = left_from == Some(&session.address);
            member.session.player == key.player
                && member.away.is_some()
                && (session.authenticated || is_same_place)
        };
        let lost = self.parties.of_player(key.player).find_map(|party| {
            let member = party.members().find(|member| may_have(member))?;
            Some((party.code.clone(), member.session.clone()))
        });
        let (code, former) = lost.ok_or(PartyRefusal::NotIn)?;
        if self.queue.get(key).is_some() {
            return Err(PartyRefusal::Queued.into());
        }
        let stage = self.parties.get(&code).map(|party| party.stage);
        let fights = self.rooms.live_seat(key).map(|(room, _)| PartyStage::Fights(room));
        if fights.is_some() && fights != stage {
            return Err(PartyRefusal::Fighting.into());
        }
        self.change_party(turn, &code, None, |party| {
            let member = party.member_mut(&former).ok_or(PartyRefusal::NotIn)?;
            (member.session, member.away) = (key.clone(), None);
            Ok(Change::Told(Vec::new()))
        })?;
        self.parties.by_session.remove(&former);
        self.parties.by_session.insert(key.clone(), code);
        Ok(())
    }

    /// Handles the end of a private room's battle. The room returns to the waiting stage; teams are kept and ready
    /// flags are cleared.
    pub(crate) fn fought(
        &mut self,
        turn: &Turn<'_>,
        code: &PartyCode,
        room: RoomId,
        outcome: Option<Outcome>,
    ) -> Option<PartyChanged> {
        let setup = &self.rooms.get(room)?.setup;
        let players = setup.players.each_ref().map(|seat| seat.player);
        let result = PartyResult { room, players, outcome, at: turn.wall };
        let ended = self.edit_party(turn, code, None, |party| {
            if party.stage != PartyStage::Fights(room) {
                return Ok(Change::Nothing);
            }
            gather(party);
            party.last_result = Some(result);
            Ok(Change::Told(vec![PartyNews::Fought(result)]))
        });
        // The private room may have been closed in the meantime.
        ended.ok().flatten()
    }
}

/// Returns a private room to the waiting stage and clears the ready flags.
fn gather(party: &mut Party) {
    party.stage = PartyStage::Waiting;
    party.players.iter_mut().for_each(|member| member.is_ready = false);
}
