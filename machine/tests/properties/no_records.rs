//! Records for commands that claim to need none.

use serverv2_machine::{CodecError, Order, RecordIter, Records, Value};

/// Records that must not be accessed.
pub(crate) struct NoRecords;

impl Records for NoRecords {
    fn get(&self, key: &[u8]) -> Option<Value> {
        panic!("read {key:?}")
    }

    fn set(&mut self, key: Vec<u8>, _: Option<Value>) {
        panic!("wrote {key:?}")
    }

    fn range(&self, from: &[u8], _: &[u8], _: Order) -> RecordIter<'_> {
        panic!("scanned from {from:?}")
    }

    fn unreadable(&self, error: &CodecError) -> ! {
        panic!("{error}")
    }
}
