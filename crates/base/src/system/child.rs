//! A server that runs as a child process of this program.
//!
//! A child never outlives its parent, however the parent exits: the parent holds the write end of the child's standard
//! input, and a child started with [`LIFELINE`] stops when the kernel closes it. Each line of the child's output is
//! forwarded whole and in order, except for the READY line, which the parent consumes.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::output::Gone;

/// The hidden flag that makes a server stop when its standard input is closed.
pub const LIFELINE: &str = "end-with-stdin";

/// An output stream of a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Out,
    /// Standard error.
    Err,
}

/// A running child process. Killed on drop.
pub struct ChildServer {
    process: Child,
    ready: Option<oneshot::Receiver<Json>>,
    readers: Vec<JoinHandle<()>>,
    lifeline: Option<ChildStdin>,
}

/// Builds a command that runs `serverv2 <subcommand>` with the current executable.
pub fn command(subcommand: &str) -> io::Result<Command> {
    let program = std::env::current_exe()?;
    // If the binary is rebuilt while this process runs, children must still use the running version.
    let mut command = if cfg!(target_os = "linux") {
        let mut command = Command::new("/proc/self/exe");
        command.arg0(program);
        command
    } else {
        Command::new(program)
    };
    command.arg(subcommand).arg(format!("--{LIFELINE}"));
    Ok(command)
}

impl ChildServer {
    /// Starts a [`command`] and passes its output lines to `hear`, one at a time per stream. If `hear` fails, that
    /// stream is no longer read and the child's writes to it fail.
    pub fn start<H, F>(mut command: Command, hear: H) -> io::Result<Self>
    where
        H: Fn(Stream, String) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), Gone>> + Send + 'static,
    {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // A separate process group keeps Ctrl-C from reaching the child. The parent stops its children itself.
        command.process_group(0).kill_on_drop(true);
        let mut process = command.spawn()?;
        let missing = || io::Error::other("the child's standard streams are not connected");
        let lifeline = process.stdin.take().ok_or_else(missing)?;
        let out = process.stdout.take().ok_or_else(missing)?;
        let err = process.stderr.take().ok_or_else(missing)?;
        let (tell_ready, ready) = oneshot::channel();
        let hear = Arc::new(hear);
        let readers = vec![
            tokio::spawn(each_line(out, Stream::Out, Some(tell_ready), hear.clone())),
            tokio::spawn(each_line(err, Stream::Err, None, hear)),
        ];
        Ok(Self { process, ready: Some(ready), readers, lifeline: Some(lifeline) })
    }

    /// Waits for the child's READY line. Returns `None` if it exits first. Call this only once.
    pub async fn ready(&mut self) -> Option<Json> {
        self.ready.take()?.await.ok()
    }

    /// Requests a graceful stop, without waiting for the exit.
    pub fn let_go(&mut self) {
        self.lifeline = None;
    }

    /// Sends SIGKILL, without waiting for the exit.
    pub fn kill(&mut self) {
        // This fails only if the child has already exited.
        let _ = self.process.start_kill();
    }

    /// Waits for the child to exit.
    pub async fn ended(&mut self) -> io::Result<ExitStatus> {
        self.process.wait().await
    }

    /// Waits until all of the exited child's output has been forwarded.
    pub async fn read_out(&mut self) {
        for reader in self.readers.drain(..) {
            let _ = reader.await;
        }
    }
}

async fn each_line<H, F>(
    from: impl AsyncRead + Unpin,
    stream: Stream,
    mut tell_ready: Option<oneshot::Sender<Json>>,
    hear: Arc<H>,
) where
    H: Fn(Stream, String) -> F,
    F: Future<Output = Result<(), Gone>>,
{
    let mut lines = BufReader::new(from).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line).into_owned();
        match ready_in(&line).filter(|_| stream == Stream::Out) {
            // The receiver may have been dropped.
            Some(ready) => drop(tell_ready.take().map(|tell| tell.send(ready))),
            None if hear(stream, line).await.is_err() => return,
            None => {}
        }
    }
}

/// Parses the machine-readable line `READY {json}` that a server prints.
fn ready_in(line: &str) -> Option<Json> {
    serde_json::from_str(line.strip_prefix("READY ")?).ok()
}
