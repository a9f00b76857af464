//! Process shutdown: graceful on a signal or, for a child process, when its parent exits; forced if that takes too
//! long.

use std::time::{Duration, Instant};

use serverv2_config::Settings;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;
use tracing::{info, warn};

/// Timeout for a graceful shutdown, after which the process exits anyway (docs/protocol §8.1).
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);
/// Minimum time left for shutdown after clients have been drained, however long the settings allow the drain to take.
const POST_DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a repeated SIGINT counts as the same one. A terminal sends Ctrl-C to npm too, which passes it on.
const INTERRUPT_REPEAT: Duration = Duration::from_millis(500);

/// Listens for SIGTERM and SIGINT from its creation on.
pub struct StopSignal {
    terminate: Signal,
    interrupt: Signal,
    interrupted_at: Option<Instant>,
    input_closed: Option<oneshot::Receiver<()>>,
}

impl StopSignal {
    /// Installs handlers for both signals.
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            interrupted_at: None,
            input_closed: None,
        })
    }

    /// Also treats the end of standard input as a stop signal, because it means that the parent process has exited.
    pub fn listen_to_input(&mut self) -> std::io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        // Use a separate thread, because reading standard input blocks.
        std::thread::Builder::new().name("stdin-watch".into()).spawn(move || {
            // An error counts as the end of input.
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            drop(sender);
        })?;
        self.input_closed = Some(receiver);
        Ok(())
    }

    /// Waits for the next stop signal.
    pub async fn next(&mut self) {
        let name = tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            () = interrupted(&mut self.interrupt, &mut self.interrupted_at) => "SIGINT",
            () = closed(&mut self.input_closed) => "end of input",
        };
        info!(signal = name, "received a stop signal");
    }

    /// Waits until the graceful shutdown times out or another stop signal arrives.
    pub async fn overdue(&mut self, settings: &Settings) {
        let drain_time = settings.drain_notice + settings.drain_period;
        let timeout = SHUTDOWN_TIMEOUT.max(drain_time + POST_DRAIN_TIMEOUT);
        tokio::select! {
            () = tokio::time::sleep(timeout) => {
                warn!(seconds = timeout.as_secs(), "graceful shutdown timed out; forcing exit");
            }
            () = self.next() => warn!("received a second stop signal; forcing exit"),
        }
    }
}

/// Makes this process ignore SIGTERM and SIGINT. A process that runs rules must keep working while its node drains,
/// even if the signal was sent to every process of the service. It exits when the node closes its input.
pub fn ignore_stop_signals() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _context = runtime.enter();
    // Tokio never uninstalls a signal handler, even after the listener and the runtime are dropped.
    StopSignal::listen().map(drop)
}

/// Completes at the next SIGINT that does not repeat the `last` one.
async fn interrupted(interrupt: &mut Signal, last: &mut Option<Instant>) {
    loop {
        interrupt.recv().await;
        if last.is_none_or(|at| at.elapsed() >= INTERRUPT_REPEAT) {
            *last = Some(Instant::now());
            return;
        }
    }
}

/// Completes when standard input closes, and never again after that.
async fn closed(input: &mut Option<oneshot::Receiver<()>>) {
    match input {
        Some(open) => {
            let _ = open.await;
            *input = None;
        }
        None => std::future::pending().await,
    }
}
