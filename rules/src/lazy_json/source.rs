//! Finds the values in a text that is known to be valid JSON.
//!
//! With `serde_json`, each level of a view would be another pass over nearly all of its text. Here, one pass finds the
//! end of every array and object.

use std::iter;
use std::ops::Range;
use std::sync::OnceLock;

use crate::fingerprint::string_end;

/// Valid JSON, and the places of its arrays and objects.
pub(super) struct Source {
    pub(super) text: String,
    /// The deepest nesting.
    pub(super) depth: usize,
    /// In order of their starts.
    containers: Vec<Range<usize>>,
    /// The fingerprint of the whole text.
    pub(super) fingerprint: OnceLock<u64>,
}

impl Source {
    pub(super) fn new(text: String) -> Self {
        let (mut containers, mut open) = (Vec::new(), Vec::new());
        let (mut at, mut depth) = (0, 0);
        while let Some(byte) = text.as_bytes().get(at) {
            at += 1;
            match byte {
                b'"' => at = string_end(text.as_bytes(), at),
                b'[' | b'{' => {
                    open.push(containers.len());
                    containers.push(at - 1..at);
                    depth = depth.max(open.len());
                }
                b']' | b'}' => open.pop().into_iter().for_each(|last| containers[last].end = at),
                _ => {}
            }
        }
        Self { text, depth, containers, fingerprint: OnceLock::new() }
    }

    /// Returns the items of the array, or the keys and values of the object, that starts at this offset.
    pub(super) fn values_in(&self, start: usize) -> impl Iterator<Item = Range<usize>> {
        let (bytes, mut end) = (self.text.as_bytes(), start + 1);
        let is_separator = |byte: &u8| byte.is_ascii_whitespace() || b",:".contains(byte);
        let is_scalar_end = move |byte: &u8| is_separator(byte) || b"]}".contains(byte);
        iter::from_fn(move || {
            let start = end + bytes.get(end..)?.iter().position(|byte| !is_separator(byte))?;
            end = match bytes[start] {
                b']' | b'}' => return None,
                b'"' => string_end(bytes, start + 1),
                b'[' | b'{' => {
                    self.containers[self.containers.partition_point(|it| it.start < start)].end
                }
                _ => start + bytes[start..].iter().position(is_scalar_end)?,
            };
            Some(start..end)
        })
    }
}
