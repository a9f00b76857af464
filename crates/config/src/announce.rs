//! Settings for announcements: events outside the game that are broadcast to sockets.

use serverv2_base::events::is_free_name;

use super::Problem;
use super::setting::NotAllowed;

/// Maximum number of event names in a list.
const EVENTS_MAX: usize = 64;

/// The events that may be announced, and interoperation with Node processes.
#[derive(Clone, Debug, Default)]
pub struct AnnounceSettings {
    /// Events that admins may announce.
    pub events: Vec<String>,
    /// Whether events are exchanged with Node processes that use the same Redis.
    pub node_interop: bool,
    /// Events that are forwarded to and from the Node processes.
    pub node_events: Vec<String>,
    /// Prefix of the Node processes' Redis channels.
    pub node_key: String,
}

impl AnnounceSettings {
    pub(super) fn check(&self, has_redis: bool, problems: &mut Vec<Problem>) {
        if self.node_interop && !has_redis {
            problems.push(Problem::text(
                "NODE_INTEROP is true: REDIS_URL or REDIS_HOST must point to the Redis that the Node processes use"
                    .into(),
            ));
        }
    }
}

/// Parses a list of event names, rejecting reserved names such as the game's own events.
pub(super) fn events(parts: &[&str]) -> Result<Vec<String>, NotAllowed> {
    if parts.is_empty() {
        return Err(NotAllowed::default());
    }
    let wrong = |(at, name): &(usize, &&str)| *at >= EVENTS_MAX || !is_free_name(name);
    match parts.iter().enumerate().find(wrong) {
        Some((_, name)) => Err(NotAllowed::part(name)),
        None => Ok(parts.iter().map(|name| (*name).to_owned()).collect()),
    }
}

#[cfg(test)]
mod tests {
    use serverv2_base::events::{Event, Push};

    use super::*;

    #[test]
    fn events_of_the_game_and_of_the_libraries_can_not_be_announced() {
        assert_eq!(events(&["news", "shop"]).unwrap(), ["news", "shop"]);
        assert_eq!(events(&[]), Err(NotAllowed::default()));
        let game = Push::ALL.map(Push::name).into_iter().chain(Event::ALL.map(Event::name));
        for bad in game.chain(["connect", "disconnect", "pong", "nöws"]) {
            assert_eq!(events(&["news", bad]), Err(NotAllowed::part(bad)));
        }
    }
}
