//! Replaces invalid UTF-8 in polling requests with U+FFFD, as the Node server does. socketioxide would close the
//! session instead.

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::Method;
use encoding_rs::UTF_8;
use http_body_util::BodyExt;

/// Wraps the body of a polling request so that it is valid UTF-8.
pub(super) async fn replace_invalid_utf8(request: Request) -> Request {
    if request.method() != Method::POST || !request.uri().path().starts_with("/socket.io") {
        return request;
    }
    request.map(|body| {
        let mut decoder = UTF_8.new_decoder_with_bom_removal();
        let mut decode = move |bytes: Bytes| {
            let capacity = decoder.max_utf8_buffer_length(bytes.len()).unwrap_or_default();
            let mut text = String::with_capacity(capacity);
            // The decoder keeps an incomplete character until the next chunk.
            let _ = decoder.decode_to_string(&bytes, &mut text, false);
            Bytes::from(text)
        };
        Body::new(body.map_frame(move |frame| frame.map_data(&mut decode)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn invalid_utf8_is_replaced_across_chunk_boundaries() {
        for parts in [
            [&b"4\xef\xbb\xbf\xe6\xb8\xb8"[..], b"\xff\xed\xa0\xbd!"],
            [b"\xef\xbb\xbf4\xe6", b"\xb8\xb8"],
        ] {
            let chunks = parts.map(|part| Ok::<_, std::io::Error>(Bytes::from_static(part)));
            let body = Body::from_stream(futures::stream::iter(chunks));
            let request =
                replace_invalid_utf8(Request::post("/socket.io/?sid=x").body(body).unwrap()).await;
            let read = request.into_body().collect().await.unwrap().to_bytes();
            let expected = String::from_utf8_lossy(&parts.concat()).into_owned();
            assert_eq!(read, expected.trim_start_matches('\u{feff}').as_bytes());
        }
    }
}
