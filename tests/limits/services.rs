//! Limits on input from other services and from monitoring and operator tools.

use serverv2_gateway::announce::node;
use serverv2_node::balance::agent;
use serverv2_node::control;
use serverv2_node::pages::console;

use super::{LimitRow, bytes, count};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    vec![
        ("Nesting depth of a Node server's broadcast", count(node::NESTED_MAX), "5", "it is dropped and counted"),
        ("Concurrent HAProxy agent checks", count(agent::CHECKS_MAX), "one per HAProxy", "the connection is closed"),
        ("Data read from an agent check", bytes(agent::DISCARD_BYTES_MAX), "one line, or nothing", "the connection is closed"),
        ("Concurrent operator commands", count(control::CLIENTS_MAX), "one", "it waits"),
        ("Connections to the console's own port", count(console::CONNECTIONS_MAX), "two per browser", "closed as soon as it is accepted"),
    ]
}
