//! Service manager notifications, for systemd's `Type=notify` and `WatchdogSec=`. Does nothing without a service
//! manager.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use serverv2_platform::net::unix_address;
use tracing::debug;

/// The variable that names the service manager's socket.
const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
/// Length at which a reason is cut off, because systemd ignores messages of more than 4,096 bytes.
const REASON_CHARS_MAX: usize = 500;

/// Lifecycle stage of the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServiceStatus {
    /// The process is listening, and `/ready` reports its progress. This is reported as ready, because other nodes may
    /// have to start before this one can serve.
    Listening,
    /// The node with this id accepts players.
    Serving(u64),
    /// The node with this id does not accept players, for this reason.
    NotServing(u64, String),
    /// The process is shutting down.
    Stopping,
}

/// Notifies the service manager of the status.
pub fn notify(status: &ServiceStatus) {
    let message = match status {
        ServiceStatus::Listening => {
            start_watchdog();
            "READY=1\nSTATUS=starting up (see /ready)\n".to_owned()
        }
        ServiceStatus::Serving(node) => format!("STATUS=node {node} is accepting players\n"),
        ServiceStatus::NotServing(node, reason) => {
            // A line break would start another assignment.
            let reason: String = reason
                .chars()
                .map(|it| if it.is_control() { ' ' } else { it })
                .take(REASON_CHARS_MAX)
                .collect();
            format!("STATUS=node {node} is not ready: {reason}\n")
        }
        ServiceStatus::Stopping => {
            "STOPPING=1\nSTATUS=stopping: moving clients to other nodes\n".to_owned()
        }
    };
    if let Err(error) = send(&message) {
        debug!(%error, "failed to notify the service manager");
    }
}

/// Returns whether a service manager expects notifications.
pub fn is_managed() -> bool {
    std::env::var_os(SOCKET_VARIABLE).is_some()
}

/// Sends one message of the `sd_notify(3)` protocol. The `sd-notify` crate cannot reach abstract sockets.
fn send(message: &str) -> io::Result<()> {
    let Some(socket) = std::env::var_os(SOCKET_VARIABLE) else { return Ok(()) };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &unix_address(&socket)?)?;
    Ok(())
}

/// Pings the watchdog periodically, if it is enabled, to show that tasks still run.
fn start_watchdog() {
    let Some(period) = sd_notify::watchdog_enabled() else { return };
    tokio::spawn(async move {
        loop {
            // Errors were already logged by the first notification.
            let _ = send("WATCHDOG=1\n");
            tokio::time::sleep(period.max(Duration::from_millis(200)) / 3).await;
        }
    });
}
