//! Reads the assets that are *embedded* in a stored pack, as version 0.4.0 stored them.
//!
//! The object's last key is then `assets`, which maps their names to base64. They are only ever streamed, and loading the
//! rules stops before them.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufWriter, ErrorKind, Read, Write};
use std::ops::Range;

use base64::prelude::BASE64_STANDARD;
use base64::read::DecoderReader;
use serde::Deserialize as _;

use super::inflate;

/// The text before embedded assets. It occurs in no JSON string, because quotes are escaped there.
pub(super) const ASSETS_START: &[u8] = br#","assets":{"#;

/// Writes the embedded assets one after the other, and returns the position of each.
pub fn extract_assets(
    part: impl Fn(u16) -> Option<Vec<u8>>,
    to: impl Write,
) -> io::Result<BTreeMap<String, Range<u64>>> {
    let (mut from, mut to) = (inflate(part), BufWriter::new(to));
    let (mut found, mut end, mut matched) = (BTreeMap::new(), 0, 0);
    while matched < ASSETS_START.len() {
        let Some(byte) = next_byte(&mut from)? else { return Ok(found) };
        // Only the first byte is a comma, so a mismatch restarts the search.
        matched =
            if byte == ASSETS_START[matched] { matched + 1 } else { usize::from(byte == b',') };
    }
    loop {
        let name = String::deserialize(&mut serde_json::Deserializer::from_reader(&mut from))?;
        if [next_byte(&mut from)?, next_byte(&mut from)?] != [Some(b':'), Some(b'"')] {
            return Err(ErrorKind::InvalidData.into());
        }
        let start = end;
        end += io::copy(&mut DecoderReader::new(UntilQuote(&mut from), &BASE64_STANDARD), &mut to)?;
        found.insert(name, start..end);
        match [next_byte(&mut from)?, next_byte(&mut from)?] {
            [Some(b'"'), Some(b',')] => {}
            [Some(b'"'), Some(b'}')] => return to.flush().map(|()| found),
            _ => return Err(ErrorKind::InvalidData.into()),
        }
    }
}

fn next_byte(from: &mut impl BufRead) -> io::Result<Option<u8>> {
    let byte = from.fill_buf()?.first().copied();
    from.consume(byte.is_some().into());
    Ok(byte)
}

/// Reads up to the next quote, and leaves that unread.
struct UntilQuote<R>(R);

impl<R: BufRead> Read for UntilQuote<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let available = self.0.fill_buf()?;
        let mut available = &available[..available.len().min(buffer.len())];
        if available.contains(&b'"') {
            available = available.split(|byte| *byte == b'"').next().unwrap_or_default();
        }
        let count = available.read(buffer)?;
        self.0.consume(count);
        Ok(count)
    }
}
