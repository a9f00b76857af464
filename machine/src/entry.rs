//! Raft log entries and their encoding.

use serde::{Deserialize, Serialize};

use crate::clock::{LogTime, WallTime};
use crate::codec::{self, CodecError};
use crate::commands::Command;
use crate::dedup::{DedupFloor, ScopedKey};
use crate::ids::RequestId;
use crate::limits::ENTRY_BYTES_MAX;

/// Format tag of entries: bincode 2 with the standard configuration.
const ENTRY_FORMAT: u8 = 1;

/// A Raft log entry: a batch of proposals, applied in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Per-node watermarks below which stored replies may be discarded.
    pub floors: Vec<DedupFloor>,
    /// The proposals, at most [`crate::limits::ENTRY_PROPOSALS_MAX`].
    pub proposals: Vec<Proposal>,
}

/// A command together with its non-deterministic inputs, such as time and randomness, which the leader fills in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The request id, which makes retries idempotent.
    pub request: RequestId,
    /// A request id chosen by the client, which makes retries through any node idempotent.
    pub client_key: Option<ScopedKey>,
    /// Log time. A value older than the latest one applied is raised to that one.
    pub at: LogTime,
    /// Wall time, for display and storage only.
    pub wall: WallTime,
    /// The state machine's only source of randomness.
    pub seed: [u8; 16],
    /// The command to apply.
    pub command: Command,
}

/// Encodes an entry. Fails if the result is larger than [`ENTRY_BYTES_MAX`].
pub fn encode_entry(entry: &Entry) -> Result<Vec<u8>, CodecError> {
    let bytes = codec::encode(ENTRY_FORMAT, entry);
    codec::check_len(bytes.len(), ENTRY_BYTES_MAX)?;
    Ok(bytes)
}

/// Decodes an entry from untrusted bytes.
pub fn decode_entry(bytes: &[u8]) -> Result<Entry, CodecError> {
    codec::decode_entry(ENTRY_FORMAT, bytes)
}

/// Returns the encoded size of a proposal, for filling an entry up to its size limit.
pub fn encoded_len(proposal: &Proposal) -> usize {
    codec::encoded_len(proposal)
}
