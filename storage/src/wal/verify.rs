//! Verifies whole segments, so that damage is found while the node still has the state in memory.

use std::fs;

use super::frame::Frame;
use super::reader::{WalReader, is_damage};
use super::recovery::header;
use super::segments::seed;
use crate::error::StorageError;

impl WalReader {
    /// Verifies the segment after the one that was verified last, or starts again with the first. Damage is not an
    /// error: [`Self::damage`] returns it.
    pub(crate) fn verify_next(&self) -> Result<(), StorageError> {
        let newest = self.synced.lock().0;
        let first = self.first_needed().min(newest);
        let number = {
            let mut last = self.verified.lock();
            *last = if *last < newest { (*last + 1).max(first) } else { first };
            *last
        };
        self.verify(number)
    }

    /// Like [`Self::verify_next`], for the segment with this entry and all later ones.
    pub(crate) fn verify_from(&self, index: u64) -> Result<(), StorageError> {
        let newest = self.synced.lock().0;
        let first = self.locations.lock().get(index).map_or(newest, |it| it.segment);
        (first..=newest).try_for_each(|number| self.verify(number))
    }

    fn verify(&self, number: u32) -> Result<(), StorageError> {
        let (newest, end) = *self.synced.lock();
        let path = self.segments.path(number);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if is_damage(&error) => Vec::new(),
            Err(error) => return Err(StorageError::io("read", &path)(error)),
        };
        let (mut offset, mut crc) = (0, seed(self.dir, number));
        while let Some((_, length, next)) = Frame::decode(crc, &bytes[offset..]) {
            (offset, crc) = (offset + length, next);
        }
        let is_whole = if number == newest {
            offset as u64 >= end
        } else {
            // An invalid header is found when its own segment is verified.
            header(&self.segments, self.dir, number + 1).is_none_or(|(.., last)| last == crc)
        };
        // A purge may have removed the file meanwhile.
        if !is_whole && self.first_needed() <= number {
            self.report(number, None, &format!("is corrupt at byte {offset}"));
        }
        Ok(())
    }

    fn first_needed(&self) -> u32 {
        let newest = self.synced.lock().0;
        self.locations.lock().first_segment().unwrap_or(newest)
    }
}
