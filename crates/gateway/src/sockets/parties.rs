//! Private rooms on the Socket.IO wire. Everywhere else they are called parties: a room is where a battle is fought.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_battle::engine::reason_on_wire;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{
    Member, NanoId, PARTY_PLAYERS, Party, PartyChanged, PartyConfig, PartyNews, PartyResult,
    PartyStage, PlayerId, RoomId, SessionKey,
};
use utoipa::ToSchema;

/// A private room as one of its members may see it.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoom)]
pub(crate) struct PartyInfo<'a> {
    #[schema(value_type = NanoIdText)]
    id: NanoId,
    config: ConfigInfo<'a>,
    /// At most two, who came first before the other.
    players: Vec<MemberInfo<'a>>,
    spectators: Vec<MemberInfo<'a>>,
    /// `waiting`, or `started` while a battle goes on.
    status: &'static str,
    /// Milliseconds since 1970.
    created_at: u64,
    /// When something changed last; asking does not count.
    last_activity: u64,
    /// The battle, if the server plays it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    battle_room_id: Option<RoomId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    battle_host: Option<SessionInfo<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    last_battle_result: Option<ResultInfo>,
}

/// How a private room plays.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomConfig)]
pub(crate) struct ConfigInfo<'a> {
    /// Six capitals and digits, by which others find it.
    room_code: &'a str,
    #[schema(value_type = NanoIdText)]
    host_player_id: PlayerId,
    rule_set_id: &'a str,
    max_players: usize,
    is_private: bool,
    /// `server`, or `p2p` if a client asked for that.
    battle_mode: &'static str,
    p2p_transport: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    required_pack_lock: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>, nullable = false)]
    required_asset_lock: Option<&'a RawValue>,
}

/// Somebody in a private room.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomMember)]
pub(crate) struct MemberInfo<'a> {
    #[schema(value_type = NanoIdText)]
    player_id: PlayerId,
    player_name: &'a str,
    session_id: &'a str,
    /// Missing of spectators.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    is_ready: Option<bool>,
    /// Milliseconds since 1970.
    joined_at: u64,
    /// `online` or `offline`.
    connection_status: &'static str,
    /// One's own; everybody's while the browsers play the battle themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<Object>>, nullable = false)]
    team: Option<&'a RawValue>,
}

/// A session of a player.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateRoomSession)]
pub(crate) struct SessionInfo<'a> {
    #[schema(value_type = NanoIdText)]
    pub(crate) player_id: PlayerId,
    pub(crate) session_id: &'a str,
}

impl<'a> From<&'a SessionKey> for SessionInfo<'a> {
    fn from(session: &'a SessionKey) -> Self {
        Self { player_id: session.player, session_id: session.session.as_str() }
    }
}

/// How the last battle of a private room ended.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PrivateBattleResult)]
pub(crate) struct ResultInfo {
    /// Null: nobody has won.
    #[schema(value_type = Option<NanoIdText>)]
    winner: Option<PlayerId>,
    /// As in `BATTLE_END`; `aborted` if it could not go on.
    reason: &'static str,
    /// Milliseconds since 1970.
    ended_at: u64,
    #[schema(value_type = NanoIdText)]
    battle_room_id: RoomId,
}

impl From<PartyResult> for ResultInfo {
    fn from(result: PartyResult) -> Self {
        Self {
            winner: result.winner(),
            reason: result.outcome.map_or("aborted", |outcome| reason_on_wire(outcome.reason)),
            ended_at: result.at.0,
            battle_room_id: result.room,
        }
    }
}

