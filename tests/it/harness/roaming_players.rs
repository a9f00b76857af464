//! Simulated players who play battle after battle, and reconnect to another node whenever they lose their connection.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::light_player::{LightPlayer, PlayStats, PlayStyle};
use super::{Server, guest};

/// Delay before trying the next node.
const RETRY_DELAY: Duration = Duration::from_millis(30);

/// The nodes' socket addresses. `None` while a node is down.
#[derive(Default)]
pub(crate) struct NodeAddresses([Mutex<Option<SocketAddr>>; 3]);

impl NodeAddresses {
    /// Sets or clears a node's socket address.
    pub(crate) fn set(&self, index: usize, address: Option<SocketAddr>) {
        *self.0[index].lock() = address;
    }
}

/// Two players per battle, spread over all nodes. They stop when this is dropped.
pub(crate) struct RoamingPlayers {
    pub(crate) addresses: Arc<NodeAddresses>,
    /// Statistics of all players.
    pub(crate) ledger: Arc<PlayStats>,
    /// Number of times that each player has connected.
    pub(crate) connections: Vec<Arc<AtomicU64>>,
    players: Vec<JoinHandle<()>>,
}

impl RoamingPlayers {
    /// Starts the players for this many concurrent battles.
    pub(crate) async fn start(nodes: &[Server], battles: usize, style: PlayStyle) -> Self {
        let addresses = Arc::<NodeAddresses>::default();
        for (index, node) in nodes.iter().enumerate() {
            addresses.set(index, Some(node.address()));
        }
        let mut roamers = Self {
            addresses,
            ledger: Arc::default(),
            connections: Vec::new(),
            players: Vec::new(),
        };
        for player_index in 0..2 * battles {
            let id = guest(&nodes[player_index % nodes.len()]).await;
            let connections = Arc::<AtomicU64>::default();
            roamers.connections.push(connections.clone());
            let (addresses, ledger) = (roamers.addresses.clone(), roamers.ledger.clone());
            let roaming = roam(addresses, player_index, id, style, ledger, connections);
            roamers.players.push(tokio::spawn(roaming));
        }
        roamers
    }

    /// Returns the number of times that each player has connected so far.
    pub(crate) fn connected(&self) -> Vec<u64> {
        self.connections.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }
}

impl Drop for RoamingPlayers {
    fn drop(&mut self) {
        self.players.iter().for_each(JoinHandle::abort);
    }
}

async fn roam(
    addresses: Arc<NodeAddresses>,
    player_index: usize,
    id: String,
    style: PlayStyle,
    stats: Arc<PlayStats>,
    connections: Arc<AtomicU64>,
) {
    for index in player_index..usize::MAX {
        let address = *addresses.0[index % addresses.0.len()].lock();
        if let Some(address) = address
            && let Ok(mut player) =
                LightPlayer::try_connect(address, &id, Ipv4Addr::LOCALHOST).await
        {
            connections.fetch_add(1, Ordering::Relaxed);
            let Err(_disconnected) = player.play_forever(player_index, style, &stats).await;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
