//! Cache of the views at each step of a battle. Computing them again would mean replaying up to that step.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::scene::StepViews;

/// Cache capacity, in bytes. The entries farthest from the last inserted step are evicted first.
const BYTES_MAX: usize = 64 * 1024 * 1024;

/// A size-limited cache of views.
#[derive(Default)]
pub(super) struct ViewCache {
    /// The views, by step number.
    entries: BTreeMap<usize, Arc<StepViews>>,
    bytes: usize,
}

impl ViewCache {
    pub(super) fn get(&self, step: usize) -> Option<Arc<StepViews>> {
        self.entries.get(&step).cloned()
    }

    pub(super) fn insert(&mut self, step: usize, views: Arc<StepViews>) {
        self.bytes += size(&views);
        self.bytes -= self.entries.insert(step, views).map_or(0, |previous| size(&previous));
        while self.bytes > BYTES_MAX && self.entries.len() > 1 {
            let is_first_farther =
                match (self.entries.first_key_value(), self.entries.last_key_value()) {
                    (Some((first, _)), Some((last, _))) => step - first > last - step,
                    _ => return,
                };
            let evicted =
                if is_first_farther { self.entries.pop_first() } else { self.entries.pop_last() };
            self.bytes -= evicted.map_or(0, |(_, views)| size(&views));
        }
    }

    /// Invalidates the views after this step.
    pub(super) fn invalidate_after(&mut self, step: usize) {
        let evicted = self.entries.split_off(&(step + 1));
        self.bytes -= evicted.values().map(|views| size(views)).sum::<usize>();
    }
}

fn size(views: &StepViews) -> usize {
    let seats = views.seats.iter().map(|seat| {
        seat.view.get().len() + seat.choices.iter().map(|choice| choice.get().len()).sum::<usize>()
    });
    seats.chain(views.spectator.iter().chain(&views.report).map(|view| view.get().len())).sum()
}
