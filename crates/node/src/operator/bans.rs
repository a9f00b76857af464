//! Operator routes for listing, creating and lifting bans.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_gateway::auth::bans::{self, BanError, BanRequest, Bans};
use serverv2_machine::{BanTarget, Network, PlayerId};

use super::actions::ActionResult;
use super::players::account;
use super::{Operator, OperatorError, OperatorState, ROWS_MAX};
use crate::rest::App;

/// Either a player, by id or unique name, or a network.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BanSubject {
    /// The player's id or unique name.
    pub player: Option<String>,
    /// An IP address, or a network in CIDR notation.
    pub network: Option<String>,
}

/// A request to ban a player or network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutBanRequest {
    /// The player or network to ban.
    #[serde(flatten)]
    pub subject: BanSubject,
    /// Reason for the ban. May be empty.
    #[serde(default)]
    pub reason: String,
    /// Duration of the ban. Until it is lifted if absent.
    #[serde(default)]
    pub seconds: Option<u64>,
}

impl BanSubject {
    /// Resolves the target, and returns it with its display name.
    async fn resolve(&self, app: &App) -> Result<(BanTarget, String), OperatorError> {
        match self {
            Self { player: Some(player), network: None } => {
                // A player whose account no longer exists may still be banned.
                if let (Ok(id), Ok(None)) =
                    (player.parse::<PlayerId>(), account_exists(app, player).await)
                {
                    return Ok((BanTarget::Player(id), player.clone()));
                }
                let player = account(app, player).await?;
                let name = format!("{} ({})", player.name.escape_debug(), player.id);
                Ok((BanTarget::Player(player.id), name))
            }
            Self { player: None, network: Some(network) } => {
                let network: Network = network.parse().map_err(|error| {
                    super::invalid(format!("{:?} is {error}", network.escape_debug().to_string()))
                })?;
                Ok((BanTarget::Network(network), network.to_string()))
            }
            _ => Err(super::invalid("specify either a player or a network".to_owned())),
        }
    }
}

async fn account_exists(app: &App, id: &str) -> Result<Option<()>, OperatorError> {
    let Ok(id) = id.parse() else { return Ok(Some(())) };
    Ok(app.records.player(id).await?.map(drop))
}

/// Lists the active bans, starting after `after` if it is set.
pub(super) async fn list(app: &App, after: &BanSubject) -> Result<Bans, OperatorError> {
    let after = match after {
        BanSubject { player: None, network: None } => None,
        BanSubject { player: Some(id), .. } if let Ok(id) = id.parse() => {
            Some(BanTarget::Player(id))
        }
        named => Some(named.resolve(app).await?.0),
    };
    Ok(bans::list(&app.cluster, &*app.records, after, ROWS_MAX).await)
}

pub(super) async fn put(
    state: &OperatorState,
    by: &Operator,
    body: PutBanRequest,
) -> Result<ActionResult, OperatorError> {
    let PutBanRequest { subject: target, reason, seconds } = body;
    let (target, name) = target.resolve(&state.app).await?;
    let duration = seconds.map(Duration::from_secs);
    let request = BanRequest { target, duration, reason, by: by.0.to_string() };
    let closed = bans::put(&state.app.cluster, request).await.map_err(to_operator_error)?;
    let sessions = match closed {
        0 => "no connections were open".to_owned(),
        1 => "one connection was closed".to_owned(),
        closed => format!("{closed} connections were closed"),
    };
    let duration = seconds.map_or_else(|| " until the ban is lifted".to_owned(), format_duration);
    Ok(state.record_action(by, format!("{name} is banned{duration}; {sessions}")))
}

fn format_duration(seconds: u64) -> String {
    match seconds {
        0..=7_199 => format!(" for {} min", seconds.div_ceil(60)),
        7_200..=172_799 => format!(" for {} h", seconds / 3_600),
        _ => format!(" for {} days", seconds / 86_400),
    }
}

pub(super) async fn lift(
    state: &OperatorState,
    by: &Operator,
    subject: &BanSubject,
) -> Result<ActionResult, OperatorError> {
    let (subject, name) = subject.resolve(&state.app).await?;
    let lifted = bans::lift(&state.app.cluster, subject).await;
    if !lifted.map_err(|error| to_operator_error(BanError::Proposal(error)))? {
        return Err(OperatorError::new("NOT_BANNED", format!("{name} is not banned")));
    }
    Ok(state.record_action(by, format!("{name} is no longer banned")))
}

fn to_operator_error(error: BanError) -> OperatorError {
    let code = error.code();
    match error {
        BanError::Proposal(error) if code == "CLUSTER_UNAVAILABLE" => {
            OperatorError::proposal(&error)
        }
        error if error.needs_feature_level() => OperatorError::new(
            code,
            "bans require a higher feature level: run `serverv2 cluster upgrade`",
        ),
        error => OperatorError::new(code, error.to_string()),
    }
}
