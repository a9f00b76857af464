//! Settings for the web pages and the built-in bots.

use std::net::SocketAddr;
use std::time::Duration;

/// Web page and bot settings.
#[derive(Clone, Debug, Default)]
pub struct PageSettings {
    /// Whether the play page is served.
    pub play: bool,
    /// Whether the operator console is served.
    pub console: bool,
    /// Separate socket address for the console. If `None`, it is served on the main port.
    pub console_bind: Option<SocketAddr>,
    /// Number of bots that this node runs.
    pub bots: usize,
    /// How long a player waits in the queue before a bot joins.
    pub bots_after: Duration,
}
