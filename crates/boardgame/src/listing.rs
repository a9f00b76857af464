//! Bounds what a game's listing costs a node, however many clients poll it. Requests wait, and none is refused.
//!
//! All requests that wait share the next read. It starts after their arrival, so each client sees its own changes, on
//! whichever node it has made them.

use std::sync::Arc;
use std::time::Duration;

use serverv2_service::matches::MatchError;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// Rate at which a listing is read from the records.
const READ_BYTES_PER_SECOND: f64 = 8.0 * 1024.0 * 1024.0;
/// What reading a match counts for, besides its JSON.
const MATCH_BYTES: usize = 2 * 1024;
/// Size from which an answer is paced.
const LARGE_BYTES: usize = 1024 * 1024;
/// Rate at which such answers are made.
const LARGE_BYTES_PER_SECOND: f64 = 128.0 * 1024.0 * 1024.0;

/// A match's JSON, with what a request can filter by.
pub(crate) struct Listed {
    pub(crate) json: String,
    pub(crate) updated: u64,
    pub(crate) is_over: bool,
}

/// A game's listing. Requests take turns, so only one version of it is in memory.
#[derive(Default)]
pub(crate) struct Listing(Arc<Mutex<LastRead>>);

#[derive(Default)]
struct LastRead {
    started: Option<Instant>,
    matches: Vec<Listed>,
    error: Option<MatchError>,
    next_read: Option<Instant>,
    next_answer: Option<Instant>,
}

fn after(bytes: usize, per_second: f64) -> Instant {
    Instant::now() + Duration::from_secs_f64(bytes as f64 / per_second)
}

async fn wait_until(time: Option<Instant>) {
    if let Some(time) = time.filter(|it| *it > Instant::now()) {
        sleep_until(time).await;
    }
}

impl Listing {
    /// Returns the JSON of the wanted matches, separated by commas. `read` runs unless another has started since this call.
    pub(crate) async fn answer(
        &self,
        read: impl Future<Output = Result<Vec<Listed>, MatchError>> + Send + 'static,
        is_wanted: impl Fn(&Listed) -> bool,
    ) -> Result<String, MatchError> {
        let arrived = Instant::now();
        let mut last = self.0.clone().lock_owned().await;
        wait_until(last.next_answer).await;
        if last.started.is_none_or(|it| it <= arrived) {
            wait_until(last.next_read).await;
            // In a task, so that a client cannot avoid the pause by hanging up.
            let reading = tokio::spawn(async move {
                let started = Instant::now();
                let found = read.await;
                last.replace(started, found);
                last
            });
            last = reading.await.map_err(|_| MatchError::Unavailable)?;
        }
        last.answer(is_wanted)
    }
}

impl LastRead {
    fn replace(&mut self, started: Instant, found: Result<Vec<Listed>, MatchError>) {
        self.started = Some(started);
        self.error = found.as_ref().err().cloned();
        self.matches = found.unwrap_or_default();
        let bytes: usize = self.matches.iter().map(|it| MATCH_BYTES + it.json.len()).sum();
        self.next_read = Some(after(bytes, READ_BYTES_PER_SECOND));
    }

    fn answer(&mut self, is_wanted: impl Fn(&Listed) -> bool) -> Result<String, MatchError> {
        if let Some(error) = &self.error {
            return Err(error.clone());
        }
        let wanted = self.matches.iter().filter(|it| is_wanted(it));
        let text = wanted.map(|it| it.json.as_str()).collect::<Vec<_>>().join(",");
        if text.len() >= LARGE_BYTES {
            self.next_answer = Some(after(text.len(), LARGE_BYTES_PER_SECOND));
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::task::JoinSet;
    use tokio::time::{sleep, timeout};

    use super::*;

    const READ_TIME: Duration = Duration::from_millis(10);

    /// A listing of one match, which has the number of its read followed by spaces.
    #[derive(Default)]
    struct Lobby {
        listing: Listing,
        reads: AtomicUsize,
        spaces: usize,
    }

    async fn poll(lobby: Arc<Lobby>) -> usize {
        let source = lobby.clone();
        let read = async move {
            let number = source.reads.fetch_add(1, Ordering::Relaxed) + 1;
            sleep(READ_TIME).await;
            let json = format!("{number}{}", " ".repeat(source.spaces));
            Ok(vec![Listed { json, updated: 0, is_over: false }])
        };
        let answer = lobby.listing.answer(read, |_| true).await.unwrap();
        answer.split(' ').next().unwrap().parse().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn requests_share_the_first_read_after_their_arrival() {
        let lobby = Arc::new(Lobby::default());
        let first = tokio::spawn(poll(lobby.clone()));
        sleep(READ_TIME / 2).await;
        let later: JoinSet<_> = (0..100).map(|_| poll(lobby.clone())).collect();
        assert_eq!(later.join_all().await, [2; 100]);
        assert_eq!(first.await.unwrap(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn large_listing_is_paced_even_after_a_client_has_hung_up() {
        let lobby = Arc::new(Lobby { spaces: 8 * 1024 * 1024, ..Lobby::default() });
        let began = Instant::now();
        assert!(timeout(READ_TIME / 2, poll(lobby.clone())).await.is_err());
        let later: JoinSet<_> = (0..17).map(|_| poll(lobby.clone())).collect();
        assert_eq!(later.join_all().await, [2; 17]);
        assert_eq!(began.elapsed().as_secs(), 2, "one for the read, and one for 16 answers");
    }
}
