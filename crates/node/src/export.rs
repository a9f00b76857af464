//! The document with all of a player's data, which the player or an operator downloads. `docs/privacy.md` lists what is
//! stored where, and for how long.

mod battles;

use std::io;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use futures::stream;
use serde::Serialize;
use serde_json::value::RawValue;
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_gateway::sockets::correspondence::Correspondence;
use serverv2_machine::limits::RATING_HISTORY_MAX;
use serverv2_machine::{
    BanTarget, BansView, BlocksView, Player, PlayerId, RatedBattle, RatingsView, RuleSetId, Score,
    WallTime, external_id,
};
use serverv2_service::bans::BanRow;
use serverv2_stores::accounts::StoreError;
use utoipa::ToSchema;

use self::battles::BattleExport;
use crate::app::App;

/// All data stored about a player.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PersonalData {
    exported_at: String,
    player_id: String,
    player_name: Arc<str>,
    is_registered: bool,
    #[schema(required = true)]
    email: Option<Arc<str>>,
    /// The player's id in the studio's own login.
    #[schema(required = true)]
    external_id: Option<Arc<str>>,
    correspondence: Correspondence,
    /// The results that are kept, oldest first, whether or not their battles have reports.
    results: Vec<battles::OwnResult>,
    created_at: String,
    last_login_at: String,
    /// The metadata in the account's row, if it is stored in a database.
    #[schema(value_type = Option<Object>, required = true)]
    metadata: Option<Box<RawValue>>,
    /// The active ban, if any.
    #[schema(required = true)]
    ban: Option<BanRow>,
    /// Open connections.
    connections: Vec<OpenConnection>,
    /// Logins whose tokens are still valid.
    logins: Vec<OpenLogin>,
    /// Totals over all battles.
    #[schema(required = true)]
    statistics: Option<Statistics>,
    ratings: Vec<OwnRating>,
    /// IDs of the players that this player has blocked.
    blocked: Vec<String>,
    /// All battles whose reports are still stored, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    battles: Vec<OwnBattle>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OpenConnection {
    session_id: String,
    address: String,
    since: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OpenLogin {
    refreshed_at: String,
    expires_at: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = OwnStatistics)]
struct Statistics {
    wins: u64,
    losses: u64,
    draws: u64,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OwnRating {
    game: String,
    rule_set_id: String,
    rating: u32,
    highest: u32,
    wins: u32,
    losses: u32,
    draws: u32,
    /// The latest battles that changed this rating, newest first.
    history: Vec<OwnRatedGame>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OwnRatedGame {
    room_id: String,
    opponent_id: String,
    /// `win`, `loss` or `draw`.
    result: String,
    rating_before: u32,
    rating_after: u32,
    ended_at: String,
}

impl OwnRatedGame {
    fn new(game: &RatedBattle) -> Self {
        let result = match game.score {
            Score::Won => "win",
            Score::Lost => "loss",
            Score::Drew => "draw",
        };
        Self {
            room_id: game.room.to_string(),
            opponent_id: game.opponent.to_string(),
            result: result.to_owned(),
            rating_before: game.before,
            rating_after: game.after,
            ended_at: iso_timestamp(game.at),
        }
    }
}

/// A battle with all its messages.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct OwnBattle {
    battle_id: String,
    game: String,
    started_at: String,
    #[schema(required = true)]
    ended_at: Option<String>,
    player_ids: [String; 2],
    player_names: [String; 2],
    /// `running` until the battle has ended.
    result: String,
    /// Null until the battle has ended.
    #[schema(required = true)]
    reason: Option<String>,
    /// Null if the report has no messages.
    #[schema(value_type = Option<Vec<Object>>, required = true)]
    messages: Option<Box<RawValue>>,
}

/// The recipient of an export.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recipient {
    /// An operator.
    Operator,
    /// The holder of the player's token, who may have taken over a guest. The export omits connections that were opened
    /// by id alone, because those may be someone else's.
    Player,
}

