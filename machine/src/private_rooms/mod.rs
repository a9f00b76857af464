//! Private rooms: players and their spectators join by code, get ready and play any number of battles. One
//! member is the host. From one battle to the next, a room keeps who sits where.
//!
//! Like a battle, a private room is replicated and survives the loss of any node. Its state transitions are in
//! [`crate::private_rooms::state`].

pub(crate) mod commands;
pub(crate) mod members;
pub(crate) mod persistent;
pub(crate) mod start;
pub(crate) mod state;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::battles::input::CodeHash;
use crate::battles::outcome::{BattleResult, Outcome};
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::ids::{GameId, NanoId, PlayerId, PrivateRoomCode, RoomId, RuleSetId, SessionKey};
use crate::levels::{SEATING_LEVEL, TABLES_LEVEL};
use crate::results::ResultRecord;
use crate::seats::{Seat, Seats};
use crate::starts::seating::Terms;

/// State of a private room. All members may see it, except for the teams.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateRoom {
    /// Permanent id.
    pub id: NanoId,
    /// Code with which others join.
    pub code: PrivateRoomCode,
    /// The room's settings.
    pub config: PrivateRoomConfig,
    /// The member who controls the room.
    pub host: PlayerId,
    /// The players, in join order.
    pub players: Vec<Member>,
    /// Members who only watch.
    pub spectators: Vec<Member>,
    /// Current stage.
    pub stage: PrivateRoomStage,
    /// Result of the last battle.
    pub last_result: Option<PrivateRoomResult>,
    /// Wall time of creation, for display.
    pub created: WallTime,
    /// Wall time of the last change, for display.
    pub changed: WallTime,
    /// Log time of the last change.
    pub(crate) changed_at: LogTime,
    /// Whether a player has chosen a seat. The seats then stay as they are from one battle to the next.
    pub(crate) keeps_seats: Added<bool, TABLES_LEVEL>,
}

/// A member of a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member's session.
    pub session: SessionKey,
    /// The display name.
    pub name: Arc<str>,
    /// Wall time of joining, for display.
    pub joined: WallTime,
    /// Whether the member is ready. Not required of the host.
    pub is_ready: bool,
    /// The member's team, as JSON text.
    pub team: Option<Arc<str>>,
    /// The member's last IP address; set only while they are disconnected.
    pub(crate) disconnected_from: Option<Arc<str>>,
    /// The seat that a player has chosen, or has got after a battle. See [`PrivateRoom::seats`].
    pub(crate) seat: Added<Option<Seat>, TABLES_LEVEL>,
    /// When a member of a room that starts its own battles last connected or disconnected.
    pub(crate) connection_changed: Added<LogTime, TABLES_LEVEL>,
}

impl Member {
    /// Returns whether the member is connected.
    pub fn is_connected(&self) -> bool {
        self.disconnected_from.is_none()
    }

    /// Returns whether the member is one of the server's bots.
    pub fn is_bot(&self) -> bool {
        self.session.player.is_bot()
    }
}

/// Settings of a private room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateRoomConfig {
    /// The rule set, which determines team limits and clocks.
    pub rule_set: RuleSetId,
    /// Whether the room is meant only for those who know its code.
    pub is_private: bool,
    /// Password required to join.
    pub password: Option<HashedPassword>,
    /// Whether battles are peer-to-peer: the browsers run them, and the server only relays messages.
    pub is_among_peers: bool,
    /// Name of the peer-to-peer transport, as given by the clients.
    pub transport: Arc<str>,
    /// Packs that all members must have, as JSON text.
    pub pack_lock: Option<Arc<str>>,
    /// Assets that all members must have, as JSON text.
    pub asset_lock: Option<Arc<str>>,
    /// The rule set's number of seats, and the host's options.
    pub terms: Added<Terms, SEATING_LEVEL>,
    /// Whether the server starts each battle, so that the room needs no member to be connected.
    pub auto_start: Added<bool, TABLES_LEVEL>,
}

