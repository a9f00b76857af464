//! Decompresses request bodies (`Content-Encoding`), up to the body size limit.

use std::io::Read;

use axum::http::header::CONTENT_ENCODING;
use axum::http::{HeaderMap, StatusCode};
use brotli_decompressor::Decompressor as Brotli;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};

use super::{ApiError, invalid_data};

/// The compression of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ContentCoding {
    Gzip,
    Deflate,
    Brotli,
}

/// Number of bytes decompressed per read.
const CHUNK_BYTES: usize = 16 * 1024;

impl ContentCoding {
    /// Parses the `Content-Encoding` headers. Returns `None` for an uncompressed body.
    pub(super) fn from_headers(headers: &HeaderMap) -> Result<Option<Self>, ApiError> {
        let lines = headers.get_all(CONTENT_ENCODING).iter();
        let mut codings = lines
            .flat_map(|line| line.to_str().unwrap_or("?").split(','))
            .map(|coding| coding.trim().to_ascii_lowercase())
            .filter(|coding| !coding.is_empty() && coding != "identity");
        let coding = match codings.next().as_deref() {
            None => return Ok(None),
            Some("gzip" | "x-gzip") => Self::Gzip,
            Some("deflate") => Self::Deflate,
            Some("br") => Self::Brotli,
            Some(_) => return Err(unsupported()),
        };
        if codings.next().is_some() { Err(unsupported()) } else { Ok(Some(coding)) }
    }

    /// Decompresses at most `max` bytes. Calls `reserve` to reserve memory before using it.
    pub(super) fn decompress(
        self,
        compressed: &[u8],
        max: usize,
        mut reserve: impl FnMut(usize) -> Result<(), ApiError>,
    ) -> Result<Vec<u8>, ApiError> {
        let mut reader: Box<dyn Read + '_> = match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(compressed)),
            Self::Deflate => Box::new(ZlibDecoder::new(compressed)),
            Self::Brotli if has_large_window(compressed) => return Err(corrupt(self)),
            Self::Brotli => Box::new(Brotli::new(compressed, CHUNK_BYTES)),
        };
        let mut bytes = Vec::new();
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let read = reader.read(&mut chunk).map_err(|_| corrupt(self))?;
            if read == 0 {
                return Ok(bytes);
            }
            if bytes.len() + read > max {
                return Err(ApiError::too_large());
            }
            reserve(bytes.len() + read)?;
            bytes.extend_from_slice(&chunk[..read]);
        }
    }
}

/// Returns whether a Brotli stream starts with the seven bits that RFC 7932 forbids. The library treats them as a
/// request for a window of up to 1 GiB, which it fills before producing any output.
fn has_large_window(compressed: &[u8]) -> bool {
    compressed.first().is_some_and(|first| first & 0x7f == 0x11)
}

fn unsupported() -> ApiError {
    ApiError::new(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "请求体的压缩方式只支持 gzip、deflate 和 br",
        "UNSUPPORTED_ENCODING",
    )
}

