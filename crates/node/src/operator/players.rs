//! Operator routes for players: their connections, addresses and activity.

pub(super) mod resolve;

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_gateway::sockets::correspondence::{Correspondence, CorrespondenceBattle};
use serverv2_machine::{BanTarget, BansView, BlocksView, GameId, PlayerId, Seat, WallTime};
use serverv2_service::bans::BanRow;
use serverv2_stores::reports::{FoundPlayer, Listing, Page, PlayerReport, RankedRating};

pub(super) use self::resolve::account;
use super::{JsonResult, ListQuery, OperatorError, Params};
use crate::app::App;

/// Number of battles shown per player.
const BATTLES_SHOWN: usize = 10;

/// A list of connected players, or of players that match a search.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlayerList {
    /// Total number of matching players.
    pub total: usize,
    /// The listed players.
    pub players: Vec<PlayerSummary>,
}

/// A player in a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlayerSummary {
    pub player_id: String,
    pub player_name: String,
    pub is_online: bool,
    /// Only present in search results.
    pub battles: Option<u64>,
    pub wins: Option<u64>,
}

/// Details of a player.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlayerDetails {
    /// The player's id.
    pub player_id: String,
    /// The player's name.
    pub player_name: String,
    /// Whether the player is registered rather than a guest.
    pub is_registered: bool,
    /// Creation time of the account, in UTC.
    pub created_at: String,
    /// The player's connected sessions.
    pub sessions: Vec<SessionRow>,
    /// Room of the player's current battle.
    pub room_id: Option<String>,
    /// The player's ticket in the queue, if any.
    pub ticket: Option<TicketRow>,
    /// Battle statistics, if there are any.
    pub stats: Option<PlayerBattleStats>,
    /// Ratings, best first.
    #[serde(default)]
    pub ratings: Vec<RatingRow>,
    /// Players that this player has blocked.
    #[serde(default)]
    pub blocked: Vec<NamedPlayer>,
    /// The most recent battles.
    pub battles: Vec<PlayerBattleRow>,
    /// The active ban, if any.
    #[serde(default)]
    pub ban: Option<BanRow>,
    /// The player's id in the studio's own login.
    #[serde(default)]
    pub external_id: Option<String>,
    /// The player's correspondence battles.
    #[serde(default)]
    pub correspondence: Vec<CorrespondenceBattle>,
}

/// A session of the player.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionRow {
    pub session_id: String,
    pub node: u64,
    pub address: String,
    pub since: String,
    /// Whether the session was authenticated with a token.
    pub is_proven: bool,
}

/// The player's queue ticket.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TicketRow {
    #[serde(default)]
    pub game: String,
    pub waited_ms: u64,
}

/// The player's battle results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlayerBattleStats {
    pub battles: u64,
    pub wins: u64,
    pub losses: u64,
    pub draws: u64,
}

/// The player's rating in one rule set.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RatingRow {
    #[serde(default)]
    pub game: String,
    pub rule_set_id: String,
    pub rating: u32,
    /// Rank among all rated players.
    pub rank: u64,
    pub battles: u32,
    pub wins: u32,
}

/// Id and name of another player.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NamedPlayer {
    pub player_id: String,
    pub player_name: String,
}

/// One of the player's battles.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlayerBattleRow {
    pub battle_id: String,
    #[serde(default)]
    pub game: String,
    /// The `opponents`, separated by commas.
    pub opponent_name: String,
    /// Names of the players on the other sides.
    #[serde(default)]
    pub opponents: Vec<String>,
    /// Names of the other players on this player's side.
    #[serde(default)]
    pub partners: Vec<String>,
    /// `won`, `lost`, `draw`, `abandoned` or `open`.
    pub result: String,
    pub started_at: String,
}

/// Lists players.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(params): Params<ListQuery>,
) -> JsonResult<PlayerList> {
    if let Some(term) = params.search.as_deref().map(str::trim).filter(|term| !term.is_empty()) {
        return find(&app, term, params.limit()).await.map(Json);
    }
    let (total, online) = app
        .cluster
        .read(|machine, _| {
            let online: Vec<_> = machine.players_after(None).take(params.limit()).collect();
            (machine.counts().online_players, online)
        })
        .value;
    let names = app.accounts.names(online.clone()).await.unwrap_or_default();
    let row = |player: PlayerId| PlayerSummary {
        player_id: player.as_str().to_owned(),
        player_name: names.get(&player).map(|name| name.to_string()).unwrap_or_default(),
        is_online: true,
        battles: None,
        wins: None,
    };
    Ok(Json(PlayerList { total, players: online.into_iter().map(row).collect() }))
}

