//! A fault-injecting TCP proxy in front of a server. It can redirect new connections, silently drop the traffic of
//! existing ones like a firewall, and reject clients like a full connection pooler.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Maximum number of bytes per read.
const PIECE: usize = 64 * 1024;

/// The proxy's current behaviour.
#[derive(Default)]
struct Rules {
    to: u16,
    /// Response that new connections get instead of being forwarded.
    refusal: Option<Vec<u8>>,
    /// Incremented to blackhole all existing connections: data sent on them is dropped.
    forgotten: u32,
    /// Incremented to close all existing connections.
    closed: u32,
    /// The next request that contains these bytes is forwarded, and its response is dropped.
    last_word: Option<&'static [u8]>,
    open: usize,
}

/// A fault-injecting TCP proxy. It stops when it is dropped.
pub(crate) struct Door {
    /// The port that the proxy listens on.
    pub(crate) port: u16,
    rules: Arc<Mutex<Rules>>,
    _listening: JoinSet<()>,
}

impl Door {
    /// Starts a proxy that forwards to the given port.
    pub(crate) async fn to(port: u16) -> Self {
        let rules = Arc::new(Mutex::new(Rules { to: port, ..Rules::default() }));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let port = listener.local_addr().expect("the listener is bound").port();
        let (mut listening, seen) = (JoinSet::new(), rules.clone());
        listening.spawn(async move {
            let mut guests = JoinSet::new();
            while let Ok((guest, _)) = listener.accept().await {
                while guests.try_join_next().is_some() {}
                let rules = seen.clone();
                guests.spawn(async move {
                    rules.lock().open += 1;
                    // Ignore errors: the connection would break in the same way without the proxy.
                    let _ = carry(guest, &rules).await;
                    rules.lock().open -= 1;
                });
            }
        });
        Self { port, rules, _listening: listening }
    }

    /// Forwards new connections to the given port.
    pub(crate) fn turn_to(&self, port: u16) {
        self.rules.lock().to = port;
    }

    /// Makes new connections get this response to their first data, after which they are closed.
    pub(crate) fn refuse_with(&self, refusal: Option<Vec<u8>>) {
        self.rules.lock().refusal = refusal;
    }

    /// Drops all further data on the existing connections, without closing them.
    pub(crate) fn forget_all(&self) {
        self.rules.lock().forgotten += 1;
    }

    /// Closes the existing connections.
    pub(crate) fn close_all(&self) {
        self.rules.lock().closed += 1;
    }

    /// Forwards the next request that contains `word`, then closes its connection instead of returning the response.
    pub(crate) fn lose_answer_to(&self, word: &'static [u8]) {
        self.rules.lock().last_word = Some(word);
    }

    /// Returns whether the response selected by `lose_answer_to` has been dropped.
    pub(crate) fn has_lost_answer(&self) -> bool {
        self.rules.lock().last_word.is_none()
    }

    /// Returns the number of open connections.
    pub(crate) fn open(&self) -> usize {
        self.rules.lock().open
    }
}

async fn carry(mut guest: TcpStream, rules: &Mutex<Rules>) -> std::io::Result<()> {
    let (port, refusal) = {
        let rules = rules.lock();
        (rules.to, rules.refusal.clone())
    };
    let (mut said, mut answered) = (vec![0; PIECE], vec![0; PIECE]);
    if let Some(refusal) = refusal {
        if guest.read(&mut said).await? == 0 {
            return Ok(());
        }
        guest.write_all(&refusal).await?;
        return guest.shutdown().await;
    }
    let began = {
        let rules = rules.lock();
        (rules.forgotten, rules.closed)
    };
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    loop {
        let is_from_guest = tokio::select! {
            read = guest.read(&mut said) => Some(read?),
            read = server.read(&mut answered) => {
                let read = read?;
                if read == 0 {
                    return Ok(());
                }
                if rules.lock().forgotten == began.0 {
                    guest.write_all(&answered[..read]).await?;
                }
                None
            }
            () = tokio::time::sleep(std::time::Duration::from_millis(20)) => None,
        };
        if rules.lock().closed != began.1 || is_from_guest == Some(0) {
            return Ok(());
        }
        let Some(read) = is_from_guest.filter(|_| rules.lock().forgotten == began.0) else {
            continue;
        };
        server.write_all(&said[..read]).await?;
        let word = rules.lock().last_word;
        if word.is_some_and(|word| said[..read].windows(word.len()).any(|it| it == word)) {
            if server.read(&mut answered).await? > 0 {
                rules.lock().last_word = None;
            }
            return Ok(());
        }
    }
}
