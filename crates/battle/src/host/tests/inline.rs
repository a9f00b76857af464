//! Tests of which work a sender does itself, and which it leaves to the worker's thread.

use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, ThreadId};
use std::time::Instant;

use serverv2_machine::Input;

use super::{
    DEADLINE, HostFixture, Socket, assert_complete_sequence, battle, numbered,
    receive_until_marker, room,
};
use crate::host::thread::INLINE_STEPS_MAX;

/// Sends a query. The receiver gets the thread that runs it.
fn send_query(fixture: &HostFixture) -> Receiver<ThreadId> {
    let (sender, receiver) = channel();
    fixture.host.with_replica(room('r'), move |_| sender.send(thread::current().id()).unwrap());
    receiver
}

/// Sends a batch with a query at its end.
fn send_batch(fixture: &HostFixture, send: impl FnOnce()) -> Receiver<ThreadId> {
    let mut batch = None;
    fixture.host.batched(|| {
        send();
        batch = Some(send_query(fixture));
    });
    batch.unwrap()
}

fn ran_here(batch: &Receiver<ThreadId>) -> bool {
    batch.recv_timeout(DEADLINE).unwrap() == thread::current().id()
}

/// Repeats a batch until this thread runs it, which it does whenever the worker's thread is asleep.
fn repeat_until_inline(fixture: &HostFixture, send: impl Fn()) {
    let started = Instant::now();
    while !ran_here(&send_batch(fixture, &send)) {
        assert!(started.elapsed() < DEADLINE, "the work always went to the worker's thread");
        thread::yield_now();
    }
}

#[tokio::test]
async fn sender_plays_turns_of_an_idle_worker() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    assert!(!ran_here(&send_batch(&fixture, || fixture.open(&[], [Some(&a), None]))));
    repeat_until_inline(&fixture, || ());
    repeat_until_inline(&fixture, || fixture.inputs(&battle()));
    fixture.ended(&[&a]);
    fixture.send_marker(&[&a]);
    assert_complete_sequence(&receive_until_marker(&a_rx), 0);
}

#[tokio::test]
async fn much_work_goes_to_the_workers_thread() {
    let fixture = HostFixture::new().await;
    repeat_until_inline(&fixture, || ());
    let inputs = numbered(vec![Input::Tick; INLINE_STEPS_MAX]);
    // The query comes first, because a worker that is awake could take the inputs and leave it alone in the batch.
    let mut batch = None;
    fixture.host.batched(|| {
        batch = Some(send_query(&fixture));
        fixture.inputs(&inputs);
    });
    assert!(!ran_here(&batch.unwrap()));
}

#[tokio::test]
async fn sender_does_not_wait_for_a_busy_worker() {
    let fixture = HostFixture::new().await;
    let release = fixture.block_worker();
    let batch = send_batch(&fixture, || ());
    assert!(batch.try_recv().is_err(), "the query is behind the blocked one");
    drop(release);
    assert!(!ran_here(&batch));
}