impl PrivateRoomConfig {
    /// Returns the lowest feature level that has this configuration, or 0.
    pub(crate) fn level(&self) -> u32 {
        self.terms.level().max(self.auto_start.layout())
    }
}

/// A hashed password, as stored in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashedPassword {
    /// Random salt, so that equal passwords have different hashes.
    pub salt: [u8; 16],
    /// Salted hash, under a key that is kept outside the state machine.
    pub hash: CodeHash,
}

/// Stage of a private room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrivateRoomStage {
    /// Waiting for a battle to start.
    Waiting,
    /// The server is running a battle, in the room with this id.
    Fights(RoomId),
    /// A peer-to-peer battle is running.
    FightsAmongPeers,
}

/// Result of a private room's battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateRoomResult {
    /// The room that held the battle.
    pub room: RoomId,
    /// The players.
    pub players: Seats<PlayerId>,
    /// `None` if the battle was aborted.
    pub outcome: Option<Outcome>,
    /// Wall time of the end, for display.
    pub at: WallTime,
    /// A copy of the battle's result, because members get the room without a read of the records.
    pub record: Added<Option<Arc<ResultRecord>>, { crate::levels::EPOCH_LEVEL }>,
}

impl PrivateRoomResult {
    /// Returns the battle's result.
    pub fn to_record(&self) -> ResultRecord {
        self.record.as_deref().cloned().unwrap_or_else(|| {
            let told = BattleResult { outcome: self.outcome, reason: None };
            ResultRecord::derived(self.room, &self.players, &told, self.at)
        })
    }
}

