//! Tests of how proposals are batched, and of the errors for those that are not sent.

use std::collections::HashSet;

use openraft::vote::leader_id_adv::LeaderId;
use serverv2_machine::limits::REPORT_BYTES_MAX;
use serverv2_machine::{
    Added, Blob, CloseSession, Incarnation, JoinQueue, NodeId, Rendered, SessionKey, StoreReport,
    Tick,
};

use super::*;
use crate::types::LogId;

fn pending(
    requests: &Arc<RequestTracker>,
    command: Command,
    deadline: Instant,
) -> (PendingProposal, ProposalHandle) {
    PendingProposal::new(requests.claim(requests.next()), command, None, deadline).unwrap()
}

fn requests() -> Arc<RequestTracker> {
    Arc::new(RequestTracker::new(NodeId(1), Incarnation(1)))
}

fn later() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

fn session() -> SessionKey {
    SessionKey { player: "AAAAAAAAAAAAAAAAAAAAA".parse().unwrap(), session: "s".parse().unwrap() }
}

fn join(team_bytes: usize) -> Command {
    Command::JoinQueue(JoinQueue {
        session: session(),
        socket: "k".parse().unwrap(),
        team: "x".repeat(team_bytes).into(),
        clocks: serverv2_machine::Clocks::live(1, 1, 1),
    })
}

#[tokio::test]
async fn batches_respect_entry_limits_and_lose_no_proposal() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(4096);
    let mut handles = Vec::new();
    for number in 0..3000 {
        let command = if number % 50 == 0 { join(16_000) } else { Tick.into() };
        let (pending, handle) = pending(&requests, command, later());
        sender.try_send(pending).ok().unwrap();
        handles.push(handle);
    }
    let mut seen = HashSet::new();
    drop(sender);
    let mut waiting = ProposalQueue::new(queue);
    while let Some(batch) = waiting.next().await {
        assert!(batch.len() <= ENTRY_PROPOSALS_MAX);
        let proposals = batch.iter().map(|pending| pending.proposal.clone());
        let entry = Entry { floors: vec![requests.floor()], proposals: proposals.collect() };
        serverv2_machine::encode_entry(&entry).unwrap();
        assert!(batch.iter().all(|pending| seen.insert(pending.proposal.request)));
    }
    assert_eq!(seen.len(), 3000);
}

#[tokio::test(start_paused = true)]
async fn session_burst_is_sent_with_next_command_or_after_delay() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(ENTRY_PROPOSALS_MAX);
    let mut waiting = ProposalQueue::new(queue);
    let send = |command| {
        let (pending, _) = pending(&requests, command, later());
        let request = pending.proposal.request;
        sender.try_send(pending).ok().unwrap();
        request
    };
    let close_session = || {
        send(
            CloseSession {
                session: session(),
                socket: "k".parse().unwrap(),
                grace_ms: 0,
                was_isolated: Added::default(),
                lag_ms: Added::default(),
            }
            .into(),
        )
    };
    let poll_batch = |waiting: &mut ProposalQueue| {
        let batch = tokio::task::unconstrained(waiting.next()).now_or_never().flatten();
        Vec::from_iter(batch.iter().flatten().map(|it| it.proposal.request))
    };
    for _ in 0..throttle::BURST_MAX {
        assert_eq!(
            vec![close_session()],
            poll_batch(&mut waiting),
            "the first few are sent immediately"
        );
    }
    let mut sent = vec![close_session(), close_session()];
    assert_eq!(poll_batch(&mut waiting), []);
    sent.push(send(Tick.into()));
    assert_eq!(poll_batch(&mut waiting), sent, "another command flushes the batch, in order");

    let full = Vec::from_iter((0..ENTRY_PROPOSALS_MAX).map(|_| close_session()));
    assert_eq!(poll_batch(&mut waiting), full);

    let (_, started) = (close_session(), Instant::now());
    assert_eq!((waiting.next().await.unwrap().len(), started.elapsed()), (1, throttle::PERIOD));
    tokio::time::sleep(throttle::PERIOD).await;
    assert_eq!(vec![close_session()], poll_batch(&mut waiting), "the burst is over");
}

fn report(bytes: usize) -> Command {
    let rendered = Rendered::Messages(Blob(vec![7; bytes].into()));
    StoreReport { room: "room-________________".parse().unwrap(), rendered }.into()
}

