//! Counts the messages that this process sends to peers. Messages that share one write count once.

use std::sync::atomic::{AtomicU64, Ordering};

use super::message::PeerRequest;

/// The kinds of message, in the order of [`LABELS`].
#[derive(Clone, Copy)]
pub(crate) enum MessageKind {
    Append,
    /// An append without entries: a heartbeat or a new commit index.
    Heartbeat,
    Forward,
    Response,
    Other,
    Relay,
}

const LABELS: [&str; 6] = ["append", "heartbeat", "forward", "response", "other", "relay"];

static COUNTS: [AtomicU64; LABELS.len()] = [const { AtomicU64::new(0) }; LABELS.len()];

impl From<&PeerRequest> for MessageKind {
    fn from(request: &PeerRequest) -> Self {
        match request {
            PeerRequest::Append(append) if append.entries.is_empty() => Self::Heartbeat,
            PeerRequest::Append(_) => Self::Append,
            PeerRequest::Forward(_) => Self::Forward,
            PeerRequest::Relay(_) => Self::Relay,
            _ => Self::Other,
        }
    }
}

pub(crate) fn count(kind: MessageKind) {
    COUNTS[kind as usize].fetch_add(1, Ordering::Relaxed);
}

/// Returns the number of messages that this process has sent to peers, by kind.
pub fn peer_messages_sent() -> [(&'static str, u64); LABELS.len()] {
    std::array::from_fn(|kind| (LABELS[kind], COUNTS[kind].load(Ordering::Relaxed)))
}
