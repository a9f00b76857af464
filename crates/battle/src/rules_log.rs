//! Writes the rules' console output and their exceptions to the node's log.
//!
//! Either may quote a player's secret. Outside `serverv2 dev`, the log therefore gets only the type and the place of an
//! exception.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serverv2_machine::RoomId;
use serverv2_raft::OngoingCondition;
use serverv2_rules::{Bundle, RulesError, RulesOutput};
use tracing::field::display;
use tracing::{Level, debug, info, warn};

/// Number of games whose failures have a rate limit of their own. Beyond that, all limits start again.
const LIMITED_GAMES: usize = 1_024;

static IS_FOR_AUTHOR: AtomicBool = AtomicBool::new(false);

/// Makes this process log the console output, and the whole text of each exception.
pub fn log_for_author() {
    IS_FOR_AUTHOR.store(true, Ordering::Relaxed);
}

fn is_for_author() -> bool {
    IS_FOR_AUTHOR.load(Ordering::Relaxed)
}

/// Whether the console output would be dropped.
pub(crate) fn is_muted() -> bool {
    !is_for_author() && !tracing::enabled!(target: "console", Level::DEBUG)
}

/// Returns what the log may have of an error's text. An exception's message and any quoted value follow a colon, and the
/// choice that caused it has a line of its own.
pub(crate) fn loggable(fault: &str) -> &str {
    if is_for_author() { fault } else { fault.split([':', '\n']).next().unwrap_or_default() }
}

/// Returns what the log may have of a warning. A value that the rules have returned follows ", not ".
pub(crate) fn loggable_warning(warning: &str) -> &str {
    if is_muted() { warning.split(", not ").next().unwrap_or_default() } else { warning }
}

/// The source of log lines: a game's rules, in a battle or outside any.
#[derive(Clone, Copy)]
pub(crate) struct RulesLog<'a> {
    pub(crate) bundle: &'a Bundle,
    /// Games with the same rules share a bundle, which names only one of them.
    pub(crate) game: &'a str,
    pub(crate) room: Option<RoomId>,
}

impl<'a> RulesLog<'a> {
    /// For calls outside a battle.
    pub(crate) fn of(bundle: &'a Bundle) -> Self {
        Self { bundle, game: &bundle.id, room: None }
    }

    pub(crate) fn console(self, lines: &[String]) {
        let (game, room) = (self.game, || self.room.map(display));
        for line in lines {
            if is_for_author() {
                info!(target: "console", %game, room.id = room(), "{line}");
            } else {
                debug!(target: "console", %game, room.id = room(), "{line}");
            }
        }
    }

    /// Logs the output of a call, with what the server has asked of the rules.
    pub(crate) fn output(self, call: &str, RulesOutput { log, caught }: RulesOutput) {
        self.console(&log);
        caught.into_iter().for_each(|caught| self.failure(call, &caught.into()));
    }

    /// Logs a failure, unless the game has just had the same one.
    pub(crate) fn failure(self, call: &str, error: &RulesError) {
        let (game, fault) = (self.game, error.to_string());
        let Some(times) = count_failure(game, error.stack()) else { return };
        // This decodes the source map, which is slow.
        let place = self.bundle.trace().own_frame(error.stack());
        warn!(
            times,
            %game,
            room.id = self.room.map(display),
            function = %place.as_ref().and_then(|it| it.function.as_deref()).unwrap_or(call),
            source = place.as_ref().map(|it| display(format!("{}:{}", it.file, it.line))),
            fault = loggable(&fault),
            "a function of the rules failed"
        );
    }
}

/// Returns the number of a game's failures since its last line, if another line is due.
fn count_failure(game: &str, stack: &str) -> Option<u64> {
    static GAMES: Mutex<BTreeMap<String, OngoingCondition>> = Mutex::new(BTreeMap::new());
    let mut games = GAMES.lock();
    if games.len() >= LIMITED_GAMES {
        games.clear();
    }
    games.entry(game.to_owned()).or_default().occurred(&stack.lines().next().unwrap_or_default())
}
