//! The encoding of a step's result in the Raft log.
//!
//! A result is a *document*: three lines of JSON, with the step, the rules' reply and the state after it. It is
//! stored as a format byte and a Zstandard frame whose prefix is the document of the step before. A result therefore takes about as
//! many bytes as the step has changed, and still restores the exact text, including the order of keys.

use std::cell::RefCell;

use zstd_safe::{CCtx, CLEVEL_DEFAULT, CParameter, DCtx};

const FORMAT: u8 = 1;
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
    if document.len() > DOCUMENT_BYTES_MAX {
        return None;
    }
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
    (frame.len() < RESULT_BYTES_MAX).then(|| [&[FORMAT], &frame[..]].concat())
}

/// Returns `None` unless [`encode`] has produced these bytes.
pub fn decode(previous: &str, result: &[u8]) -> Option<String> {
    let frame = result.strip_prefix(&[FORMAT])?;
    let size = usize::try_from(zstd_safe::get_frame_content_size(frame).ok()??).ok()?;
    let mut document = (size <= DOCUMENT_BYTES_MAX).then(|| Vec::with_capacity(size))?;
    DECOMPRESSOR
        .with_borrow_mut(|it| it.decompress_using_dict(&mut document, frame, previous.as_bytes()))
        .ok()?;
    String::from_utf8(document).ok()
}

/// Returns the state in a document.
pub fn state_of(document: &str) -> Option<&str> {
    document.splitn(3, '\n').nth(2)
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

    #[test]
    fn stored_results_stay_readable() {
        let before = "{\"draw\":3}\n{\"deck\":[\"ace\",\"two\",\"three\",\"four\"]}";
        let after = "{\"draw\":4}\n{\"deck\":[\"ace\",\"two\",\"three\"]}";
        let stored =
            [1, 40, 181, 47, 253, 32, 41, 93, 0, 0, 24, 52, 93, 125, 2, 0, 64, 200, 124, 21, 16];
        assert_eq!(decode(before, &stored).as_deref(), Some(after));
    }
}
