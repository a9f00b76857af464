//! Shows operators a battle with nothing hidden. Its replica is kept between their requests, so that a refresh replays
//! only the new inputs.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::value::RawValue;
use serverv2_battle::engines::Engines;
use serverv2_battle::recording::whole_state;
use serverv2_battle::replica::Replica;
use serverv2_machine::RoomId;
use serverv2_platform::shares;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, spawn_blocking};

use super::rendering::{RenderError, ReplaySource, ReportBody, TEXT_BYTES_MAX, check_process};

/// Maximum number of concurrent replays.
const REPLAYS_MAX: usize = 2;
/// Maximum number of kept battles. Beyond that, or their share of the memory, the one that was shown longest ago is dropped.
const KEPT_MAX: usize = 8;
/// Time for which a battle is kept after it was last shown.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// The battles that operators are watching on this node.
pub struct WatchedBattles {
    engines: Engines,
    replays: Arc<Semaphore>,
    /// The latest first. A request takes its battle out, so the lock is not held during a replay.
    kept: Mutex<VecDeque<(Watched, Expiry)>>,
}

struct Watched {
    replica: Replica,
    messages: Arc<Mutex<Messages>>,
}

/// The task that drops a kept battle. It ends with it.
struct Expiry(AbortHandle);

impl Drop for Expiry {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A battle's latest messages as JSON, up to [`TEXT_BYTES_MAX`].
#[derive(Default)]
struct Messages {
    /// Number of earlier ones.
    dropped: u64,
    texts: VecDeque<String>,
    bytes: usize,
}

impl Messages {
    fn push(&mut self, text: String) {
        self.bytes += text.len();
        self.texts.push_back(text);
        while self.bytes > TEXT_BYTES_MAX
            && let Some(oldest) = self.texts.pop_front()
        {
            self.bytes -= oldest.len();
            self.dropped += 1;
        }
    }

    /// Returns an array of those from this number on, unless some of them were dropped.
    fn since(&self, from: u64) -> Option<String> {
        let skipped = usize::try_from(from.checked_sub(self.dropped)?).ok()?;
        let texts: Vec<&str> = self.texts.iter().skip(skipped).map(String::as_str).collect();
        Some(format!("[{}]", texts.join(",")))
    }
}

impl Watched {
    fn open(engines: &Engines, battle: &ReplaySource) -> Result<Self, RenderError> {
        let (mut replica, messages) = (battle.open(engines)?, Arc::<Mutex<Messages>>::default());
        let shared = messages.clone();
        replica.observe(Box::new(move |message| {
            shared.lock().push(serde_json::to_string(message).unwrap_or_default());
        }));
        Ok(Self { replica, messages })
    }
}

impl WatchedBattles {
    pub(super) fn new(engines: &Engines) -> Arc<Self> {
        let replays = Arc::new(Semaphore::new(REPLAYS_MAX));
        Arc::new(Self { engines: engines.clone(), replays, kept: Mutex::default() })
    }

    /// Returns a battle's current state, and its messages from number `from` on. It runs off the threads that serve
    /// players.
    pub async fn show(
        self: &Arc<Self>,
        battle: ReplaySource,
        from: u64,
    ) -> Result<ReportBody, RenderError> {
        let permit = self.replays.clone().acquire_owned().await.map_err(|_| RenderError::Panic)?;
        let this = self.clone();
        let showing = spawn_blocking(move || {
            let _permit = permit;
            this.catch_up(&battle, from)
        });
        showing.await.unwrap_or(Err(RenderError::Panic))
    }

    fn catch_up(
        self: &Arc<Self>,
        battle: &ReplaySource,
        from: u64,
    ) -> Result<ReportBody, RenderError> {
        // The erasure of a player changes the setup.
        let kept = self.take(battle.room).filter(|it| *it.replica.setup() == battle.setup);
        let mut watched = kept.map_or_else(|| Watched::open(&self.engines, battle), Ok)?;
        watched.replica.continue_replay(&battle.inputs).map_err(|_| RenderError::MissingInput)?;
        let state = whole_state(&watched.replica);
        check_process(&watched.replica)?;
        let messages = watched.messages.lock().since(from);
        self.keep(watched);
        let raw = |text: String| RawValue::from_string(text).map_err(|_| RenderError::Panic);
        Ok(ReportBody {
            messages: raw(messages.ok_or(RenderError::TooLarge)?)?,
            final_state: raw(state.ok_or(RenderError::Panic)?)?,
        })
    }

    fn take(&self, room: RoomId) -> Option<Watched> {
        let mut kept = self.kept.lock();
        let at = kept.iter().position(|(it, _)| it.replica.room() == room)?;
        kept.remove(at).map(|(watched, _)| watched)
    }

    fn keep(self: &Arc<Self>, watched: Watched) {
        let (this, room) = (Arc::downgrade(self), watched.replica.room());
        let expiry = tokio::spawn(async move {
            tokio::time::sleep(KEPT_FOR).await;
            // A replica may have to wait for its rules process when it is dropped.
            spawn_blocking(move || drop(this.upgrade().and_then(|it| it.take(room))));
        });
        let mut kept = self.kept.lock();
        kept.retain(|(other, _)| other.replica.room() != room);
        kept.push_front((watched, Expiry(expiry.abort_handle())));
        while kept.len() > KEPT_MAX
            || kept.iter().map(|(it, _)| it.messages.lock().bytes).sum::<usize>()
                > shares::WATCHED_BATTLES.bytes()
        {
            kept.pop_back();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use serverv2_machine::NumberedInput;

    use super::super::rendering::tests::battle;
    use super::*;

    #[tokio::test]
    async fn refresh_consumes_only_new_inputs_and_shows_what_a_replay_would() {
        let engines = Engines::load(None).unwrap();
        let (setup, inputs) = battle();
        let (room, setup) = ("r".repeat(21).parse().unwrap(), Arc::new(setup));
        let show = async |watched: &Arc<WatchedBattles>, inputs: &[NumberedInput], from: usize| {
            let (setup, inputs) = (setup.clone(), inputs.to_vec());
            let battle = ReplaySource { room, setup, rule_set: None, inputs };
            let body = watched.show(battle, from as u64).await.unwrap();
            let messages: Vec<Value> = serde_json::from_str(body.messages.get()).unwrap();
            (messages, body.final_state.get().to_owned())
        };
        let (all, state) = show(&WatchedBattles::new(&engines), &inputs, 0).await;
        let watched = WatchedBattles::new(&engines);
        let (first, _) = show(&watched, &inputs[..2], 0).await;
        // A replay from the start would miss the first inputs.
        let (later, refreshed) = show(&watched, &inputs[2..], first.len()).await;
        assert_eq!(([first, later].concat(), refreshed), (all.clone(), state));
        assert_eq!(show(&watched, &[], 0).await.0, all, "another operator gets all messages");
    }
}
