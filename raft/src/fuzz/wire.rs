//! Fuzz tests for what a peer can send: frames, requests and responses.
//!
//! Messages have no checksum of their own, so a corrupted one must either be rejected or decode as another valid
//! message.

use openraft::raft::{AppendEntriesRequest, SnapshotResponse, VoteRequest, VoteResponse};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;

use super::{batch, damaged, damages, log_entry, log_id, number, vote};
use crate::disk::snapshot_format::SnapshotHeader;
use crate::transport::append::AppendResponse;
use crate::transport::frame::{self, FRAME_BYTES_MAX, FrameKind, HANDSHAKE_BYTES_MAX};
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::types::members::{
    ChangeApplied, ChangeError, ChangeResponse, MemberView, MembersView, MembershipChange,
};

fn request() -> impl Strategy<Value = PeerRequest> {
    let maybe = || prop::option::of(log_id());
    prop_oneof![
        4 => (vote(), maybe(), maybe(), vec(log_entry(), 0..6)).prop_map(|(vote, prev, commit, entries)| {
            PeerRequest::Append(AppendEntriesRequest {
                vote,
                prev_log_id: prev,
                entries,
                leader_commit: commit,
            })
        }),
        1 => (any::<bool>(), vote(), maybe(), any::<bool>()).prop_map(|(pre_vote, vote, last, transfer)| {
            let request = VoteRequest::new(vote, last);
            PeerRequest::Vote { pre_vote, is_transfer: transfer, request }
        }),
        2 => batch().prop_map(PeerRequest::Forward),
        1 => Just(()).prop_map(|()| PeerRequest::ReadIndex),
        1 => number().prop_map(PeerRequest::AwaitApplied),
        1 => Just(()).prop_map(|()| PeerRequest::Members),
        1 => (change(), number())
            .prop_map(|(change, timeout_ms)| PeerRequest::Change { change, timeout_ms }),
        1 => vec(any::<u8>(), 0..200).prop_map(PeerRequest::Notice),
        1 => (vote(), vec(any::<u8>(), 0..200), header())
            .prop_map(|(vote, meta, header)| PeerRequest::Snapshot { vote, meta, header }),
    ]
}

fn change() -> impl Strategy<Value = MembershipChange> {
    prop_oneof![
        (number(), ".{0,40}").prop_map(|(node, address)| MembershipChange::Add { node, address }),
        number().prop_map(MembershipChange::Promote),
        number().prop_map(MembershipChange::Demote),
        number().prop_map(MembershipChange::Remove),
        prop::option::of(number()).prop_map(MembershipChange::TransferLead),
    ]
}

fn change_response() -> impl Strategy<Value = ChangeResponse> {
    prop_oneof![
        (any::<bool>(), ".{0,40}").prop_map(|(already, message)| ChangeResponse::Done(
            ChangeApplied { already, message }
        )),
        ("[A-Z_]{1,20}", ".{0,40}", any::<bool>()).prop_map(|(code, message, retryable)| {
            ChangeResponse::Failed(ChangeError { code, message, retryable })
        }),
        Just(ChangeResponse::NotLeader),
    ]
}

fn view() -> impl Strategy<Value = MembersView> {
    let member = (number(), ".{0,40}", any::<bool>(), prop::option::of(number()));
    let members = vec(member, 0..5);
    (number(), prop::option::of(number()), members).prop_map(|(number, leader, members)| {
        let member = |(node, address, is_voter, progress)| MemberView {
            node,
            address,
            dir_id: String::new(),
            is_voter,
            is_live: !is_voter,
            incarnation: node,
            level: 1,
            last_ack_ms: progress,
            has: progress,
        };
        MembersView {
            seen_by: number,
            leader,
            term: number,
            committed: number,
            level: 1,
            is_joint: false,
            members: members.into_iter().map(member).collect(),
            removed: vec![number],
        }
    })
}

fn header() -> impl Strategy<Value = SnapshotHeader> {
    (number(), number(), number(), number()).prop_map(
        |(generation, from, machine_bytes, changes)| SnapshotHeader {
            generation,
            from,
            machine_bytes,
            changes,
        },
    )
}

