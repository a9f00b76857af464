//! A single writer thread with group commit, for all writes that must reach the disk in order.
//!
//! Callers queue writes. The thread takes everything queued, commits it as one batch, and then notifies the waiters in
//! the order of their writes. A single `fdatasync` therefore covers all writes that arrived during the previous one,
//! and callers do not wait for each other's locks.
//!
//! The first error is fatal. The writes of that batch, all later writes and all waiters receive it, and the thread
//! exits. After a failed `fsync` the contents of the disk are unknown, and a retry may falsely succeed.
//!
//! *Lazy* writes have no waiter. They are added to the next batch, or written after [`LAZY_WRITE_DELAY`] if there is
//! none. Only the newest one is kept.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::error::StorageError;

/// Capacity of the write queue. Callers block while it is full, which provides backpressure.
const QUEUE_MAX: usize = 8192;
/// Maximum time that a lazy write stays in memory on an idle node.
const LAZY_WRITE_DELAY: Duration = Duration::from_millis(200);

/// Callback that the writer thread calls once a write is durable or has failed.
pub type WriteCallback = Box<dyn FnOnce(Result<(), StorageError>) + Send>;

/// The storage backend to which the writer commits.
pub(crate) trait WriteBackend: Send + 'static {
    /// A single write.
    type Write: Send;

    /// Writes a batch in order and returns once it is durable.
    fn commit(&mut self, writes: Vec<Self::Write>) -> Result<(), StorageError>;

    /// Called once on a clean shutdown, after everything has been committed.
    fn close(&mut self) {}
}

struct Queue<W> {
    waiting: VecDeque<(W, Option<WriteCallback>)>,
    lazy: Option<W>,
    /// Whether the writer is waiting without a timeout, and must be woken for a lazy write. After each commit it first
    /// waits with the lazy write timeout, because a lazy write usually follows and then need not wake it.
    is_parked: bool,
    closed: bool,
    failed: Option<StorageError>,
}

struct WriterState<W> {
    queue: Mutex<Queue<W>>,
    /// Notified when a write is queued or the queue is closed.
    filled: Condvar,
    /// Notified when the writer has drained the queue.
    drained: Condvar,
}

/// Handle to the writer thread. Dropping it commits the queued writes and stops the thread.
pub(crate) struct DurableWriter<W> {
    shared: Arc<WriterState<W>>,
    thread: Option<JoinHandle<()>>,
}

impl<W: Send + 'static> DurableWriter<W> {
    /// Starts the writer thread.
    pub(crate) fn start(disk: impl WriteBackend<Write = W>) -> Result<Self, StorageError> {
        let shared = Arc::new(WriterState {
            queue: Mutex::new(Queue {
                waiting: VecDeque::new(),
                lazy: None,
                is_parked: false,
                closed: false,
                failed: None,
            }),
            filled: Condvar::new(),
            drained: Condvar::new(),
        });
        let thread = thread::Builder::new()
            .name("log-writer".into())
            .spawn({
                let shared = Arc::clone(&shared);
                move || write_until_closed(&shared, disk)
            })
            .map_err(|error| {
                StorageError::Stopped(format!("cannot start the writer thread: {error}"))
            })?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Queues a write. `done`, if given, is called once the write is durable or has failed.
    pub(crate) fn push(&self, write: W, done: Option<WriteCallback>) -> Result<(), StorageError> {
        let mut queue = self.shared.queue.lock();
        while queue.waiting.len() >= QUEUE_MAX && queue.failed.is_none() {
            self.shared.drained.wait(&mut queue);
        }
        if let Some(error) = &queue.failed {
            return Err(stopped_by(error));
        }
        queue.waiting.push_back((write, done));
        drop(queue);
        self.shared.filled.notify_one();
        Ok(())
    }

    /// Returns the error that stopped the writer, if any.
    pub(crate) fn failed(&self) -> Option<StorageError> {
        self.shared.queue.lock().failed.clone()
    }

    /// Replaces the lazy write. It becomes durable no earlier than the writes queued so far.
    pub(crate) fn set_lazy(&self, write: W) -> Result<(), StorageError> {
        let mut queue = self.shared.queue.lock();
        if let Some(error) = &queue.failed {
            return Err(stopped_by(error));
        }
        let is_first = queue.lazy.replace(write).is_none();
        let must_wake = is_first && queue.is_parked;
        drop(queue);
        if must_wake {
            self.shared.filled.notify_one();
        }
        Ok(())
    }
}

impl<W> Drop for DurableWriter<W> {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.filled.notify_one();
        let Some(thread) = self.thread.take() else { return };
        // A callback may own the last handle, and the thread cannot join itself.
        if thread.thread().id() != thread::current().id() && thread.join().is_err() {
            tracing::error!("the Raft log writer panicked");
        }
    }
}

fn stopped_by(error: &StorageError) -> StorageError {
    StorageError::Stopped(error.to_string())
}

