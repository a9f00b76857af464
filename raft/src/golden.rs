//! Golden tests for the released encodings of everything that this crate stores and sends. They must remain decodable
//! forever.
//!
//! `testdata/bytes-1.txt` has one line per encoding. A line never changes once its version is released, and new lines
//! are appended. `UPDATE_GOLDENFILES=1` writes those of an unreleased version. The contents of a batch of proposals are
//! covered by the state machine's own golden files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::vote::leader_id_adv::LeaderId;
use serverv2_machine::{
    DedupFloor, Entry, Incarnation, LogTime, NodeId, Proposal, RequestId, Tick, WallTime,
};
use serverv2_storage::Record as _;

use crate::disk::snapshot_format::SnapshotHeader;
use crate::transport::append::AppendResponse;
use crate::transport::handshake;
use crate::transport::message::{PeerRequest, PeerResponse, RelayMessage};
use crate::types::codec::{self, LogRecord};
use crate::types::members::{ChangeResponse, MembershipChange};
use crate::types::versions::SupportedVersions;
use crate::types::{
    Batch, LogEntry, LogId, Member, Membership, SnapshotMeta, StoredMembership, Vote,
};

fn id(index: u64) -> LogId {
    LogId { leader_id: LeaderId { term: 300, node_id: 2 }, index }
}

fn vote() -> Vote {
    Vote { leader_id: LeaderId { term: 300, node_id: 2 }, committed: true }
}

fn members() -> Membership {
    let member = |number: u8| Member {
        address: format!("10.0.0.{number}:18102"),
        dir: [number; 16],
        cluster: [9; 16],
    };
    let nodes = (1..=3).map(|number| (u64::from(number), member(number)));
    let voters = vec![BTreeSet::from([1, 2])];
    Membership::new(voters, nodes.collect::<BTreeMap<_, _>>()).unwrap()
}

fn batch() -> Entry {
    let proposal = Proposal {
        request: RequestId { node: NodeId(1), incarnation: Incarnation(1 << 20), sequence: 7 },
        client_key: None,
        at: LogTime(70_000),
        wall: WallTime(1_750_406_400_000),
        seed: [11; 16],
        command: Tick.into(),
    };
    let floor = DedupFloor { node: NodeId(1), incarnation: Incarnation(1 << 20), lowest_open: 6 };
    Entry { floors: vec![floor], proposals: vec![proposal] }
}

fn entries() -> Vec<LogEntry> {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Batch(Arc::new(batch()))),
        EntryPayload::Membership(members()),
    ];
    (70_000..).zip(payloads).map(|(index, payload)| LogEntry::new(id(index), payload)).collect()
}

fn header() -> SnapshotHeader {
    SnapshotHeader { generation: 2, from: 69_000, machine_bytes: 1_000_000, changes: 3 }
}

fn requests() -> Vec<(&'static str, PeerRequest)> {
    let vote_request = VoteRequest::new(vote(), Some(id(70_000)));
    vec![
        (
            "request-append",
            PeerRequest::Append(AppendEntriesRequest {
                vote: vote(),
                prev_log_id: Some(id(69_999)),
                entries: entries(),
                leader_commit: Some(id(69_998)),
            }),
        ),
        (
            "request-vote",
            PeerRequest::Vote { pre_vote: true, is_transfer: true, request: vote_request },
        ),
        ("request-forward", PeerRequest::Forward(batch())),
        ("request-read-index", PeerRequest::ReadIndex),
        (
            "request-snapshot",
            PeerRequest::Snapshot { vote: vote(), meta: vec![1, 2], header: header() },
        ),
        ("request-await-applied", PeerRequest::AwaitApplied(70_000)),
        (
            "request-transfer",
            PeerRequest::Transfer(TransferLeaderRequest::new(vote(), 3, Some(id(70_000)))),
        ),
        ("request-introduce", PeerRequest::Introduce(versions())),
        ("request-members", PeerRequest::Members),
        (
            "request-change",
            PeerRequest::Change { change: MembershipChange::Promote(4), timeout_ms: 70_000 },
        ),
        ("request-notice", PeerRequest::Notice(vec![1, 2])),
        ("request-relay", PeerRequest::Relay(RelayMessage { from: 2, to: 3, body: [1, 2].into() })),
    ]
}

