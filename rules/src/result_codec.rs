//! The encoding of a step's result in the Raft log.
//!
//! A result is a *document*: three lines of JSON, with the step, the rules' reply and the state after it. It is
//! stored as a format byte and a Zstandard frame whose prefix is the document of the step before. A result therefore takes about as
//! many bytes as the step has changed, and still restores the exact text, including the order of keys.
//!
//! In format 2, the third line is a [patch](crate::patch) of the earlier state, which is left out of the prefix. Coding it
//! takes no longer for a large state than for a small one.

use std::cell::RefCell;

use zstd_safe::{CCtx, CLEVEL_DEFAULT, CParameter, DCtx};

use crate::patch;

const WHOLE_FORMAT: u8 = 1;
const PATCH_FORMAT: u8 = 2;
/// Maximum size of a result with a patch. A longer one may repeat parts of the state, as in a message, and these cost a
/// player's share of the results nothing only if the state is in the prefix.
const PATCHED_BYTES_MAX: usize = 256;
/// A patch is stored only if the state is this many times as large.
const PATCH_GAIN_MIN: usize = 8;
/// The window covers two documents of the maximum size.
const WINDOW_LOG: u32 = 24;
/// Maximum size of a document, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 1 << (WINDOW_LOG - 1);
/// Maximum size of a result, in bytes.
pub const RESULT_BYTES_MAX: usize = 248 * 1024;
/// Size from which a document has more positions than the compressor's usual table can index.
const LONG_BYTES: usize = 128 * 1024;

thread_local! {
    /// Creating a context takes longer than coding a short document. Together they keep at most about 1.5 MiB.
    ///
    /// They take the prefix as a dictionary, which is the same for text: a real dictionary's magic number is not UTF-8.
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::default();
}

/// Returns the reason for refusing a step that [`encode`] cannot store.
pub fn too_large() -> String {
    format!(
        "This step is too large to store: the state may have {} MiB, and the first state or a change {} KiB when compressed.",
        DOCUMENT_BYTES_MAX >> 20,
        RESULT_BYTES_MAX >> 10
    )
}

/// Returns `None` if the document or the result is too large.
pub fn encode(previous: &str, document: &str) -> Option<Vec<u8>> {
    (document.len() <= DOCUMENT_BYTES_MAX).then(|| compress(WHOLE_FORMAT, previous, document))?
}

/// Like [`encode`], but stores this patch in place of the state if it is one of the previous state, and the result is short.
pub fn encode_with_patch(previous: &str, document: &str, patch: &str) -> Option<Vec<u8>> {
    let patched = || {
        let ((previous_head, base), (head, state)) = split(previous).zip(split(document))?;
        let is_worthwhile = patch.len() <= state.len() / PATCH_GAIN_MIN
            && document.len() <= DOCUMENT_BYTES_MAX
            && patch::fits(patch, base);
        is_worthwhile.then(|| compress(PATCH_FORMAT, previous_head, &[head, patch].concat()))?
    };
    patched().filter(|it| it.len() <= PATCHED_BYTES_MAX).or_else(|| encode(previous, document))
}

fn compress(format: u8, previous: &str, document: &str) -> Option<Vec<u8>> {
    let (previous, document) = (previous.as_bytes(), document.as_bytes());
    let mut frame = Vec::with_capacity(zstd_safe::compress_bound(document.len()));
    if previous.len() + document.len() <= LONG_BYTES {
        COMPRESSOR
            .with_borrow_mut(|it| {
                it.compress_using_dict(&mut frame, document, previous, CLEVEL_DEFAULT)
            })
            .ok()?;
    } else {
        let mut context = CCtx::try_create()?;
        context.set_parameter(CParameter::WindowLog(WINDOW_LOG)).ok()?;
        context
            .set_parameter(CParameter::EnableLongDistanceMatching(previous.len() > LONG_BYTES))
            .ok()?;
        context.ref_prefix(previous).ok()?;
        context.compress2(&mut frame, document).ok()?;
    }
    (frame.len() < RESULT_BYTES_MAX).then(|| [&[format], &frame[..]].concat())
}

