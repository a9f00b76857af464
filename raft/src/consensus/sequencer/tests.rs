//! Tests of merging and pacing, in paused time.

use futures::future::join_all;
use parking_lot::Mutex;
use serverv2_machine::limits::REPORT_BYTES_MAX;
use serverv2_machine::{
    Blob, Command, DedupFloor, Incarnation, NodeId, Proposal, Rendered, RequestId, StoreReport,
    Tick, encode_entry,
};
use tokio::time::sleep;

use super::*;

/// The entries that were written, each with its time.
type Written = Arc<Mutex<Vec<(Instant, Entry)>>>;

/// Starts a sequencer whose entries take `commit` to be applied.
fn start(commit: Duration) -> (Sequencer, Written) {
    let written = Written::default();
    let log = written.clone();
    let sequencer = Sequencer::with_writer(move |entry| {
        encode_entry(&entry).unwrap();
        log.lock().push((Instant::now(), entry));
        let index = log.lock().len() as u64;
        async move {
            sleep(commit).await;
            WriteOutcome::Committed(index)
        }
    });
    (sequencer, written)
}

fn batch(node: u64, command: &Command, count: usize) -> Entry {
    let (node, incarnation) = (NodeId(node), Incarnation(1));
    let proposal = Proposal {
        request: RequestId { node, incarnation, sequence: 1 },
        client_key: None,
        at: LogTime(0),
        wall: WallTime(0),
        seed: [0; 16],
        command: command.clone(),
    };
    let floor = DedupFloor { node, incarnation, lowest_open: 1 };
    Entry { floors: vec![floor], proposals: vec![proposal; count] }
}

fn tick(node: u64) -> Entry {
    batch(node, &Tick.into(), 1)
}

fn report(bytes: usize) -> Entry {
    let rendered = Rendered::Messages(Blob(vec![7; bytes].into()));
    let room = "room-________________".parse().unwrap();
    batch(1, &StoreReport { room, rendered }.into(), 1)
}

const MS: Duration = Duration::from_millis(1);

#[tokio::test(start_paused = true)]
async fn batches_that_do_not_overlap_are_never_delayed() {
    let (sequencer, written) = start(Duration::ZERO);
    let started = Instant::now();
    for index in 1..=20 {
        assert_eq!(sequencer.submit(tick(1)).await, WriteOutcome::Committed(index));
    }
    assert!(written.lock().iter().all(|(at, _)| *at == started));
}

#[tokio::test(start_paused = true)]
async fn batches_of_all_nodes_share_the_next_entry_in_order() {
    let (sequencer, written) = start(3 * MS);
    let later = async |node| {
        sleep(MS).await;
        sequencer.submit(tick(node)).await
    };
    let (_, second, third) = tokio::join!(biased; sequencer.submit(tick(1)), later(2), later(3));
    assert_eq!([second, third], [WriteOutcome::Committed(2); 2]);
    let entry = &written.lock()[1].1;
    let floors = Vec::from_iter(entry.floors.iter().map(|floor| floor.node.0));
    let proposals = Vec::from_iter(entry.proposals.iter().map(|it| it.request.node.0));
    assert_eq!((floors, proposals), (vec![2, 3], vec![2, 3]));
}

#[tokio::test(start_paused = true)]
async fn slow_commit_delays_the_next_entry_only_briefly() {
    let (sequencer, written) = start(200 * MS);
    tokio::join!(sequencer.submit(tick(1)), async {
        sleep(MS).await;
        sequencer.submit(tick(2)).await
    });
    let written = written.lock();
    assert_eq!(written[1].0 - written[0].0, WAIT_MAX);
}

#[tokio::test(start_paused = true)]
async fn merged_entries_respect_the_entry_limits() {
    let (sequencer, written) = start(MS);
    let half = || batch(2, &Tick.into(), ENTRY_PROPOSALS_MAX / 2);
    let batches = [report(REPORT_BYTES_MAX), report(10_000), half(), half(), tick(3)];
    join_all(batches.map(|batch| sequencer.submit(batch))).await;
    let sizes = Vec::from_iter(written.lock().iter().map(|(_, entry)| entry.proposals.len()));
    assert_eq!(sizes, [1, ENTRY_PROPOSALS_MAX / 2 + 1, ENTRY_PROPOSALS_MAX / 2 + 1]);
}

#[tokio::test(start_paused = true)]
async fn requested_interval_is_bounded_and_can_be_withdrawn() {
    let (sequencer, written) = start(Duration::ZERO);
    let started = Instant::now();
    sequencer.set_interval(Duration::MAX);
    tokio::join!(sequencer.submit(tick(1)), async {
        sleep(50 * MS).await;
        sequencer.submit(tick(2)).await
    });
    sequencer.set_interval(Duration::ZERO);
    sequencer.submit(tick(3)).await;
    let written = written.lock();
    let entries =
        Vec::from_iter(written.iter().map(|(at, it)| (*at - started, it.proposals.len())));
    assert_eq!(entries, [(INTERVAL_MAX, 2), (INTERVAL_MAX, 1)]);
}

#[tokio::test(start_paused = true)]
async fn batch_is_dropped_at_once_while_too_many_bytes_wait() {
    let (sequencer, written) = start(MS);
    sequencer.set_interval(INTERVAL_MAX);
    let submit = || sequencer.submit(report(REPORT_BYTES_MAX));
    // Each report fills an entry, but for a few KiB.
    let fitting = WAITING_BYTES_MAX / ENTRY_BYTES_MAX;
    let (outcomes, ()) = tokio::join!(join_all((0..fitting).map(|_| submit())), async {
        sleep(MS).await;
        assert_eq!((submit().await, written.lock().len()), (WriteOutcome::Unknown, 0));
    });
    assert!(outcomes.iter().all(|it| matches!(it, WriteOutcome::Committed(_))));
    assert_eq!(submit().await, WriteOutcome::Committed(fitting as u64 + 1));
}
