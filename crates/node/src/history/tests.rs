//! Tests for the history's bounds, its files and erasures.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::series::{DELIVERIES_MAX, EVENTS_MAX, SAMPLES_MAX};
use super::*;

const ANN: &str = "JfuCIYBO2GNPW3gyWodtF";

fn open(dir: &Path) -> History {
    let history = History::default();
    history.open(dir.to_owned(), |_| false);
    history
}

/// Waits until everything is on disk, however slow that is.
async fn save(history: &History) {
    while history.ask(Request::Save, FORGET_TIMEOUT).await.is_err() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn close(history: History) {
    save(&history).await;
    history.ask(Request::Close, FORGET_TIMEOUT).await.unwrap();
}

async fn texts(history: &History) -> Vec<String> {
    history.since(0).await.events.into_iter().map(|event| event.text).collect()
}

fn files_contain(dir: &Path, text: &str) -> bool {
    fs::read_dir(dir).unwrap().flatten().any(|entry| match fs::read(entry.path()) {
        Ok(bytes) => memchr::memmem::find(&bytes, text.as_bytes()).is_some(),
        Err(_) => files_contain(&entry.path(), text),
    })
}

#[tokio::test]
async fn history_is_bounded_and_evicts_oldest() {
    let history = History::default();
    for at in 0..SAMPLES_MAX as u64 + 5 {
        history.sample(HistorySample { at, ..HistorySample::default() });
    }
    for event in 0..EVENTS_MAX + 5 {
        history.add("operator", false, &format!("{event} {}", "é".repeat(TEXT_BYTES_MAX)));
    }
    for _ in 0..DELIVERIES_MAX + 5 {
        history.delivery_failed("a webhook", &"refused");
        history.record_failures(Duration::ZERO);
    }
    let HistoryResponse { samples, events, .. } = history.since(0).await;
    assert_eq!((samples.len(), samples[0].at), (SAMPLES_MAX, 5));
    assert_eq!((events.len(), &events[0].text[..2]), (EVENTS_MAX + DELIVERIES_MAX, "5 "));
    assert!(events.iter().all(|event| event.text.len() <= TEXT_BYTES_MAX));
    assert_eq!(history.since(SAMPLES_MAX as u64 + 3).await.samples.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn failed_deliveries_are_summed_up_once_a_minute() {
    let history = History::default();
    for error in ["refused", "reset", "timed out"] {
        history.delivery_failed("a webhook", &error);
    }
    history.sample(HistorySample::default());
    assert_eq!(texts(&history).await, ["failed to deliver a webhook: refused"]);
    tokio::time::advance(DELIVERY_INTERVAL).await;
    history.sample(HistorySample::default());
    assert_eq!(texts(&history).await[1..], ["failed 2 times to deliver a webhook: timed out"]);
}

#[tokio::test]
async fn each_process_continues_the_history_once() {
    let dir = tempfile::tempdir().unwrap();
    let sample = |at| HistorySample {
        at,
        players: 4,
        queue: 5,
        rooms: 6,
        sockets: 7,
        load: 8.5,
        commands: 9,
        answer_ms: 0.1,
        sync_ms: 0.2,
    };
    for run in 1..=3 {
        let history = open(dir.path());
        history.add("leader", false, &format!("term {run}"));
        history.sample(sample(run));
        close(history).await;
        // sled's lock can outlast the store, which only matters within one process.
        fs::File::open(dir.path().join("history/db")).unwrap().lock().unwrap();
    }
    let history = open(dir.path());
    save(&history).await;
    assert_eq!(texts(&history).await, ["term 1", "term 2", "term 3"]);
    assert_eq!(history.since(1).await.samples, [sample(2), sample(3)]);
}

#[tokio::test]
async fn unusable_files_are_replaced() {
    let damages: [fn(&Path); 3] = [
        |dir| fs::write(dir.join("conf"), "not the configuration of a database").unwrap(),
        |dir| fs::write(dir.join("opening"), "").unwrap(),
        |dir| fs::remove_dir_all(dir).and_then(|()| fs::write(dir, "a file")).unwrap(),
    ];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        for text in ["lost", "kept"] {
            let history = open(dir.path());
            history.add("node", false, text);
            close(history).await;
            if text == "lost" {
                damage(&dir.path().join("history"));
            }
        }
        let history = open(dir.path());
        save(&history).await;
        assert_eq!(texts(&history).await, ["kept"]);
    }
}

#[tokio::test]
async fn history_stays_in_memory_without_a_disk() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(&dir.path().join("missing"));
    history.add("node", false, "up");
    save(&history).await;
    assert_eq!(texts(&history).await, ["up"]);
    assert_eq!(history.forget_erased(true).await, Ok(()));
}

#[tokio::test]
async fn oversized_files_are_rewritten_without_loss() {
    let dir = tempfile::tempdir().unwrap();
    let history = open(dir.path());
    history.add("node", false, "before");
    save(&history).await;
    let ballast = dir.path().join("history/blobs/1");
    fs::File::create(&ballast).unwrap().set_len(16 << 20).unwrap();
    history.add("node", false, "after");
    close(history).await;
    assert!(!ballast.exists());
    let history = open(dir.path());
    save(&history).await;
    assert_eq!(texts(&history).await, ["before", "after"]);
}

#[tokio::test]
async fn erased_player_leaves_the_response_at_once_and_then_the_files() {
    for is_evicted in [false, true] {
        let (dir, is_erased) = (tempfile::tempdir().unwrap(), Arc::<AtomicBool>::default());
        let (history, flag) = (History::default(), is_erased.clone());
        history.open(dir.path().to_owned(), move |player| {
            player.as_str() == ANN && flag.load(Ordering::Relaxed)
        });
        // The id is cut off, but the event is still found by it.
        history.add("operator", false, &format!("Annabel {} ({ANN})", "x".repeat(TEXT_BYTES_MAX)));
        save(&history).await;
        let others = if is_evicted { EVENTS_MAX } else { 1 };
        (0..others).for_each(|_| history.add("node", false, "other"));
        save(&history).await;
        assert!(files_contain(dir.path(), "Annabel"));

        is_erased.store(true, Ordering::Relaxed);
        history.add("operator", false, &format!("{ANN} is no longer banned"));
        assert_eq!(texts(&history).await, vec!["other"; others]);
        history.forget_erased(is_evicted).await.unwrap();
        assert!(!files_contain(dir.path(), "Annabel") && !files_contain(dir.path(), ANN));
        assert!(files_contain(dir.path(), "other"));
    }
}
