//! Tests of how proposals are batched, and of the errors for those that are not sent.

use std::collections::HashSet;

use futures::FutureExt as _;
use serverv2_machine::limits::REPORT_BYTES_MAX;
use serverv2_machine::{
    Blob, CloseSession, Incarnation, JoinQueue, NodeId, Rendered, SessionKey, StoreReport, Tick,
};

use super::*;

fn pending(requests: &Arc<Requests>, command: Command, deadline: Instant) -> (Pending, Ticket) {
    Pending::new(requests.claim(requests.next()), command, None, deadline).unwrap()
}

fn requests() -> Arc<Requests> {
    Arc::new(Requests::new(NodeId(1), Incarnation(1)))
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
        clocks: serverv2_machine::Clocks { turn_s: 1, total_s: 1, animation_max_ms: 1 },
    })
}

#[tokio::test]
async fn an_entry_takes_what_waits_within_its_bounds_and_loses_nothing() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(4096);
    let mut tickets = Vec::new();
    for number in 0..3000 {
        let command = if number % 50 == 0 { join(16_000) } else { Tick.into() };
        let (pending, ticket) = pending(&requests, command, later());
        sender.try_send(pending).ok().unwrap();
        tickets.push(ticket);
    }
    let mut seen = HashSet::new();
    drop(sender);
    let mut waiting = Waiting::new(queue);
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
async fn a_storm_of_sessions_goes_with_the_next_command_or_after_a_moment() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(ENTRY_PROPOSALS_MAX);
    let mut waiting = Waiting::new(queue);
    let send = |command| {
        let (pending, _) = pending(&requests, command, later());
        let request = pending.proposal.request;
        sender.try_send(pending).ok().unwrap();
        request
    };
    let goodbye = || {
        send(CloseSession { session: session(), socket: "k".parse().unwrap(), grace_ms: 0 }.into())
    };
    let at_once = |waiting: &mut Waiting| {
        let batch = tokio::task::unconstrained(waiting.next()).now_or_never().flatten();
        Vec::from_iter(batch.iter().flatten().map(|it| it.proposal.request))
    };
    for _ in 0..convoy::ALONE_MAX {
        assert_eq!(vec![goodbye()], at_once(&mut waiting), "the first few are sent immediately");
    }
    let mut sent = vec![goodbye(), goodbye()];
    assert_eq!(at_once(&mut waiting), []);
    sent.push(send(Tick.into()));
    assert_eq!(at_once(&mut waiting), sent, "another command flushes the batch, in order");

    let full = Vec::from_iter((0..ENTRY_PROPOSALS_MAX).map(|_| goodbye()));
    assert_eq!(at_once(&mut waiting), full);

    let (_, began) = (goodbye(), Instant::now());
    assert_eq!((waiting.next().await.unwrap().len(), began.elapsed()), (1, convoy::PERIOD));
    tokio::time::sleep(convoy::PERIOD).await;
    assert_eq!(vec![goodbye()], at_once(&mut waiting), "the burst is over");
}

fn report(bytes: usize) -> Command {
    let rendered = Rendered::Messages(Blob(vec![7; bytes].into()));
    StoreReport { room: "room-________________".parse().unwrap(), rendered }.into()
}

#[tokio::test]
async fn a_report_may_be_large_and_shares_its_entry_with_nobody_then() {
    let requests = requests();
    let (sender, queue) = mpsc::channel(16);
    let mut tickets = Vec::new();
    let large = report(REPORT_BYTES_MAX);
    for command in [Tick.into(), Tick.into(), large, report(1), Tick.into(), Tick.into()] {
        let (pending, ticket) = pending(&requests, command, later());
        sender.try_send(pending).ok().unwrap();
        tickets.push(ticket);
    }
    let mut sizes = Vec::new();
    drop(sender);
    let mut waiting = Waiting::new(queue);
    while let Some(batch) = waiting.next().await {
        let proposals = batch.iter().map(|pending| pending.proposal.clone());
        let entry = Entry { floors: vec![requests.floor()], proposals: proposals.collect() };
        serverv2_machine::encode_entry(&entry).unwrap();
        sizes.push(batch.len());
    }
    assert_eq!(sizes, [2, 1, 3]);
    let hold = requests.claim(requests.next());
    let refused = Pending::new(hold, report(ENTRY_BYTES_MAX), None, later()).err();
    assert_eq!(refused, Some(ProposeError::TooLarge));
}

#[tokio::test]
async fn a_proposal_that_is_too_large_is_refused() {
    let requests = requests();
    let hold = requests.claim(requests.next());
    let refused = Pending::new(hold, join(PROPOSAL_BYTES_MAX), None, later()).err();
    assert_eq!(refused, Some(ProposeError::TooLarge));
    assert_eq!(requests.open(), 0);
}

#[tokio::test]
async fn only_a_proposal_that_never_left_is_called_busy() {
    let requests = requests();
    let late = Instant::now();
    let (waited, ticket_of_waited) = pending(&requests, Tick.into(), late);
    let (left, ticket_of_left) = pending(&requests, Tick.into(), late);
    let (wanted, ticket_of_wanted) = pending(&requests, Tick.into(), later());
    assert!(left.phase.leave());
    let kept = still_wanted(vec![waited, left, wanted]);
    assert_eq!(kept.len(), 1);
    assert_eq!(ticket_of_waited.refused.await, Ok(ProposeError::Busy));
    assert_eq!(ticket_of_left.refused.await, Ok(ProposeError::Unknown));
    assert!(!ticket_of_wanted.phase.cancel(), "the proposal may have been sent");
    kept[0].phase.come_back();
    assert!(ticket_of_wanted.phase.cancel());
    assert!(still_wanted(kept).is_empty(), "a cancelled proposal is not sent");
}
