//! The kept messages as a checkpoint stores them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serverv2_machine::{News, Seat, Seats};

use super::{Kept, Missed, MissedMessage};

/// All viewers' messages, each stored once. Viewers are numbered by seat, and the spectators come last.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::replica) struct SavedHistory {
    /// Sequence id of each viewer's first message. The others follow without gaps.
    first: Vec<Option<u64>>,
    /// One bit for each recipient, the type and the data.
    messages: Vec<(u16, Arc<str>, Arc<str>)>,
}

/// The part that only a correspondence battle has, and the only one that version 0.5.0 reads and writes.
#[derive(Serialize, Deserialize)]
pub(in crate::replica) struct SavedCorrespondence {
    /// The messages since each player's last choice.
    by_seat: Seats<Vec<MissedMessage>>,
    news: VecDeque<News>,
    input: u32,
}

impl Missed {
    pub(in crate::replica) fn save(&self) -> (SavedHistory, Option<SavedCorrespondence>) {
        let (mut first, mut messages) = (Vec::new(), BTreeMap::new());
        for (viewer, queue) in self.by_seat.iter().chain([&self.spectators]).enumerate() {
            let mut first_id = None;
            for (id, kept) in &queue.messages {
                let Some(order) = kept.order else { continue };
                first_id.get_or_insert(*id);
                let new = || (0_u16, kept.kind.clone(), kept.data.clone());
                messages.entry(order).or_insert_with(new).0 |= 1 << viewer;
            }
            first.push(first_id);
        }
        let correspondence = self.is_correspondence.then(|| SavedCorrespondence {
            by_seat: self.by_seat.map_seats(|seat| self.since_choice(seat)),
            news: self.news.clone(),
            input: self.input,
        });
        (SavedHistory { first, messages: messages.into_values().collect() }, correspondence)
    }

    /// Fills an instance that has no messages yet.
    pub(in crate::replica) fn load(
        &mut self,
        history: SavedHistory,
        correspondence: Option<SavedCorrespondence>,
    ) {
        let SavedHistory { first: mut ids, messages } = history;
        if let Some(SavedCorrespondence { by_seat, news, input }) = correspondence {
            (self.news, self.input) = (news, input);
            for (seat, since_choice) in self.by_seat.seats().zip(by_seat) {
                self.after_choice[seat] = since_choice.first().map(|it| it.sequence_id);
                let first = ids.get(seat.index()).copied().flatten().unwrap_or(u64::MAX);
                for it in since_choice.into_iter().filter(|it| it.sequence_id < first) {
                    let kept =
                        Kept { order: None, kind: it.kind.into(), data: it.data.get().into() };
                    self.by_seat[seat].push(it.sequence_id, kept.into());
                }
            }
        }
        let seats = self.by_seat.count();
        // These numbers are below the sequence id of the battle's next message.
        for (order, (recipients, kind, data)) in (0..).zip(messages) {
            let kept = Arc::new(Kept { order: Some(order), kind, data });
            for (viewer, id) in ids.iter_mut().enumerate().take(seats + 1) {
                let Some(id) = id.as_mut().filter(|_| recipients & (1 << viewer) != 0) else {
                    continue;
                };
                let queue = if viewer < seats {
                    &mut self.by_seat[Seat::ALL[viewer]]
                } else {
                    &mut self.spectators
                };
                queue.push(*id, kept.clone());
                *id += 1;
            }
        }
    }
}