/// Streams all of a player's data as one JSON document, one battle at a time.
pub(crate) async fn export(
    app: Arc<App>,
    player: Player,
    to: Recipient,
) -> Result<Body, StoreError> {
    let data = data_without_battles(&app, &player, to).await?;
    let mut prefix = serde_json::to_string(&data).map_err(|_| StoreError::Failed)?;
    // Remove the closing brace, so that the battles can be appended.
    prefix.pop();
    prefix += ",\"battles\":[";
    let battles = BattleExport::new(app, player.id.to_string(), Bytes::from(prefix));
    let parts = stream::try_unfold(battles, async |mut battles| {
        let part = battles.next_chunk().await.map_err(io::Error::other)?;
        Ok::<_, io::Error>(part.map(|part| (part, battles)))
    });
    Ok(Body::from_stream(parts))
}

async fn data_without_battles(
    app: &App,
    player: &Player,
    to: Recipient,
) -> Result<PersonalData, StoreError> {
    let (id, now) = (player.id, WallTime(random::wall_ms()));
    let metadata = app.accounts.metadata(id).await?;
    let statistics = app.reports.store.stats(id.as_str()).await?;
    let ratings = app.reports.ratings.of_player(id).await?;
    let (connections, logins, blocked, ban) = app
        .cluster
        .read(|machine, records| {
            let sessions = machine
                .sessions_of(id)
                .filter(|(_, it)| it.authenticated || to == Recipient::Operator);
            let connections = sessions.map(|(key, session)| OpenConnection {
                session_id: key.session.as_str().to_owned(),
                address: session.address.to_owned(),
                since: iso_timestamp(session.opened),
            });
            let timestamp = |seconds: u64| iso_timestamp(WallTime(seconds.saturating_mul(1_000)));
            let logins = machine.logins_of(records, id).map(|login| OpenLogin {
                refreshed_at: timestamp(login.pair.issued_s),
                expires_at: timestamp(login.pair.refresh_expires_s),
            });
            let blocked = BlocksView::new(records).list(id);
            let ban = BansView::new(records).get(BanTarget::Player(id), now);
            (connections.collect(), logins.collect(), blocked, ban)
        })
        .value;
    let history = |rule_set: &RuleSetId| -> Vec<OwnRatedGame> {
        let limit = RATING_HISTORY_MAX as usize;
        let games =
            app.cluster.read(|_, records| RatingsView::new(records).games(id, rule_set, limit));
        games.value.iter().map(OwnRatedGame::new).collect()
    };
    let (external_id, correspondence) = app
        .cluster
        .read(|machine, records| {
            (
                external_id(records, id),
                Correspondence::of(machine, records, id, app.cluster.log_time()),
            )
        })
        .value;
    let first = app.cluster.read(|machine, _| machine.first_game()).value;
    Ok(PersonalData {
        external_id,
        correspondence,
        results: battles::results(app, id),
        exported_at: iso_timestamp(now),
        player_id: id.to_string(),
        player_name: player.name.clone(),
        is_registered: player.is_registered(),
        email: player.email.clone(),
        created_at: iso_timestamp(player.created),
        last_login_at: iso_timestamp(player.last_login),
        metadata,
        ban: ban.map(|ban| BanRow::new(BanTarget::Player(id), &ban, Some(player.name.to_string()))),
        connections,
        logins,
        statistics: statistics.map(|it| Statistics {
            wins: it.wins,
            losses: it.losses,
            draws: it.draws,
        }),
        ratings: ratings
            .into_iter()
            .map(|rated| OwnRating {
                game: rated.rule_set.game(&first).to_string(),
                rule_set_id: rated.rule_set.name().to_owned(),
                rating: rated.rating.value,
                highest: rated.rating.highest,
                wins: rated.rating.wins,
                losses: rated.rating.losses,
                draws: rated.rating.draws,
                history: history(&rated.rule_set),
            })
            .collect(),
        blocked: blocked.iter().map(PlayerId::to_string).collect(),
        battles: Vec::new(),
    })
}