/// What a private room's members are told (`privateRoomEvent`).
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "type", content = "data", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[schema(as = PrivateRoomNews)]
pub(crate) enum PartyEvent<'a> {
    /// Follows each change: the whole room.
    RoomUpdate(PartyInfo<'a>),
    PlayerJoined(MemberInfo<'a>),
    SpectatorJoined(MemberInfo<'a>),
    PlayerLeft {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    /// The one who was sent away hears it, too.
    PlayerKicked {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
        #[schema(value_type = NanoIdText)]
        kicked_by: PlayerId,
    },
    PlayerReady {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
        is_ready: bool,
    },
    PlayerSwitchedToSpectator {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    SpectatorSwitchedToPlayer {
        #[schema(value_type = NanoIdText)]
        player_id: PlayerId,
    },
    RoomConfigChanged {
        old_config: ConfigInfo<'a>,
        new_config: ConfigInfo<'a>,
        #[schema(value_type = NanoIdText)]
        changed_by: PlayerId,
    },
    RuleSetChanged {
        rule_set_id: &'a str,
        #[schema(value_type = NanoIdText)]
        changed_by: PlayerId,
    },
    HostTransferred {
        #[schema(value_type = NanoIdText)]
        old_host_id: PlayerId,
        #[schema(value_type = NanoIdText)]
        new_host_id: PlayerId,
        /// The former host, or `system` if he has left.
        transferred_by: &'a str,
    },
    BattleFinished {
        battle_result: ResultInfo,
    },
    RoomClosed {
        reason: &'static str,
    },
    /// A word from another browser, for this player alone.
    PeerSignal {
        room_code: &'a str,
        from: SessionInfo<'a>,
        to: SessionInfo<'a>,
        #[schema(value_type = Object)]
        signal: &'a serde_json::Value,
        /// Milliseconds since 1970.
        timestamp: u64,
    },
}

impl<'a> PartyInfo<'a> {
    /// As this session may see it; `None`: as somebody who is not in it.
    pub(crate) fn of(party: &'a Party, viewer: Option<&SessionKey>) -> Self {
        let shows_teams = viewer.is_some() && party.stage == PartyStage::FightsAmongPeers;
        let player = |member: &'a Member| {
            let is_own = viewer == Some(&member.session);
            let team = member.team.as_deref().filter(|_| is_own || shows_teams).and_then(pets);
            MemberInfo { is_ready: Some(member.is_ready), team, ..MemberInfo::of(member) }
        };
        Self {
            id: party.id,
            config: ConfigInfo::of(party, &party.config),
            players: party.players.iter().map(player).collect(),
            spectators: party.spectators.iter().map(MemberInfo::of).collect(),
            status: if party.is_waiting() { "waiting" } else { "started" },
            created_at: party.created.0,
            last_activity: party.changed.0,
            battle_room_id: match party.stage {
                PartyStage::Fights(room) => Some(room),
                PartyStage::Waiting | PartyStage::FightsAmongPeers => None,
            },
            battle_host: party.battle_host().filter(|_| !party.is_waiting()).map(Into::into),
            last_battle_result: party.last_result.map(Into::into),
        }
    }
}

impl<'a> ConfigInfo<'a> {
    fn of(party: &'a Party, config: &'a PartyConfig) -> Self {
        let raw = |text: &'a Option<std::sync::Arc<str>>| {
            text.as_deref().and_then(|text| serde_json::from_str(text).ok())
        };
        Self {
            room_code: party.code.as_str(),
            host_player_id: party.host,
            rule_set_id: config.rule_set.as_str(),
            max_players: PARTY_PLAYERS,
            is_private: config.is_private,
            battle_mode: battle_mode(config.is_among_peers),
            p2p_transport: &config.transport,
            required_pack_lock: raw(&config.pack_lock),
            required_asset_lock: raw(&config.asset_lock),
        }
    }
}

/// Who plays a private battle, in the clients' word.
pub(crate) fn battle_mode(is_among_peers: bool) -> &'static str {
    if is_among_peers { "p2p" } else { "server" }
}

impl<'a> MemberInfo<'a> {
    fn of(member: &'a Member) -> Self {
        Self {
            player_id: member.session.player,
            player_name: &member.name,
            session_id: member.session.session.as_str(),
            is_ready: None,
            joined_at: member.joined.0,
            connection_status: if member.is_here() { "online" } else { "offline" },
            team: None,
        }
    }
}

/// The pets of a team as the log keeps it; a team of other things is shown as it is.
fn pets(team: &str) -> Option<&RawValue> {
    #[derive(Deserialize)]
    struct Kept<'a> {
        #[serde(borrow)]
        team: &'a RawValue,
    }
    // Serde would also read a list of one pet as this struct.
    let kept = serde_json::from_str(team).ok().filter(|_| team.starts_with('{'));
    kept.map(|Kept { team }| team).or_else(|| serde_json::from_str(team).ok())
}

/// What this session is told of a change, in this order.
pub(crate) fn told<'a>(changed: &'a PartyChanged, to: &SessionKey) -> Vec<PartyEvent<'a>> {
    let party = &*changed.party;
    let mut events: Vec<_> =
        changed.news.iter().filter_map(|news| event(party, news, to)).collect();
    // A room that is told to fight once more begins its battle anew on the pages of those who play.
    let is_sign = party.is_waiting() || changed.news.contains(&PartyNews::Started);
    let stays = is_sign && !changed.is_closed() && party.member(to).is_some();
    events.extend(stays.then(|| PartyEvent::RoomUpdate(PartyInfo::of(party, Some(to)))));
    events
}

fn event<'a>(party: &'a Party, news: &'a PartyNews, to: &SessionKey) -> Option<PartyEvent<'a>> {
    Some(match news {
        // Who has come would see himself twice.
        PartyNews::PlayerJoined(session) | PartyNews::SpectatorJoined(session) if session == to => {
            return None;
        }
        PartyNews::PlayerJoined(session) => {
            let member = party.member(session)?;
            let is_ready = Some(member.is_ready);
            PartyEvent::PlayerJoined(MemberInfo { is_ready, ..MemberInfo::of(member) })
        }
        PartyNews::SpectatorJoined(session) => {
            PartyEvent::SpectatorJoined(MemberInfo::of(party.member(session)?))
        }
        PartyNews::Left(player) => PartyEvent::PlayerLeft { player_id: *player },
        PartyNews::Kicked { player, by } => {
            PartyEvent::PlayerKicked { player_id: *player, kicked_by: *by }
        }
        PartyNews::Ready { player, is_ready } => {
            PartyEvent::PlayerReady { player_id: *player, is_ready: *is_ready }
        }
        PartyNews::Watches(player) => PartyEvent::PlayerSwitchedToSpectator { player_id: *player },
        PartyNews::Plays(player) => PartyEvent::SpectatorSwitchedToPlayer { player_id: *player },
        PartyNews::Configured { before, by } => PartyEvent::RoomConfigChanged {
            old_config: ConfigInfo::of(party, before),
            new_config: ConfigInfo::of(party, &party.config),
            changed_by: *by,
        },
        PartyNews::RuledBy { rule_set, by } => {
            PartyEvent::RuleSetChanged { rule_set_id: rule_set.as_str(), changed_by: *by }
        }
        PartyNews::HandedOver { from, to, is_inherited } => PartyEvent::HostTransferred {
            old_host_id: *from,
            new_host_id: *to,
            transferred_by: if *is_inherited { "system" } else { from.as_str() },
        },
        PartyNews::Fought(result) => {
            PartyEvent::BattleFinished { battle_result: ResultInfo::from(*result) }
        }
        // The room itself says so.
        PartyNews::Started => return None,
        PartyNews::Closed => PartyEvent::RoomClosed { reason: why_closed(party) },
    })
}

/// With a player in it, it is closed since nothing has happened for too long.
fn why_closed(party: &Party) -> &'static str {
    if party.players.is_empty() { "房间为空" } else { "房间已过期" }
}