/// Returns `None` unless [`encode`] has produced these bytes.
pub fn decode(previous: &str, result: &[u8]) -> Option<String> {
    match result.split_first()? {
        (&WHOLE_FORMAT, frame) => decompress(previous, frame),
        (&PATCH_FORMAT, frame) => {
            let (previous_head, base) = split(previous)?;
            let short = decompress(previous_head, frame)?;
            let (head, patch) = split(&short)?;
            Some([head, &patch::apply(patch, base)?].concat())
        }
        _ => None,
    }
}

fn decompress(previous: &str, frame: &[u8]) -> Option<String> {
    let size = usize::try_from(zstd_safe::get_frame_content_size(frame).ok()??).ok()?;
    let mut document = (size <= DOCUMENT_BYTES_MAX).then(|| Vec::with_capacity(size))?;
    DECOMPRESSOR
        .with_borrow_mut(|it| it.decompress_using_dict(&mut document, frame, previous.as_bytes()))
        .ok()?;
    String::from_utf8(document).ok()
}

/// Returns a document's first two lines, and its third.
fn split(document: &str) -> Option<(&str, &str)> {
    let (end, _) = document.match_indices('\n').nth(1)?;
    Some(document.split_at(end + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fingerprint::chain;

    #[test]
    fn small_change_to_a_large_state_takes_few_bytes() {
        for cells in [100, 6_000, 200_000] {
            let before: String = (0..cells).map(|cell| format!("{:x},", chain(0, cell))).collect();
            let mut after = format!("first{before}last");
            after.insert_str(after.len() / 2, "middle");
            let result = encode(&before, &after).unwrap();
            assert!(result.len() < 64 + after.len() / 2_000, "{} bytes", result.len());
            assert_eq!(decode(&before, &result), Some(after));
            assert_eq!(decode(&before, &result[..result.len() - 1]), None);
        }
        assert_eq!(encode("", &" ".repeat(DOCUMENT_BYTES_MAX + 1)), None);
    }

    /// Returns two documents, and the patch between their states.
    fn patched() -> [String; 3] {
        let states = [1, 2].map(|it| format!("[{it},{:?}]", "cell".repeat(99)));
        let mut patch = patch::PatchBuilder::new(&states[0]);
        patch.replace(1..2, "2");
        let patch = patch.finish();
        let [before, after] = states.map(|it| format!("{{\"draw\":{}}}\n{{}}\n{it}", &it[1..2]));
        [before, after, patch]
    }

    #[test]
    fn patch_is_stored_only_for_the_previous_state() {
        let [before, after, patch] = patched();
        let other = before.replace("[1", "[0");
        for (previous, format) in
            [(&*before, PATCH_FORMAT), (&other, WHOLE_FORMAT), ("", WHOLE_FORMAT)]
        {
            let result = encode_with_patch(previous, &after, &patch).unwrap();
            assert_eq!((result[0], decode(previous, &result)), (format, Some(after.clone())));
        }
        assert_eq!(decode(&other, &encode_with_patch(&before, &after, &patch).unwrap()), None);
    }

    #[test]
    fn reply_that_repeats_the_state_takes_few_bytes() {
        let state: String = (0..1_000).map(|cell| format!("{:x},", chain(0, cell))).collect();
        let (before, after) = (format!("1\n{{}}\n{state}"), format!("2\n{state}\n{state}"));
        let result = encode_with_patch(&before, &after, &patch::empty(&state)).unwrap();
        assert!(result.len() < 100, "{} bytes", result.len());
    }

    #[test]
    fn stored_patches_stay_readable() {
        let [before, after, _] = patched();
        let stored = [
            2, 40, 181, 47, 253, 32, 30, 205, 0, 0, 136, 50, 126, 100, 53, 56, 52, 49, 97, 53, 102,
            49, 44, 49, 44, 49, 58, 50, 2, 0, 64, 72, 16, 19, 8,
        ];
        assert_eq!(decode(&before, &stored), Some(after));
    }

    #[test]
    fn stored_results_stay_readable() {
        let before = "{\"draw\":3}\n{\"deck\":[\"ace\",\"two\",\"three\",\"four\"]}";
        let after = "{\"draw\":4}\n{\"deck\":[\"ace\",\"two\",\"three\"]}";
        let stored =
            [1, 40, 181, 47, 253, 32, 41, 93, 0, 0, 24, 52, 93, 125, 2, 0, 64, 200, 124, 21, 16];
        assert_eq!(decode(before, &stored).as_deref(), Some(after));
    }
}