/// Finds players by their id or external id, and then by a part of their name.
async fn find(app: &App, term: &str, limit: usize) -> Result<PlayerList, OperatorError> {
    let Page { rows: mut found, mut total } = app.reports.store.search(term, limit).await?;
    for id in resolve::identified_by(app, term) {
        if found.iter().all(|it| it.id != id.as_str())
            && let Some(account) = app.accounts.player(id).await?
        {
            let stats = app.reports.store.stats(id.as_str()).await?.unwrap_or_default();
            total += u64::from(!account.name.to_lowercase().contains(&term.to_lowercase()));
            found.insert(
                0,
                FoundPlayer { id: id.to_string(), name: account.name.to_string(), stats },
            );
        }
    }
    let is_online = |id: &str| id.parse().is_ok_and(|id| resolve::is_connected(app, id));
    let players = found.into_iter().take(limit).map(|player| PlayerSummary {
        is_online: is_online(&player.id),
        player_id: player.id,
        player_name: player.name,
        battles: Some(player.stats.battles()),
        wins: Some(player.stats.wins),
    });
    Ok(PlayerList {
        total: usize::try_from(total).unwrap_or(usize::MAX),
        players: players.collect(),
    })
}

/// Returns the details of a player.
pub(super) async fn details(
    State(app): State<Arc<App>>,
    Path(player): Path<String>,
) -> JsonResult<PlayerDetails> {
    let player = account(&app, &player).await?;
    let (id, now) = (player.id, WallTime(random::wall_ms()));
    let (sessions, room_id, ticket, blocked, ban) = app
        .cluster
        .read(|machine, records| {
            let sessions = machine.sessions_of(id).map(|(key, session)| SessionRow {
                session_id: key.session.as_str().to_owned(),
                node: session.node.0,
                address: session.address.to_owned(),
                since: iso_timestamp(session.opened),
                is_proven: session.authenticated,
            });
            let room = machine.live_rooms_of(id).next().map(|room| room.id.as_str().to_owned());
            let ticket = machine.tickets_of(id).next();
            let ticket = ticket.map(|ticket| TicketRow {
                game: super::queue::game_of(machine, &ticket).to_string(),
                waited_ms: now.0.saturating_sub(ticket.wall.0),
            });
            let ban = BansView::new(records).get(BanTarget::Player(id), now);
            (sessions.collect(), room, ticket, BlocksView::new(records).list(id), ban)
        })
        .value;
    let stats = app.reports.store.stats(id.as_str()).await?;
    let battles = app.reports.store.page_of(Listing::All, id.as_str(), 0, BATTLES_SHOWN).await?;
    let ratings = app.reports.ratings.of_player(id).await?;
    let names = app.accounts.names(blocked.clone()).await?;
    let (external_id, correspondence) = app
        .cluster
        .read(|machine, records| {
            let list = Correspondence::of(machine, records, id, app.cluster.log_time());
            (serverv2_machine::external_id(records, id).as_deref().map(str::to_owned), list.battles)
        })
        .value;
    let first = app.cluster.read(|machine, _| machine.first_game()).value;
    Ok(Json(PlayerDetails {
        external_id,
        correspondence,
        player_id: id.as_str().to_owned(),
        player_name: player.name.to_string(),
        is_registered: player.is_registered(),
        created_at: iso_timestamp(player.created),
        sessions,
        room_id,
        ticket,
        stats: stats.map(|stats| PlayerBattleStats {
            battles: stats.battles(),
            wins: stats.wins,
            losses: stats.losses,
            draws: stats.draws,
        }),
        ratings: ratings.into_iter().map(|rated| rating(&first, rated)).collect(),
        blocked: blocked
            .into_iter()
            .map(|other| NamedPlayer {
                player_id: other.to_string(),
                player_name: names.get(&other).map(|name| name.to_string()).unwrap_or_default(),
            })
            .collect(),
        battles: battles.rows.iter().map(|it| battle_row(&app, it)).collect(),
        ban: ban.map(|ban| BanRow::new(BanTarget::Player(id), &ban, Some(player.name.to_string()))),
    }))
}

fn rating(first: &GameId, RankedRating { rule_set, rating, rank, .. }: RankedRating) -> RatingRow {
    RatingRow {
        game: rule_set.game(first).to_string(),
        rule_set_id: rule_set.name().to_owned(),
        rating: rating.value,
        rank,
        battles: rating.games(),
        wins: rating.wins,
    }
}

fn battle_row(app: &App, own: &PlayerReport) -> PlayerBattleRow {
    let report = &own.report;
    let result = match (&report.end, own.is_winner()) {
        (None, _) => "open",
        (Some(_), Some(true)) => "won",
        (Some(_), Some(false)) => "lost",
        (Some(_), None) if report.result == "draw" => "draw",
        (Some(_), None) => "abandoned",
    };
    let sides = super::battles::sides(app, report);
    let (mut opponents, mut partners) = (Vec::new(), Vec::new());
    let own_seat = Seat::ALL[own.own_seat];
    for (seat, player) in Seat::ALL.into_iter().zip(report.players()).filter(|it| it.0 != own_seat)
    {
        let names = if sides.are_partners(own_seat, seat) { &mut partners } else { &mut opponents };
        names.push(player.name.clone());
    }
    PlayerBattleRow {
        battle_id: report.id.clone(),
        game: app.reports.game_of(report).to_string(),
        opponent_name: if opponents.is_empty() { "-".to_owned() } else { opponents.join(", ") },
        opponents,
        partners,
        result: result.to_owned(),
        started_at: iso_timestamp(report.started),
    }
}