fn corrupt(coding: ContentCoding) -> ApiError {
    invalid_data(match coding {
        ContentCoding::Gzip => "gzip",
        ContentCoding::Deflate => "deflate",
        ContentCoding::Brotli => "br",
    })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use axum::http::HeaderValue;
    use flate2::Compression;
    use flate2::write::{GzEncoder, ZlibEncoder};
    use proptest::prelude::*;

    use super::*;

    const TEXT: &[u8] = br#"{"playerId":"x","name":"Ann"}"#;
    /// `TEXT`, compressed by Node's `zlib.brotliCompressSync`.
    const BROTLI: &[u8] = &[
        0x0b, 0x0e, 0x80, 0x7b, 0x22, 0x70, 0x6c, 0x61, 0x79, 0x65, 0x72, 0x49, 0x64, 0x22, 0x3a,
        0x22, 0x78, 0x22, 0x2c, 0x22, 0x6e, 0x61, 0x6d, 0x65, 0x22, 0x3a, 0x22, 0x41, 0x6e, 0x6e,
        0x22, 0x7d, 0x03,
    ];

    fn compressed(coding: ContentCoding, text: &[u8]) -> Vec<u8> {
        match coding {
            ContentCoding::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
                encoder.write_all(text).unwrap();
                encoder.finish().unwrap()
            }
            ContentCoding::Deflate => {
                let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
                encoder.write_all(text).unwrap();
                encoder.finish().unwrap()
            }
            ContentCoding::Brotli => BROTLI.to_vec(),
        }
    }

    fn decompressed(coding: ContentCoding, compressed: &[u8]) -> Option<Vec<u8>> {
        coding.decompress(compressed, 1_000, |_| Ok(())).ok()
    }

    #[test]
    fn complete_stream_decompresses_and_truncated_one_fails() {
        for coding in [ContentCoding::Gzip, ContentCoding::Deflate, ContentCoding::Brotli] {
            let compressed = compressed(coding, TEXT);
            assert_eq!(decompressed(coding, &compressed).as_deref(), Some(TEXT), "{coding:?}");
            for end in 0..compressed.len() {
                assert_eq!(
                    decompressed(coding, &compressed[..end]),
                    None,
                    "{coding:?} truncated at {end}"
                );
            }
            assert_eq!(decompressed(coding, TEXT), None, "{coding:?}");
        }
    }

    #[test]
    fn multi_member_gzip_is_accepted() {
        let parts = [
            compressed(ContentCoding::Gzip, &TEXT[..9]),
            compressed(ContentCoding::Gzip, &TEXT[9..]),
        ]
        .concat();
        assert_eq!(decompressed(ContentCoding::Gzip, &parts).as_deref(), Some(TEXT));
    }

    #[test]
    fn decompression_bomb_stops_at_limit() {
        let zeros = vec![0; 5_000_000];
        for coding in [ContentCoding::Gzip, ContentCoding::Deflate] {
            let compressed = compressed(coding, &zeros);
            assert!(compressed.len() < 10_000);
            let mut peak = 0;
            let decompressed = coding.decompress(&compressed, 100_000, |bytes| {
                peak = bytes;
                Ok(())
            });
            assert_eq!(decompressed, Err(ApiError::too_large()));
            assert!(peak <= 100_000, "{peak}");
            let over_budget =
                coding.decompress(&compressed, 5_000_000, |_| Err(ApiError::unavailable()));
            assert_eq!(over_budget, Err(ApiError::unavailable()));
        }
    }

    #[test]
    fn large_brotli_window_is_rejected() {
        // A 30-bit window, followed by the end of the stream.
        let compressed = [0x11, 0xde];
        let read = Brotli::new(&compressed[..], CHUNK_BYTES).read_to_end(&mut Vec::new());
        assert!(read.is_ok(), "the library accepts this stream");
        assert_eq!(decompressed(ContentCoding::Brotli, &compressed), None);
    }

    proptest! {
        #[test]
        fn corrupt_stream_is_rejected_or_within_limit(
            coding in prop::sample::select(vec![ContentCoding::Gzip, ContentCoding::Deflate, ContentCoding::Brotli]),
            damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..12),
        ) {
            let mut compressed = compressed(coding, TEXT);
            for (at, byte) in damage {
                *at.get_mut(&mut compressed) = byte;
            }
            prop_assert!(decompressed(coding, &compressed).is_none_or(|bytes| bytes.len() <= 1_000));
        }
    }

    #[test]
    fn content_encoding_is_case_insensitive_and_not_stackable() {
        let parse = |lines: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers.append(CONTENT_ENCODING, HeaderValue::from_static(line));
            }
            ContentCoding::from_headers(&headers).map_err(|_| ())
        };
        assert_eq!(parse(&[]), Ok(None));
        assert_eq!(parse(&["identity"]), Ok(None));
        assert_eq!(parse(&["GZip"]), Ok(Some(ContentCoding::Gzip)));
        assert_eq!(parse(&["identity, x-gzip"]), Ok(Some(ContentCoding::Gzip)));
        assert_eq!(parse(&["deflate"]), Ok(Some(ContentCoding::Deflate)));
        assert_eq!(parse(&["br", ""]), Ok(Some(ContentCoding::Brotli)));
        for other in [&["zstd"][..], &["gzip, gzip"], &["gzip", "br"], &["x"]] {
            assert_eq!(parse(other), Err(()), "{other:?}");
        }
    }
}
