//! Service manager notifications, for systemd's `Type=notify` and `WatchdogSec=`. Does nothing without a service
//! manager.

use std::time::Duration;

use sd_notify::NotifyState;
use tracing::debug;

/// Lifecycle stage of the process.
#[derive(Clone, Debug)]
pub enum ServiceStatus {
    /// The process is listening, and `/ready` reports its progress. This is reported as ready, because other nodes may
    /// have to start before this one can serve.
    Listening,
    /// The node with this id accepts players.
    Serving(u64),
    /// The process is shutting down.
    Stopping,
}

/// Notifies the service manager of the status.
pub fn notify(status: &ServiceStatus) {
    let text;
    let states = match status {
        ServiceStatus::Listening => {
            start_watchdog();
            vec![NotifyState::Ready, NotifyState::Status("starting up (see /ready)")]
        }
        ServiceStatus::Serving(node) => {
            text = format!("node {node} is accepting players");
            vec![NotifyState::Status(&text)]
        }
        ServiceStatus::Stopping => {
            vec![
                NotifyState::Stopping,
                NotifyState::Status("stopping: moving clients to other nodes"),
            ]
        }
    };
    if let Err(error) = sd_notify::notify(&states) {
        debug!(%error, "failed to notify the service manager");
    }
}

/// Pings the watchdog periodically, if it is enabled, to show that tasks still run.
fn start_watchdog() {
    let Some(period) = sd_notify::watchdog_enabled() else { return };
    tokio::spawn(async move {
        loop {
            // Errors were already logged by the first notification.
            let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            tokio::time::sleep(period.max(Duration::from_millis(200)) / 3).await;
        }
    });
}
