//! A fault-injecting TCP proxy in front of a server. It can redirect new connections, silently drop the traffic of
//! existing ones like a firewall, and reject clients like a full connection pooler.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Maximum number of bytes per read.
const CHUNK_BYTES: usize = 64 * 1024;

/// The proxy's current behaviour.
#[derive(Default)]
struct ProxyState {
    to: u16,
    /// Response that new connections get instead of being forwarded.
    rejection: Option<Vec<u8>>,
    /// Incremented to blackhole all existing connections: data sent on them is dropped.
    blackhole_epoch: u32,
    /// Incremented to close all existing connections.
    close_epoch: u32,
    /// The next request that contains these bytes is forwarded, and its response is dropped.
    drop_response_to: Option<&'static [u8]>,
    open: usize,
}

/// A fault-injecting TCP proxy. It stops when it is dropped.
pub(crate) struct FaultProxy {
    /// The port that the proxy listens on.
    pub(crate) port: u16,
    state: Arc<Mutex<ProxyState>>,
    _listening: JoinSet<()>,
}

impl FaultProxy {
    /// Starts a proxy that forwards to the given port.
    pub(crate) async fn to(port: u16) -> Self {
        let state = Arc::new(Mutex::new(ProxyState { to: port, ..ProxyState::default() }));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        let (mut listening, shared) = (JoinSet::new(), state.clone());
        listening.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                let state = shared.clone();
                connections.spawn(async move {
                    state.lock().open += 1;
                    // Ignore errors: the connection would break in the same way without the proxy.
                    let _ = forward(client, &state).await;
                    state.lock().open -= 1;
                });
            }
        });
        Self { port, state, _listening: listening }
    }

    /// Forwards new connections to the given port.
    pub(crate) fn redirect_to(&self, port: u16) {
        self.state.lock().to = port;
    }

    /// Makes new connections get this response to their first data, after which they are closed.
    pub(crate) fn reject_with(&self, rejection: Option<Vec<u8>>) {
        self.state.lock().rejection = rejection;
    }

    /// Drops all further data on the existing connections, without closing them.
    pub(crate) fn blackhole_all(&self) {
        self.state.lock().blackhole_epoch += 1;
    }

    /// Closes the existing connections.
    pub(crate) fn close_all(&self) {
        self.state.lock().close_epoch += 1;
    }

    /// Forwards the next request that contains `pattern`, then closes its connection instead of returning the response.
    pub(crate) fn drop_next_response_to(&self, pattern: &'static [u8]) {
        self.state.lock().drop_response_to = Some(pattern);
    }

    /// Returns whether the response selected by `drop_next_response_to` has been dropped.
    pub(crate) fn has_dropped_response(&self) -> bool {
        self.state.lock().drop_response_to.is_none()
    }

    /// Returns the number of open connections.
    pub(crate) fn open(&self) -> usize {
        self.state.lock().open
    }
}

async fn forward(mut client: TcpStream, state: &Mutex<ProxyState>) -> std::io::Result<()> {
    let (port, rejection) = {
        let state = state.lock();
        (state.to, state.rejection.clone())
    };
    let (mut request, mut response) = (vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]);
    if let Some(rejection) = rejection {
        if client.read(&mut request).await? == 0 {
            return Ok(());
        }
        client.write_all(&rejection).await?;
        return client.shutdown().await;
    }
    let start_epochs = {
        let state = state.lock();
        (state.blackhole_epoch, state.close_epoch)
    };
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    loop {
        let client_bytes = tokio::select! {
            read = client.read(&mut request) => Some(read?),
            read = server.read(&mut response) => {
                let read = read?;
                if read == 0 {
                    return Ok(());
                }
                if state.lock().blackhole_epoch == start_epochs.0 {
                    client.write_all(&response[..read]).await?;
                }
                None
            }
            () = tokio::time::sleep(std::time::Duration::from_millis(20)) => None,
        };
        if state.lock().close_epoch != start_epochs.1 || client_bytes == Some(0) {
            return Ok(());
        }
        let Some(read) = client_bytes.filter(|_| state.lock().blackhole_epoch == start_epochs.0)
        else {
            continue;
        };
        server.write_all(&request[..read]).await?;
        let pattern = state.lock().drop_response_to;
        if pattern
            .is_some_and(|pattern| request[..read].windows(pattern.len()).any(|it| it == pattern))
        {
            if server.read(&mut response).await? > 0 {
                state.lock().drop_response_to = None;
            }
            return Ok(());
        }
    }
}
