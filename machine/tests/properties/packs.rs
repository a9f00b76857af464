//! Invariants for stored packs: the stored data matches the upload, and no pack in use is evicted.

use std::collections::BTreeSet;

use proptest::prelude::*;
use serverv2_machine::limits::{GAMES_MAX, PACKS_STORED_MAX};
use serverv2_machine::{Machine, MemoryRecords, PackRef, PacksView};

use crate::{CheckResult, count_records};

/// Model that tracks which packs are complete.
#[derive(Default)]
pub(crate) struct PackModel {
    complete: BTreeSet<PackRef>,
    /// The number of packs after the last step.
    stored: usize,
}

impl PackModel {
    pub(crate) fn compare(&mut self, machine: &Machine, records: &MemoryRecords) -> CheckResult {
        let view = PacksView::new(records);
        let packs = view.list();
        let count = |tag: u8| count_records(records, tag);
        // Packs of reports and correspondence battles are beyond the limit, and stay until a new pack needs the room.
        let held = count(b'K') + packs.iter().filter(|it| it.has_correspondence).count();
        let for_games = if machine.has_named_games() { 3 * GAMES_MAX } else { 0 };
        prop_assert!(packs.len() <= self.stored.max(PACKS_STORED_MAX + held + for_games));
        self.stored = packs.len();
        let complete = packs.iter().filter(|it| it.complete).map(|it| it.pack.clone()).collect();
        for evicted in self.complete.difference(&complete) {
            prop_assert!(!machine.packs_of_games().contains(evicted), "a game's pack was evicted");
            prop_assert!(
                machine.rooms().all(|room| room.setup.pack != *evicted),
                "a pack that a room uses was evicted"
            );
        }
        for stored in &packs {
            let bytes = view.bytes(&stored.pack).map(|bytes| bytes.len());
            prop_assert_eq!(bytes, stored.complete.then_some(stored.bytes as usize));
        }
        // No orphaned chunks: here each part is one chunk, and a pack has at most two parts.
        let unfinished = packs.iter().filter(|it| !it.complete).count();
        let two_part_packs =
            packs.iter().filter(|it| it.pack.digest.0[0].is_multiple_of(3)).count();
        prop_assert_eq!(count(b'k'), packs.len());
        prop_assert_eq!(count(b'l'), packs.len() + two_part_packs - unfinished);
        self.complete = complete;
        Ok(())
    }
}
