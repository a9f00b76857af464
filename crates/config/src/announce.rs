//! Settings of what is told to sockets beside the game.

use serverv2_base::events::is_free_name;

use super::Problem;
use super::setting::NotAllowed;

/// Names in one list.
const EVENTS_MAX: usize = 64;

/// What may be announced, and how Node processes take part.
#[derive(Clone, Debug, Default)]
pub struct AnnounceSettings {
    /// Events that admins may announce.
    pub events: Vec<String>,
    /// Whether Node processes at the same Redis take part.
    pub node_interop: bool,
    /// Events of theirs that pass, and of ours that they hear.
    pub node_events: Vec<String>,
    /// What their channels begin with.
    pub node_key: String,
}

impl AnnounceSettings {
    pub(super) fn check(&self, has_redis: bool, problems: &mut Vec<Problem>) {
        if self.node_interop && !has_redis {
            problems.push(Problem::text(
                "NODE_INTEROP is true: REDIS_URL or REDIS_HOST must name the Redis of the Node processes"
                    .into(),
            ));
        }
    }
}

/// Names of events, none of which is one of the game's.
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
