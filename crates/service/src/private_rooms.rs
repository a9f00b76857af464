//! Private rooms (docs/protocol §3.11).
//!
//! Clients rely on all members being notified of a change before its requester is answered. An answer therefore waits
//! until this node has delivered the command's effects, and a read never returns a room state that the local members
//! have not been notified of.

mod auto_start;
mod bot;
mod code;
mod config;
pub mod guesses;
mod teams;

use std::sync::Arc;

use serde_json::Value as Json;
use serverv2_battle::admission::TeamPurpose;
use serverv2_machine::{
    Added, ChangePrivateRoom, Command, Departure, JoinPrivateRoom, OpenPersistentRoom,
    OpenPrivateRoom, PackRef, PlayerId, PrivateRoom, PrivateRoomChange, PrivateRoomConfig,
    PrivateRoomRejection, Rejection, Reply, Seat, SessionKey,
};
use serverv2_stores::credentials::passwords;

pub(crate) use self::auto_start::start_due_rooms;
pub use self::config::RoomConfigUpdate;
pub(crate) use self::teams::purpose;
use crate::sockets::{Client, Notice};
use crate::{Error, Request, Service, millis};

/// Maximum number of attempts for a change if the rules keep changing concurrently.
const ATTEMPTS_MAX: usize = 3;

