//! What other programs send beside the game, and who watches a node.

use serverv2_gateway::announce::node;
use serverv2_node::balance::agent;
use serverv2_node::control;
use serverv2_node::pages::console;

use super::{Limit, bytes, count};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    vec![
        ("Lists and objects in each other, in what a Node server broadcasts", count(node::NESTED_MAX), "5", "it is dropped, and counted"),
        ("Rooms that it names", count(node::ROOMS_MAX), "one", "it is dropped, and counted"),
        ("Agent checks of HAProxy at once", count(agent::CHECKS_MAX), "one for each HAProxy", "the connection is closed"),
        ("What is heard of an agent check", bytes(agent::THROWN_AWAY_MAX), "a line, or nothing", "the connection is closed"),
        ("Commands of operators at once", count(control::CALLERS_MAX), "one", "it waits"),
        ("Connections to the console's own port", count(console::CONNECTIONS_MAX), "two for each browser", "closed as soon as it is accepted"),
    ]
}
