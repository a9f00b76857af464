//! Counts HTTP bodies towards the [memory for clients](super::buffers). Eviction closes their connection.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes, HttpBody};
use http_body_util::BodyExt as _;
use hyper::body::{Frame, SizeHint};

use super::Connection;
use super::buffers::{ALLOWANCE_BYTES, Account, Held};

impl Connection {
    /// Closes this connection when the account is evicted.
    pub(crate) fn close_with(&self, account: &Account) {
        let connection = self.clone();
        account.on_eviction(move || connection.close());
    }

    fn new_account(&self) -> Arc<Account> {
        let account = Arc::default();
        self.close_with(&account);
        account
    }

    /// Counts what has been read of a request's body, until the body is dropped.
    pub fn count_request(&self, body: Body) -> Body {
        let account = self.new_account();
        Body::new(body.map_frame(move |frame| {
            account.add(frame.data_ref().map_or(0, Bytes::len));
            frame
        }))
    }

    /// Counts each part of a response until the connection has sent it.
    pub fn count_response(&self, body: Body) -> Body {
        if body.size_hint().upper().is_some_and(|bytes| bytes <= ALLOWANCE_BYTES as u64) {
            return body;
        }
        Body::new(CountedResponse { body, account: self.new_account() })
    }
}

/// `map_frame` would lose the length of the body.
struct CountedResponse {
    body: Body,
    account: Arc<Account>,
}

struct CountedPart {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for CountedPart {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for CountedResponse {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        // Bytes that are shared belong to the executable, a cache or a download, which have bounds of their own.
        let count = |bytes: Bytes| match bytes.is_unique() {
            true => Bytes::from_owner(CountedPart { _held: self.account.hold(bytes.len()), bytes }),
            false => bytes,
        };
        frame.map_ok(|frame| frame.map_data(count))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
