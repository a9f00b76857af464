//! Finds out whether another cluster is running, such as the one from whose backup this one was restored.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::handshake::{self, NodeIdentity};
use super::tls::Attempt;
use crate::environment::{Net as _, Tcp};

/// Timeout for connecting to a voter and receiving its answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Where a cluster can be reached. It is stored in an external database as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterContact {
    pub(crate) id: [u8; 16],
    pub(crate) name: String,
    /// The peer addresses of the voters. An unknown one is empty.
    pub(crate) voters: Vec<String>,
}

impl ClusterContact {
    /// Returns whether a majority of the voters answer as nodes of this cluster. A node that does not listen for peers
    /// has no identity, and asks in plaintext.
    pub(crate) async fn has_running_majority(&self, own: Option<&NodeIdentity>) -> bool {
        let ask = |address| async move {
            let mut stream = match own {
                Some(own) => own.open(address, Attempt::Any).await.ok()?.stream,
                None => Tcp.connect(address).await.ok()?,
            };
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
    use crate::transport::tls::Channel;

    #[tokio::test]
    async fn probe_for_another_cluster_is_not_reported_as_a_rejected_peer() {
        let (near, far) = tokio::io::duplex(4096);
        let (mut near, mut far): (Stream, _) = (Box::new(near), Channel::plaintext(Box::new(far)));
        let own = test_identity(1, SharedState::default());
        let accepting = async move { handshake::accept(&mut far, &own).await };
        let (answer, accepted) =
            tokio::join!(handshake::cluster_of_peer(&mut near, [7; 16], "other"), accepting);
        assert_eq!(answer, None);
        assert!(matches!(accepted, Err(HandshakeError::Io(_))), "{accepted:?}");
    }
}
