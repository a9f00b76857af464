//! The list of a player's correspondence battles, as the socket, REST, the export and operators get it.

use std::cmp::Reverse;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::results::WireResult;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::limits::CORRESPONDENCE_PER_PLAYER_MAX;
use serverv2_machine::{
    CorrespondenceRow, CorrespondenceView, LogTime, Machine, NanoId, PlayerId, Records, RoomId,
    SessionKey, WallTime,
};
use serverv2_service::correspondence::invitation_code;
use utoipa::ToSchema;

/// A player's correspondence battles, and their requests for more.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Correspondence {
    /// First those that wait for the player, then the other running ones, each by deadline. Then the ended ones of the
    /// last 14 days, newest first.
    pub battles: Vec<CorrespondenceBattle>,
    /// Tickets and invitations that wait for an opponent.
    pub tickets: Vec<CorrespondenceTicket>,
    /// Maximum number of running battles and tickets together.
    pub max: usize,
}

/// A correspondence battle, for one of its players.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CorrespondenceBattle {
    /// The battle, for `openBattle`.
    #[schema(value_type = NanoIdText)]
    pub room_id: RoomId,
    /// The battle's game.
    pub game: String,
    /// The battle's rule set.
    pub rule_set_id: String,
    /// The player in the next seat.
    #[schema(value_type = NanoIdText)]
    pub opponent_id: PlayerId,
    /// That player's name.
    #[schema(value_type = String)]
    pub opponent_name: Arc<str>,
    /// All players, in the order of their seats. Absent if there are two.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub players: Vec<CorrespondencePlayer>,
    /// ISO 8601.
    pub started_at: String,
    /// Whether the battle waits for this player.
    pub is_your_turn: bool,
    /// The name of the rules' latest `$news` for this player, until their next choice or the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub news: Option<String>,
    /// When the turn times out, or a battle without clocks is closed, as an ISO 8601 time. Null after the end, and
    /// during the turns of others if the rules hide them.
    #[schema(required = true)]
    pub deadline: Option<String>,
    /// Milliseconds until then.
    #[schema(required = true)]
    pub ms_left: Option<u64>,
    /// Null while the battle is running.
    #[schema(required = true)]
    pub result: Option<WireResult>,
}

/// A player of a correspondence battle.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CorrespondencePlayer {
    #[schema(value_type = NanoIdText)]
    id: PlayerId,
    #[schema(value_type = String)]
    name: Arc<str>,
    /// Whether the battle has gone on without this player.
    has_left: bool,
}

/// A request for a correspondence battle.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CorrespondenceTicket {
    /// The ticket, for `cancelCorrespondence`.
    #[schema(value_type = NanoIdText)]
    pub ticket_id: NanoId,
    /// The requested game.
    pub game: String,
    /// The requested rule set.
    pub rule_set_id: String,
    /// The code for the friend, or null if the ticket is no invitation.
    #[schema(required = true)]
    pub invitation: Option<String>,
    /// The battle whose rematch the ticket offers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NanoIdText>, nullable = false)]
    pub rematch_of: Option<RoomId>,
    /// For an invitation for more than two, or its acceptance: the number of players who have yet to accept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub missing_players: Option<usize>,
    /// The players who have accepted that invitation so far.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub accepted: Vec<InvitedPlayer>,
}

/// A player who has accepted an invitation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct InvitedPlayer {
    #[schema(value_type = NanoIdText)]
    id: PlayerId,
    #[schema(value_type = String)]
    name: Arc<str>,
}

impl InvitedPlayer {
    /// Returns the players of these tickets.
    pub fn all(machine: &Machine, records: &dyn Records, guests: &[SessionKey]) -> Vec<Self> {
        guests
            .iter()
            .map(|it| Self { id: it.player, name: machine.display_name(records, it) })
            .collect()
    }
}

impl Correspondence {
    /// Reads a player's list. `now` is the current log time, which may be well after the last entry's.
    pub fn of(machine: &Machine, records: &dyn Records, player: PlayerId, now: LogTime) -> Self {
        let wall = serverv2_base::system::random::wall_ms();
        let battle = |(room_id, game): (RoomId, CorrespondenceRow)| {
            let seat = game.players.find(|it| *it == player)?;
            let opponent = game.players.after(seat);
            let name = |seat| {
                records
                    .player(game.players[seat])
                    .map_or_else(|| game.names[seat].clone(), |it| it.name)
            };
            let listed = |(seat, &id)| CorrespondencePlayer {
                id,
                name: name(seat),
                has_left: game.turn.left[seat],
            };
            let ms_left = (game.end.is_none()
                && (!*game.turn.is_hidden || game.turn.prompts[seat].is_some()))
            .then(|| machine.correspondence_deadline(&game, seat).ms_since(now));
            let result = game.end.as_ref().and_then(|_| machine.result_of(records, room_id));
            Some(CorrespondenceBattle {
                room_id,
                game: machine.game_id(Some(&game.rule_set)).to_string(),
                rule_set_id: game.rule_set.name().to_owned(),
                opponent_id: game.players[opponent],
                opponent_name: name(opponent),
                players: game
                    .players
                    .entries()
                    .filter(|_| game.players.count() != 2)
                    .map(listed)
                    .collect(),
                started_at: iso_timestamp(game.started),
                is_your_turn: result.is_none() && game.turn.prompts[seat].is_some(),
                news: game.news.iter().find(|it| it.seat == seat).map(|it| it.name.to_string()),
                deadline: ms_left.map(|ms| iso_timestamp(WallTime(wall.saturating_add(ms)))),
                ms_left,
                result: result.as_ref().map(WireResult::from),
            })
        };
        let games = CorrespondenceView::new(records).of_player(player);
        let mut battles: Vec<_> = games.into_iter().filter_map(battle).collect();
        battles.sort_by_cached_key(|it| {
            let ended_at = it.result.as_ref().map(|result| Reverse(result.ended_at.clone()));
            (ended_at, !it.is_your_turn, it.ms_left)
        });
        let tickets = machine.all_tickets_of(player).filter_map(|ticket| {
            let ticket_id = ticket.session.ticket_id()?;
            let invitation = ticket.is_invitation().then(|| invitation_code(player, ticket_id));
            let rule_set = &ticket.queue?.0.rule_set;
            let rematch_of = ticket.rematch.map(|it| it.of);
            let host =
                ticket.invitation.host.as_ref().and_then(|it| machine.ticket(it)).unwrap_or(ticket);
            let (seats, guests) = (host.invitation.terms.seats.max(), host.invitation.guests.len());
            let missing_players = (seats > 2).then(|| seats.saturating_sub(guests + 1));
            Some(CorrespondenceTicket {
                ticket_id,
                game: machine.game_id(Some(rule_set)).to_string(),
                rule_set_id: rule_set.name().to_owned(),
                invitation,
                rematch_of,
                missing_players,
                accepted: InvitedPlayer::all(machine, records, &host.invitation.guests),
            })
        });
        Self { battles, tickets: tickets.collect(), max: CORRESPONDENCE_PER_PLAYER_MAX }
    }
}
