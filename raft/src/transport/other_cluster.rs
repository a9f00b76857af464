//! Finds out whether another cluster is running, such as the one from whose backup this one was restored.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::handshake;
use crate::environment::Net;

/// Timeout for connecting to a voter and receiving its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Where a cluster can be reached. It is stored in an external database as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterContact {
    pub(crate) id: [u8; 16],
    pub(crate) name: String,
    /// The peer addresses of the voters. An unknown one is empty.
    pub(crate) voters: Vec<String>,
}

impl ClusterContact {
    /// Returns whether a majority of the voters answer as nodes of this cluster.
    pub(crate) async fn has_running_majority(&self, net: &dyn Net) -> bool {
        let ask = |address| async move {
            let mut stream = net.connect(address).await.ok()?;
            handshake::cluster_of_peer(&mut stream, self.id, &self.name).await
        };
        let answers =
            join_all(self.voters.iter().map(|it| timeout(ANSWER_TIMEOUT, ask(it.as_str())))).await;
        answers.iter().filter(|it| **it == Ok(Some(self.id))).count() > self.voters.len() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::environment::Stream;
    use crate::state::SharedState;
    use crate::transport::handshake::HandshakeError;
    use crate::transport::testing::test_identity;

    #[tokio::test]
    async fn probe_for_another_cluster_is_not_reported_as_a_rejected_peer() {
        let (near, far) = tokio::io::duplex(4096);
        let (mut near, mut far): (Stream, Stream) = (Box::new(near), Box::new(far));
        let own = test_identity(1, SharedState::default());
        let accepting = async move { handshake::accept(&mut far, &own).await };
        let (answer, accepted) =
            tokio::join!(handshake::cluster_of_peer(&mut near, [7; 16], "other"), accepting);
        assert_eq!(answer, None);
        assert!(matches!(accepted, Err(HandshakeError::Io(_))), "{accepted:?}");
    }
}