/// What a session does with a private room.
pub enum RoomAction<'a> {
    /// Opens a room as its host.
    Create(RoomConfigUpdate),
    /// Enters a room.
    Join(RoomEntry<'a>),
    /// Leaves its room.
    Leave,
    /// Gets ready, or stops being ready.
    GetReady(Readiness<'a>),
    /// Becomes a spectator.
    Watch,
    /// Becomes a player with this team.
    Play(&'a Json),
    /// Gives a player the seat with this index.
    Sit(PlayerId, usize),
    /// As the host, chooses the rule set with this id.
    SetRuleSet(&'a str),
    /// As the host, changes the configuration.
    Configure(RoomConfigUpdate),
    /// As the host, makes another member the host.
    TransferHost(PlayerId),
    /// As the host, removes a member.
    Kick(PlayerId),
    /// As the host, lets a removed player join again.
    Readmit(PlayerId),
    /// As the host, starts the battle with this team.
    Start(&'a Json),
}

/// What a client presents to enter a room.
pub struct RoomEntry<'a> {
    /// The room's code, as it was typed or pasted.
    pub code: &'a str,
    /// The room's password.
    pub password: Option<&'a str>,
    /// The lock of the client's packs, as JSON.
    pub packs: Option<Arc<str>>,
    /// The lock of the client's assets, as JSON.
    pub assets: Option<Arc<str>>,
    /// Whether it enters as a spectator.
    pub watches: bool,
}

/// Whether a player is ready.
pub struct Readiness<'a> {
    /// The player's team, or null. A team means ready.
    pub team: &'a Json,
    /// Means ready in a game without teams.
    pub is_ready: bool,
    /// The host needs this too, because released programs start the battle as soon as any player is ready.
    pub as_host: bool,
}

/// A committed change of a room. Answer its request, and then pass it to [`Service::follow_change`].
pub struct RoomChanged {
    /// The command's reply.
    pub reply: Reply,
    /// The pack of the session's room before the change.
    pack: Option<PackRef>,
}

impl Service {
    /// Validates and commits a change of a private room.
    pub async fn change_private_room(
        &self,
        req: &Request,
        action: &RoomAction<'_>,
    ) -> Result<RoomChanged, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let pack = self.pack_of_room(&req.socket.session);
            let command = self.private_room_command(&req.socket, action).await?;
            if matches!(action, RoomAction::Create(_) | RoomAction::Join(_)) {
                self.drop_inherited_ticket(req).await;
            }
            match self.commit_and_notify(req, command).await {
                // The change was validated against rules that have since changed, so retry.
                Err(Error::Rejected(Rejection::PrivateRoom(
                    PrivateRoomRejection::RulesChanged,
                ))) => {}
                committed => return committed.map(|reply| RoomChanged { reply, pack }),
            }
        }
        Err(PrivateRoomRejection::RulesChanged.into())
    }

    /// Does what a session's change has made due.
    pub async fn follow_change(&self, session: &SessionKey, changed: RoomChanged) {
        // If a pack was activated meanwhile, its recheck may have run before this change.
        if changed.pack != self.pack_of_room(session) {
            self.recheck_player(session).await;
        }
        Box::pin(self.start_if_due(session)).await;
    }

    fn pack_of_room(&self, session: &SessionKey) -> Option<PackRef> {
        let room = self.private_room_of(session).ok()?;
        Some(self.cluster.read(|it, _| it.game_of(&room.config.rule_set)).value?.pack)
    }

    async fn private_room_command(
        &self,
        socket: &Client,
        action: &RoomAction<'_>,
    ) -> Result<Command, Error> {
        let session = socket.session.clone();
        let own_room = || self.private_room_of(&socket.session);
        let change = match *action {
            RoomAction::Create(ref requested) => {
                let config = self.requested_config(socket, requested, None).await?.0;
                let open = OpenPrivateRoom { session, config };
                if !socket.is_extended {
                    return Ok(open.into());
                }
                let wait_ms = millis(self.settings.invitation_lifetime);
                return Ok(OpenPersistentRoom { open, wait_ms }.into());
            }
            RoomAction::Join(ref entry) => return self.join_private_room(socket, entry).await,
            RoomAction::Start(team) => {
                return self.start_private_room(&*own_room()?, &session, Some(team)).await;
            }
            RoomAction::Leave => PrivateRoomChange::Leave,
            RoomAction::GetReady(ref readiness) => {
                let room = own_room()?;
                let team = self.ready_team(&room, &session, readiness).await?;
                if team.is_some() {
                    socket.check_range(room.config.terms.seats).map_err(Error::CannotShow)?;
                }
                PrivateRoomChange::GetReady { team, rule_set: room.config.rule_set.clone() }
            }
            RoomAction::Watch => PrivateRoomChange::Watch,
            RoomAction::Play(team) => {
                let team = self
                    .private_room_team(&*own_room()?, &session, team, TeamPurpose::Seat)
                    .await?;
                PrivateRoomChange::Play { team }
            }
            RoomAction::SetRuleSet("") => return Err(Error::NoRuleSet),
            RoomAction::SetRuleSet(id) => {
                let room = own_room()?;
                let active = self.active_pack_of(&room.config.rule_set).await?;
                let rule_set = active.room_rule_set(Some(id))?;
                let rules = (&rule_set, room.config.is_among_peers);
                let terms = Added(active.room_terms(socket, rules, None).await?);
                PrivateRoomChange::SetRules { rule_set, terms }
            }
            RoomAction::Configure(ref requested) => {
                let room = own_room()?;
                let (config, again) =
                    self.requested_config(socket, requested, Some(&room.config)).await?;
                PrivateRoomChange::Configure { config, again }
            }
            RoomAction::Sit(player, seat) => {
                let last = own_room()?.config.terms.seats.max() - 1;
                if seat > last {
                    return Err(Error::Config(format!(
                        "seat must be a whole number from 0 to {last}"
                    )));
                }
                PrivateRoomChange::Sit { player, seat: Seat::ALL[seat] }
            }
            RoomAction::TransferHost(to) => PrivateRoomChange::TransferHost { to },
            RoomAction::Kick(player) => PrivateRoomChange::Kick { player },
            RoomAction::Readmit(player) => PrivateRoomChange::Readmit { player },
        };
        Ok(ChangePrivateRoom { session, change }.into())
    }

    /// Returns the configuration that a client asks for, and whether the players have to get ready again for it.
    async fn requested_config(
        &self,
        socket: &Client,
        requested: &RoomConfigUpdate,
        before: Option<&PrivateRoomConfig>,
    ) -> Result<(PrivateRoomConfig, bool), Error> {
        let active = match before {
            Some(before) => self.active_pack_of(&before.rule_set).await?,
            None => self.active_pack(socket.game_or_own(requested.game.as_deref())).await?,
        };
        let mut config =
            requested.clone().config(before, &self.codes, |id| active.room_rule_set(id))?;
        if config.is_among_peers && socket.secret.is_some() {
            return Err(Error::NoPeers);
        }
        *config.auto_start &= (before.is_some() || socket.is_extended) && !config.is_among_peers;
        let kept = before
            .filter(|it| it.rule_set == config.rule_set)
            .and_then(|it| it.terms.options.as_deref());
        let options = requested.options.clone().or_else(|| serde_json::from_str(kept?).ok());
        let rules = (&config.rule_set, config.is_among_peers);
        *config.terms = active.room_terms(socket, rules, options.as_ref()).await?;
        let has_new_terms = before.is_some_and(|it| it.terms != config.terms);
        Ok((config, requested.has_rule_set() || has_new_terms))
    }

    async fn join_private_room(
        &self,
        socket: &Client,
        entry: &RoomEntry<'_>,
    ) -> Result<Command, Error> {
        let session = socket.session.clone();
        let code = self.room_code(entry.code).ok_or(PrivateRoomRejection::Unknown)?;
        // The room may have been opened, or its password changed, on another node a moment ago.
        let room =
            self.cluster.read_linearizable(|it, _| it.private_room(&code).cloned()).await?.value;
        if self.guesses.is_blocked(&socket.address, session.player) {
            return Err(Error::TooManyGuesses);
        }
        if let Some(room) = &room {
            socket.check_range(room.config.terms.seats).map_err(Error::CannotShow)?;
            if socket.secret.is_some() && room.config.is_among_peers {
                return Err(Error::NoPeers);
            }
        } else {
            self.guesses.record_miss(&socket.address, session.player, &code);
        }
        let password = room.and_then(|it| it.config.password).zip(entry.password);
        let password = password.map(|(it, text)| passwords::hash(&self.codes, &it.salt, text));
        let (packs, assets, watches) = (entry.packs.clone(), entry.assets.clone(), entry.watches);
        Ok(JoinPrivateRoom { session, code, password, packs, assets, watches }.into())
    }

    /// Returns the room of which a session is a member.
    pub fn private_room_of(&self, session: &SessionKey) -> Result<Arc<PrivateRoom>, Error> {
        let room = self.cluster.read(|machine, _| machine.private_room_of(session).cloned()).value;
        Ok(room.ok_or(PrivateRoomRejection::NotMember)?)
    }

    /// Looks up a room by its code. Returns `None` for a room that the session has left, and that its client is to forget.
    pub async fn find_private_room(
        &self,
        req: &Request,
        code: &str,
    ) -> Result<Option<Arc<PrivateRoom>>, Error> {
        let (socket, session) = (&req.socket, &req.socket.session);
        let code = self.room_code(code).ok_or(PrivateRoomRejection::Unknown)?;
        let found = self.cluster.read(|machine, records| {
            let room = machine.private_room(&code);
            let room = room.filter(|it| !machine.hides_private_room(records, it, session));
            (room.cloned(), machine.departure_of(session).cloned())
        });
        // Clients treat the answer as an update, so it must not overtake earlier notifications.
        self.wait_until_delivered(found.index).await;
        let is_blocked = self.guesses.is_blocked(&socket.address, session.player);
        let (room, departure) = found.value;
        let was_away = match departure {
            Some(Departure::PrivateRoom { code: left, was_away }) if left == code => Some(was_away),
            _ => None,
        };
        match room {
            Some(room) if room.member(session).is_some() => Ok(Some(room)),
            // The page of a member who was removed while disconnected still shows the room, until it gets this notice.
            _ if was_away == Some(true) && !socket.record_departure_notice() => {
                socket.notify(Notice::NotAMember);
                Ok(None)
            }
            Some(room) if !is_blocked => Ok(Some(room)),
            // After an error a client keeps polling forever.
            None if was_away.is_some() => Ok(None),
            _ if is_blocked => Err(Error::TooManyGuesses),
            _ => {
                self.guesses.record_miss(&socket.address, session.player, &code);
                // A former member is unknown if the room closed long ago.
                if socket.client_chose_id
                    && socket.is_resumed()
                    && self.private_room_of(session).is_err()
                {
                    socket.notify(Notice::NotAMember);
                }
                Err(PrivateRoomRejection::Unknown.into())
            }
        }
    }

    /// Returns the session's room. If a disconnected session of the same player is in a room, this session takes its
    /// place.
    pub async fn return_to_private_room(&self, req: &Request) -> Option<Arc<PrivateRoom>> {
        let session = &req.socket.session;
        let read_room = || {
            self.cluster.read(|machine, _| {
                let is_elsewhere = machine.private_rooms_of(session.player).next().is_some();
                (machine.private_room_of(session).cloned(), is_elsewhere)
            })
        };
        let mut found = read_room();
        if let (None, true) = &found.value {
            let change = PrivateRoomChange::Return;
            let command = ChangePrivateRoom { session: session.clone(), change }.into();
            // If this is rejected, the place presumably still belongs to the other session.
            if self.commit_and_notify(req, command).await.is_ok() {
                found = read_room();
            }
        }
        self.wait_until_delivered(found.index).await;
        found.value.0
    }
}
