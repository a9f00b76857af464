//! Bans as an operator sees and makes them.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_gateway::auth::bans::{self, Bans, NotBanned, Order};
use serverv2_machine::{Banned, Network, PlayerId};

use super::actions::Done;
use super::players::account;
use super::{Desk, Operator, ROWS_MAX, Refusal};
use crate::rest::App;

/// One player, by his id or a name that only he has, or one network.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Whom {
    pub player: Option<String>,
    pub network: Option<String>,
}

/// A ban that is wanted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WantedBan {
    #[serde(flatten)]
    pub whom: Whom,
    #[serde(default)]
    pub reason: String,
    /// For how long; until somebody lifts it, if it is not said.
    #[serde(default)]
    pub seconds: Option<u64>,
}

impl Whom {
    /// Who it is, and how people call him.
    async fn find(&self, app: &App) -> Result<(Banned, String), Refusal> {
        match self {
            Self { player: Some(player), network: None } => {
                // Somebody whose account is gone may be banned still.
                if let (Ok(id), Ok(None)) = (player.parse::<PlayerId>(), known(app, player).await) {
                    return Ok((Banned::Player(id), player.clone()));
                }
                let player = account(app, player).await?;
                let name = format!("{} ({})", player.name.escape_debug(), player.id);
                Ok((Banned::Player(player.id), name))
            }
            Self { player: None, network: Some(network) } => {
                let network: Network = network.parse().map_err(|error| {
                    super::invalid(format!("{:?} is {error}", network.escape_debug().to_string()))
                })?;
                Ok((Banned::Network(network), network.to_string()))
            }
            _ => Err(super::invalid("name one player or one network".to_owned())),
        }
    }
}

async fn known(app: &App, id: &str) -> Result<Option<()>, Refusal> {
    let Ok(id) = id.parse() else { return Ok(Some(())) };
    Ok(app.records.player(id).await?.map(drop))
}

/// Reads the bans that hold.
/// From behind this one on, if one is named.
pub(super) async fn list(app: &App, after: &Whom) -> Result<Bans, Refusal> {
    let after = match after {
        Whom { player: None, network: None } => None,
        Whom { player: Some(id), .. } if let Ok(id) = id.parse() => Some(Banned::Player(id)),
        named => Some(named.find(app).await?.0),
    };
    Ok(bans::list(&app.cluster, &*app.records, after, ROWS_MAX).await)
}

pub(super) async fn put(desk: &Desk, by: &Operator, wanted: WantedBan) -> Result<Done, Refusal> {
    let WantedBan { whom, reason, seconds } = wanted;
    let (whom, name) = whom.find(&desk.app).await?;
    let lasts = seconds.map(Duration::from_secs);
    let order = Order { whom, lasts, reason, by: by.0.to_string() };
    let ended = bans::put(&desk.app.cluster, order).await.map_err(refused)?;
    let sessions = match ended {
        0 => "nobody was connected".to_owned(),
        1 => "one connection was ended".to_owned(),
        ended => format!("{ended} connections were ended"),
    };
    let lasts = seconds.map_or_else(|| " until the ban is lifted".to_owned(), lasting);
    Ok(desk.done(by, format!("{name} is banned{lasts}; {sessions}")))
}

fn lasting(seconds: u64) -> String {
    match seconds {
        0..=7_199 => format!(" for {} min", seconds.div_ceil(60)),
        7_200..=172_799 => format!(" for {} h", seconds / 3_600),
        _ => format!(" for {} days", seconds / 86_400),
    }
}

pub(super) async fn lift(desk: &Desk, by: &Operator, whom: &Whom) -> Result<Done, Refusal> {
    let (whom, name) = whom.find(&desk.app).await?;
    let lifted = bans::lift(&desk.app.cluster, whom).await;
    if !lifted.map_err(|error| refused(NotBanned::Proposal(error)))? {
        return Err(Refusal::new("NOT_BANNED", format!("{name} is not banned")));
    }
    Ok(desk.done(by, format!("{name} is not banned any more")))
}

fn refused(error: NotBanned) -> Refusal {
    let code = error.code();
    match error {
        NotBanned::Proposal(error) if code == "CLUSTER_UNAVAILABLE" => Refusal::proposal(&error),
        error if error.is_of_level() => Refusal::new(
            code,
            "bans come with a higher behaviour level: `serverv2 cluster upgrade`",
        ),
        error => Refusal::new(code, error.to_string()),
    }
}
