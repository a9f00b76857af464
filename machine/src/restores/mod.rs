//! Restores and epochs. A restore or a recovery gives a cluster a new id, and so begins an epoch.
//! [`AdvanceRestore`](crate::AdvanceRestore) then completes the restore.

pub(crate) mod commands;
pub(crate) mod protections;
mod returns;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::levels::{CORRESPONDENCE_LEVEL, RESULTS_LEVEL};
use crate::limits::RESTORE_GRACE_MS;
use crate::records::{Counter, Records, Single, single_key};
use crate::reports::ReportReader as _;
use crate::state::Machine;

/// What remains to be done after a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreStage {
    /// Adopting what the external database has learnt since the backup.
    Reconcile,
    /// Telling the backend whose turn it is in each correspondence battle.
    AnnounceTurns,
}

impl Machine {
    /// Marks this state as restored from a backup. Players may have moved since the backup was taken, and get a day to
    /// notice that it is their turn again. Returns whether the state has changed.
    pub fn mark_restored(&mut self) -> bool {
        let has_correspondence = self.level >= CORRESPONDENCE_LEVEL;
        self.restored_until = has_correspondence.then(|| self.now.plus_ms(RESTORE_GRACE_MS));
        has_correspondence
    }

    /// Prepares for a rise to this feature level, after which a restore of long ago would count as incomplete.
    pub(crate) fn forget_past_restore(&mut self, level: u32) {
        if self.level < RESULTS_LEVEL && level >= RESULTS_LEVEL {
            self.restored_until = self.restored_until.filter(|until| *until > self.now);
        }
    }

    /// Returns the next stage of a restore that is not complete.
    pub fn restore_stage(&self, records: &dyn Records) -> Option<RestoreStage> {
        let until = self.restored_until.filter(|_| self.level >= RESULTS_LEVEL)?;
        if records.counter(Counter::ReconciledRestore) != until.0 {
            return Some(RestoreStage::Reconcile);
        }
        records.get(&single_key(Single::AnnouncedBattle)).map(|_| RestoreStage::AnnounceTurns)
    }
}

/// Format version of a stored epoch.
const FORMAT: u8 = 1;

/// A period in which the cluster has not gone back in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    /// The cluster's id.
    pub id: [u8; 16],
    /// The epoch before, and the number of results that both have in common.
    pub previous: Option<([u8; 16], u64)>,
}

impl Epoch {
    /// Returns the last epoch that was recorded.
    pub fn load(records: &dyn Records) -> Option<Self> {
        let decoded = codec::decode_record(FORMAT, &records.get(&single_key(Single::Epoch))?);
        Some(decoded.unwrap_or_else(|error| records.unreadable(&error)))
    }

    pub(crate) fn store(self, records: &mut dyn Records) {
        records.set(single_key(Single::Epoch), Some(codec::encode(FORMAT, &self).into()));
    }

    /// Converts a position among the results of any epoch to one in this epoch that skips no unread result.
    pub fn position(self, epoch: [u8; 16], read: u64) -> u64 {
        match self.previous {
            _ if epoch == self.id => read,
            Some((previous, common)) if epoch == previous => read.min(common),
            _ => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryRecords;

    #[test]
    fn an_upgrade_completes_only_a_restore_of_the_last_day() {
        for (passed_ms, stage) in [(1, Some(RestoreStage::Reconcile)), (RESTORE_GRACE_MS, None)] {
            let mut machine = Machine::new();
            machine.level = CORRESPONDENCE_LEVEL;
            machine.mark_restored();
            machine.now = machine.now.plus_ms(passed_ms);
            machine.forget_past_restore(RESULTS_LEVEL);
            machine.level = RESULTS_LEVEL;
            assert_eq!(machine.restore_stage(&MemoryRecords::default()), stage);
        }
    }
}
