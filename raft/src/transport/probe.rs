//! Measures the round-trip time to each voter continuously, so that timeouts follow a link that changes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::client::PeerClient;
use super::message::PeerRequest;
use super::peers::Peers;
use crate::types::error::StopReason;

/// Pause between probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for a probe. A longer round trip is an outage, not a slow link.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Round-trip time from which a link is logged as slow, until it falls below half of that.
const SLOW_RTT: Duration = Duration::from_millis(100);

/// Probes one peer.
struct Prober {
    client: PeerClient,
    /// The latest round-trip times. Their minimum is the sample, so that a pause of either process is not mistaken for a
    /// slow link.
    latest: [Duration; 3],
    is_slow: bool,
}

impl Prober {
    async fn probe(&mut self) {
        if self.client.ensure_connected().await.is_err() {
            return;
        }
        let sent_at = Instant::now();
        // Every version answers this request at once.
        if self.client.call(&PeerRequest::AwaitApplied(0), PROBE_TIMEOUT).await.is_ok() {
            let [_, second, third] = self.latest;
            self.latest = [second, third, sent_at.elapsed()];
            let sample = second.min(third).min(self.latest[2]);
            if !sample.is_zero() {
                self.record(sample);
            }
        }
    }

    /// Updates the estimate, and logs when it crosses [`SLOW_RTT`].
    fn record(&mut self, sample: Duration) {
        let (peer, rtts) = (self.client.peer(), &self.client.own().rtts);
        rtts.record(peer, sample);
        let rtt = rtts.rtt(peer).min(sample);
        if !self.is_slow && rtt >= SLOW_RTT {
            self.is_slow = true;
            tracing::info!(
                peer,
                rtt_ms = rtt.as_millis(),
                "the link to a peer is slow; extending timeouts"
            );
        } else if self.is_slow && rtt < SLOW_RTT / 2 {
            self.is_slow = false;
            tracing::info!(peer, rtt_ms = rtt.as_millis(), "the link to a peer is fast again");
        }
    }
}

/// Probes the other voters until the node stops.
pub(crate) async fn probe_voters(peers: Peers, mut stop: watch::Receiver<Option<StopReason>>) {
    let mut probers = BTreeMap::new();
    loop {
        if timeout(PROBE_INTERVAL, stop.wait_for(Option::is_some)).await.is_ok() {
            return;
        }
        let voters: Vec<u64> =
            peers.own.shared_state.roster().members.membership().voter_ids().collect();
        probers.retain(|id, _| voters.contains(id));
        for id in voters.into_iter().filter(|id| *id != peers.own.node) {
            let new = || Prober {
                client: peers.lazy_client(id),
                latest: Default::default(),
                is_slow: false,
            };
            probers.entry(id).or_insert_with(new);
        }
        join_all(probers.values_mut().map(Prober::probe)).await;
    }
}
