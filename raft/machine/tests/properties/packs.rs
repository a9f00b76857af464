//! Random steps and invariants for stored packs: the stored data matches the upload, and no pack in use is evicted.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::limits::PACKS_STORED_MAX;
use serverv2_machine::{
    ActivatePack, Blob, Command, Digest, Machine, MemoryRecords, PackRef, PacksView, Records,
    StorePack,
};

/// A step that stores or activates a scripted pack.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PackStep {
    Store { pack: u8, part: u16, bytes: u8 },
    Activate { pack: u8 },
}

pub(crate) fn step() -> impl Strategy<Value = PackStep> {
    prop_oneof![
        4 => (0..20u8, 0..3u16, prop_oneof![9 => Just(1), 1 => any::<u8>()])
            .prop_map(|(pack, part, bytes)| PackStep::Store { pack, part, bytes }),
        1 => (0..20u8).prop_map(|pack| PackStep::Activate { pack }),
    ]
}

pub(crate) fn command(step: PackStep) -> Command {
    match step {
        // Every third pack has two parts.
        PackStep::Store { pack, part, bytes } => {
            let parts = if pack.is_multiple_of(3) { 2 } else { 1 };
            let bytes = Blob(vec![bytes; usize::from(bytes)].into());
            StorePack { pack: scripted_pack(pack), part, parts, bytes }.into()
        }
        PackStep::Activate { pack } => ActivatePack { pack: scripted_pack(pack) }.into(),
    }
}

pub(crate) fn scripted_pack(pack: u8) -> PackRef {
    PackRef { engine: "js/1".into(), digest: Digest([pack; 32]) }
}

/// Model that tracks which packs are complete.
#[derive(Default)]
pub(crate) struct PackModel {
    complete: BTreeSet<PackRef>,
    /// The number of packs after the last step.
    stored: usize,
}

impl PackModel {
    pub(crate) fn compare(
        &mut self,
        machine: &Machine,
        records: &MemoryRecords,
    ) -> Result<(), TestCaseError> {
        let view = PacksView::new(records);
        let packs = view.list();
        let count = |tag: u8| records.all().filter(|(key, _)| key[0] == tag).count();
        // Packs of reports and correspondence battles are beyond the limit, and stay until a new pack needs the room.
        let held = count(b'K') + packs.iter().filter(|it| it.has_correspondence).count();
        prop_assert!(packs.len() <= self.stored.max(PACKS_STORED_MAX + held));
        self.stored = packs.len();
        let complete = packs.iter().filter(|it| it.complete).map(|it| it.pack.clone()).collect();
        for evicted in self.complete.difference(&complete) {
            prop_assert!(machine.active_pack() != Some(evicted), "the active pack was evicted");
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
