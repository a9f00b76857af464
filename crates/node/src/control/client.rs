//! Client for the control socket of the node that runs in a given data directory.

use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serverv2_base::system::user::operator;
use serverv2_platform::process::is_running;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::find::is_locked;
use super::routes::OPERATOR_HEADER;
use super::{SOCKET, SocketPath};
use crate::operator::OperatorError;

/// Connect timeout, so that a hung node does not hang the command.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval for polling whether a process has exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum response size, in bytes.
const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Error returned by a control command.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// No node is running in this data directory.
    #[error("no node is running in the data directory {}: {}", .0.display(), not_running_hint(.0))]
    NotRunning(PathBuf),
    /// No node runs in the directory itself, but some run in its subdirectories.
    #[error(
        "no node is running in the data directory {} itself. Choose one of the nodes in its subdirectories:{}",
        .0.display(),
        format_candidates(.1)
    )]
    Ambiguous(PathBuf, Vec<PathBuf>),
    /// This user may not connect to the control socket in this data directory.
    #[error(
        "the node in the data directory {} can only be operated by the user that runs it: run the command as {}, \
         or as root",
        .0.display(),
        owner(.0)
    )]
    PermissionDenied(PathBuf),
    /// Any other failure, with its message.
    #[error("{0}")]
    Failed(String),
    /// The node did not respond within the timeout. Also holds its process id, if known.
    #[error(
        "the node did not respond within {} s, so the command may or may not have taken effect. Check `serverv2 \
         cluster status`. If that also times out, the node is hung: check its logs for the cause. Killing it ({}) \
         and restarting it loses no acknowledged data",
        .0.as_secs(),
        kill_command(.1)
    )]
    Timeout(Duration, Option<i32>),
    /// The node is in a state other than ready.
    #[error("node {0} is {1}{reasons}", reasons = reasons(.2))]
    NotReady(u64, String, Vec<String>),
    /// The node rejected the command.
    #[error("{} ({})", .0.message, .0.code)]
    Rejected(OperatorError),
}

/// Explains why no node is running in the directory and what to do, based on the directory's state.
fn not_running_hint(dir: &Path) -> &'static str {
    if !dir.exists() {
        "the directory does not exist. Pass the node's directory with --data-dir; a node prints it when it is ready"
    } else if is_locked(dir) {
        "a process has locked the directory but does not accept commands. It may be starting or stopping, so try \
         again in a moment. Otherwise its logs explain why it has no control socket; signals still reach it"
    } else {
        "no process is using it. Start the node, or pass another node's directory with --data-dir"
    }
}

fn format_candidates(running: &[PathBuf]) -> String {
    running.iter().map(|dir| format!("\n  --data-dir {}", dir.display())).collect()
}

fn owner(dir: &Path) -> String {
    let owner = std::fs::metadata(dir.join(SOCKET)).or_else(|_| std::fs::metadata(dir));
    owner.map_or_else(|_| "that user".to_owned(), |metadata| format!("user {}", metadata.uid()))
}

fn kill_command(pid: &Option<i32>) -> String {
    pid.map_or_else(|| "kill -9".to_owned(), |pid| format!("kill -9 {pid}"))
}

fn reasons(reasons: &[String]) -> String {
    reasons.iter().map(|reason| format!("\n  waiting: {reason}")).collect()
}

/// A connection to a node's control socket.
pub struct ControlClient {
    sender: SendRequest<Full<Bytes>>,
    connection: JoinHandle<()>,
    /// The node's process id, if it is visible to this process.
    pid: Option<i32>,
}

