//! Round-trip time (RTT) estimates for peers, measured on their connections.
//!
//! Nodes may share a rack or be on different continents. Timeouts for peer responses use these estimates, so that
//! distant peers do not time out and nearby peers are not waited for longer than necessary.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// RTT estimates by peer. Bounded by the number of nodes that were ever members.
#[derive(Default)]
pub(crate) struct Distances(Mutex<BTreeMap<u64, Way>>);

/// RTT estimate, smoothed as in TCP (RFC 6298).
#[derive(Clone, Copy)]
struct Way {
    mean: Duration,
    deviation: Duration,
}

impl Distances {
    /// Records an RTT sample for a peer.
    pub(crate) fn measured(&self, peer: u64, took: Duration) {
        let mut ways = self.0.lock();
        let first = Way { mean: took, deviation: took / 2 };
        let way = ways.entry(peer).or_insert(first);
        way.deviation = (way.deviation * 3 + way.mean.abs_diff(took)) / 4;
        way.mean = (way.mean * 7 + took) / 8;
    }

    /// Returns an upper estimate of the RTT, which covers nearly all responses that need no processing. Zero before the
    /// first sample.
    pub(crate) fn there_and_back(&self, peer: u64) -> Duration {
        self.0.lock().get(&peer).map_or(Duration::ZERO, |way| way.mean + 4 * way.deviation)
    }

    /// Returns the largest RTT estimate among the given peers.
    pub(crate) fn farthest(&self, peers: impl IntoIterator<Item = u64>) -> Duration {
        peers.into_iter().map(|peer| self.there_and_back(peer)).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_for_an_answer_follows_the_way_and_how_much_it_varies() {
        let distances = Distances::default();
        let ms = Duration::from_millis;
        assert_eq!(distances.there_and_back(2), Duration::ZERO);
        for _ in 0..50 {
            distances.measured(2, ms(1));
            distances.measured(3, ms(130));
            distances.measured(3, ms(170));
        }
        assert!(distances.there_and_back(2) < ms(3));
        let far = distances.there_and_back(3);
        assert!((ms(170)..ms(350)).contains(&far), "{far:?}");
        assert_eq!(distances.farthest([2, 3, 4]), far);
        // The network path changes.
        for _ in 0..50 {
            distances.measured(3, ms(2));
        }
        assert!(distances.there_and_back(3) < ms(10));
    }
}
