//! What the service manager is told: systemd's `Type=notify` and `WatchdogSec=`. Without one all of this does nothing.

use std::time::Duration;

use sd_notify::NotifyState;
use tracing::debug;

/// How far the process is.
#[derive(Clone, Debug)]
pub enum Told {
    /// It listens, and `/ready` says how far it is. Others may have to be started before it can serve, so whoever waits
    /// for this one goes on.
    Listens,
    /// This node takes players.
    Serves(u64),
    /// It was asked to end.
    Stops,
}

/// Tells it.
pub fn tell(told: &Told) {
    let text;
    let states = match told {
        Told::Listens => {
            watch();
            vec![NotifyState::Ready, NotifyState::Status("starting: /ready says what it waits for")]
        }
        Told::Serves(node) => {
            text = format!("node {node} takes players");
            vec![NotifyState::Status(&text)]
        }
        Told::Stops => {
            vec![NotifyState::Stopping, NotifyState::Status("stopping: clients go elsewhere")]
        }
    };
    if let Err(error) = sd_notify::notify(&states) {
        debug!(%error, "the service manager was not told");
    }
}

/// Says at intervals that tasks still run, where somebody wants to hear it.
fn watch() {
    let Some(period) = sd_notify::watchdog_enabled() else { return };
    tokio::spawn(async move {
        loop {
            // An error was told when it began.
            let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            tokio::time::sleep(period.max(Duration::from_millis(200)) / 3).await;
        }
    });
}
