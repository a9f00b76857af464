//! Bans of players and networks by operators and admins.
//!
//! The state machine enforces bans (`machine/src/bans/mod.rs`): no node can open a banned session, and open ones are
//! closed immediately. Code that needs no session, such as the REST API, checks this node's state machine on each
//! request.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::limits::BAN_TEXT_BYTES_MAX;
use serverv2_machine::{Ban, BanTarget, BansView, LiftBan, Network, PlayerId, PutBan, WallTime};
use serverv2_raft::{Cluster, ProposeError};
use serverv2_stores::accounts::Accounts;
use utoipa::ToSchema;

use crate::accounts::AccountError;

/// Minimum prefix length of a banned network, for IPv4 and IPv6. A wider network would cover a huge region and is
/// probably a mistake.
pub const PREFIX_BITS_MIN: (u8, u8) = (8, 16);
/// Maximum duration of a temporary ban. Use a permanent ban for anything longer.
pub const BAN_DURATION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Returns the active ban on the player or, failing that, on the IP address.
pub fn find(cluster: &Cluster, player: Option<PlayerId>, address: Option<IpAddr>) -> Option<Ban> {
    let now = WallTime(random::wall_ms());
    let lookup = |records: &dyn serverv2_machine::Records| {
        let view = BansView::new(records);
        let player_ban = player.and_then(|player| view.get(BanTarget::Player(player), now));
        player_ban.or_else(|| Some(view.for_address(address?, now)?.1))
    };
    cluster.read(|_, records| lookup(records)).value
}

/// A request to ban a player or network.
#[derive(Clone, Debug)]
pub struct BanRequest {
    /// The player or network to ban.
    pub target: BanTarget,
    /// Duration of the ban. `None` means until it is lifted.
    pub duration: Option<Duration>,
    /// Reason for the ban.
    pub reason: String,
    /// Name of the operator or admin who issues the ban.
    pub by: String,
}

impl BanRequest {
    /// Returns the active ban that this one would replace, if that ban would have lasted longer.
    pub async fn shortens(&self, cluster: &Cluster) -> Result<Option<BanRow>, ProposeError> {
        let Some(until) = self.duration.map(expiry) else { return Ok(None) };
        let longer = active(cluster, self.target).await?;
        let longer = longer.filter(|ban| ban.until.is_none_or(|end| end > until));
        Ok(longer.map(|ban| BanRow::new(self.target, &ban, None)))
    }
}

/// Returns the end of a ban that starts now.
fn expiry(duration: Duration) -> WallTime {
    let ms = u64::try_from(duration.min(BAN_DURATION_MAX).as_millis()).unwrap_or(u64::MAX);
    WallTime(random::wall_ms().saturating_add(ms))
}

/// Returns the active ban of exactly this player or network, even if it was just issued through another node.
async fn active(cluster: &Cluster, target: BanTarget) -> Result<Option<Ban>, ProposeError> {
    let now = WallTime(random::wall_ms());
    let read = cluster.read_linearizable(|_, records| BansView::new(records).get(target, now));
    Ok(read.await?.value)
}

/// Bans a player or network. Returns the number of sessions closed.
pub async fn put(cluster: &Cluster, ban_request: BanRequest) -> Result<u32, AccountError> {
    let BanRequest { target, duration, reason, by } = ban_request;
    if let BanTarget::Network(network) = target {
        let (is_ipv4, bits) = network.family_and_prefix();
        if bits < if is_ipv4 { PREFIX_BITS_MIN.0 } else { PREFIX_BITS_MIN.1 } {
            return Err(AccountError::TooWide(network));
        }
    }
    if reason.len() > BAN_TEXT_BYTES_MAX || by.len() > BAN_TEXT_BYTES_MAX {
        return Err(AccountError::ReasonTooLong);
    }
    let until = duration.map(expiry);
    let ban = PutBan { target, until, reason: reason.into(), by: by.into() };
    Ok(cluster.propose(ban, None).await?.reply.sessions)
}

/// Lifts a ban. Returns whether the player or network was banned.
pub async fn lift(cluster: &Cluster, target: BanTarget) -> Result<bool, ProposeError> {
    let was_banned = active(cluster, target).await?.is_some();
    cluster.propose(LiftBan { target }, None).await?;
    Ok(was_banned)
}

/// Returns the smallest banned network that contains all of this one.
pub fn covering(cluster: &Cluster, network: Network) -> Option<Network> {
    let (text, now) = (network.to_string(), WallTime(random::wall_ms()));
    let address = text.split('/').next()?;
    let prefixes = (0..=network.family_and_prefix().1).rev();
    let wider: Vec<Network> =
        prefixes.filter_map(|bits| format!("{address}/{bits}").parse().ok()).collect();
    let found = cluster.read(|_, records| {
        let view = BansView::new(records);
        wider.into_iter().find(|wider| view.get(BanTarget::Network(*wider), now).is_some())
    });
    found.value
}

/// A page of active bans.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Bans)]
pub struct Bans {
    /// Networks first, then players by id.
    pub bans: Vec<BanRow>,
    /// Whether there are more bans. To get them, request the bans after the last one.
    pub more: bool,
}

/// A ban.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Ban)]
pub struct BanRow {
    /// The banned player's id; null for a network.
    #[schema(required = true)]
    pub(crate) player_id: Option<String>,
    /// The player's name, if it is currently available.
    #[schema(required = true)]
    pub player_name: Option<String>,
    /// The banned network; null for a player.
    #[schema(required = true)]
    pub network: Option<String>,
    /// The reason given for the ban; empty if none was given.
    pub reason: String,
    /// Name of the operator or admin who issued the ban.
    pub by: String,
    pub(crate) since: String,
    /// Expiry time; null if the ban lasts until it is lifted.
    #[schema(required = true)]
    pub until: Option<String>,
}

impl BanRow {
    /// Converts a ban for display.
    pub fn new(target: BanTarget, ban: &Ban, name: Option<String>) -> Self {
        let (player_id, network) = match target {
            BanTarget::Player(player) => (Some(player.to_string()), None),
            BanTarget::Network(network) => (None, Some(network.to_string())),
        };
        Self {
            player_id,
            player_name: name,
            network,
            reason: ban.reason.to_string(),
            by: ban.by.to_string(),
            since: iso_timestamp(ban.since),
            until: ban.until.map(iso_timestamp),
        }
    }

    /// Returns the banned player's id or the banned network.
    pub fn target(&self) -> &str {
        self.player_id.as_deref().or(self.network.as_deref()).unwrap_or_default()
    }
}

/// Lists up to `limit` active bans, starting after `after`.
pub async fn list(
    cluster: &Cluster,
    accounts: &dyn Accounts,
    after: Option<BanTarget>,
    limit: usize,
) -> Bans {
    let now = WallTime(random::wall_ms());
    let found = cluster.read(|_, records| BansView::new(records).after(after, limit + 1, now));
    let mut found = found.value;
    let more = found.len() > limit;
    found.truncate(limit);
    let player = |(target, _): &(BanTarget, Ban)| match target {
        BanTarget::Player(player) => Some(*player),
        BanTarget::Network(_) => None,
    };
    // The list is still useful if the names cannot be loaded.
    let names = accounts.names(found.iter().filter_map(player).collect()).await.unwrap_or_default();
    let row = |it: &(BanTarget, Ban)| {
        let name = player(it).and_then(|player| names.get(&player)).map(ToString::to_string);
        BanRow::new(it.0, &it.1, name)
    };
    Bans { bans: found.iter().map(row).collect(), more }
}
