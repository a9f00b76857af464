//! Limits the memory that the upload of a pack takes. Its records stay in memory until the next snapshot, and writing
//! that snapshot copies them.

use serverv2_machine::{Command, Proposal};

use super::records::OverlayRecords;

/// Size of the changed records above which an upload causes a snapshot. A larger state machine raises it, because every
/// snapshot also writes that.
const SNAPSHOT_BYTES: usize = 512 * 1024;
/// Multiple of that size above which an upload waits for snapshots.
const WAIT_FACTOR: usize = 3;

/// Returns whether a command carries a part of a pack.
pub(crate) fn is_upload(command: &Command) -> bool {
    matches!(command, Command::StoreAssets(_) | Command::StoreRules(_) | Command::StorePack(_))
}

/// Returns whether an applied entry calls for a snapshot, even if it is not this node's turn.
pub(crate) fn wants_snapshot(proposals: &[Proposal], records: &OverlayRecords) -> bool {
    proposals.iter().any(|it| is_upload(&it.command)) && exceeds(records, 1)
}

/// Returns whether this node must write a snapshot before it proposes more of an upload.
pub(crate) fn must_wait(records: &OverlayRecords) -> bool {
    exceeds(records, WAIT_FACTOR)
}

fn exceeds(records: &OverlayRecords, factor: usize) -> bool {
    records.changed_bytes() > SNAPSHOT_BYTES.max(records.machine_bytes).saturating_mul(factor)
}
