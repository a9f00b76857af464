//! Keeps the status line of `systemctl status` in step with `/ready`.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::system::service::{self, ServiceStatus};
use serverv2_gateway::health::{LocalReadiness, ReadinessState};
use serverv2_raft::next_poll;

/// Interval between checks. The reasons for not being ready change without an event, so they are polled.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Reports each change of readiness to the service manager, if there is one, until the node drains.
pub async fn follow_readiness(node: u64, readiness: Arc<LocalReadiness>) {
    if !service::is_managed() {
        return;
    }
    let mut reported = ServiceStatus::Listening;
    while reported != ServiceStatus::Stopping {
        let status = status(node, &readiness);
        if status != reported {
            service::notify(&status);
            reported = status;
        }
        next_poll(CHECK_INTERVAL).await;
    }
}

fn status(node: u64, readiness: &LocalReadiness) -> ServiceStatus {
    match readiness.now().0 {
        ReadinessState::Ready => ServiceStatus::Serving(node),
        ReadinessState::Draining => ServiceStatus::Stopping,
        ReadinessState::Removed => {
            ServiceStatus::NotServing(node, "it was removed from its cluster".to_owned())
        }
        ReadinessState::Starting => {
            let reasons = readiness.waits_for();
            let reason =
                if reasons.is_empty() { "see /ready".to_owned() } else { reasons.join("; ") };
            ServiceStatus::NotServing(node, reason)
        }
    }
}