impl PrivateRoom {
    /// Returns all members, players first.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.players.iter().chain(&self.spectators)
    }

    /// Returns the member with this session.
    pub fn member(&self, session: &SessionKey) -> Option<&Member> {
        self.members().find(|member| member.session == *session)
    }

    /// Returns a member that belongs to this player.
    pub fn member_of(&self, player: PlayerId) -> Option<&Member> {
        self.members().find(|member| member.session.player == player)
    }

    /// Returns whether the room is waiting for a battle to start.
    pub fn is_waiting(&self) -> bool {
        self.stage == PrivateRoomStage::Waiting
    }

    /// Returns the session whose browser is authoritative in a peer-to-peer battle: the host if they play, otherwise
    /// the first player.
    pub fn battle_host(&self) -> Option<&SessionKey> {
        let host = self.players.iter().find(|member| member.session.player == self.host);
        host.or_else(|| self.players.first()).map(|member| &member.session)
    }

    pub(crate) fn member_mut(&mut self, session: &SessionKey) -> Option<&mut Member> {
        self.players.iter_mut().chain(&mut self.spectators).find(|it| it.session == *session)
    }

    /// Returns the seat of each of `players`. Those who have none yet take the free ones in order.
    pub fn seats(&self) -> Vec<Seat> {
        let own =
            |member: &Member| member.seat.filter(|it| it.index() < self.config.terms.seats.max());
        let mut free = Seat::ALL
            .into_iter()
            .filter(|seat| !self.players.iter().any(|it| own(it) == Some(*seat)));
        self.players.iter().filter_map(|it| own(it).or_else(|| free.next())).collect()
    }

    /// Returns whether the seats matter to the members.
    pub fn shows_seats(&self) -> bool {
        *self.config.auto_start || *self.keeps_seats || self.config.terms.sides.layout() > 0
    }

    /// Returns whether the server has to start the next battle: all players are ready and connected, and the room is
    /// full or has had a battle.
    pub fn is_due(&self) -> bool {
        let range = self.config.terms.seats;
        let last = self.last_result.as_ref().map(|it| it.players.count());
        let min = last.map_or_else(|| range.max(), |it| it.clamp(range.min(), range.queue_min()));
        *self.config.auto_start
            && self.is_waiting()
            && self.players.len() >= min
            && self.players.iter().all(|it| it.is_ready && it.is_connected())
            && !self.players.iter().all(Member::is_bot)
    }

    /// Returns whether the players may go on without one who is away. Before the first battle, enough friends must be
    /// there, because the host may be sending the link.
    pub(crate) fn can_go_on(&self) -> bool {
        let present = self.players.iter().filter(|it| it.is_connected() && !it.is_bot());
        self.last_result.is_some()
            || !self.is_waiting()
            || present.count() >= self.config.terms.seats.min().max(2)
    }

    /// Returns whether two or more players have been ready for this long, in a room whose battles only its absent host can
    /// start. With `auto_start`, the players decide themselves when to go on.
    pub fn has_waited_for_host(&self, now: LogTime, wait_ms: u64) -> bool {
        let others = || self.players.iter().filter(|it| it.session.player != self.host);
        !*self.config.auto_start
            && self.is_waiting()
            && self.member_of(self.host).is_some_and(|it| !it.is_connected())
            && now.ms_since(self.changed_at) >= wait_ms
            && self.can_go_on()
            && others().count() >= 2
            && others().all(|it| it.is_bot() || it.is_ready && it.is_connected())
            && !others().all(Member::is_bot)
    }

    /// Moves a player to a seat, and whoever had it to theirs.
    pub(crate) fn seat_player(
        &mut self,
        by: PlayerId,
        player: PlayerId,
        to: Seat,
    ) -> Result<(), PrivateRoomRejection> {
        let at = self.players.iter().position(|it| it.session.player == player);
        let mut seats = self.seats();
        let at = at.filter(|at| *at < seats.len()).ok_or(PrivateRoomRejection::NotAPlayer)?;
        let is_settled = |it: &Member| it.is_ready && !it.is_bot();
        match seats.iter().position(|it| *it == to) {
            _ if by != player && by != self.host => return Err(PrivateRoomRejection::NotHost),
            _ if to.index() >= self.config.terms.seats.max() => {
                return Err(PrivateRoomRejection::RulesChanged);
            }
            Some(other) if other == at => return Ok(()),
            Some(other) if by != self.host && is_settled(&self.players[other]) => {
                return Err(PrivateRoomRejection::SeatTaken);
            }
            Some(other) => seats.swap(at, other),
            None => seats[at] = to,
        }
        for (member, seat) in self.players.iter_mut().zip(seats) {
            *member.seat = Some(seat);
            member.is_ready &= member.is_bot();
        }
        *self.keeps_seats = true;
        Ok(())
    }

    /// Fixes the seats, so that nobody changes sides when a player leaves.
    pub(crate) fn fix_sides(&mut self) {
        if self.config.terms.sides.layout() > 0 {
            let seats = self.seats();
            self.players.iter_mut().zip(seats).for_each(|(member, seat)| *member.seat = Some(seat));
        }
    }

    /// Seats the players of a battle that has ended for the next one.
    pub(crate) fn rotate_seats(&mut self, last: &Seats<PlayerId>) {
        if !*self.keeps_seats {
            let next = self.config.terms.sides.rotate(last);
            for member in &mut self.players {
                *member.seat = next.find(|it| *it == member.session.player);
            }
        }
    }

    /// Makes the players get ready again. Bots stay ready only if the server starts the battles, because released programs
    /// start one as soon as any player is ready.
    pub(crate) fn clear_ready(&mut self) {
        for member in &mut self.players {
            member.is_ready &= *self.config.auto_start && member.is_bot();
        }
    }

    /// Forgets what belonged to another rule set: the seats, and the bots' teams, without which they leave.
    pub(crate) fn clear_table(&mut self) {
        *self.keeps_seats = false;
        for member in &mut self.players {
            *member.seat = None;
            if member.is_bot() {
                (member.is_ready, member.team) = (false, None);
            }
        }
    }

    /// Returns a bot that gives up its seat for a person, because the room is full and nobody has asked for it again.
    pub(crate) fn spare_bot(&self) -> Option<&Member> {
        let is_full = self.is_waiting() && self.players.len() == self.config.terms.seats.max();
        self.players.iter().rfind(|it| is_full && it.is_bot() && !it.is_ready)
    }
}

