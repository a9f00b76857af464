//! Patches of JSON text, in the pipe from a runner, in transcripts and in the Raft log.
//!
//! A patch is `~`, a hash of its base in eight hexadecimal digits, and its edits in order. An edit is
//! `KEPT,REMOVED,LENGTH:TEXT`: it keeps and then removes that many bytes of the base, and inserts its text of that length.
//! The rest of the base is kept. No JSON begins with `~`, so an *update* can be either a patch or a whole text.

use std::ops::Range;

use crate::fingerprint::of_text;

const HEAD_BYTES: usize = 9;

pub(crate) fn is_patch(update: &str) -> bool {
    update.starts_with('~')
}

/// Whether a patch has no edits.
pub(crate) fn is_empty(patch: &str) -> bool {
    patch.len() == HEAD_BYTES
}

/// Returns the patch that leaves a text as it is.
pub(crate) fn empty(base: &str) -> String {
    format!("~{:08x}", of_text(base) as u32)
}

/// Whether a patch is for this text.
pub(crate) fn fits(patch: &str, base: &str) -> bool {
    patch.starts_with(&empty(base))
}

/// Returns `None` if the patch is invalid, or for another text.
pub(crate) fn apply(patch: &str, mut base: &str) -> Option<String> {
    let mut edits = patch.strip_prefix(&empty(base))?;
    let mut text = String::with_capacity(base.len() + edits.len());
    while !edits.is_empty() {
        let mut number = |end: char| {
            let (digits, rest) = edits.split_once(end)?;
            edits = rest;
            digits.parse::<usize>().ok()
        };
        let (kept, removed, length) = (number(',')?, number(',')?, number(':')?);
        let ((kept, rest), inserted) = (base.split_at_checked(kept)?, edits.get(..length)?);
        text.extend([kept, inserted]);
        (base, edits) = (rest.get(removed..)?, &edits[length..]);
    }
    Some(text + base)
}

/// Collects the edits of a text, from its start to its end.
pub(crate) struct PatchBuilder<'a> {
    base: &'a str,
    /// What each edit removes, and where its text ends in `inserted`.
    edits: Vec<(Range<usize>, usize)>,
    inserted: String,
    changes: usize,
}

impl<'a> PatchBuilder<'a> {
    pub(crate) fn new(base: &'a str) -> Self {
        Self { base, edits: Vec::new(), inserted: String::new(), changes: 0 }
    }

    /// Replaces a part of the base that follows all earlier ones, unless it has this text already.
    pub(crate) fn replace(&mut self, place: Range<usize>, text: &str) {
        if self.base.as_bytes()[place.clone()] == *text.as_bytes() {
            return;
        }
        self.changes += 1;
        self.inserted.push_str(text);
        let adjacent = self.edits.pop_if(|(last, _)| last.end == place.start);
        let start = adjacent.map_or(place.start, |(last, _)| last.start);
        self.edits.push((start..place.end, self.inserted.len()));
    }

    /// Returns the number of replacements that have changed something.
    pub(crate) fn changes(&self) -> usize {
        self.changes
    }

    pub(crate) fn inserted_bytes(&self) -> usize {
        self.inserted.len()
    }

    pub(crate) fn finish(self) -> String {
        let (mut patch, mut in_base, mut in_text) = (empty(self.base), 0, 0);
        let mut digits = itoa::Buffer::new();
        for (Range { start, end }, text_end) in self.edits {
            for (number, after) in
                [(start - in_base, ","), (end - start, ","), (text_end - in_text, ":")]
            {
                patch.extend([digits.format(number), after]);
            }
            patch.push_str(&self.inserted[in_text..text_end]);
            (in_base, in_text) = (end, text_end);
        }
        patch
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patch_has_only_what_differs_and_fits_only_its_base() {
        let base = r#"["é",1,2]"#;
        let mut builder = PatchBuilder::new(base);
        for (place, text) in [(1..5, r#""é""#), (6..7, "10"), (7..9, ""), (10..10, " ")] {
            builder.replace(place, text);
        }
        let patch = builder.finish();
        assert_eq!(&patch[HEAD_BYTES..], "6,3,2:101,0,1: ");
        assert_eq!(apply(&patch, base).unwrap(), r#"["é",10] "#);
        assert_eq!(apply(&patch, r#"["é",1,3]"#), None);
    }

    proptest! {
        #[test]
        fn invalid_edits_do_not_panic(edits in "([0-9]{0,2},[0-9]{0,21},[0-9]:?[é1]{0,3}){0,3}") {
            apply(&(empty("[\"é\"]") + &edits), "[\"é\"]");
        }
    }
}
