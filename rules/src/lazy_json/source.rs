//! Finds the values in a JSON text.
//!
//! With `serde_json`, each level of a view would be another pass over nearly all of its text. Here, one pass finds the
//! end of every array and object.

use std::iter;
use std::ops::Range;
use std::sync::OnceLock;

use serverv2_platform::shares::{self, Charge};

use crate::json_scanner::{containers, string_end};

/// A smaller text does not count as memory for views. An ordinary move thus touches nothing that all battles share.
const COUNTED_BYTES_MIN: usize = 4 * 1024;

/// Valid JSON, and the places of its arrays and objects.
#[derive(Default)]
pub(super) struct Source {
    pub(super) text: String,
    /// In order of their starts.
    containers: Vec<Range<usize>>,
    /// The fingerprint of the whole text.
    pub(super) fingerprint: OnceLock<u64>,
    /// The patch that has made the text from an earlier one.
    pub(super) patch: Option<Box<str>>,
    _charge: Option<Charge>,
}

impl Source {
    /// Returns `None` if the text is not JSON.
    pub(super) fn new(text: String) -> Option<Self> {
        Some(Self::counted(containers(&text)?, text))
    }

    fn counted(containers: Vec<Range<usize>>, text: String) -> Self {
        let bytes = text.len() + size_of_val(containers.as_slice());
        let charge = (bytes >= COUNTED_BYTES_MIN).then(|| shares::VIEWS.charge(bytes));
        Self { text, containers, _charge: charge, ..Self::default() }
    }

    /// Copies the value at this place.
    pub(super) fn copy(&self, Range { start, end }: Range<usize>) -> Self {
        let inner = &self.containers[self.first_from(start)..self.first_from(end)];
        let containers = inner.iter().map(|it| it.start - start..it.end - start).collect();
        Self::counted(containers, self.text[start..end].into())
    }

    /// Returns the deepest nesting.
    pub(super) fn depth(&self) -> usize {
        let mut ends = Vec::new();
        let depths = self.containers.iter().map(|container| {
            while ends.pop_if(|end| *end <= container.start).is_some() {}
            ends.push(container.end);
            ends.len()
        });
        depths.max().unwrap_or(0)
    }

    /// Returns the index of the first container that does not start before this offset.
    fn first_from(&self, start: usize) -> usize {
        self.containers.partition_point(|it| it.start < start)
    }

    /// Returns the items of the array, or the keys and values of the object, that starts at this offset.
    pub(super) fn values_in(&self, start: usize) -> impl Iterator<Item = Range<usize>> {
        let (bytes, mut end) = (self.text.as_bytes(), start + 1);
        let is_separator = |byte: &u8| byte.is_ascii_whitespace() || b",:".contains(byte);
        let is_scalar_end = move |byte: &u8| is_separator(byte) || b"]}".contains(byte);
        let mut later = &self.containers[self.first_from(start + 1)..];
        iter::from_fn(move || {
            let start = end + bytes.get(end..)?.iter().position(|byte| !is_separator(byte))?;
            end = match bytes[start] {
                b']' | b'}' => return None,
                b'"' => string_end(bytes, start + 1),
                b'[' | b'{' => {
                    // Most containers have none inside, and are followed directly by their neighbour.
                    let is_next = later[0].start == start;
                    let at = if is_next { 0 } else { later.partition_point(|it| it.start < start) };
                    later.split_off(..=at)?[at].end
                }
                _ => start + bytes[start..].iter().position(is_scalar_end)?,
            };
            Some(start..end)
        })
    }
}
