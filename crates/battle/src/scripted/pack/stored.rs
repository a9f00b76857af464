//! The form in which the cluster stores a pack: its bundle as deflated JSON.
//!
//! Below [`SHARED_ASSETS_LEVEL`](serverv2_machine::SHARED_ASSETS_LEVEL), the assets are *embedded*: the object's last
//! key is `assets`, which maps their names to base64. They are only ever streamed, and loading the rules stops before
//! them.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Read, Write};
use std::ops::Range;

use base64::prelude::BASE64_STANDARD;
use base64::read::DecoderReader;
use base64::write::EncoderWriter;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::Deserialize as _;
use serverv2_rules::{BUNDLE_BYTES_MAX, Bundle};

use crate::scripted::assets::{ASSETS_BYTES_MAX, AssetFiles};

/// The text before embedded assets. It occurs in no JSON string, because quotes are escaped there.
const ASSETS_START: &[u8] = br#","assets":{"#;
/// Maximum size of the JSON. Escaping makes a string at most six times longer.
const JSON_BYTES_MAX: u64 = 6 * BUNDLE_BYTES_MAX + 2 * ASSETS_BYTES_MAX;

/// Encodes a bundle with these embedded assets.
pub fn encode(bundle: &Bundle, embedded: &AssetFiles, to: impl Write) -> io::Result<()> {
    let mut to = BufWriter::new(DeflateEncoder::new(to, Compression::best()));
    let json = serde_json::to_vec(bundle)?;
    to.write_all(json.strip_suffix(b"}").unwrap_or(&json))?;
    for (at, (name, file)) in embedded.iter().enumerate() {
        to.write_all(if at == 0 { ASSETS_START } else { b"," })?;
        serde_json::to_writer(&mut to, name)?;
        to.write_all(b":\"")?;
        let mut text = EncoderWriter::new(&mut to, &BASE64_STANDARD);
        (0..file.asset.chunks()).try_for_each(|chunk| text.write_all(&file.chunk(chunk)?))?;
        text.finish()?.write_all(b"\"")?;
    }
    to.write_all(if embedded.is_empty() { b"}" } else { b"}}" })?;
    to.into_inner()?.finish().map(drop)
}

/// Decodes a bundle, and asks `part` for no more of the encoding than that needs. Returns `None` for invalid input.
pub fn decode(part: impl Fn(u16) -> Option<Vec<u8>>) -> Option<Bundle> {
    let (mut from, mut json) = (inflate(part), Vec::new());
    while from.read_until(b'{', &mut json).ok()? > 0 {
        if json.ends_with(ASSETS_START) {
            json.truncate(json.len() - ASSETS_START.len());
            json.push(b'}');
            break;
        }
    }
    serde_json::from_slice(&json).ok()
}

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

fn inflate(part: impl Fn(u16) -> Option<Vec<u8>>) -> impl BufRead {
    let parts = Parts { rest: (0..=u16::MAX).map_while(part), current: io::Cursor::default() };
    BufReader::new(DeflateDecoder::new(parts).take(JSON_BYTES_MAX))
}

fn next_byte(from: &mut impl BufRead) -> io::Result<Option<u8>> {
    let byte = from.fill_buf()?.first().copied();
    from.consume(byte.is_some().into());
    Ok(byte)
}

/// Reads a pack's parts one after the other.
struct Parts<I> {
    rest: I,
    current: io::Cursor<Vec<u8>>,
}

impl<I: Iterator<Item = Vec<u8>>> Read for Parts<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.fill_buf()?.is_empty() {
            self.current = io::Cursor::new(self.rest.next().unwrap_or_default());
        }
        self.current.read(buffer)
    }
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

#[cfg(test)]
mod tests;
