//! A server that runs as a child process of this program.
//!
//! A child never outlives its parent, however the parent exits: the parent holds the write end of the child's standard
//! input, and a child started with [`EXIT_WITH_STDIN_FLAG`] stops when the kernel closes it. Each line of the child's
//! output is forwarded whole and in order, except for the line `READY {json}`, which a server prints once it has
//! started and which the parent consumes.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::output::ReaderClosed;

/// The hidden flag that makes a server stop when its standard input is closed.
pub const EXIT_WITH_STDIN_FLAG: &str = "end-with-stdin";

/// An output stream of a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildStream {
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
    stdin: Option<ChildStdin>,
}

/// Builds a command that runs `serverv2 <subcommand>` with the current executable.
pub fn command(subcommand: &str) -> io::Result<Command> {
    let mut command = Command::new(serverv2_platform::own_executable());
    command.arg0(std::env::current_exe()?);
    command.arg(subcommand).arg(format!("--{EXIT_WITH_STDIN_FLAG}"));
    Ok(command)
}

impl ChildServer {
    /// Starts a [`command`] and passes its output lines to `on_line`, one at a time per stream. If `on_line` fails,
    /// that stream is no longer read and the child's writes to it fail.
    pub fn start<H, F>(mut command: Command, on_line: H) -> io::Result<Self>
    where
        H: Fn(ChildStream, String) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), ReaderClosed>> + Send + 'static,
    {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // A separate process group keeps Ctrl-C from reaching the child. The parent stops its children itself.
        command.process_group(0).kill_on_drop(true);
        let mut process = command.spawn()?;
        let missing = || io::Error::other("the child's standard streams are not connected");
        let stdin = process.stdin.take().ok_or_else(missing)?;
        let out = process.stdout.take().ok_or_else(missing)?;
        let err = process.stderr.take().ok_or_else(missing)?;
        let (ready_sender, ready) = oneshot::channel();
        let on_line = Arc::new(on_line);
        let readers = vec![
            tokio::spawn(forward_lines(out, ChildStream::Out, Some(ready_sender), on_line.clone())),
            tokio::spawn(forward_lines(err, ChildStream::Err, None, on_line)),
        ];
        Ok(Self { process, ready: Some(ready), readers, stdin: Some(stdin) })
    }

    /// Waits for the child's READY line. Returns `None` if it exits first. Call this only once.
    pub async fn ready(&mut self) -> Option<Json> {
        self.ready.take()?.await.ok()
    }

    /// Requests a graceful stop, without waiting for the exit.
    pub fn request_stop(&mut self) {
        self.stdin = None;
    }

    /// Sends SIGKILL, without waiting for the exit.
    pub fn kill(&mut self) {
        // This fails only if the child has already exited.
        let _ = self.process.start_kill();
    }

    /// Waits for the child to exit.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.process.wait().await
    }

    /// Waits until all of the exited child's output has been forwarded.
    pub async fn drain_output(&mut self) {
        for reader in self.readers.drain(..) {
            let _ = reader.await;
        }
    }
}

async fn forward_lines<H, F>(
    from: impl AsyncRead + Unpin,
    stream: ChildStream,
    mut ready_sender: Option<oneshot::Sender<Json>>,
    on_line: Arc<H>,
) where
    H: Fn(ChildStream, String) -> F,
    F: Future<Output = Result<(), ReaderClosed>>,
{
    let mut lines = BufReader::new(from).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line).into_owned();
        match parse_ready(&line).filter(|_| stream == ChildStream::Out) {
            // The receiver may have been dropped.
            Some(ready) => drop(ready_sender.take().map(|sender| sender.send(ready))),
            None if on_line(stream, line).await.is_err() => return,
            None => {}
        }
    }
}

/// Parses the machine-readable line `READY {json}` that a server prints.
fn parse_ready(line: &str) -> Option<Json> {
    serde_json::from_str(line.strip_prefix("READY ")?).ok()
}
