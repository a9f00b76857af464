//! Settings for announcements: events outside the game that are broadcast to sockets.

use serverv2_base::events::is_valid_custom_name;

use super::SettingError;
use super::setting::InvalidValue;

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
    pub(super) fn check(&self, has_redis: bool, problems: &mut Vec<SettingError>) {
        if self.node_interop && !has_redis {
            problems.push(SettingError::text(
                "NODE_INTEROP is true: REDIS_URL or REDIS_HOST must point to the Redis that the Node processes use"
                    .into(),
            ));
        }
    }
}

/// Parses a list of event names, rejecting reserved names such as the game's own events.
pub(super) fn events(parts: &[&str]) -> Result<Vec<String>, InvalidValue> {
    if parts.is_empty() {
        return Err(InvalidValue::default());
    }
    let is_invalid = |(at, name): &(usize, &&str)| *at >= EVENTS_MAX || !is_valid_custom_name(name);
    match parts.iter().enumerate().find(is_invalid) {
        Some((_, name)) => Err(InvalidValue::part(name)),
        None => Ok(parts.iter().map(|name| (*name).to_owned()).collect()),
    }
}

#[cfg(test)]
mod tests {
    use serverv2_base::events::{Event, Push};

    use super::*;

    #[test]
    fn reserved_event_names_cannot_be_announced() {
        assert_eq!(events(&["news", "shop"]).unwrap(), ["news", "shop"]);
        assert_eq!(events(&[]), Err(InvalidValue::default()));
        let game = Push::ALL.map(Push::name).into_iter().chain(Event::ALL.map(Event::name));
        for bad in game.chain(["connect", "disconnect", "pong", "nöws"]) {
            assert_eq!(events(&["news", bad]), Err(InvalidValue::part(bad)));
        }
    }
}