fn response() -> impl Strategy<Value = PeerResponse> {
    let maybe = || prop::option::of(log_id());
    prop_oneof![
        Just(()).prop_map(|()| PeerResponse::Append(AppendResponse::Success)),
        Just(()).prop_map(|()| PeerResponse::Append(AppendResponse::Conflict)),
        maybe().prop_map(|upto| PeerResponse::Append(AppendResponse::PartialSuccess(upto))),
        vote().prop_map(|vote| PeerResponse::Append(AppendResponse::HigherVote(vote))),
        (vote(), maybe(), any::<bool>()).prop_map(|(vote, last, granted)| {
            PeerResponse::Vote(VoteResponse::new(vote, last, granted))
        }),
        prop::option::of(number()).prop_map(PeerResponse::Forward),
        prop::option::of(number()).prop_map(PeerResponse::ReadIndex),
        any::<bool>().prop_map(PeerResponse::Applied),
        view().prop_map(PeerResponse::Members),
        change_response().prop_map(PeerResponse::Change),
        vote().prop_map(|vote| PeerResponse::Snapshot(SnapshotResponse::new(vote))),
        ".{0,200}".prop_map(PeerResponse::Failed),
    ]
}

fn kind() -> impl Strategy<Value = FrameKind> {
    prop::sample::select(vec![
        FrameKind::Hello,
        FrameKind::Removed,
        FrameKind::Request,
        FrameKind::Chunk,
        FrameKind::End,
    ])
}

/// Asserts that the bytes are either rejected or decode to a message that round-trips.
fn assert_rejected_or_round_trips(bytes: &[u8]) -> Result<(), TestCaseError> {
    if let Ok(request) = PeerRequest::decode(bytes) {
        let again = request.encode().map_err(TestCaseError::fail)?;
        let request = PeerRequest::decode(&again).map_err(TestCaseError::fail)?;
        prop_assert_eq!(request.encode(), Ok(again));
    }
    if let Ok(response) = PeerResponse::decode(bytes) {
        let again = response.encode();
        let response = PeerResponse::decode(&again).map_err(TestCaseError::fail)?;
        prop_assert_eq!(response.encode(), again);
    }
    Ok(())
}

/// Reads frames from these bytes, up to the first invalid one.
fn frames(bytes: &[u8], max: usize) -> Vec<(FrameKind, Vec<u8>)> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let mut rest = bytes;
        let mut found = Vec::new();
        while let Ok(frame) = frame::read(&mut rest, max).await {
            found.push(frame);
        }
        found
    })
}

fn encode_frames(frames: &[(FrameKind, Vec<u8>)]) -> Vec<u8> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let mut bytes = Vec::new();
        for (kind, body) in frames {
            frame::write(&mut bytes, *kind, body).await.unwrap();
        }
        bytes
    })
}

proptest! {
    #[test]
    fn messages_round_trip(request in request(), response in response()) {
        let bytes = request.encode().unwrap();
        prop_assert_eq!(PeerRequest::decode(&bytes).unwrap().encode().unwrap(), bytes);
        let bytes = response.encode();
        prop_assert_eq!(PeerResponse::decode(&bytes).unwrap().encode(), bytes);
    }

    #[test]
    fn corrupted_request_is_rejected_or_another_valid_message(
        request in request(),
        damages in damages(),
    ) {
        assert_rejected_or_round_trips(&damaged(request.encode().unwrap(), &damages))?;
    }

    #[test]
    fn corrupted_response_is_rejected_or_another_valid_message(
        response in response(),
        damages in damages(),
    ) {
        assert_rejected_or_round_trips(&damaged(response.encode(), &damages))?;
    }

    #[test]
    fn truncated_message_is_rejected(request in request(), at in any::<usize>()) {
        let bytes = request.encode().unwrap();
        prop_assert!(PeerRequest::decode(&bytes[..at % bytes.len()]).is_err());
    }

    #[test]
    fn random_bytes_are_rejected_or_a_valid_message(format in any::<bool>(), mut bytes in vec(any::<u8>(), 1..600)) {
        if format {
            bytes[0] = 1;
        }
        assert_rejected_or_round_trips(&bytes)?;
    }

    #[test]
    fn frames_round_trip(frames in vec((kind(), vec(any::<u8>(), 0..100)), 0..5)) {
        prop_assert_eq!(self::frames(&encode_frames(&frames), 100), frames);
    }

    #[test]
    fn corrupted_frames_are_rejected_or_within_the_input(
        frames in vec((kind(), vec(any::<u8>(), 0..100)), 1..5),
        damages in damages(),
        small in any::<bool>(),
    ) {
        let bytes = damaged(encode_frames(&frames), &damages);
        let max = if small { HANDSHAKE_BYTES_MAX } else { FRAME_BYTES_MAX };
        // Every frame read must have been in the input: a length prefix beyond the available data is not trusted.
        let read = self::frames(&bytes, max);
        prop_assert!(read.iter().map(|(_, body)| 5 + body.len()).sum::<usize>() <= bytes.len());
        prop_assert!(bytes.starts_with(&encode_frames(&read)));
    }
}
