//! Request pipelining: sends requests on one connection without waiting for earlier responses, which arrive in order.
//!
//! Every build supports this, because a server reads a request only after responding to the previous one.

use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use parking_lot::Mutex;
use tokio::io::split;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::link::{CONNECT_PATIENCE, CallError, Link, SLOWEST};
use super::message::{Request, Response};

/// Maximum number of requests in flight. Further requests wait.
const UNANSWERED_MAX: usize = 16;

impl Link {
    /// Sends the requests and returns a stream of responses. The first error is final. Each response's timeout starts
    /// at the previous response. Does not connect until there is a request, because callers back off from an
    /// unreachable peer by delaying it.
    pub(crate) async fn pipeline<'a>(
        &'a mut self,
        questions: impl Stream<Item = Request> + Send + Unpin + 'a,
        patience: Duration,
    ) -> Result<BoxStream<'a, Result<Response, CallError>>, CallError> {
        let mut questions = questions.peekable();
        if Pin::new(&mut questions).peek().await.is_none() {
            return Ok(stream::empty().boxed());
        }
        let connection = self.ready(Instant::now() + CONNECT_PATIENCE).await?;
        let (reader, mut writer) = split(connection);
        let link: &Self = self;
        let (told, asked) = mpsc::channel(UNANSWERED_MAX);
        let ended = Arc::new(Mutex::new(None));
        let all_asked = ended.clone();
        let asking = async move {
            while let Some(question) = questions.next().await {
                let Ok(place) = told.reserve().await else { return None };
                let sent = async {
                    link.check(&question)?;
                    link.send(&mut writer, &question, Instant::now() + patience).await
                };
                match sent.await {
                    Ok(bytes) => place.send(bytes),
                    Err(error) => return Some(Err(error)),
                }
            }
            *all_asked.lock() = Some(writer);
            drop(told);
            None
        };
        let answers = stream::unfold((reader, asked), move |(mut reader, mut asked)| {
            let ended = ended.clone();
            async move {
                let Some(bytes) = asked.recv().await else {
                    let writer = ended.lock().take();
                    // Nothing is in flight, so the connection can be reused.
                    if let Some(writer) = writer {
                        link.keep(reader.unsplit(writer));
                    }
                    return None;
                };
                let patience = patience + Duration::from_millis(bytes / SLOWEST);
                let answer = link.answer(&mut reader, Instant::now() + patience).await;
                Some((answer, (reader, asked)))
            }
        });
        Ok(stream::select(stream::once(asking).filter_map(ready), answers).boxed())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::distance::Distances;
    use super::super::handshake::Identity;
    use super::super::link::Way;
    use super::super::removal::Removal;
    use super::*;
    use crate::ground::Tcp;
    use crate::state::Replica;

    /// Returns a link to a closed port.
    fn to_nobody() -> Link {
        let place = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let own = Identity {
            node: 1,
            folder: [0; 16],
            cluster_name: "game".to_owned(),
            secret: b"a secret of two nodes".to_vec(),
            listed: BTreeSet::new(),
            replica: Replica::default(),
            removal: Removal::default(),
            net: Arc::new(Tcp),
            distances: Distances::default(),
            mirror: Mutex::default(),
        };
        Link::new(Arc::new(own), 2, Way::At(place.to_string()))
    }

    #[tokio::test]
    async fn a_peer_is_not_connected_to_before_there_is_a_question() {
        let mut link = to_nobody();
        let none = link.pipeline(stream::empty(), CONNECT_PATIENCE).await;
        assert_eq!(none.unwrap_or_else(|error| panic!("{error}")).count().await, 0);
        let one = stream::iter([Request::AwaitApplied(1)]);
        assert!(link.pipeline(one, CONNECT_PATIENCE).await.is_err(), "nothing listens on the port");
    }
}
