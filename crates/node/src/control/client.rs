//! The asking end: one connection to the node that serves with a data folder.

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
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::find::is_taken;
use super::routes::OPERATOR;
use super::{Address, SOCKET};
use crate::operator::Refusal;

/// Time to connect: a node that hangs must not hang the command.
const CONNECT_PATIENCE: Duration = Duration::from_secs(5);
/// Pause between two looks at a process that ends.
const END_PAUSE: Duration = Duration::from_millis(10);
/// Largest answer, bytes.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Why a command has no success.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("no node serves with the data folder {}: {}", .0.display(), nobody(.0))]
    Nobody(PathBuf),
    /// Nobody, but others run below it.
    #[error(
        "no node serves with the data folder {} itself. Say which one you mean, of those that run below it:{}",
        .0.display(),
        choice(.1)
    )]
    Others(PathBuf, Vec<PathBuf>),
    #[error(
        "the node of the data folder {} can be operated only by the user that runs it: give the command as {}, or \
         as root",
        .0.display(),
        owner(.0)
    )]
    Denied(PathBuf),
    #[error("{0}")]
    Broken(String),
    #[error(
        "the node did not answer within {} s: whether it did it is not known. Look at `serverv2 cluster status`; if \
         that has no answer either, the node hangs: its log may say why, and killing it ({}) and starting it again \
         loses nothing that was acknowledged",
        .0.as_secs(),
        kill(.1)
    )]
    Late(Duration, Option<i32>),
    /// It has another state.
    #[error("node {0} is {1}{reasons}", reasons = reasons(.2))]
    NotReady(u64, String, Vec<String>),
    /// The node says why not.
    #[error("{} ({})", .0.message, .0.code)]
    Refused(Refusal),
}

/// Why nobody serves there, as far as the folder shows it, and what to do.
fn nobody(folder: &Path) -> &'static str {
    if !folder.exists() {
        "there is no such folder. Name that of the node with --data-dir; a node says it when it is ready"
    } else if is_taken(folder) {
        "a process has the folder and listens to no commands. It may be about to begin or to end: try again in a \
         moment; else its log says why there is no control socket, and signals reach it"
    } else {
        "no process has it. Start the node, or name the folder of another one with --data-dir"
    }
}

fn choice(running: &[PathBuf]) -> String {
    running.iter().map(|folder| format!("\n  --data-dir {}", folder.display())).collect()
}

fn owner(folder: &Path) -> String {
    let owner = std::fs::metadata(folder.join(SOCKET)).or_else(|_| std::fs::metadata(folder));
    owner.map_or_else(|_| "that user".to_owned(), |about| format!("user {}", about.uid()))
}

fn kill(process: &Option<i32>) -> String {
    process.map_or_else(|| "kill -9".to_owned(), |process| format!("kill -9 {process}"))
}

fn reasons(reasons: &[String]) -> String {
    reasons.iter().map(|reason| format!("\n  it waits: {reason}")).collect()
}

/// A connection to a node.
pub struct Node {
    sender: SendRequest<Full<Bytes>>,
    connection: JoinHandle<()>,
    /// Its process, if this one can see it.
    process: Option<i32>,
}

