//! Divides the [memory limit](crate::memory::limit) among a node's queues and caches.
//!
//! All shares together leave at least a quarter for the program, the replicated state and the rules processes.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// The limit until one is set, and on a system that reports none.
static LIMIT: AtomicU64 = AtomicU64::new(4 << 30);
const PARTS: u64 = 64;

/// What clients have sent or have yet to read, and the buffers of their WebSockets.
pub static CLIENTS: Share = Share::new(16);
/// The views of scripted battles. They cannot be evicted, so a node takes no further battles instead.
pub static VIEWS: Share = Share::new(8);
/// The bodies of REST requests that are being read.
pub static BODIES: Share = Share::new(4).at_most_mib(128);
/// The recordings of running battles.
pub static RECORDERS: Share = Share::new(2);
/// The recordings that wait for their report.
pub static RECORDINGS: Share = Share::new(1).at_most_mib(64);
/// The recent transcripts of steps.
pub static TRANSCRIPTS: Share = Share::new(2).at_most_mib(32);
/// The battles that have just ended.
pub static ENDED_BATTLES: Share = Share::new(1).at_most_mib(32);
/// The messages of the battles that operators are watching.
pub static WATCHED_BATTLES: Share = Share::new(1).at_most_mib(32);
/// The reports that were replayed, and that the cluster has not stored.
pub static UNSTORED_REPORTS: Share = Share::new(1).at_most_mib(8);
/// The compressed copies of pages.
pub static PAGES: Share = Share::new(1).at_most_mib(16);
/// The announcements and other notices that wait for delivery.
pub static NOTICES: Share = Share::new(1).at_most_mib(32);
/// The relay's messages that one peer has yet to receive.
pub static RELAY: Share = Share::new(1).at_most_mib(32);
/// The changed records that wait for a snapshot. As many again may be in one that is being written.
pub static LAYER: Share = Share::new(2).at_most_mib(32);
/// This node's proposals, until they are applied.
pub static PROPOSALS: Share = Share::new(1).at_most_mib(64);
/// The effects that wait for delivery.
pub static FEED: Share = Share::new(2).at_most_mib(128);
/// The work for battle workers that the replicated state does not hold too: choices, and the inputs of removed rooms.
pub static MAILBOXES: Share = Share::new(1).at_most_mib(64);

/// Sets the memory limit, in bytes.
pub fn set_limit(bytes: u64) {
    LIMIT.store(bytes, Relaxed);
}

/// A part of the memory limit. Its user either counts for itself, or holds [`Charge`]s.
#[derive(Debug)]
pub struct Share {
    parts: u64,
    bytes_max: u64,
    charged: AtomicUsize,
}

impl Share {
    /// Creates a share of this many 64ths.
    pub const fn new(parts: u64) -> Self {
        Self { parts, bytes_max: u64::MAX, charged: AtomicUsize::new(0) }
    }

    const fn at_most_mib(self, mib: u64) -> Self {
        Self { bytes_max: mib << 20, ..self }
    }

    /// Returns its size now.
    pub fn bytes(&self) -> usize {
        self.bytes_at(LIMIT.load(Relaxed))
    }

    /// Returns its size on a node with this memory limit.
    pub fn bytes_at(&self, limit: u64) -> usize {
        (limit / PARTS * self.parts).min(self.bytes_max).try_into().unwrap_or(usize::MAX)
    }

    /// Whether the charges exceed it.
    pub fn is_exceeded(&self) -> bool {
        self.charged.load(Relaxed) > self.bytes()
    }

    /// Counts these bytes, whether or not they fit.
    pub fn charge(&'static self, bytes: usize) -> Charge {
        if bytes > 0 {
            self.charged.fetch_add(bytes, Relaxed);
        }
        Charge { share: self, bytes }
    }

    /// Counts these bytes if they [fit](Charge::try_grow).
    pub fn try_charge(&'static self, bytes: usize) -> Option<Charge> {
        let mut charge = self.charge(0);
        charge.try_grow(bytes).then_some(charge)
    }
}

/// Bytes that count towards a share until this is dropped.
#[derive(Debug)]
pub struct Charge {
    share: &'static Share,
    bytes: usize,
}

impl Charge {
    /// Grows to at least this size, and returns whether that fits. A charge that is alone always does, so that a small
    /// share refuses nothing for good.
    #[must_use]
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        if bytes <= self.bytes {
            return true;
        }
        let more = bytes - self.bytes;
        let add = |all: usize| {
            (all == self.bytes || all + more <= self.share.bytes()).then_some(all + more)
        };
        let fits = self.share.charged.try_update(Relaxed, Relaxed, add).is_ok();
        if fits {
            self.bytes = bytes;
        }
        fits
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.share.charged.fetch_sub(self.bytes, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_a_node_with_two_peers_leave_128_of_512_mib() {
        let battles = [&VIEWS, &RECORDERS, &RECORDINGS, &TRANSCRIPTS, &ENDED_BATTLES];
        let clients = [&CLIENTS, &BODIES, &NOTICES, &PAGES, &WATCHED_BATTLES, &UNSTORED_REPORTS];
        let log = [&PROPOSALS, &FEED, &MAILBOXES, &RELAY, &RELAY, &LAYER, &LAYER];
        let all = battles.into_iter().chain(clients).chain(log);
        assert_eq!(all.map(|it| it.bytes_at(512 << 20)).sum::<usize>() >> 20, 512 - 128);
    }

    #[test]
    fn charges_fit_until_the_share_is_full_unless_they_are_alone() {
        const MIB: usize = 1 << 20;
        static SHARE: Share = Share::new(1).at_most_mib(2);
        let (mut large, mut small) = (SHARE.charge(MIB), SHARE.charge(0));
        assert!(small.try_grow(MIB) && small.try_grow(1) && !SHARE.is_exceeded());
        assert!(!small.try_grow(MIB + 1) && !large.try_grow(3 * MIB));
        drop(small);
        assert!(large.try_grow(3 * MIB) && SHARE.is_exceeded());
        drop(large);
        assert_eq!(SHARE.charged.load(Relaxed), 0);
    }
}
