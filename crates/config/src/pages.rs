//! Settings of the pages for browsers, and of the players that a node brings itself.

use std::net::SocketAddr;
use std::time::Duration;

/// Everything about pages and bots.
#[derive(Clone, Debug, Default)]
pub struct PageSettings {
    /// Whether there is a page to play on.
    pub play: bool,
    /// Whether there is a console for operators.
    pub console: bool,
    /// Where the console listens, if not beside everything else.
    pub console_bind: Option<SocketAddr>,
    /// Players that this node brings.
    pub bots: usize,
    /// How long somebody waits before one of them comes.
    pub bots_after: Duration,
}
