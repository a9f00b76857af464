//! Translates the polling requests of Engine.IO 3, in which each packet follows its length, to version 4 and back. The
//! library's own decoder never sees them: a length that ends inside a character would keep it in an endless loop.

use std::fmt::Write as _;

use axum::body::{Body, to_bytes};
use axum::http::Uri;
use futures::stream;

/// Separator of the packets in a polling request of version 4.
pub(super) const SEPARATOR: u8 = 0x1e;

/// Makes a request one of version 4. The session keeps the version with which it was opened.
pub(super) fn disguise(uri: &mut Uri) {
    // The first of two parameters counts.
    let text = format!("/socket.io/?EIO=4&{}", uri.query().unwrap_or_default());
    *uri = text.parse().unwrap_or_default();
}

/// Translates a response of version 4. Lengths count UTF-16 code units.
pub(super) fn encode(body: &[u8]) -> String {
    let mut text = String::with_capacity(body.len());
    for packet in String::from_utf8_lossy(body).split_terminator(char::from(SEPARATOR)) {
        let _ = write!(text, "{}:{packet}", packet.encode_utf16().count());
    }
    text
}

/// Translates a request's body to version 4. An error closes the session.
pub(super) fn decode_body(body: Body, bytes_max: usize) -> Body {
    Body::from_stream(stream::once(async move {
        let bytes = to_bytes(body, bytes_max).await?;
        let packets = str::from_utf8(&bytes).ok().and_then(decode);
        packets.ok_or_else(|| axum::Error::new("a packet's length is wrong"))
    }))
}

fn decode(mut text: &str) -> Option<String> {
    let mut packets = String::with_capacity(text.len());
    while !text.is_empty() {
        let (length, rest) = text.split_once(':')?;
        let (mut left, mut chars) = (length.parse::<usize>().ok()?, rest.chars());
        if !packets.is_empty() {
            packets.push(SEPARATOR.into());
        }
        while left > 0 {
            left = left.checked_sub(chars.next()?.len_utf16())?;
        }
        text = chars.as_str();
        packets.push_str(&rest[..rest.len() - text.len()]);
    }
    Some(packets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_count_utf16_units_and_must_end_between_characters() {
        let (old, new) = ("1:26:4é😀1:", "2\u{1e}4é😀1:");
        assert_eq!(encode(new.as_bytes()), old);
        assert_eq!(decode(old).as_deref(), Some(new));
        for wrong in ["1:😀x", "3:42", "2", "x:2", "-1:2"] {
            assert_eq!(decode(wrong), None, "{wrong}");
        }
    }
}
