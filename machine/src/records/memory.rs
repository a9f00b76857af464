//! Records in memory, for tests and simulations.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Order, RecordIter, Records, Value};
use crate::codec::CodecError;
use crate::limits::RECORD_BYTES_MAX;

/// In-memory, non-persistent records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryRecords(BTreeMap<Vec<u8>, Value>);

impl Records for MemoryRecords {
    fn get(&self, key: &[u8]) -> Option<Value> {
        self.0.get(key).cloned()
    }

    fn set(&mut self, key: Vec<u8>, value: Option<Value>) {
        debug_assert!(value.as_ref().is_none_or(|value| value.len() <= RECORD_BYTES_MAX));
        match value {
            Some(value) => self.0.insert(key, value),
            None => self.0.remove(&key),
        };
    }

    fn range(&self, from: &[u8], to: &[u8], order: Order) -> RecordIter<'_> {
        let found = self.0.range(from.to_vec()..=to.to_vec());
        let found = found.map(|(key, value)| (key.clone(), Arc::clone(value)));
        match order {
            Order::Ascending => Box::new(found),
            Order::Descending => Box::new(found.rev()),
        }
    }

    fn unreadable(&self, error: &CodecError) -> ! {
        panic!("cannot decode a record: {error}")
    }
}
