//! Announces a node to its cluster, once it has found the leader.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serverv2_machine::{ActivatePack, PackRef, RaiseLevel, Rejection, SERVED_LEVEL_MIN};
use tokio::time::sleep;

use super::bootstrap::unless_stopped;
use super::{NodeConfig, RaftNode, presence, upgrade};
use crate::consensus::reads::keep_fresh;
use crate::environment::now;
use crate::state::feed::{EffectFeed, FeedGate};
use crate::transport::removal::wait_until_removed;
use crate::types::error::{StartError, UnmetRequirement};
use crate::types::versions::max_supported_level;

/// Time for which a new cluster waits for all its nodes to announce their packs, before it activates one that some may
/// lack. All of them were reachable moments earlier, when it was formed.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl RaftNode {
    /// Runs startup steps 5 and 6, and spawns the node's background tasks.
    pub(crate) async fn finish_startup(
        self,
        config: NodeConfig,
        gate: &FeedGate,
    ) -> Result<(Arc<Self>, EffectFeed), StartError> {
        let node = Arc::new(self);
        let feed = gate.open();
        let peers = node.peers.clone();
        let removed = async {
            match &peers {
                Some(peers) => wait_until_removed(peers).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            announced = unless_stopped(&node.stop, node.announce(&config)) => announced?,
            () = removed => return Err(StartError::Removed),
        }
        node.started.store(true, Ordering::Release);
        if let Some(waiting) = &config.waiting {
            waiting.mark_started();
        }
        node.handle.spawn(presence::monitor_liveness(Arc::downgrade(&node), config.clone()));
        node.handle.spawn(presence::rejoin_when_marked_dead(Arc::downgrade(&node), config));
        node.handle.spawn(keep_fresh(Arc::downgrade(&node.freshness)));
        node.handle.spawn(upgrade::upgrade_new_cluster(Arc::downgrade(&node)));
        node.handle.spawn(upgrade::run_maintenance(Arc::downgrade(&node)));
        Ok((node, feed))
    }

    /// Runs startup steps 5 and 6.
    async fn announce(&self, config: &NodeConfig) -> Result<(), StartError> {
        // The first pack waits for every node's announcement, so all of them see a new cluster without one.
        let is_new = !self.has_pack() && !config.packs.is_empty();
        self.submit_with_retry(config.node_up().into())
            .await
            .map_err(|error| self.explain_rejection(error, config))?;
        self.is_in_new_cluster.store(is_new, Ordering::Release);
        self.is_founder
            .store(is_new && self.shared_state.level() < SERVED_LEVEL_MIN, Ordering::Release);
        if let Some(pack) = self.first_pack(&config.packs).await {
            self.activate_first_pack(pack).await?;
        }
        if self.is_founder.load(Ordering::Acquire)
            && let Some(level) = self.levels().initial()
        {
            self.submit_with_retry(RaiseLevel { level }.into()).await?;
        }
        Ok(())
    }

    /// Activates a new cluster's first pack. All nodes attempt this concurrently. The fastest may already have raised
    /// the feature level, after which scripted rules are rejected until they are stored. That rejection is not an error
    /// for this node.
    async fn activate_first_pack(&self, pack: PackRef) -> Result<(), StartError> {
        match self.submit_with_retry(ActivatePack { pack }.into()).await {
            Ok(()) => self.is_founder.store(true, Ordering::Release),
            Err(StartError::Rejected(_)) if self.has_pack() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn has_pack(&self) -> bool {
        self.read(|machine, _| machine.game(None).is_ok()).value
    }

    /// Chooses the pack for a cluster that has none: the first of `packs` that all its nodes have. Some nodes may run
    /// an older build, and a node that lacks the active pack cannot join.
    async fn first_pack(&self, packs: &[PackRef]) -> Option<PackRef> {
        let until = now() + FOUNDING_TIMEOUT;
        while !self.has_pack() {
            let is_late = now() >= until;
            if is_late || self.levels().members.values().all(Option::is_some) {
                let common = self.read(|machine, _| {
                    let everywhere =
                        |pack: &&PackRef| machine.nodes().all(|node| node.packs.contains(*pack));
                    packs.iter().find(everywhere).cloned()
                });
                return common.value.or_else(|| packs.first().cloned());
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Replaces a rejection with a more specific error, if the replicated state shows what this node lacks.
    fn explain_rejection(&self, error: StartError, config: &NodeConfig) -> StartError {
        let StartError::Rejected(Rejection::UnsupportedByNode) = error else { return error };
        let read = self.read(|machine, _| {
            let default = || machine.game(None).ok().map(|game| game.pack);
            let missing = machine.missing_data_pack(config.node, &config.packs);
            (machine.level(), missing.or_else(default))
        });
        let (level, active) = read.value;
        let own = config.packs.clone();
        let missing = self.read(|machine, records| {
            let engine = machine.missing_engine(records, &config.engines)?;
            let announced = machine.nodes().flat_map(|node| node.packs);
            let version =
                announced.filter(|it| it.engine == engine).find_map(PackRef::nodejs_version);
            let version = version.map(str::to_owned);
            Some(UnmetRequirement::Engine { engine, version, own: config.engines.clone() })
        });
        if let Some(requirement) = missing.value {
            return StartError::Incompatible(requirement);
        }
        match active {
            _ if level > max_supported_level() => {
                StartError::Incompatible(UnmetRequirement::Level {
                    cluster: level,
                    own: max_supported_level(),
                })
            }
            Some(active) if !own.contains(&active) => {
                StartError::Incompatible(UnmetRequirement::Pack { active, own })
            }
            _ => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{Digest, NodeId};

    use super::*;

    #[tokio::test]
    async fn node_starts_if_first_pack_was_already_activated() {
        let dir = tempfile::tempdir().unwrap();
        let rules = PackRef { engine: "studio".into(), digest: Digest([7; 32]) };
        let config = NodeConfig::new(NodeId(1), dir.path().to_owned());
        let config = NodeConfig { packs: vec![rules.clone()], ..config };
        let (node, gate) = RaftNode::start(&config).await.unwrap();
        let (node, _feed) = node.finish_startup(config, &gate).await.unwrap();
        assert!(
            node.activate_pack(rules.clone()).await.is_err(),
            "the rules have not been stored yet"
        );
        node.activate_first_pack(rules).await.unwrap();
        node.shutdown().await;
    }
}
