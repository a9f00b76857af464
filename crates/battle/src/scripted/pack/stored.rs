//! The form in which the cluster stores a pack: its bundle as deflated JSON.

mod embedded;

use std::io::{self, BufRead, BufReader, Read, Write};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serverv2_rules::{BUNDLE_BYTES_MAX, Bundle};

use self::embedded::ASSETS_START;
pub use self::embedded::extract_assets;
use crate::scripted::assets::ASSETS_BYTES_MAX;

/// Maximum size of the JSON. Escaping makes a string at most six times longer.
const JSON_BYTES_MAX: u64 = 6 * BUNDLE_BYTES_MAX + 2 * ASSETS_BYTES_MAX;

/// Encodes a bundle. Its assets are stored apart from it.
pub fn encode(bundle: &Bundle, to: impl Write) -> io::Result<()> {
    let mut to = DeflateEncoder::new(to, Compression::best());
    to.write_all(&serde_json::to_vec(bundle)?)?;
    to.finish().map(drop)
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

fn inflate(part: impl Fn(u16) -> Option<Vec<u8>>) -> impl BufRead {
    let parts = Parts { rest: (0..=u16::MAX).map_while(part), current: io::Cursor::default() };
    BufReader::new(DeflateDecoder::new(parts).take(JSON_BYTES_MAX))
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

#[cfg(test)]
mod tests;
