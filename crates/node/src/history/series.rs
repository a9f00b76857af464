//! The history in memory: three bounded series, and their encoding on disk.

use std::collections::VecDeque;
use std::convert::identity;
use std::io;

use serde::{Deserialize, Serialize};
use serverv2_machine::PlayerId;

use super::{HistorySample, SAMPLE_INTERVAL};

/// Number of samples kept, which covers one day.
pub(super) const SAMPLES_MAX: usize = 24 * 60 * 60 / SAMPLE_INTERVAL.as_secs() as usize;
/// Number of events kept.
pub(super) const EVENTS_MAX: usize = 1_000;
/// Number of events about failed deliveries kept. They have their own series, so that an outage evicts nothing else.
pub(super) const DELIVERIES_MAX: usize = 500;

/// The numbers of the series on disk. A series whose encoding changes gets a new number.
const SAMPLES: u8 = 0;
const EVENTS: u8 = 1;
const DELIVERIES: u8 = 2;

/// An event as it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredEvent {
    /// Milliseconds since the Unix epoch.
    pub(super) at: u64,
    pub(super) kind: String,
    pub(super) is_bad: bool,
    pub(super) text: String,
    /// The players whom the event may be about.
    pub(super) players: Vec<PlayerId>,
}

impl StoredEvent {
    pub(super) fn names(&self, is_wanted: &dyn Fn(PlayerId) -> bool) -> bool {
        self.players.iter().copied().any(is_wanted)
    }
}

/// Returns a sample's fields in their order, from which it is also deserialised. sled keeps in memory much of what it
/// has read, and the names would be most of that.
fn without_names(sample: HistorySample) -> impl Serialize {
    let HistorySample { at, players, queue, rooms, sockets, load, commands, answer_ms, sync_ms } =
        sample;
    (at, players, queue, rooms, sockets, load, commands, answer_ms, sync_ms)
}

/// The newest `MAX` items, oldest first.
pub(super) struct Series<T, const MAX: usize> {
    items: VecDeque<T>,
    /// Number of items at the end that are not on disk.
    unsaved: usize,
}

impl<T, const MAX: usize> Default for Series<T, MAX> {
    fn default() -> Self {
        Self { items: VecDeque::new(), unsaved: 0 }
    }
}

impl<T: Clone, const MAX: usize> Series<T, MAX> {
    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter()
    }

    pub(super) fn push(&mut self, item: T) {
        if self.items.len() == MAX {
            self.items.pop_front();
        }
        self.items.push_back(item);
        self.unsaved = (self.unsaved + 1).min(self.items.len());
    }

    /// Removes items, and returns whether there were any. The whole series must then be saved again.
    pub(super) fn remove(&mut self, is_removed: impl Fn(&T) -> bool) -> bool {
        let before = self.items.len();
        self.items.retain(|item| !is_removed(item));
        self.unsaved = self.unsaved.min(self.items.len());
        self.items.len() < before
    }

    /// Puts stored items in front of those that this process has recorded.
    fn prepend(&mut self, stored: Self) {
        let own = std::mem::replace(self, Self { unsaved: 0, ..stored });
        own.items.into_iter().for_each(|item| self.push(item));
    }

    fn take_unsaved(&mut self, is_all: bool) -> Self {
        let unsaved = std::mem::take(&mut self.unsaved);
        let items = self.items.iter().skip(if is_all { 0 } else { self.items.len() - unsaved });
        Self { items: items.cloned().collect(), unsaved: 0 }
    }

    fn encode<S: Serialize>(&self, series: u8, stored: fn(T) -> S) -> io::Result<Changes> {
        let values = self.items.iter().map(|item| serde_json::to_vec(&stored(item.clone())));
        let values = values.collect::<Result<_, _>>()?;
        Ok(Changes { series, values, keep: MAX as u64 })
    }
}

/// Values to append to a series on disk.
pub(super) struct Changes {
    pub(super) series: u8,
    pub(super) values: Vec<Vec<u8>>,
    pub(super) keep: u64,
}

/// The whole history.
#[derive(Default)]
pub(super) struct AllSeries {
    pub(super) samples: Series<HistorySample, SAMPLES_MAX>,
    pub(super) events: Series<StoredEvent, EVENTS_MAX>,
    pub(super) deliveries: Series<StoredEvent, DELIVERIES_MAX>,
    /// Whether the stored history has been added, or given up.
    pub(super) is_loaded: bool,
}

impl AllSeries {
    /// Adds a value from disk.
    pub(super) fn decode(&mut self, series: u8, value: &[u8]) -> io::Result<()> {
        // The library's error may quote the value.
        let unknown = || io::Error::other("it has an unknown format");
        match series {
            SAMPLES => self.samples.push(serde_json::from_slice(value).map_err(|_| unknown())?),
            EVENTS => self.events.push(serde_json::from_slice(value).map_err(|_| unknown())?),
            DELIVERIES => {
                self.deliveries.push(serde_json::from_slice(value).map_err(|_| unknown())?);
            }
            _ => return Err(unknown()),
        }
        Ok(())
    }

    /// Adds the history of earlier processes.
    pub(super) fn prepend(&mut self, stored: Self) {
        self.samples.prepend(stored.samples);
        self.events.prepend(stored.events);
        self.deliveries.prepend(stored.deliveries);
        self.is_loaded = true;
    }

    /// Returns a copy of what is not on disk yet, or of everything, and marks it as saved.
    pub(super) fn take_unsaved(&mut self, is_all: bool) -> Self {
        Self {
            samples: self.samples.take_unsaved(is_all),
            events: self.events.take_unsaved(is_all),
            deliveries: self.deliveries.take_unsaved(is_all),
            is_loaded: false,
        }
    }

    /// Encodes each series for the disk.
    pub(super) fn encode(&self) -> io::Result<[Changes; 3]> {
        Ok([
            self.events.encode(EVENTS, identity)?,
            self.deliveries.encode(DELIVERIES, identity)?,
            self.samples.encode(SAMPLES, without_names)?,
        ])
    }
}
