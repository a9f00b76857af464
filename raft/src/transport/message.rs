//! Peer requests and responses, and their wire encoding.
//!
//! openraft's types change between its versions, so they are neither sent nor stored. A message is a small header in
//! our own format, followed by any entries in the Raft log's storage format.

use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use serverv2_machine::{Entry, decode_entry, encode_entry};
use serverv2_storage::Record;

use super::append::AppendResponse;
use super::frame::FRAME_BYTES_MAX;
use crate::disk::snapshot_format::SnapshotHeader;
use crate::types::codec::{self, LogRecord, StoredLogId, StoredVote};
use crate::types::members::{ChangeResponse, MembersView, MembershipChange};
use crate::types::versions::{self, SupportedVersions};
use crate::types::{LogId, TypeConfig, Vote};

/// A message from one node to another, which may pass through a third.
#[derive(Clone, Debug)]
pub(crate) struct RelayMessage {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) body: Arc<[u8]>,
}

/// A request to a peer.
#[cfg_attr(test, derive(Debug))]
pub(crate) enum PeerRequest {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote {
        pre_vote: bool,
        /// Whether the leader has asked the candidate to take over.
        is_transfer: bool,
        request: VoteRequest<TypeConfig>,
    },
    /// Proposals that a follower forwards to the leader, not yet stamped.
    Forward(Entry),
    /// Requests the index that must be applied before a linearizable read.
    ReadIndex,
    /// Starts a snapshot transfer. The chunks follow (`disk/transfer.rs`).
    Snapshot {
        vote: Vote,
        meta: Vec<u8>,
        header: SnapshotHeader,
    },
    /// Checks whether the peer has applied this index. The peer may wait briefly for it.
    AwaitApplied(u64),
    /// Leadership transfer. The named node takes over, and the others stop following the old leader.
    Transfer(TransferLeaderRequest<TypeConfig>),
    /// Requests the leader's view of the membership.
    Members,
    /// Requests a membership change, with a timeout in milliseconds.
    Change {
        change: MembershipChange,
        timeout_ms: u64,
    },
    /// The client's supported versions. This is the first message on a connection (`types/versions.rs`).
    Introduce(SupportedVersions),
    /// A message that bypasses the Raft log (`notices.rs`).
    Notice(Vec<u8>),
    /// A message for the peer, or one that it is to pass on (`relay.rs`).
    Relay(RelayMessage),
}

/// A response from a peer.
#[cfg_attr(test, derive(Debug))]
pub(crate) enum PeerResponse {
    Append(AppendResponse),
    Vote(VoteResponse<TypeConfig>),
    /// The index at which the forwarded proposals were committed. `None` if they were not accepted: retry with the
    /// current leader.
    Forward(Option<u64>),
    ReadIndex(Option<u64>),
    Snapshot(SnapshotResponse<TypeConfig>),
    Applied(bool),
    /// Whether the peer accepted the leadership transfer.
    Transferred(bool),
    Members(MembersView),
    Change(ChangeResponse),
    /// The peer's supported versions.
    Introduced(SupportedVersions),
    /// The two nodes are incompatible, and the connection is closed.
    Refused(String),
    /// The peer's reply to a notice. `None` if it has no handler.
    NoticeReply(Option<Vec<u8>>),
    /// The peer has received a relayed message.
    Relayed,
    /// The peer could not handle the request: consensus has stopped there, or the request was invalid.
    Failed(String),
}

#[derive(Serialize, Deserialize)]
enum RequestHeader {
    Append {
        vote: StoredVote,
        prev: Option<StoredLogId>,
        commit: Option<StoredLogId>,
        lengths: Vec<u32>,
    },
    Vote {
        trial: bool,
        vote: StoredVote,
        last: Option<StoredLogId>,
        transfer: bool,
    },
    Forward,
    ReadIndex,
    Snapshot {
        vote: StoredVote,
        meta: Vec<u8>,
        header: SnapshotHeader,
    },
    AwaitApplied(u64),
    Transfer {
        vote: StoredVote,
        to: u64,
        last: Option<StoredLogId>,
    },
    Members,
    Change {
        change: MembershipChange,
        timeout_ms: u64,
    },
    Introduce(SupportedVersions),
    Notice(Vec<u8>),
    Relay {
        from: u64,
        to: u64,
    },
}

