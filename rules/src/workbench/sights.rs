//! Cache of the views at each step of a battle. Computing them again would mean replaying up to that step.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::scene::Sight;

/// Cache capacity, in bytes. The entries farthest from the last inserted step are evicted first.
const BYTES_MAX: usize = 64 * 1024 * 1024;

/// A size-limited cache of views.
#[derive(Default)]
pub(super) struct Sights {
    /// The views, by step number.
    known: BTreeMap<usize, Arc<Sight>>,
    bytes: usize,
}

impl Sights {
    pub(super) fn get(&self, step: usize) -> Option<Arc<Sight>> {
        self.known.get(&step).cloned()
    }

    pub(super) fn keep(&mut self, step: usize, sight: Arc<Sight>) {
        self.bytes += size(&sight);
        self.bytes -= self.known.insert(step, sight).map_or(0, |former| size(&former));
        while self.bytes > BYTES_MAX && self.known.len() > 1 {
            let is_first_farther = match (self.known.first_key_value(), self.known.last_key_value())
            {
                (Some((first, _)), Some((last, _))) => step - first > last - step,
                _ => return,
            };
            let gone =
                if is_first_farther { self.known.pop_first() } else { self.known.pop_last() };
            self.bytes -= gone.map_or(0, |(_, sight)| size(&sight));
        }
    }

    /// Invalidates the views after this step.
    pub(super) fn forget_after(&mut self, step: usize) {
        let gone = self.known.split_off(&(step + 1));
        self.bytes -= gone.values().map(|sight| size(sight)).sum::<usize>();
    }
}

fn size(sight: &Sight) -> usize {
    let seats = sight.seats.iter().map(|seen| {
        seen.view.get().len() + seen.choices.iter().map(|choice| choice.get().len()).sum::<usize>()
    });
    seats.sum::<usize>() + sight.report.as_ref().map_or(0, |report| report.get().len())
}
