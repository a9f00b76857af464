//! A raw WebSocket client that sends arbitrary frames, for simulating misbehaving clients.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::{DEADLINE, Server, eventually};

const READ_BUFFER_BYTES: usize = 4 * 1024;

/// The client side of a WebSocket.
pub(crate) type Stream = WebSocketStream<TcpStream>;

/// Opens a WebSocket at the Socket.IO path. `query` must be empty or end in `&`.
pub(crate) async fn dial(server: SocketAddr, from: Ipv4Addr, query: &str) -> Stream {
    dial_for(server, from, query, None).await
}

/// Like [`dial`], as a proxy that names its client in `X-Forwarded-For`.
pub(crate) async fn dial_for(
    server: SocketAddr,
    from: Ipv4Addr,
    query: &str,
    client: Option<&str>,
) -> Stream {
    let open = || Box::pin(try_dial_for(server, from, query, client));
    // A node that has not heard from a majority for 5 s asks its clients to try again.
    let is_final =
        |it: &Result<_, Error>| !matches!(it, Err(Error::Http(to)) if to.status() == 503);
    eventually("a websocket", open, is_final).await.expect("the server accepts a websocket")
}

/// Like [`dial`], for a server that may be down or may refuse connections.
pub(crate) async fn try_dial(
    server: SocketAddr,
    from: Ipv4Addr,
    query: &str,
) -> Result<Stream, Error> {
    Box::pin(try_dial_for(server, from, query, None)).await
}

async fn try_dial_for(
    server: SocketAddr,
    from: Ipv4Addr,
    query: &str,
    client: Option<&str>,
) -> Result<Stream, Error> {
    let socket = TcpSocket::new_v4().expect("create a socket");
    socket.bind(SocketAddr::from((from, 0))).expect("bind a local address");
    socket.set_nodelay(true).expect("set an option");
    let stream = socket.connect(server).await?;
    let url = format!("ws://{server}/socket.io/?{query}EIO=4&transport=websocket");
    let mut request = url.into_client_request()?;
    if let Some(client) = client {
        request.headers_mut().insert("x-forwarded-for", client.parse().expect("a header value"));
    }
    // Thousands of clients may be open at once.
    let config = Some(WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES));
    Ok(tokio_tungstenite::client_async_with_config(request, stream, config).await?.0)
}

/// A WebSocket client that enforces no protocol rules.
pub(crate) struct RawSocket(Stream);

impl RawSocket {
    /// Opens the transport only.
    pub(crate) async fn open(server: &Server, player: &str) -> Self {
        Self(dial(server.address(), Ipv4Addr::LOCALHOST, &format!("playerId={player}&")).await)
    }

    /// Upgrades a polling session to a WebSocket.
    pub(crate) async fn upgrade(server: &Server, session: &str) -> Self {
        let mut raw =
            Self(dial(server.address(), Ipv4Addr::LOCALHOST, &format!("sid={session}&")).await);
        raw.send("2probe").await;
        raw.text_where("reply to the probe", |text| text == "3probe").await;
        raw.send("5").await;
        raw
    }

    /// Connects from an IP address and joins the namespace. Returns `None` if the server does not accept it.
    #[allow(dead_code, reason = "the benchmarks need it")]
    pub(crate) async fn try_connect(
        server: SocketAddr,
        player: &str,
        from: Ipv4Addr,
    ) -> Option<Self> {
        let dialled = try_dial(server, from, &format!("playerId={player}&")).await;
        let mut raw = Self(dialled.ok()?);
        raw.send("40").await;
        raw.next_packet().await?.starts_with("40").then_some(raw)
    }

    /// Opens the transport and joins the namespace.
    pub(crate) async fn connect(server: &Server, player: &str) -> Self {
        let mut raw = Self::open(server, player).await;
        assert!(raw.send("40").await, "the server accepts the CONNECT packet");
        raw.text_where("CONNECT reply", |text| text.starts_with("40")).await;
        raw
    }

    /// Sends a text frame. Returns false if the connection is closed.
    pub(crate) async fn send(&mut self, text: &str) -> bool {
        self.message(Message::text(text)).await
    }

    /// Sends a binary frame. Returns false if the connection is closed.
    pub(crate) async fn send_binary(&mut self, bytes: Vec<u8>) -> bool {
        self.message(Message::binary(bytes)).await
    }

    async fn message(&mut self, message: Message) -> bool {
        // Treat a long-blocked send as a disconnect: the server may stop reading from a client that floods it.
        matches!(
            tokio::time::timeout(Duration::from_secs(10), self.0.send(message)).await,
            Ok(Ok(()))
        )
    }

    /// Returns the next Socket.IO packet, or `None` if the connection closes first.
    pub(crate) async fn next_packet(&mut self) -> Option<String> {
        loop {
            let next = tokio::time::timeout(DEADLINE, self.0.next()).await;
            match next.expect("a packet or the close arrives in time")?.ok()? {
                Message::Text(text) if text.starts_with('4') => return Some(text.to_string()),
                _ => {}
            }
        }
    }

    /// Waits for a text frame.
    pub(crate) async fn text_where(
        &mut self,
        what: &str,
        predicate: impl Fn(&str) -> bool,
    ) -> String {
        let reading = async {
            loop {
                match self.0.next().await {
                    Some(Ok(Message::Text(text))) if predicate(&text) => return text.to_string(),
                    Some(Ok(_)) => {}
                    other => panic!("expected {what}, got {other:?}"),
                }
            }
        };
        tokio::time::timeout(DEADLINE, reading)
            .await
            .unwrap_or_else(|_| panic!("no {what} within {DEADLINE:?}"))
    }

    /// Reads until the connection closes. Returns false if it is still open at the deadline.
    pub(crate) async fn is_disconnected_within(&mut self, deadline: Duration) -> bool {
        let reading = async { while let Some(Ok(_)) = self.0.next().await {} };
        tokio::time::timeout(deadline, reading).await.is_ok()
    }

    /// Returns the text frames received so far, without waiting for more.
    pub(crate) async fn drain(&mut self) -> Vec<String> {
        let mut texts = Vec::new();
        while let Ok(Some(Ok(message))) =
            tokio::time::timeout(Duration::from_millis(1), self.0.next()).await
        {
            if let Message::Text(text) = message {
                texts.push(text.to_string());
            }
        }
        texts
    }
}
