//! Who may not play: players and networks, banned by operators and admins.
//!
//! The log decides it (`raft/machine/src/bans.rs`): a banned session can't be opened through any node, and one that is open ends
//! on its node at once. What needs no session, as the REST API, looks at this node's replica with each request.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::zulu;
use serverv2_machine::limits::BAN_TEXT_BYTES_MAX;
use serverv2_machine::{
    Ban, Banned, BansView, LiftBan, Network, PlayerId, PutBan, Rejection, WallTime,
};
use serverv2_raft::{Cluster, ProposeError};
use serverv2_stores::records::Records;
use utoipa::ToSchema;

/// A network with more addresses than one with so many bits is refused: it would be half a continent, or a slip.
const BITS_MIN: (u8, u8) = (8, 16);
/// Longest time of a ban that ends: whoever wants more wants one that doesn't.
pub const BAN_LONGEST: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The ban that keeps a player out, or nobody in particular from where he comes.
pub fn find(cluster: &Cluster, player: Option<PlayerId>, address: Option<IpAddr>) -> Option<Ban> {
    let now = WallTime(random::wall_ms());
    let look = |records: &dyn serverv2_machine::Records| {
        let view = BansView::of(records);
        let of_player = player.and_then(|player| view.get(Banned::Player(player), now));
        of_player.or_else(|| Some(view.of_address(address?, now)?.1))
    };
    cluster.read(|_, records| look(records)).value
}

/// What is to be done to somebody.
#[derive(Clone, Debug)]
pub struct Order {
    /// Who.
    pub whom: Banned,
    /// For how long; `None`: until somebody lifts it.
    pub lasts: Option<Duration>,
    /// Why.
    pub reason: String,
    /// Who says so.
    pub by: String,
}

/// Why nobody was banned.
#[derive(Debug, thiserror::Error)]
pub enum NotBanned {
    /// Too many people are there.
    #[error("{0} is too wide: at least /{a} for IPv4 and /{b} for IPv6", a = BITS_MIN.0, b = BITS_MIN.1)]
    TooWide(Network),
    /// Nobody reads that much.
    #[error("the reason is too long: at most {BAN_TEXT_BYTES_MAX} bytes")]
    TooLong,
    /// The log has not taken it.
    #[error(transparent)]
    Proposal(#[from] ProposeError),
}

impl NotBanned {
    /// For programs.
    pub fn code(&self) -> &'static str {
        match self {
            Self::TooWide(_) => "NETWORK_TOO_WIDE",
            Self::TooLong => "REASON_TOO_LONG",
            Self::Proposal(ProposeError::Rejected(rejection)) => rejection.code(),
            Self::Proposal(_) => "CLUSTER_UNAVAILABLE",
        }
    }

    /// Whether it can only be done after the cluster's upgrade.
    pub fn is_of_level(&self) -> bool {
        matches!(self, Self::Proposal(ProposeError::Rejected(Rejection::NotEverywhere)))
    }
}

/// Bans somebody; says how many of his sessions that has ended.
pub async fn put(cluster: &Cluster, order: Order) -> Result<u32, NotBanned> {
    let Order { whom, lasts, reason, by } = order;
    if let Banned::Network(network) = whom {
        let (is_old, bits) = network.width();
        if bits < if is_old { BITS_MIN.0 } else { BITS_MIN.1 } {
            return Err(NotBanned::TooWide(network));
        }
    }
    if reason.len() > BAN_TEXT_BYTES_MAX || by.len() > BAN_TEXT_BYTES_MAX {
        return Err(NotBanned::TooLong);
    }
    let until = lasts.map(|lasts| {
        let ms = u64::try_from(lasts.min(BAN_LONGEST).as_millis()).unwrap_or(u64::MAX);
        WallTime(random::wall_ms().saturating_add(ms))
    });
    let ban = PutBan { whom, until, reason: reason.into(), by: by.into() };
    Ok(cluster.propose(ban, None).await?.reply.sessions)
}

/// Lets somebody play again; says whether he was banned.
pub async fn lift(cluster: &Cluster, whom: Banned) -> Result<bool, ProposeError> {
    let now = WallTime(random::wall_ms());
    let was = cluster.read(|_, records| BansView::of(records).get(whom, now).is_some()).value;
    cluster.propose(LiftBan { whom }, None).await?;
    Ok(was)
}

/// Some of the bans that hold.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Bans)]
pub struct Bans {
    /// Networks first, then players by id.
    pub bans: Vec<BanRow>,
    /// Whether there are more: ask for those behind the last one.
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
    /// What he is called, if that is known now.
    #[schema(required = true)]
    pub player_name: Option<String>,
    /// The banned network; null for a player.
    #[schema(required = true)]
    pub network: Option<String>,
    pub reason: String,
    /// Who has said so.
    pub by: String,
    pub(crate) since: String,
    /// Null: until somebody lifts it.
    #[schema(required = true)]
    pub until: Option<String>,
}

impl BanRow {
    /// A ban as people read it.
    pub fn new(whom: Banned, ban: &Ban, name: Option<String>) -> Self {
        let (player_id, network) = match whom {
            Banned::Player(player) => (Some(player.to_string()), None),
            Banned::Network(network) => (None, Some(network.to_string())),
        };
        Self {
            player_id,
            player_name: name,
            network,
            reason: ban.reason.to_string(),
            by: ban.by.to_string(),
            since: zulu(ban.since),
            until: ban.until.map(zulu),
        }
    }

    /// Who it is.
    pub fn whom(&self) -> &str {
        self.player_id.as_deref().or(self.network.as_deref()).unwrap_or_default()
    }
}

/// Lists bans, from behind this one on.
pub async fn list(
    cluster: &Cluster,
    records: &dyn Records,
    after: Option<Banned>,
    limit: usize,
) -> Bans {
    let now = WallTime(random::wall_ms());
    let found = cluster.read(|_, records| BansView::of(records).after(after, limit + 1, now));
    let mut found = found.value;
    let more = found.len() > limit;
    found.truncate(limit);
    let player = |(whom, _): &(Banned, Ban)| match whom {
        Banned::Player(player) => Some(*player),
        Banned::Network(_) => None,
    };
    // A list without names is still one.
    let names = records.names(found.iter().filter_map(player).collect()).await.unwrap_or_default();
    let row = |it: &(Banned, Ban)| {
        let name = player(it).and_then(|player| names.get(&player)).map(ToString::to_string);
        BanRow::new(it.0, &it.1, name)
    };
    Bans { bans: found.iter().map(row).collect(), more }
}
