//! Bridge to the official Socket.IO client from npm. One Node.js process holds the sockets of all actors that use it,
//! and communicates over a line protocol. The lines carry Socket.IO frames, so actors work the same with either client.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

use super::address::client_address;
use super::socket::ConnectOptions;
use crate::error::{ErrorContext as _, HarnessError};

/// The script that Node.js runs.
const SCRIPT: &str = include_str!("npm.js");
/// Directory of the npm packages, shared with the tests in `tests/js`.
pub(crate) const PACKAGES_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/js");
/// Capacity of the line queues to Node.js and to each socket. Larger than a whole battle.
const QUEUE_CAPACITY: usize = 8_192;

/// Channel to each socket's reader, by socket number. `None` once Node.js has exited.
type SocketReaders = Arc<Mutex<Option<BTreeMap<u64, mpsc::Sender<String>>>>>;

/// Handle to the Node.js process, which is killed when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct NpmClient(Arc<NpmClientInner>);

#[derive(Debug)]
struct NpmClientInner {
    next: AtomicU64,
    /// Whether any socket has connected successfully.
    connected: AtomicBool,
    lines: mpsc::Sender<String>,
    readers: SocketReaders,
    _node: Child,
}

/// Whether Node.js and the given packages are installed.
pub(crate) fn are_installed(packages: &[&str]) -> bool {
    let node = std::process::Command::new("node").arg("--version").output();
    let all = Path::new(PACKAGES_DIR).join("node_modules");
    node.is_ok_and(|output| output.status.success())
        && packages.iter().all(|package| all.join(package).is_dir())
}

impl NpmClient {
    /// Whether Node.js and `socket.io-client` are installed.
    pub(crate) fn is_installed() -> bool {
        are_installed(&["socket.io-client"])
    }

    /// Starts the Node.js process.
    pub(crate) fn start() -> Result<Self, HarnessError> {
        let mut node = Command::new("node")
            .args(["-e", SCRIPT])
            .current_dir(PACKAGES_DIR)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("start Node.js for the official client")?;
        let (Some(mut stdin), Some(stdout)) = (node.stdin.take(), node.stdout.take()) else {
            return Err(HarnessError::new(
                "start Node.js for the official client",
                "its stdin or stdout is not piped",
            ));
        };
        let (lines, mut unsent) = mpsc::channel::<String>(QUEUE_CAPACITY);
        tokio::spawn(async move {
            while let Some(line) = unsent.recv().await {
                if stdin.write_all(line.as_bytes()).await.is_err() {
                    break;
                }
            }
        });
        let readers: SocketReaders = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let all = Arc::clone(&readers);
        tokio::spawn(async move {
            let mut received = BufReader::new(stdout).lines();
            while let Ok(Some(line)) = received.next_line().await {
                deliver(&all, &line);
            }
            drop(all.lock().take());
        });
        let (next, connected) = (AtomicU64::new(0), AtomicBool::new(false));
        Ok(Self(Arc::new(NpmClientInner { next, connected, lines, readers, _node: node })))
    }

    /// Records that a socket has connected through this client.
    pub(super) fn mark_connected(&self) {
        self.0.connected.store(true, Ordering::Relaxed);
    }

    /// Whether a socket has connected and Node.js is still running.
    pub(crate) fn has_served(&self) -> bool {
        self.0.connected.load(Ordering::Relaxed) && self.0.readers.lock().is_some()
    }

    /// Starts connecting a socket. Returns its sender and its stream of received frames.
    pub(crate) fn open(
        &self,
        options: &ConnectOptions,
    ) -> (NpmSender, BoxStream<'static, Result<String, String>>) {
        let number = self.0.next.fetch_add(1, Ordering::Relaxed);
        let (reader, received) = mpsc::channel(QUEUE_CAPACITY);
        if let Some(readers) = self.0.readers.lock().as_mut() {
            readers.insert(number, reader);
        }
        let sender = NpmSender { number, npm: self.clone() };
        let mut opening = json!({
            "url": format!("http://{}", options.address),
            "query": { "playerId": options.player, "sessionId": options.session },
            "auth": options.token.as_ref().map(|token| json!({ "token": token })),
            "localAddress": client_address(options.from, options.address),
        });
        for (name, value) in &options.query {
            opening["query"][*name] = value.as_str().into();
        }
        sender.send(&format!("open {opening}"));
        let received = stream::unfold(received, |mut received| async move {
            let frame: String = received.recv().await?;
            let frame = match frame.strip_prefix("gone ") {
                Some(reason) => Err(reason.to_owned()),
                None => Ok(frame),
            };
            Some((frame, received))
        });
        (sender, received.boxed())
    }
}

fn deliver(readers: &SocketReaders, line: &str) {
    let Some((number, frame)) = line.split_once(' ') else { return };
    let Ok(number) = number.parse::<u64>() else { return };
    let mut readers = readers.lock();
    let Some(readers) = readers.as_mut() else { return };
    // Disconnect a reader whose queue is full, like any slow client.
    if readers.get(&number).is_some_and(|reader| reader.try_send(frame.to_owned()).is_err()) {
        readers.remove(&number);
    }
}

/// Sending half of a socket. Dropping it closes the connection without a disconnect packet.
pub(crate) struct NpmSender {
    number: u64,
    npm: NpmClient,
}

impl NpmSender {
    /// Sends a frame. Returns false if Node.js has exited or is not reading.
    pub(crate) fn send(&self, frame: &str) -> bool {
        self.npm.0.lines.try_send(format!("{} {frame}\n", self.number)).is_ok()
    }
}

impl Drop for NpmSender {
    fn drop(&mut self) {
        self.send("cut");
        if let Some(readers) = self.npm.0.readers.lock().as_mut() {
            readers.remove(&self.number);
        }
    }
}
