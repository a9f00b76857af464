//! Epochs. A restore or a recovery gives a cluster a new id, and so begins one.

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::records::{Records, Single, single_key};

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