fn versions() -> SupportedVersions {
    SupportedVersions { protocol_min: 1, protocol_max: 2, level: 2, build: "0.1.0".to_owned() }
}

fn responses() -> Vec<(&'static str, PeerResponse)> {
    vec![
        ("response-appended", PeerResponse::Append(AppendResponse::Success)),
        (
            "response-appended-up-to",
            PeerResponse::Append(AppendResponse::PartialSuccess(Some(id(70_000)))),
        ),
        ("response-conflict", PeerResponse::Append(AppendResponse::Conflict)),
        ("response-higher-vote", PeerResponse::Append(AppendResponse::HigherVote(vote()))),
        ("response-vote", PeerResponse::Vote(VoteResponse::new(vote(), Some(id(70_000)), true))),
        ("response-forward", PeerResponse::Forward(Some(70_000))),
        ("response-read-index", PeerResponse::ReadIndex(None)),
        ("response-snapshot", PeerResponse::Snapshot(SnapshotResponse::new(vote()))),
        ("response-failed", PeerResponse::Failed("why".to_owned())),
        ("response-applied", PeerResponse::Applied(true)),
        ("response-transferred", PeerResponse::Transferred(false)),
        ("response-introduced", PeerResponse::Introduced(versions())),
        ("response-refused", PeerResponse::Refused("why".to_owned())),
        ("response-change", PeerResponse::Change(ChangeResponse::NotLeader)),
        ("response-noticed", PeerResponse::NoticeReply(Some(vec![1, 2]))),
        ("response-relayed", PeerResponse::Relayed),
    ]
}

/// Returns the name and encoding of each value.
fn all() -> Vec<(String, Vec<u8>)> {
    let mut all: Vec<(String, Vec<u8>)> = Vec::new();
    for (name, entry) in ["blank", "batch", "membership"].into_iter().zip(entries()) {
        all.push((format!("log-{name}"), LogRecord(entry).encode().unwrap()));
    }
    all.push(("vote".to_owned(), codec::encode_vote(&vote())));
    all.push(("position".to_owned(), codec::encode_log_id(id(70_000))));
    all.push(("snapshot-meta".to_owned(), codec::encode_snapshot_meta(&meta())));
    all.push(("checkpoint-head".to_owned(), header().encode()));
    // "card" is the golden file's name for the `Hello` of the handshake.
    all.push(("card".to_owned(), handshake::golden_hello()));
    all.extend(requests().into_iter().map(|(name, it)| (name.to_owned(), it.encode().unwrap())));
    all.extend(responses().into_iter().map(|(name, it)| (name.to_owned(), it.encode())));
    all
}

fn meta() -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(id(70_000)),
        last_membership: StoredMembership::new(Some(id(1)), members()),
    }
}

fn print(all: &[(String, Vec<u8>)]) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    all.iter().map(|(name, bytes)| format!("{name} {}\n", hex(bytes))).collect()
}

#[test]
fn stored_and_sent_encodings_are_stable_and_round_trip() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("testdata/bytes-1.txt");
    let printed = print(&all());
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &printed).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap();
    assert_eq!(stored, printed);
    for line in stored.lines() {
        let (name, hex) = line.split_once(' ').unwrap();
        let bytes: Vec<u8> = (0..hex.len() / 2)
            .map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap())
            .collect();
        let again = match name.split_once('-').map_or(name, |(kind, _)| kind) {
            "log" => LogRecord::decode(&bytes).unwrap().encode().unwrap(),
            "vote" => codec::encode_vote(&codec::decode_vote(&bytes).unwrap()),
            "position" => codec::encode_log_id(codec::decode_log_id(&bytes).unwrap()),
            "snapshot" => {
                let meta = codec::decode_snapshot_meta(&bytes).unwrap();
                assert_eq!(meta, self::meta());
                codec::encode_snapshot_meta(&meta)
            }
            // Skip the magic and the length.
            "checkpoint" => codec::decode::<SnapshotHeader>(&bytes[12..]).unwrap().encode(),
            "card" => handshake::reencode_hello(&bytes),
            "request" => PeerRequest::decode(&bytes).unwrap().encode().unwrap(),
            "response" => PeerResponse::decode(&bytes).unwrap().encode(),
            other => panic!("{other}?"),
        };
        assert_eq!(again, bytes, "{name}");
    }
}
