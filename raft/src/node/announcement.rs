//! How a node that has met its leader takes its place in the cluster.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serverv2_machine::{ActivatePack, NodeUp, PackRef, RaiseLevel, Rejection};
use tokio::time::sleep;

use super::{Node, NodeConfig, presence, upgrade};
use crate::consensus::reads::stay_certain;
use crate::ground::now;
use crate::state::feed::{EffectFeed, FeedGate};
use crate::transport::removal::removed;
use crate::types::error::{Missing, StartError};
use crate::types::versions::own_level;

/// How long a new cluster waits for its nodes before it begins with a pack that they may lack. All of them were there a
/// moment ago, when it was formed.
const FOUNDING_PATIENCE: Duration = Duration::from_secs(3);
const LOOK_PERIOD: Duration = Duration::from_millis(10);

impl Node {
    /// Steps 5 and 6, and what goes on for as long as the node runs.
    pub(crate) async fn join_in(
        self,
        config: NodeConfig,
        gate: &FeedGate,
    ) -> Result<(Arc<Self>, EffectFeed), StartError> {
        let node = Arc::new(self);
        let feed = gate.open();
        let peers = node.peers.clone();
        let removed = async {
            match &peers {
                Some(peers) => removed(peers).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            announced = node.announce(&config) => announced?,
            () = removed => return Err(StartError::Removed),
        }
        node.started.store(true, Ordering::Release);
        if let Some(waiting) = &config.waiting {
            waiting.started();
        }
        node.handle.spawn(presence::watch_others(Arc::downgrade(&node), config.clone()));
        node.handle.spawn(presence::come_back(Arc::downgrade(&node), config));
        node.handle.spawn(stay_certain(Arc::downgrade(&node.certainty)));
        node.handle.spawn(upgrade::found_soon(Arc::downgrade(&node)));
        node.handle.spawn(upgrade::keep_up(Arc::downgrade(&node)));
        Ok((node, feed))
    }

    /// Steps 5 and 6.
    async fn announce(&self, config: &NodeConfig) -> Result<(), StartError> {
        let up =
            NodeUp { packs: config.packs.clone(), level: own_level(), grace_ms: config.grace_ms };
        self.insist(up.into()).await.map_err(|error| self.explained(error, config))?;
        if let Some(pack) = self.first_pack(&config.packs).await {
            self.begin_with(pack).await?;
        }
        if self.is_founder.load(Ordering::Acquire) && !self.has_peers() {
            self.insist(RaiseLevel { level: own_level() }.into()).await?;
        }
        Ok(())
    }

    /// Puts a new cluster to work. All its nodes try that at once. The quickest may have raised the behaviour level by now, and
    /// from then on a studio's rules are refused until they are stored: that is no refusal of this node.
    async fn begin_with(&self, pack: PackRef) -> Result<(), StartError> {
        match self.insist(ActivatePack { pack }.into()).await {
            Ok(()) => self.is_founder.store(true, Ordering::Release),
            Err(StartError::Refused(_)) if self.has_pack() => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn has_pack(&self) -> bool {
        self.read(|machine, _| machine.active_pack().is_some()).value
    }

    /// With which pack a new cluster begins, if this one has none: the first of these that all its nodes have. Some may be
    /// of an older build, and whoever lacks the active pack is not let in.
    async fn first_pack(&self, packs: &[PackRef]) -> Option<PackRef> {
        let until = now() + FOUNDING_PATIENCE;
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
            sleep(LOOK_PERIOD).await;
        }
        None
    }

    /// Why this node is not let in, where its state says so.
    fn explained(&self, error: StartError, config: &NodeConfig) -> StartError {
        let StartError::Refused(Rejection::NotEverywhere) = error else { return error };
        let (level, active) =
            self.read(|machine, _| (machine.level(), machine.active_pack().cloned())).value;
        let own = config.packs.clone();
        match active {
            _ if level > own_level() => {
                StartError::Lacks(Missing::Level { cluster: level, own: own_level() })
            }
            Some(active) if !own.contains(&active) => {
                StartError::Lacks(Missing::Pack { active, own })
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
    async fn who_comes_second_with_the_first_rules_of_a_cluster_starts_all_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let rules = PackRef { engine: "studio".into(), digest: Digest([7; 32]) };
        let config = NodeConfig::new(NodeId(1), dir.path().to_owned());
        let config = NodeConfig { packs: vec![rules.clone()], ..config };
        let (node, gate) = Node::start(&config).await.unwrap();
        let (node, _feed) = node.join_in(config, &gate).await.unwrap();
        assert!(node.activate_pack(rules.clone()).await.is_err(), "nobody has stored them yet");
        node.begin_with(rules).await.unwrap();
        node.shutdown().await;
    }
}
