//! `serverv2 ready`: checks whether a node is ready to accept players. Meant for health checks where no HTTP client is
//! available, such as in a container.

use clap::{ArgMatches, Command};
use hyper::Method;
use serverv2_gateway::health::ReadinessState;
use serverv2_node::control::NodeState;
use serverv2_node::control::client::ControlError;

use super::operate::{Target, print_success};

pub(super) fn command() -> Command {
    Command::new("ready").about(
        "Check whether a node is ready, like /ready: exit code 0 if it is, otherwise 1. For health checks",
    )
}

pub(super) async fn ready(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    let NodeState { node: id, state, waits_for, .. } =
        node.request(Method::GET, "/v1/node", &(), target.timeout).await?;
    if state != ReadinessState::Ready.name() {
        return Err(ControlError::NotReady(id, state, waits_for));
    }
    print_success(flags, &format!("node {id} is ready"));
    Ok(())
}