/// An event in a private room, sent along with its new state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrivateRoomNotice {
    /// A player joined.
    PlayerJoined(SessionKey),
    /// A spectator joined.
    SpectatorJoined(SessionKey),
    /// A member left.
    Left(PlayerId),
    /// A member was kicked.
    Kicked {
        /// The kicked member.
        player: PlayerId,
        /// The member who kicked them.
        by: PlayerId,
    },
    /// A player's ready state changed.
    Ready {
        /// The player.
        player: PlayerId,
        /// The new ready state.
        is_ready: bool,
    },
    /// A player became a spectator.
    BecameSpectator(PlayerId),
    /// A spectator became a player.
    BecamePlayer(PlayerId),
    /// The settings changed.
    Configured {
        /// The previous settings.
        before: Box<PrivateRoomConfig>,
        /// The member who changed them.
        by: PlayerId,
    },
    /// Only the rule set changed.
    RuleSetChanged {
        /// The new rule set.
        rule_set: RuleSetId,
        /// The member who changed it.
        by: PlayerId,
    },
    /// The host changed.
    HostChanged {
        /// The previous host.
        from: PlayerId,
        /// The new host.
        to: PlayerId,
        /// Whether the change was automatic because the previous host left.
        is_inherited: bool,
    },
    /// A battle started.
    Started,
    /// A battle ended.
    BattleEnded(PrivateRoomResult),
    /// The room's game was retired. [`Self::Closed`] follows.
    GameRetired,
    /// The room was closed because no member who can play is left.
    Closed,
}

/// A change to a private room. Its members receive the events and the new state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrivateRoomChanged {
    /// The current state, or the last state if the room was closed.
    pub private_room: Arc<PrivateRoom>,
    /// The room's game.
    pub game: GameId,
    /// The events that occurred.
    pub events: Vec<PrivateRoomNotice>,
    /// The member who has left or was kicked.
    pub former_member: Option<SessionKey>,
}

impl PrivateRoomChanged {
    /// Returns whether the private room was closed.
    pub fn is_closed(&self) -> bool {
        self.events.contains(&PrivateRoomNotice::Closed)
    }
}

impl fmt::Display for PrivateRoomChanged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "private-room-changed {}", self.private_room.code)?;
        self.events.iter().try_for_each(|event| write!(f, " {event}"))
    }
}

impl fmt::Display for PrivateRoomNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PlayerJoined(session) => write!(f, "joined={session}"),
            Self::SpectatorJoined(session) => write!(f, "watches={session}"),
            Self::Left(player) => write!(f, "left={player}"),
            Self::Kicked { player, by } => write!(f, "kicked={player} by={by}"),
            Self::Ready { player, is_ready } => write!(f, "ready={player} {is_ready}"),
            Self::BecameSpectator(player) => write!(f, "to-spectators={player}"),
            Self::BecamePlayer(player) => write!(f, "to-players={player}"),
            Self::Configured { by, .. } => write!(f, "configured by={by}"),
            Self::RuleSetChanged { rule_set, by } => write!(f, "rules={rule_set} by={by}"),
            Self::HostChanged { from, to, is_inherited } => {
                write!(f, "host={to} after={from} inherited={is_inherited}")
            }
            Self::Started => f.write_str("started"),
            Self::BattleEnded(PrivateRoomResult { room, outcome, .. }) => match outcome {
                Some(outcome) => write!(f, "fought in {room}: {outcome}"),
                None => write!(f, "fought in {room}: aborted"),
            },
            Self::GameRetired => f.write_str("game-retired"),
            Self::Closed => f.write_str("closed"),
        }
    }
}