impl ControlClient {
    /// Connects to the node that runs in the given data directory.
    pub async fn connect(dir: &Path) -> Result<Self, ControlError> {
        let failed = |error: io::Error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused | ErrorKind::NotADirectory => {
                ControlError::NotRunning(dir.to_owned())
            }
            ErrorKind::PermissionDenied => ControlError::PermissionDenied(dir.to_owned()),
            _ => ControlError::Failed(format!(
                "cannot reach the node in {}: {error}; check its logs",
                dir.display()
            )),
        };
        let address = SocketPath::in_dir(dir, SOCKET).map_err(failed)?;
        let connecting = timeout(CONNECT_TIMEOUT, UnixStream::connect(address.path())).await;
        let stream = connecting.map_err(|_| ControlError::Timeout(CONNECT_TIMEOUT, None))?;
        let stream = stream.map_err(failed)?;
        let pid = stream.peer_cred().ok().and_then(|node| node.pid());
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(|error| connection_error(&error))?;
        // Connection errors surface through the request.
        let connection = tokio::spawn(async move { drop(connection.await) });
        Ok(Self { sender, connection, pid })
    }

    /// Returns the node's process id, if it is visible to this process.
    pub fn pid(&self) -> Option<i32> {
        self.pid
    }

    /// Sends a request and reads the response, with a timeout.
    pub async fn request<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
        time_limit: Duration,
    ) -> Result<T, ControlError> {
        let body = serde_json::to_vec(body).map_err(|error| connection_error(&error))?;
        let answer = self.send(method, path, body.into(), time_limit).await?;
        serde_json::from_slice(&answer).map_err(|error| connection_error(&error))
    }

    /// Like [`Self::request`], for a request and a response that are not JSON.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<Bytes, ControlError> {
        let pid = self.pid;
        let exchange = self.exchange(method, path, body);
        timeout(time_limit, exchange).await.map_err(|_| ControlError::Timeout(time_limit, pid))?
    }

    async fn exchange(
        &mut self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Bytes, ControlError> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "node")
            .header(CONTENT_TYPE, "application/json")
            .header(OPERATOR_HEADER, operator())
            .body(Full::new(body))
            .map_err(|error| connection_error(&error))?;
        self.sender.ready().await.map_err(|error| connection_error(&error))?;
        let response =
            self.sender.send_request(request).await.map_err(|error| connection_error(&error))?;
        if !response.status().is_success() {
            return Err(error_from_response(response).await);
        }
        read(response.into_body()).await
    }

    /// Downloads a file and writes it to `to` as it arrives. `time_limit` applies to the response head and to each
    /// chunk. `on_progress` is called with the number of bytes received so far.
    pub async fn download(
        &mut self,
        path: &str,
        to: &mut impl Write,
        time_limit: Duration,
        on_progress: impl Fn(u64),
    ) -> Result<(), ControlError> {
        let mut bytes_done = 0;
        let request = Request::builder().uri(path).header(HOST, "node").body(Full::default());
        let request = request.map_err(|error| connection_error(&error))?;
        self.sender.ready().await.map_err(|error| connection_error(&error))?;
        let response = timeout(time_limit, self.sender.send_request(request)).await;
        let response = response.map_err(|_| ControlError::Timeout(time_limit, self.pid))?;
        let response = response.map_err(|error| connection_error(&error))?;
        if !response.status().is_success() {
            return Err(error_from_response(response).await);
        }
        let mut body = response.into_body();
        loop {
            let frame = timeout(time_limit, body.frame()).await;
            let Some(frame) = frame.map_err(|_| ControlError::Timeout(time_limit, self.pid))?
            else {
                return Ok(());
            };
            if let Ok(bytes) = frame.map_err(|error| connection_error(&error))?.into_data() {
                to.write_all(&bytes).map_err(|error| ControlError::Failed(error.to_string()))?;
                bytes_done += bytes.len() as u64;
                on_progress(bytes_done);
            }
        }
    }

    /// Waits until the node's process has exited. Its connections close at exit or shortly before.
    pub async fn wait_for_exit(&mut self) {
        let _ = (&mut self.connection).await;
        while self.pid.is_some_and(is_running) {
            sleep(EXIT_POLL_INTERVAL).await;
        }
    }
}

async fn read(body: Incoming) -> Result<Bytes, ControlError> {
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| connection_error(&error))?.to_bytes())
}

/// Converts an error response into a [`ControlError`].
async fn error_from_response(response: Response<Incoming>) -> ControlError {
    let status = response.status();
    let body = match read(response.into_body()).await {
        Ok(body) => body,
        Err(error) => return error,
    };
    serde_json::from_slice(&body).map_or_else(
        |_| {
            let text = String::from_utf8_lossy(&body);
            ControlError::Failed(format!(
                "the node responded with {status}: {text}; it may run a different version, check its logs"
            ))
        },
        ControlError::Rejected,
    )
}

fn connection_error(error: &dyn std::fmt::Display) -> ControlError {
    ControlError::Failed(format!(
        "the node closed the connection before responding ({error}), so the command may or may not have taken \
         effect. Check its logs and `serverv2 cluster status`, then try again"
    ))
}
