//! Operator routes for listing, creating and lifting bans.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_gateway::auth::bans::{self, Bans, NotBanned, Order};
use serverv2_machine::{Banned, Network, PlayerId};

use super::actions::Done;
use super::players::account;
use super::{Desk, Operator, ROWS_MAX, Refusal};
use crate::rest::App;

/// Either a player, by id or unique name, or a network.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Whom {
    /// The player's id or unique name.
    pub player: Option<String>,
    /// An IP address, or a network in CIDR notation.
    pub network: Option<String>,
}

/// A request to ban a player or network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WantedBan {
    /// The player or network to ban.
    #[serde(flatten)]
    pub whom: Whom,
    /// Reason for the ban. May be empty.
    #[serde(default)]
    pub reason: String,
    /// Duration of the ban. Until it is lifted if absent.
    #[serde(default)]
    pub seconds: Option<u64>,
}

impl Whom {
    /// Resolves the target, and returns it with its display name.
    async fn find(&self, app: &App) -> Result<(Banned, String), Refusal> {
        match self {
            Self { player: Some(player), network: None } => {
                // A player whose account no longer exists may still be banned.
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
            _ => Err(super::invalid("specify either a player or a network".to_owned())),
        }
    }
}

async fn known(app: &App, id: &str) -> Result<Option<()>, Refusal> {
    let Ok(id) = id.parse() else { return Ok(Some(())) };
    Ok(app.records.player(id).await?.map(drop))
}

/// Lists the active bans, starting after `after` if it is set.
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
        0 => "no connections were open".to_owned(),
        1 => "one connection was closed".to_owned(),
        ended => format!("{ended} connections were closed"),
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
    Ok(desk.done(by, format!("{name} is no longer banned")))
}

fn refused(error: NotBanned) -> Refusal {
    let code = error.code();
    match error {
        NotBanned::Proposal(error) if code == "CLUSTER_UNAVAILABLE" => Refusal::proposal(&error),
        error if error.is_of_level() => Refusal::new(
            code,
            "bans require a higher feature level: run `serverv2 cluster upgrade`",
        ),
        error => Refusal::new(code, error.to_string()),
    }
}
