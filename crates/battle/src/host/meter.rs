//! Measures how busy a worker is.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// What a worker has done since the last reading.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    /// The time for which it had work, including the time in which it waited for the rules.
    pub busy: Duration,

    /// The number of scripted choices that it has run.
    pub choices: u32,
    /// The total time that those have taken from their arrival to their result.
    pub latency: Duration,
}

/// The activity so far, and the start of the work that it lacks.
#[derive(Default)]
pub(super) struct Meter(Mutex<(Activity, Option<Instant>)>);

impl Meter {
    pub(super) fn start(&self) {
        self.0.lock().1.get_or_insert_with(Instant::now);
    }

    pub(super) fn stop(&self) {
        let (activity, since) = &mut *self.0.lock();
        activity.busy += since.take().map_or(Duration::ZERO, |it| it.elapsed());
    }

    /// Counts a choice that has taken so long from its arrival to its result.
    pub(super) fn count_choice(&self, latency: Duration) {
        let activity = &mut self.0.lock().0;
        activity.choices = activity.choices.saturating_add(1);
        activity.latency = activity.latency.saturating_add(latency);
    }

    pub(super) fn take(&self) -> Activity {
        let (activity, since) = &mut *self.0.lock();
        if let Some(since) = since {
            activity.busy += std::mem::replace(since, Instant::now()).elapsed();
        }
        std::mem::take(activity)
    }
}