fn write_until_closed<D: WriteBackend>(shared: &WriterState<D::Write>, mut disk: D) {
    while let Some((batch, lazy)) = take_batch(shared) {
        let mut waiters = Vec::with_capacity(batch.len());
        let mut writes = Vec::with_capacity(batch.len() + 1);
        for (write, done) in batch {
            writes.push(write);
            waiters.extend(done);
        }
        writes.extend(lazy);
        // If the writer died, its waiters would wait forever.
        let result = catch_unwind(AssertUnwindSafe(|| disk.commit(writes)))
            .unwrap_or_else(|_| Err(StorageError::Stopped("the writer panicked".into())));
        if let Err(error) = &result {
            tracing::error!(%error, "disk write failed; no further writes are possible");
            let mut queue = shared.queue.lock();
            queue.failed = Some(error.clone());
            waiters.extend(queue.waiting.drain(..).filter_map(|(_, done)| done));
            drop(queue);
            shared.drained.notify_all();
        }
        let failed = result.is_err();
        for done in waiters {
            done(result.clone());
        }
        if failed {
            return;
        }
    }
    disk.close();
}

type WriteBatch<W> = (VecDeque<(W, Option<WriteCallback>)>, Option<W>);

/// Waits for writes and takes them all. Returns `None` once the queue is closed and empty.
fn take_batch<W>(shared: &WriterState<W>) -> Option<WriteBatch<W>> {
    let mut queue = shared.queue.lock();
    while queue.waiting.is_empty() && !queue.closed {
        let waited = shared.filled.wait_for(&mut queue, LAZY_WRITE_DELAY);
        if queue.lazy.is_some() && waited.timed_out() {
            break;
        }
        if waited.timed_out() && queue.waiting.is_empty() && !queue.closed {
            queue.is_parked = true;
            shared.filled.wait(&mut queue);
            queue.is_parked = false;
        }
    }
    if queue.waiting.is_empty() && queue.lazy.is_none() {
        return None;
    }
    let drained = (std::mem::take(&mut queue.waiting), queue.lazy.take());
    drop(queue);
    shared.drained.notify_all();
    Some(drained)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    struct FakeDisk {
        written: mpsc::Sender<Vec<u32>>,
        gate: mpsc::Receiver<Result<(), StorageError>>,
    }

    impl WriteBackend for FakeDisk {
        type Write = u32;

        fn commit(&mut self, writes: Vec<u32>) -> Result<(), StorageError> {
            self.written.send(writes).unwrap();
            self.gate.recv().unwrap()
        }
    }

    type Parts = (
        DurableWriter<u32>,
        mpsc::Receiver<Vec<u32>>,
        mpsc::Sender<Result<(), StorageError>>,
        mpsc::Sender<(u32, bool)>,
        mpsc::Receiver<(u32, bool)>,
    );

    fn start() -> Parts {
        let (written, writes) = mpsc::channel();
        let (open, gate) = mpsc::channel();
        let (acks, results) = mpsc::channel();
        (DurableWriter::start(FakeDisk { written, gate }).unwrap(), writes, open, acks, results)
    }

    fn push(durable: &DurableWriter<u32>, write: u32, acks: &mpsc::Sender<(u32, bool)>) {
        let acks = acks.clone();
        let done: WriteCallback =
            Box::new(move |result| acks.send((write, result.is_ok())).unwrap());
        durable.push(write, Some(done)).unwrap();
    }

    #[test]
    fn writes_queued_during_commit_are_batched_and_acked_in_order() {
        let (durable, writes, open, acks, results) = start();
        push(&durable, 1, &acks);
        assert_eq!(writes.recv().unwrap(), [1]);
        for write in 2..=5 {
            push(&durable, write, &acks);
        }
        assert!(results.try_recv().is_err(), "nothing is durable yet");
        open.send(Ok(())).unwrap();
        assert_eq!(writes.recv().unwrap(), [2, 3, 4, 5]);
        open.send(Ok(())).unwrap();
        let acks: Vec<_> = results.iter().take(5).collect();
        assert_eq!(acks, [(1, true), (2, true), (3, true), (4, true), (5, true)]);
    }

    #[test]
    fn first_error_is_fatal_and_reaches_every_waiter() {
        let (durable, writes, open, acks, results) = start();
        push(&durable, 1, &acks);
        writes.recv().unwrap();
        push(&durable, 2, &acks);
        open.send(Err(StorageError::Corrupt("made up".into()))).unwrap();
        let acks: Vec<_> = results.iter().take(2).collect();
        assert_eq!(acks, [(1, false), (2, false)]);
        let error = durable.push(3, None).unwrap_err();
        assert!(error.to_string().contains("made up"), "{error}");
        assert!(durable.set_lazy(4).is_err());
        assert!(writes.recv().is_err(), "there is only one commit");
    }

    #[test]
    fn lazy_write_needs_no_waiter_and_follows_queued_writes() {
        let (durable, writes, open, acks, _answers) = start();
        push(&durable, 1, &acks);
        writes.recv().unwrap();
        push(&durable, 2, &acks);
        durable.set_lazy(90).unwrap();
        durable.set_lazy(91).unwrap();
        open.send(Ok(())).unwrap();
        assert_eq!(writes.recv().unwrap(), [2, 91]);
        open.send(Ok(())).unwrap();
        durable.set_lazy(92).unwrap();
        assert_eq!(writes.recv().unwrap(), [92]);
        open.send(Ok(())).unwrap();
    }

    #[test]
    fn closing_commits_queued_writes() {
        let (durable, writes, open, acks, _answers) = start();
        push(&durable, 1, &acks);
        durable.set_lazy(2).unwrap();
        open.send(Ok(())).unwrap();
        open.send(Ok(())).unwrap();
        drop(durable);
        let all: Vec<u32> = writes.try_iter().flatten().collect();
        assert_eq!(all, [1, 2]);
    }
}
