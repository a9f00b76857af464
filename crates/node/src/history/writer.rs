//! The thread that copies the history to disk. The files hold nothing that is not also in memory, so it replaces them
//! after an error, after an erasure, and when they are too large.

use std::collections::BTreeSet;
use std::io;
use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::PlayerId;
use serverv2_raft::{HistoryStore, log_limited};
use tokio::sync::oneshot;

use super::IsErased;
use super::series::{AllSeries, Changes};

/// Time after a failed write for which the history is only kept in memory.
const RETRY_DELAY: Duration = Duration::from_secs(60);

pub(super) type Reply = oneshot::Sender<Result<(), String>>;

/// A request to the writer. Each also saves what has been recorded.
pub(super) enum Request {
    Save(Reply),
    /// Removes the events about erased players.
    Forget {
        is_erased: IsErased,
        is_scrub: bool,
        reply: Reply,
    },
    Close(Reply),
}

/// Starts the thread. It ends when the history is closed or dropped.
pub(super) fn spawn(data_dir: PathBuf, series: Arc<Mutex<AllSeries>>, requests: Receiver<Request>) {
    let mut writer = Writer {
        data_dir,
        series,
        store: None,
        failed_at: None,
        is_stale: false,
        is_unread: false,
    };
    let spawned = std::thread::Builder::new().name("history".into()).spawn(move || {
        writer.load();
        // A sender that no longer waits for its reply has timed out, or wants none.
        for request in requests {
            match request {
                Request::Save(reply) => {
                    writer.save();
                    let _ = reply.send(Ok(()));
                }
                Request::Forget { is_erased, is_scrub, reply } => {
                    let _ = reply.send(writer.forget(&*is_erased, is_scrub));
                }
                Request::Close(reply) => {
                    writer.save();
                    drop(writer);
                    let _ = reply.send(Ok(()));
                    return;
                }
            }
        }
    });
    if let Err(error) = spawned {
        log_discarded(&error);
    }
}

fn log_discarded(error: &io::Error) {
    log_limited!(warn, error; %error, "cannot use the console's stored history; discarding it");
}

struct Writer {
    data_dir: PathBuf,
    series: Arc<Mutex<AllSeries>>,
    store: Option<HistoryStore>,
    failed_at: Option<Instant>,
    /// Whether files are left that could not be deleted.
    is_stale: bool,
    /// Whether the stored history is still to be read, because opening it needs space on the disk.
    is_unread: bool,
}

impl Writer {
    fn load(&mut self) {
        let mut stored = AllSeries::default();
        self.is_unread = false;
        match HistoryStore::open(&self.data_dir, |series, value| stored.decode(series, value)) {
            Ok(store) => self.store = Some(store),
            Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => {
                self.is_unread = true;
                return;
            }
            Err(error) => {
                log_discarded(&error);
                stored = AllSeries::default();
                // The next save reports a failure.
                let _ = self.discard();
            }
        }
        self.series.lock().prepend(stored);
    }

    fn discard(&mut self) -> io::Result<()> {
        self.store = None;
        let discarded = HistoryStore::discard(&self.data_dir);
        self.is_stale = discarded.is_err();
        discarded
    }

    fn save(&mut self) {
        if self.is_unread {
            self.load();
        }
        if self.is_unread || self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return;
        }
        if let Err(error) = self.write() {
            log_discarded(&error);
            self.failed_at = Some(Instant::now());
            // The next attempt repeats this.
            let _ = self.discard();
        }
    }

    fn write(&mut self) -> io::Result<()> {
        let (store, is_new) = match self.store.take() {
            Some(store) if !store.is_too_large()? => (store, false),
            unusable => {
                drop(unusable);
                self.discard()?;
                (HistoryStore::open(&self.data_dir, |_, _| Ok(()))?, true)
            }
        };
        let unsaved = self.series.lock().take_unsaved(is_new);
        let changes = unsaved.encode()?;
        for Changes { series, values, keep } in &changes {
            store.append(*series, values, *keep)?;
        }
        if changes.iter().any(|changes| !changes.values.is_empty()) {
            store.sync()?;
        }
        self.store = Some(store);
        Ok(())
    }

    /// A scrub always replaces the files, because they can still hold events that were evicted.
    fn forget(
        &mut self,
        is_erased: &dyn Fn(PlayerId) -> bool,
        is_scrub: bool,
    ) -> Result<(), String> {
        let mut erased: BTreeSet<PlayerId> =
            self.series.lock().events.iter().flat_map(|event| event.players.clone()).collect();
        erased.retain(|player| is_erased(*player));
        let is_listed = |player| erased.contains(&player);
        let has_removed = self.series.lock().events.remove(|event| event.names(&is_listed));
        if has_removed || is_scrub || self.is_stale || self.is_unread {
            let discarded = self.discard();
            discarded.map_err(|error| format!("cannot delete the console's history: {error}"))?;
        }
        self.save();
        Ok(())
    }
}