/// Reason for rejecting a private room command. Append-only, because it is stored in cached replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum PrivateRoomRejection {
    /// No private room has this code.
    #[error("no such private room")]
    Unknown,
    /// The session is not in a private room.
    #[error("the session is not in a private room")]
    NotMember,
    /// The session is in another private room.
    #[error("the session is in another private room")]
    InAnotherRoom,
    /// The player is already in this private room.
    #[error("the player is already in this private room")]
    AlreadyMember,
    /// The session is queued for matchmaking.
    #[error("the session is in the queue")]
    Queued,
    /// The session is in a battle.
    #[error("the session is in a battle")]
    InBattle,
    /// The command is not allowed during a battle.
    #[error("the private room is in a battle")]
    NotWaiting,
    /// The client's packs differ from those that the room requires.
    #[error("the private room requires different packs")]
    PackMismatch,
    /// The client's assets differ from those that the room requires.
    #[error("the private room requires different assets")]
    AssetMismatch,
    /// The password is wrong.
    #[error("wrong password")]
    WrongPassword,
    /// The room is full.
    #[error("the private room is full")]
    Full,
    /// Only the host may send this command.
    #[error("only the host may do that")]
    NotHost,
    /// The target player is not in the private room.
    #[error("that player is not in the private room")]
    TargetUnknown,
    /// The sender cannot be the target.
    #[error("a player cannot target themselves")]
    TargetIsSelf,
    /// The session is not one of the players.
    #[error("the session is not a player")]
    NotAPlayer,
    /// The session is not a spectator.
    #[error("the session is not a spectator")]
    NotASpectator,
    /// The rule set needs more players.
    #[error("more players are needed")]
    TooFewPlayers,
    /// A player is not ready, is disconnected or has no team.
    #[error("not all players are ready")]
    NotReady,
    /// The teams were validated against rules that are no longer active.
    #[error("the rules have changed since the teams were validated")]
    RulesChanged,
    /// The limit on private rooms is reached.
    #[error("too many private rooms")]
    TooManyRooms,
    /// The player was recently kicked from this private room.
    #[error("the player was kicked from this private room")]
    Kicked,
    /// The seat has a player who is ready.
    #[error("the seat is taken")]
    SeatTaken,
    /// The member has only just disconnected, and cannot be removed yet.
    #[error("the member may be reconnecting")]
    TargetReconnecting,
}

impl PrivateRoomRejection {
    /// Returns the stable error code used by callers and in logs. In these codes, `PARTY` means private room.
    pub fn code(self) -> &'static str {
        match self {
            Self::Unknown => "PARTY_NOT_FOUND",
            Self::NotMember => "NOT_IN_PARTY",
            Self::InAnotherRoom => "IN_OTHER_PARTY",
            Self::AlreadyMember => "IN_PARTY",
            Self::Queued => "IN_QUEUE",
            Self::InBattle => "IN_BATTLE",
            Self::NotWaiting => "PARTY_FIGHTS",
            Self::PackMismatch => "OTHER_PACKS",
            Self::AssetMismatch => "OTHER_ASSETS",
            Self::WrongPassword => "WRONG_PASSWORD",
            Self::Full => "PARTY_FULL",
            Self::NotHost => "NOT_HOST",
            Self::TargetUnknown => "NOT_IN_THIS_PARTY",
            Self::TargetIsSelf => "ONESELF",
            Self::NotAPlayer => "NOT_PLAYING",
            Self::NotASpectator => "NOT_WATCHING",
            Self::TooFewPlayers => "TOO_FEW_PLAYERS",
            Self::NotReady => "NOT_READY",
            Self::RulesChanged => "OTHER_RULES",
            Self::TooManyRooms => "PARTIES_FULL",
            Self::Kicked => "KICKED",
            Self::SeatTaken => "SEAT_TAKEN",
            Self::TargetReconnecting => "PLAYER_RECONNECTING",
        }
    }
}