#[tokio::test]
async fn large_report_gets_its_own_entry() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(16);
    let mut handles = Vec::new();
    let large = report(REPORT_BYTES_MAX);
    for command in [Tick.into(), Tick.into(), large, report(1), Tick.into(), Tick.into()] {
        let (pending, handle) = pending(&requests, command, later());
        sender.try_send(pending).ok().unwrap();
        handles.push(handle);
    }
    let mut sizes = Vec::new();
    drop(sender);
    let mut waiting = ProposalQueue::new(queue);
    while let Some(batch) = waiting.next().await {
        let proposals = batch.iter().map(|pending| pending.proposal.clone());
        let entry = Entry { floors: vec![requests.floor()], proposals: proposals.collect() };
        serverv2_machine::encode_entry(&entry).unwrap();
        sizes.push(batch.len());
    }
    assert_eq!(sizes, [2, 1, 3]);
    let hold = requests.claim(requests.next());
    let rejected = PendingProposal::new(hold, report(ENTRY_BYTES_MAX), None, later()).err();
    assert_eq!(rejected, Some(ProposeError::TooLarge));
}

#[tokio::test]
async fn oversized_proposal_is_rejected() {
    let requests = requests();
    let hold = requests.claim(requests.next());
    let rejected = PendingProposal::new(hold, join(PROPOSAL_BYTES_MAX), None, later()).err();
    assert_eq!(rejected, Some(ProposeError::TooLarge));
    assert_eq!(requests.open_count(), 0);
}

#[tokio::test]
async fn only_unsent_proposal_fails_with_busy() {
    let requests = requests();
    let late = Instant::now();
    let (waited, waited_handle) = pending(&requests, Tick.into(), late);
    let (sent, sent_handle) = pending(&requests, Tick.into(), late);
    let (wanted, wanted_handle) = pending(&requests, Tick.into(), later());
    assert!(sent.phase.mark_sent());
    let kept = retain_live(vec![waited, sent, wanted]);
    assert_eq!(kept.len(), 1);
    assert_eq!(waited_handle.rejected.await, Ok(ProposeError::Busy));
    assert_eq!(sent_handle.rejected.await, Ok(ProposeError::Unknown));
    assert!(!wanted_handle.phase.cancel(), "the proposal may have been sent");
    kept[0].phase.mark_unsent();
    assert!(wanted_handle.phase.cancel());
    assert!(retain_live(kept).is_empty(), "a cancelled proposal is not sent");
}

#[tokio::test]
async fn committed_proposal_stays_open_until_its_caller_is_answered() {
    let (pending, mut handle) = pending(&requests(), Tick.into(), later());
    let shared_state = SharedState::default();
    let applied = Some(LogId { leader_id: LeaderId { term: 1, node_id: 1 }, index: 7 });
    // The applier has changed the state, and has yet to answer. A dropped proposal would fail as unknown.
    shared_state.write().applied = applied;
    hold_until_applied(&shared_state, vec![pending], 7);
    tokio::task::yield_now().await;
    assert_eq!(handle.rejected.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    shared_state.publish_applied(applied);
    assert!(handle.rejected.await.is_err(), "the proposal is dropped");
}

#[tokio::test]
async fn only_large_proposals_are_busy_while_their_memory_is_used_up() {
    static SHARE: Share = Share::new(1);
    let _others = SHARE.charge(SHARE.bytes() - 20_000);
    let requests = requests();
    let charged = |command| pending(&requests, command, later()).0.charged(&SHARE);
    let first = charged(join(16_000)).unwrap();
    assert_eq!(charged(join(16_000)).err(), Some(ProposeError::Busy));
    let rest = SHARE.charge(20_000);
    assert!(charged(join(100)).is_ok());
    drop((first, rest));
    assert!(charged(join(16_000)).is_ok());
}

#[test]
fn rejected_retry_does_not_prove_that_an_earlier_attempt_has_failed() {
    for is_in_doubt in [false, true] {
        let phase = ProposalPhase::default();
        assert!(phase.mark_sent());
        if is_in_doubt {
            phase.mark_in_doubt();
            assert!(phase.mark_sent());
        }
        phase.mark_unsent();
        assert_eq!(phase.cancel(), !is_in_doubt);
    }
}
