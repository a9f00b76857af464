//! An Engine.IO client that uses only HTTP long-polling, one request at a time.

use super::{Http, Server};

/// Separator between the packets in a body.
const SEPARATOR: char = '\u{1e}';

/// A polling session.
pub(crate) struct PollingClient<'a> {
    server: &'a Server,
    /// The Engine.IO session id, which is also the socket id.
    pub(crate) session: String,
}

impl<'a> PollingClient<'a> {
    /// Opens a session. `query` must end in `&`.
    pub(crate) async fn open(server: &'a Server, query: &str) -> Self {
        let path = format!("/socket.io/?{query}EIO=4&transport=polling");
        let response = Http::get(server, &path).send().await;
        let open: serde_json::Value =
            serde_json::from_slice(&response.body[1..]).expect("the first packet is the handshake");
        Self { server, session: open["sid"].as_str().expect("a session has an id").to_owned() }
    }

    /// Opens a session and joins the namespace.
    pub(crate) async fn connect(server: &'a Server, query: &str) -> Self {
        let polling = Self::open(server, query).await;
        assert!(polling.post(&["40"]).await, "the server accepts the CONNECT packet");
        polling.poll_until("40").await;
        polling
    }

    /// Sends packets. Returns false if the session no longer exists.
    pub(crate) async fn post(&self, packets: &[&str]) -> bool {
        let body = packets.join(&SEPARATOR.to_string());
        Http::post(self.server, &self.path()).text(body).send().await.status.is_success()
    }

    /// Polls once. Returns `None` if the session no longer exists.
    pub(crate) async fn poll(&self) -> Option<Vec<String>> {
        let response = Http::get(self.server, &self.path()).send().await;
        let body = String::from_utf8_lossy(&response.body).into_owned();
        response.status.is_success().then(|| body.split(SEPARATOR).map(str::to_owned).collect())
    }

    /// Polls until a packet starts with `prefix`, replying to the application's heartbeat meanwhile.
    pub(crate) async fn poll_until(&self, prefix: &str) {
        loop {
            let packets = self.poll().await.expect("the session is still open");
            if packets.iter().any(|packet| packet.starts_with(r#"42["ping""#)) {
                self.post(&[r#"42["pong"]"#]).await;
            }
            if packets.iter().any(|packet| packet.starts_with(prefix)) {
                return;
            }
        }
    }

    pub(crate) fn path(&self) -> String {
        format!("/socket.io/?EIO=4&transport=polling&sid={}", self.session)
    }
}