#[derive(Serialize, Deserialize)]
enum ResponseHeader {
    Appended,
    AppendedUpTo(Option<StoredLogId>),
    Conflict,
    HigherVote(StoredVote),
    Vote { vote: StoredVote, granted: bool, last: Option<StoredLogId> },
    Forward(Option<u64>),
    ReadIndex(Option<u64>),
    Snapshot { vote: StoredVote },
    Failed(String),
    Applied(bool),
    Transferred(bool),
    Members(MembersView),
    Change(ChangeResponse),
    Introduced(SupportedVersions),
    Refused(String),
    Noticed(Option<Vec<u8>>),
    Relayed,
}

impl PeerRequest {
    pub(crate) fn encode(&self) -> Result<Vec<u8>, String> {
        let mut rest = Vec::new();
        let header = match self {
            Self::Append(request) => {
                let mut lengths = Vec::with_capacity(request.entries.len());
                for entry in &request.entries {
                    let bytes = LogRecord(entry.clone()).encode()?;
                    lengths.push(u32::try_from(bytes.len()).map_err(|error| error.to_string())?);
                    rest.extend_from_slice(&bytes);
                }
                RequestHeader::Append {
                    vote: (&request.vote).into(),
                    prev: request.prev_log_id.map(StoredLogId::from),
                    commit: request.leader_commit.map(StoredLogId::from),
                    lengths,
                }
            }
            Self::Vote { pre_vote, is_transfer, request } => RequestHeader::Vote {
                trial: *pre_vote,
                vote: (&request.vote).into(),
                last: request.last_log_id.map(StoredLogId::from),
                transfer: *is_transfer,
            },
            Self::Forward(entry) => {
                rest = encode_entry(entry).map_err(|error| error.to_string())?;
                RequestHeader::Forward
            }
            Self::ReadIndex => RequestHeader::ReadIndex,
            Self::AwaitApplied(index) => RequestHeader::AwaitApplied(*index),
            Self::Introduce(versions) => RequestHeader::Introduce(versions.clone()),
            Self::Transfer(request) => RequestHeader::Transfer {
                vote: request.from_leader().into(),
                to: *request.to_node_id(),
                last: request.last_log_id().copied().map(StoredLogId::from),
            },
            Self::Notice(notice) => RequestHeader::Notice(notice.clone()),
            Self::Relay(RelayMessage { from, to, body }) => {
                rest = body.to_vec();
                RequestHeader::Relay { from: *from, to: *to }
            }
            Self::Snapshot { vote, meta, header } => RequestHeader::Snapshot {
                vote: vote.into(),
                meta: meta.clone(),
                header: header.clone(),
            },
            Self::Members => RequestHeader::Members,
            Self::Change { change, timeout_ms } => {
                RequestHeader::Change { change: change.clone(), timeout_ms: *timeout_ms }
            }
        };
        let mut bytes = codec::encode(&header);
        bytes.extend_from_slice(&rest);
        if bytes.len() > FRAME_BYTES_MAX {
            return Err(format!("a message of {} bytes is too large", bytes.len()));
        }
        Ok(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (header, mut rest) = codec::decode_header::<RequestHeader>(bytes)?;
        let request = match header {
            RequestHeader::Append { vote, prev, commit, lengths } => {
                let mut entries = Vec::with_capacity(lengths.len());
                for length in lengths {
                    let split = rest.split_at_checked(length as usize);
                    let (entry, remaining) = split.ok_or("truncated entry")?;
                    entries.push(LogRecord::decode(entry)?.0);
                    rest = remaining;
                }
                Self::Append(AppendEntriesRequest {
                    vote: vote.into(),
                    prev_log_id: prev.map(LogId::from),
                    entries,
                    leader_commit: commit.map(LogId::from),
                })
            }
            RequestHeader::Vote { trial: pre_vote, vote, last, transfer } => {
                let request = VoteRequest::new(vote.into(), last.map(LogId::from));
                Self::Vote { pre_vote, is_transfer: transfer, request }
            }
            RequestHeader::Forward => {
                let entry = decode_entry(rest).map_err(|error| error.to_string())?;
                versions::check_supported(&entry)?;
                rest = &[];
                Self::Forward(entry)
            }
            RequestHeader::ReadIndex => Self::ReadIndex,
            RequestHeader::AwaitApplied(index) => Self::AwaitApplied(index),
            RequestHeader::Introduce(versions) => Self::Introduce(versions),
            RequestHeader::Transfer { vote, to, last } => {
                Self::Transfer(TransferLeaderRequest::new(vote.into(), to, last.map(LogId::from)))
            }
            RequestHeader::Notice(notice) => Self::Notice(notice),
            RequestHeader::Relay { from, to } => {
                Self::Relay(RelayMessage { from, to, body: std::mem::take(&mut rest).into() })
            }
            RequestHeader::Snapshot { vote, meta, header } => {
                Self::Snapshot { vote: vote.into(), meta, header }
            }
            RequestHeader::Members => Self::Members,
            RequestHeader::Change { change, timeout_ms } => Self::Change { change, timeout_ms },
        };
        if rest.is_empty() {
            Ok(request)
        } else {
            Err("trailing bytes after the message".to_owned())
        }
    }
}

impl PeerResponse {
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(&match self {
            Self::Append(AppendResponse::Success) => ResponseHeader::Appended,
            Self::Append(AppendResponse::PartialSuccess(upto)) => {
                ResponseHeader::AppendedUpTo(upto.map(StoredLogId::from))
            }
            Self::Append(AppendResponse::Conflict) => ResponseHeader::Conflict,
            Self::Append(AppendResponse::HigherVote(vote)) => {
                ResponseHeader::HigherVote(vote.into())
            }
            Self::Vote(response) => ResponseHeader::Vote {
                vote: (&response.vote).into(),
                granted: response.vote_granted,
                last: response.last_log_id.map(StoredLogId::from),
            },
            Self::Forward(index) => ResponseHeader::Forward(*index),
            Self::ReadIndex(index) => ResponseHeader::ReadIndex(*index),
            Self::Snapshot(response) => ResponseHeader::Snapshot { vote: (&response.vote).into() },
            Self::Applied(applied) => ResponseHeader::Applied(*applied),
            Self::Transferred(done) => ResponseHeader::Transferred(*done),
            Self::Members(view) => ResponseHeader::Members(view.clone()),
            Self::Change(result) => ResponseHeader::Change(result.clone()),
            Self::Introduced(versions) => ResponseHeader::Introduced(versions.clone()),
            Self::Refused(why) => ResponseHeader::Refused(why.clone()),
            Self::NoticeReply(answer) => ResponseHeader::Noticed(answer.clone()),
            Self::Relayed => ResponseHeader::Relayed,
            Self::Failed(why) => ResponseHeader::Failed(why.clone()),
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        Ok(match codec::decode::<ResponseHeader>(bytes)? {
            ResponseHeader::Appended => Self::Append(AppendResponse::Success),
            ResponseHeader::AppendedUpTo(upto) => {
                Self::Append(AppendResponse::PartialSuccess(upto.map(LogId::from)))
            }
            ResponseHeader::Conflict => Self::Append(AppendResponse::Conflict),
            ResponseHeader::HigherVote(vote) => {
                Self::Append(AppendResponse::HigherVote(vote.into()))
            }
            ResponseHeader::Vote { vote, granted, last } => {
                Self::Vote(VoteResponse::new(Vote::from(vote), last.map(LogId::from), granted))
            }
            ResponseHeader::Forward(index) => Self::Forward(index),
            ResponseHeader::ReadIndex(index) => Self::ReadIndex(index),
            ResponseHeader::Snapshot { vote } => Self::Snapshot(SnapshotResponse::new(vote.into())),
            ResponseHeader::Applied(applied) => Self::Applied(applied),
            ResponseHeader::Transferred(done) => Self::Transferred(done),
            ResponseHeader::Members(view) => Self::Members(view),
            ResponseHeader::Change(result) => Self::Change(result),
            ResponseHeader::Introduced(versions) => Self::Introduced(versions),
            ResponseHeader::Refused(why) => Self::Refused(why),
            ResponseHeader::Noticed(answer) => Self::NoticeReply(answer),
            ResponseHeader::Relayed => Self::Relayed,
            ResponseHeader::Failed(why) => Self::Failed(why),
        })
    }
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{DedupFloor, Incarnation, NodeId};

    use super::*;

    #[test]
    fn forwarded_batch_round_trips() {
        let floor = DedupFloor { node: NodeId(2), incarnation: Incarnation(3), lowest_open: 9 };
        let entry = Entry { floors: vec![floor], proposals: Vec::new() };
        let bytes = PeerRequest::Forward(entry.clone()).encode().unwrap();
        let Ok(PeerRequest::Forward(again)) = PeerRequest::decode(&bytes) else {
            panic!("unexpected message")
        };
        assert_eq!(again, entry);
    }

    #[test]
    fn truncated_and_invalid_bytes_are_errors() {
        let bytes = PeerRequest::ReadIndex.encode().unwrap();
        for bytes in [&bytes[..bytes.len() - 1], &[][..], &[1, 200, 3][..], &[9; 40][..]] {
            assert!(PeerRequest::decode(bytes).is_err());
            assert!(PeerResponse::decode(bytes).is_err());
        }
        assert!(PeerRequest::decode(&[&bytes[..], &[0]].concat()).is_err(), "trailing bytes");
    }
}
