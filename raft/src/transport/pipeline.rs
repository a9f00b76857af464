//! Request pipelining: sends requests on one connection without waiting for earlier responses, which arrive in order.
//!
//! Every build supports this, because a server responds in the order of the requests.

use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use parking_lot::Mutex;
use tokio::io::split;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::client::{CONNECT_TIMEOUT, CallError, MIN_BYTES_PER_MS, PeerClient};
use super::message::{PeerRequest, PeerResponse};

/// Maximum number of requests in flight. Further requests wait.
pub(super) const IN_FLIGHT_MAX: usize = 16;

impl PeerClient {
    /// Sends the requests and returns a stream of responses. The first error is final. Each response's timeout starts
    /// at the previous response. Does not connect until there is a request, because callers back off from an
    /// unreachable peer by delaying it.
    pub(crate) async fn pipeline<'a>(
        &'a mut self,
        requests: impl Stream<Item = PeerRequest> + Send + Unpin + 'a,
        timeout: Duration,
    ) -> Result<BoxStream<'a, Result<PeerResponse, CallError>>, CallError> {
        self.pipeline_up_to(IN_FLIGHT_MAX, requests, timeout).await
    }

    /// Like [`Self::pipeline`], with another limit on the requests in flight.
    pub(super) async fn pipeline_up_to<'a>(
        &'a mut self,
        in_flight_max: usize,
        requests: impl Stream<Item = PeerRequest> + Send + Unpin + 'a,
        timeout: Duration,
    ) -> Result<BoxStream<'a, Result<PeerResponse, CallError>>, CallError> {
        let mut requests = requests.peekable();
        if Pin::new(&mut requests).peek().await.is_none() {
            return Ok(stream::empty().boxed());
        }
        let connection = self.take_connection(Instant::now() + CONNECT_TIMEOUT).await?;
        let (reader, mut writer) = split(connection);
        let client: &Self = self;
        let (in_flight_tx, in_flight_rx) = mpsc::channel(in_flight_max);
        let finished_writer = Arc::new(Mutex::new(None));
        let writer_slot = finished_writer.clone();
        let sending = async move {
            while let Some(request) = requests.next().await {
                let Ok(permit) = in_flight_tx.reserve().await else { return None };
                let sent = async {
                    client.check_level()?;
                    client.send(&mut writer, &request, Instant::now() + timeout).await
                };
                match sent.await {
                    Ok(bytes) => permit.send(bytes),
                    Err(error) => return Some(Err(error)),
                }
            }
            *writer_slot.lock() = Some(writer);
            drop(in_flight_tx);
            None
        };
        let responses =
            stream::unfold((reader, in_flight_rx), move |(mut reader, mut in_flight_rx)| {
                let finished_writer = finished_writer.clone();
                async move {
                    let Some(bytes) = in_flight_rx.recv().await else {
                        let writer = finished_writer.lock().take();
                        // Nothing is in flight, so the connection can be reused.
                        if let Some(writer) = writer {
                            client.store_idle(reader.unsplit(writer));
                        }
                        return None;
                    };
                    let timeout = timeout + Duration::from_millis(bytes / MIN_BYTES_PER_MS);
                    let response =
                        client.read_response(&mut reader, Instant::now() + timeout).await;
                    Some((response, (reader, in_flight_rx)))
                }
            });
        Ok(stream::select(stream::once(sending).filter_map(ready), responses).boxed())
    }
}

#[cfg(test)]
mod tests {
    use super::super::client::PeerTarget;
    use super::super::testing::test_identity;
    use super::*;
    use crate::state::SharedState;

    /// Returns a client to a closed port.
    fn client_to_closed_port() -> PeerClient {
        let address = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let own = test_identity(1, SharedState::default());
        PeerClient::new(Arc::new(own), 2, PeerTarget::Fixed(address.to_string()))
    }

    #[tokio::test]
    async fn does_not_connect_before_the_first_request() {
        let mut client = client_to_closed_port();
        let none = client.pipeline(stream::empty(), CONNECT_TIMEOUT).await;
        assert_eq!(none.unwrap_or_else(|error| panic!("{error}")).count().await, 0);
        let one = stream::iter([PeerRequest::AwaitApplied(1)]);
        assert!(
            client.pipeline(one, CONNECT_TIMEOUT).await.is_err(),
            "nothing listens on the port"
        );
    }
}