impl Node {
    /// Finds the node that serves with this folder.
    pub async fn of(folder: &Path) -> Result<Self, ControlError> {
        let failed = |error: io::Error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::ConnectionRefused | ErrorKind::NotADirectory => {
                ControlError::Nobody(folder.to_owned())
            }
            ErrorKind::PermissionDenied => ControlError::Denied(folder.to_owned()),
            _ => ControlError::Broken(format!(
                "the node of {} can't be reached: {error}; look at its log",
                folder.display()
            )),
        };
        let address = Address::in_folder(folder, SOCKET).map_err(failed)?;
        let connecting = timeout(CONNECT_PATIENCE, UnixStream::connect(address.path())).await;
        let stream = connecting.map_err(|_| ControlError::Late(CONNECT_PATIENCE, None))?;
        let stream = stream.map_err(failed)?;
        let process = stream.peer_cred().ok().and_then(|node| node.pid());
        let shaken = http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = shaken.map_err(|error| broken(&error))?;
        // How it ends, the request tells.
        let connection = tokio::spawn(async move { drop(connection.await) });
        Ok(Self { sender, connection, process })
    }

    /// Asks and reads the answer, within a time.
    pub async fn ask<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
        patience: Duration,
    ) -> Result<T, ControlError> {
        let process = self.process;
        let asking = self.exchange(method, path, body);
        timeout(patience, asking).await.map_err(|_| ControlError::Late(patience, process))?
    }

    async fn exchange<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ControlError> {
        let body = serde_json::to_vec(body).map_err(|error| broken(&error))?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "node")
            .header(CONTENT_TYPE, "application/json")
            .header(OPERATOR, operator())
            .body(Full::new(Bytes::from(body)))
            .map_err(|error| broken(&error))?;
        self.sender.ready().await.map_err(|error| broken(&error))?;
        let answer = self.sender.send_request(request).await.map_err(|error| broken(&error))?;
        if !answer.status().is_success() {
            return Err(refusal(answer).await);
        }
        serde_json::from_slice(&read(answer.into_body()).await?).map_err(|error| broken(&error))
    }

    /// Asks for a file and writes it as it comes; `patience` is for its beginning and for each piece;
    /// `far` is told how many bytes have come.
    pub async fn download(
        &mut self,
        path: &str,
        to: &mut impl Write,
        patience: Duration,
        far: impl Fn(u64),
    ) -> Result<(), ControlError> {
        let mut bytes_done = 0;
        let request = Request::builder().uri(path).header(HOST, "node").body(Full::default());
        let request = request.map_err(|error| broken(&error))?;
        self.sender.ready().await.map_err(|error| broken(&error))?;
        let answer = timeout(patience, self.sender.send_request(request)).await;
        let answer = answer.map_err(|_| ControlError::Late(patience, self.process))?;
        let answer = answer.map_err(|error| broken(&error))?;
        if !answer.status().is_success() {
            return Err(refusal(answer).await);
        }
        let mut body = answer.into_body();
        loop {
            let frame = timeout(patience, body.frame()).await;
            let Some(frame) = frame.map_err(|_| ControlError::Late(patience, self.process))? else {
                return Ok(());
            };
            if let Ok(bytes) = frame.map_err(|error| broken(&error))?.into_data() {
                let full = |error| {
                    ControlError::Broken(format!(
                        "write the file: {error}; make room, and ask again"
                    ))
                };
                to.write_all(&bytes).map_err(full)?;
                bytes_done += bytes.len() as u64;
                far(bytes_done);
            }
        }
    }

    /// Waits until the node's process has ended: its connections end with it, or a moment before.
    pub async fn ended(&mut self) {
        let _ = (&mut self.connection).await;
        while self.process.is_some_and(is_running) {
            sleep(END_PAUSE).await;
        }
    }
}

async fn read(body: Incoming) -> Result<Bytes, ControlError> {
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
    Ok(body.map_err(|error| broken(&error))?.to_bytes())
}

/// Why the node did not do it.
async fn refusal(answer: Response<Incoming>) -> ControlError {
    let status = answer.status();
    let body = match read(answer.into_body()).await {
        Ok(body) => body,
        Err(error) => return error,
    };
    serde_json::from_slice(&body).map_or_else(
        |_| {
            let text = String::from_utf8_lossy(&body);
            ControlError::Broken(format!(
                "the node answers {status}: {text}; it may be of another version, look at its log"
            ))
        },
        ControlError::Refused,
    )
}

fn broken(error: &dyn std::fmt::Display) -> ControlError {
    ControlError::Broken(format!(
        "the node hung up before it had answered ({error}): whether it did it is not known. Look at its log and at \
         `serverv2 cluster status`, and ask again"
    ))
}

/// Whether this process is there and not only waiting for its parent to take note of its end.
fn is_running(process: i32) -> bool {
    let state = std::fs::read_to_string(format!("/proc/{process}/stat"));
    state.is_ok_and(|state| {
        state.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
    })
}
