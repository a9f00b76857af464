//! Round-trip time (RTT) estimates for peers, measured on their connections.
//!
//! Nodes may share a rack or be on different continents. Timeouts for peer responses use these estimates, so that
//! distant peers do not time out and nearby peers are not waited for longer than necessary.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// Upper limit of a sample that a handshake provides. It is well above the RTT between continents.
const HANDSHAKE_SAMPLE_MAX: Duration = Duration::from_millis(500);

/// Round trips for a request on a new connection: TCP, TLS, two for the peer handshake, and the request.
const FIRST_REQUEST_ROUND_TRIPS: u32 = 5;

/// RTT estimates by peer. Bounded by the number of nodes that were ever members.
#[derive(Default)]
pub(crate) struct PeerRtts(Mutex<BTreeMap<u64, RttEstimate>>);

/// RTT estimate, smoothed as in TCP (RFC 6298).
#[derive(Clone, Copy)]
struct RttEstimate {
    mean: Duration,
    deviation: Duration,
}

impl RttEstimate {
    fn first(sample: Duration) -> Self {
        Self { mean: sample, deviation: sample / 2 }
    }
}

impl PeerRtts {
    /// Records the duration of a handshake, which includes any pause of either process.
    ///
    /// For a voter, it only provides a first estimate or lowers it. Otherwise, the failover from a leader that has paused
    /// before would take several such pauses. Other peers are not probed, so their handshakes are their only samples.
    pub(crate) fn record_handshake(&self, peer: u64, duration: Duration, is_voter: bool) {
        let sample = duration.min(HANDSHAKE_SAMPLE_MAX);
        if !is_voter {
            self.record(peer, sample);
        }
        let mut estimates = self.0.lock();
        let first = RttEstimate::first(sample);
        let estimate = estimates.entry(peer).or_insert(first);
        if duration < estimate.mean {
            estimate.mean = duration;
            estimate.deviation = estimate.deviation.min(duration / 2);
        }
    }

    /// Records a sample, which can raise the estimate.
    pub(crate) fn record(&self, peer: u64, sample: Duration) {
        let mut estimates = self.0.lock();
        let estimate = estimates.entry(peer).or_insert_with(|| RttEstimate::first(sample));
        estimate.deviation = (estimate.deviation * 3 + estimate.mean.abs_diff(sample)) / 4;
        estimate.mean = (estimate.mean * 7 + sample) / 8;
    }

    /// Returns an upper estimate of the RTT, which covers nearly all responses that need no processing. Zero before the
    /// first sample.
    pub(crate) fn rtt(&self, peer: u64) -> Duration {
        self.0
            .lock()
            .get(&peer)
            .map_or(Duration::ZERO, |estimate| estimate.mean + 4 * estimate.deviation)
    }

    /// Returns the time for which a request to a peer is on the network if it needs a new connection.
    pub(crate) fn first_request(&self, peer: u64) -> Duration {
        FIRST_REQUEST_ROUND_TRIPS * self.rtt(peer)
    }

    /// Returns the largest RTT estimate among the given peers.
    pub(crate) fn max_rtt(&self, peers: impl IntoIterator<Item = u64>) -> Duration {
        peers.into_iter().map(|peer| self.rtt(peer)).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_tracks_the_mean_and_variation_of_samples() {
        let rtts = PeerRtts::default();
        let ms = Duration::from_millis;
        assert_eq!(rtts.rtt(2), Duration::ZERO);
        for _ in 0..50 {
            rtts.record(2, ms(1));
            rtts.record(3, ms(130));
            rtts.record(3, ms(170));
        }
        assert!(rtts.rtt(2) < ms(3));
        let far = rtts.rtt(3);
        assert!((ms(170)..ms(350)).contains(&far), "{far:?}");
        assert_eq!(rtts.max_rtt([2, 3, 4]), far);
        // The network path changes.
        for _ in 0..50 {
            rtts.record(3, ms(2));
        }
        assert!(rtts.rtt(3) < ms(10));
    }

    #[test]
    fn pause_during_a_handshake_does_not_raise_the_estimate() {
        let rtts = PeerRtts::default();
        let ms = Duration::from_millis;
        rtts.record_handshake(2, ms(60_000), true);
        assert_eq!(rtts.rtt(2), 3 * HANDSHAKE_SAMPLE_MAX);
        rtts.record_handshake(2, ms(2), true);
        assert_eq!(rtts.rtt(2), ms(6));
        // Several connections wait for the same pause.
        for _ in 0..5 {
            rtts.record_handshake(2, ms(1_900), true);
        }
        assert_eq!(rtts.rtt(2), ms(6));
    }

    #[test]
    fn handshakes_follow_the_link_to_a_learner() {
        let rtts = PeerRtts::default();
        let ms = Duration::from_millis;
        rtts.record_handshake(4, ms(1), false);
        rtts.record_handshake(4, ms(200), false);
        assert!(rtts.rtt(4) >= ms(200));
        rtts.record_handshake(4, ms(60_000), false);
        assert!(rtts.rtt(4) <= 3 * HANDSHAKE_SAMPLE_MAX);
        rtts.record_handshake(4, ms(1), false);
        assert_eq!(rtts.rtt(4), ms(3));
    }
}
