//! Creates guests as fast as the nodes respond, and later checks which of them still exist.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use hyper::Method;
use tokio::task::JoinSet;

use super::{Http, Server, eventually};

/// Tasks that create guests through the given nodes until they are stopped or their node is down.
pub(crate) struct GuestCreators {
    stop: Arc<AtomicBool>,
    created: Arc<AtomicUsize>,
    tasks: JoinSet<Vec<String>>,
}

impl GuestCreators {
    /// Starts `tasks_per_node` tasks per node.
    pub(crate) fn start(nodes: &[Server], tasks_per_node: usize) -> Self {
        let (stop, created) = (Arc::<AtomicBool>::default(), Arc::<AtomicUsize>::default());
        let mut tasks = JoinSet::new();
        for node in nodes {
            for _ in 0..tasks_per_node {
                tasks.spawn(create_guests(node.address(), stop.clone(), created.clone()));
            }
        }
        Self { stop, created, tasks }
    }

    /// Waits until `count` more guests have been acknowledged.
    pub(crate) async fn wait_for_more(&self, count: usize) {
        let wanted = self.created.load(Ordering::Relaxed) + count;
        let created = || async { self.created.load(Ordering::Relaxed) };
        eventually("guests", created, |created| *created >= wanted).await;
    }

    /// Stops the tasks and returns the ids of the acknowledged guests.
    pub(crate) async fn stop(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.tasks.join_all().await.concat()
    }
}

/// Creates guests until it is stopped or the node is down.
async fn create_guests(
    node: SocketAddr,
    stop: Arc<AtomicBool>,
    counter: Arc<AtomicUsize>,
) -> Vec<String> {
    let mut created = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let request = Http::to(node, Method::POST, "/api/v1/auth/create-guest");
        let Ok(response) = request.exchange().await else { break };
        if response.status.is_success() {
            let id = response.json()["data"]["playerId"]
                .as_str()
                .expect("the response has a player id")
                .to_owned();
            created.push(id);
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }
    created
}

/// Returns the guests that are missing on at least one node.
pub(crate) async fn missing(nodes: &[Server], acknowledged: &[String]) -> Vec<String> {
    let mut missing = Vec::new();
    for id in acknowledged {
        for node in nodes {
            let path = format!("/api/v1/auth/check-player/{id}");
            let check = || Http::get(node, &path).send();
            let response =
                eventually("response other than 503", check, |response| response.status != 503)
                    .await;
            if response.status != 200 {
                missing.push(id.clone());
                break;
            }
        }
    }
    missing
}
