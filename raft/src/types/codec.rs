//! Storage encoding of openraft's data: entries, votes, log ids and snapshot metadata.
//!
//! openraft's types change between its versions, so they are converted to stable types of our own before they are
//! written. Every value starts with a format byte. A batch is a small header followed by the state machine's own
//! encoding, so the state machine's golden files cover its bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::entry::RaftEntry;
use openraft::vote::leader_id_adv::LeaderId;
use openraft::{EntryPayload, LogId as OpenraftLogId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serverv2_machine::{Proposal, decode_entry, encode_entry};
use serverv2_storage::Record;

use super::versions;
use super::{Batch, LogEntry, LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote};

const FORMAT: u8 = 1;
/// Memory limit for decoding a header. A membership is the largest.
const DECODE_BYTES_MAX: usize = 1024 * 1024;
/// Allowance for the headers and padding of the heap allocations of one batch or proposal.
const ALLOCATION_OVERHEAD_BYTES: usize = 128;

/// A Raft log entry, wrapped for the log store.
#[derive(Clone)]
pub(crate) struct LogRecord(pub(crate) LogEntry);

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredLogId {
    term: u64,
    node: u64,
    index: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredVote {
    term: u64,
    node: u64,
    committed: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredMembers {
    configs: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, Member>,
}

#[derive(Serialize, Deserialize)]
struct StoredEntryHeader {
    id: StoredLogId,
    payload: StoredPayload,
}

#[derive(Serialize, Deserialize)]
enum StoredPayload {
    Blank,
    /// The state machine's encoding of the entry follows the header.
    Batch,
    Membership(StoredMembers),
}

#[derive(Serialize, Deserialize)]
struct StoredSnapshotMeta {
    last: Option<StoredLogId>,
    members_at: Option<StoredLogId>,
    members: StoredMembers,
}

impl Record for LogRecord {
    fn index(&self) -> u64 {
        self.0.log_id.index
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        let (payload, rest) = match &self.0.payload {
            EntryPayload::Blank => (StoredPayload::Blank, Vec::new()),
            EntryPayload::Normal(batch) => {
                let bytes = encode_entry(&batch.0).map_err(|error| error.to_string())?;
                (StoredPayload::Batch, bytes)
            }
            EntryPayload::Membership(members) => {
                (StoredPayload::Membership(members.into()), Vec::new())
            }
        };
        let mut bytes = encode(&StoredEntryHeader { id: self.0.log_id.into(), payload });
        bytes.extend_from_slice(&rest);
        Ok(bytes)
    }

    fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (header, rest) = decode_header::<StoredEntryHeader>(bytes)?;
        let payload = match header.payload {
            StoredPayload::Blank => EntryPayload::Blank,
            StoredPayload::Batch => {
                let entry = decode_entry(rest).map_err(|error| error.to_string())?;
                versions::check_supported(&entry)?;
                EntryPayload::Normal(Batch(Arc::new(entry)))
            }
            StoredPayload::Membership(members) => EntryPayload::Membership(members.try_into()?),
        };
        Ok(Self(LogEntry::new(header.id.into(), payload)))
    }

    fn overhead_bytes(&self) -> usize {
        let batch = match &self.0.payload {
            EntryPayload::Normal(batch) => {
                let (floors, proposals) = (&batch.0.floors, &batch.0.proposals);
                size_of_val(floors.as_slice())
                    + proposals.capacity() * size_of::<Proposal>()
                    + (proposals.len() + 1) * ALLOCATION_OVERHEAD_BYTES
            }
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        };
        size_of::<Self>() + batch
    }
}

pub(crate) fn encode_log_id(id: LogId) -> Vec<u8> {
    encode(&StoredLogId::from(id))
}

pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, String> {
    decode::<StoredLogId>(bytes).map(LogId::from)
}

pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    encode(&StoredVote::from(vote))
}

pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, String> {
    decode::<StoredVote>(bytes).map(Vote::from)
}

pub(crate) fn encode_snapshot_meta(meta: &SnapshotMeta) -> Vec<u8> {
    encode(&StoredSnapshotMeta {
        last: meta.last_log_id.map(StoredLogId::from),
        members_at: meta.last_membership.log_id().map(StoredLogId::from),
        members: meta.last_membership.membership().into(),
    })
}

pub(crate) fn decode_snapshot_meta(bytes: &[u8]) -> Result<SnapshotMeta, String> {
    let stored: StoredSnapshotMeta = decode(bytes)?;
    let members_at = stored.members_at.map(LogId::from);
    Ok(SnapshotMeta {
        last_log_id: stored.last.map(LogId::from),
        last_membership: StoredMembership::new(members_at, stored.members.try_into()?),
    })
}

impl From<&Vote> for StoredVote {
    fn from(vote: &Vote) -> Self {
        let Vote { leader_id: LeaderId { term, node_id: node }, committed } = *vote;
        Self { term, node, committed }
    }
}

impl From<StoredVote> for Vote {
    fn from(StoredVote { term, node, committed }: StoredVote) -> Self {
        Self { leader_id: LeaderId { term, node_id: node }, committed }
    }
}

impl StoredLogId {
    pub(crate) fn new(term: u64, node: u64, index: u64) -> Self {
        Self { term, node, index }
    }
}

impl From<LogId> for StoredLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
    }
}

impl From<StoredLogId> for LogId {
    fn from(stored: StoredLogId) -> Self {
        let leader_id = LeaderId { term: stored.term, node_id: stored.node };
        OpenraftLogId { leader_id, index: stored.index }
    }
}

impl From<&Membership> for StoredMembers {
    fn from(members: &Membership) -> Self {
        Self {
            configs: members.get_joint_config().clone(),
            nodes: members.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }
}

impl TryFrom<StoredMembers> for Membership {
    type Error = String;

    fn try_from(stored: StoredMembers) -> Result<Self, String> {
        // openraft uses an empty membership for an uninitialised node.
        if stored.configs.is_empty() && stored.nodes.is_empty() {
            return Ok(Self::default());
        }
        Self::new(stored.configs, stored.nodes).map_err(|error| error.to_string())
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    bincode::serde::encode_into_std_write(value, &mut bytes, bincode::config::standard())
        .expect("encoding a plain struct into a Vec cannot fail");
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let (value, rest) = decode_header(bytes)?;
    if rest.is_empty() { Ok(value) } else { Err(format!("{} trailing bytes", rest.len())) }
}

pub(crate) fn decode_header<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), String> {
    let Some((&FORMAT, bytes)) = bytes.split_first() else {
        return Err("unknown format".into());
    };
    let config = bincode::config::standard().with_limit::<DECODE_BYTES_MAX>();
    let (value, read) =
        bincode::serde::decode_from_slice(bytes, config).map_err(|error| error.to_string())?;
    Ok((value, &bytes[read..]))
}
