//! The changes that a command makes to a cluster's games: planned against their state, then made at once and printed.

use clap::{Arg, ArgMatches};
use serde::Serialize;
use serverv2_machine::{GameChange, GameId, PackRef};
use serverv2_node::deploy::{GameState, Games, Request};

use super::link::{Exit, Failure, Link};
use crate::cli::args::switch;
use crate::cli::operate::print_reply;

const DRY_RUN: &str = "DRY_RUN";

/// Returns the flag that [`is_dry_run`] reads.
pub(in crate::cli) fn dry_run_flag() -> Arg {
    switch(DRY_RUN, "dry-run", "Check everything and print the changes, but make none.")
}

pub(super) fn is_dry_run(flags: &ArgMatches) -> bool {
    flags.get_flag(DRY_RUN)
}

/// Changes that have not been made yet. Each names its result, so repeating it changes nothing more. They include what
/// the cluster has already, because another command may change that before the switch.
pub(in crate::cli) struct Plan {
    pub(super) cluster: Games,
    changes: Vec<GameChange>,
    outcome: Outcome,
}

/// What a command prints.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    success: bool,
    is_dry_run: bool,
    is_changed: bool,
    uploaded_bytes: u64,
    games: Vec<Version>,
    /// The new default game.
    default: Option<GameId>,
    retired: Vec<GameId>,
}

/// The versions of a game before and after a command. A game that was not offered has none before.
#[derive(Serialize)]
struct Version {
    id: GameId,
    from: Option<String>,
    to: String,
}

impl Plan {
    /// Reads the cluster's games.
    pub(in crate::cli) async fn new(link: &Link<'_>) -> Result<Self, Failure> {
        let cluster = link.call(Request::Games).await?;
        Ok(Self { cluster, changes: Vec::new(), outcome: Outcome::default() })
    }

    pub(super) fn offered(&self) -> impl Iterator<Item = &GameState> {
        self.cluster.games.iter().filter(|it| !it.is_retired)
    }

    /// Returns the games that stay offered, and that this plan does not name.
    pub(super) fn unchanged(&self) -> impl Iterator<Item = &GameState> {
        let Outcome { games, retired, .. } = &self.outcome;
        self.offered()
            .filter(|game| !retired.contains(&game.id) && games.iter().all(|it| it.id != game.id))
    }

    fn unknown(&self, name: &str) -> Failure {
        let games: Vec<_> = self.offered().map(|it| it.id.as_str()).collect();
        Exit::Refused
            .because(format!("the cluster offers no game {name:?}, only {}", games.join(", ")))
    }

    fn game(&self, name: &str) -> Result<&GameState, Failure> {
        let id = GameId::of_pack(name);
        self.offered().find(|it| it.id == id).ok_or_else(|| self.unknown(name))
    }

    /// Adds a game, or gives it another version. Returns whether that is a change.
    pub(super) fn activate(&mut self, game: GameId, pack: PackRef) -> bool {
        let from = self.offered().find(|it| it.id == game).map(|it| it.pack.clone());
        let is_change = from.as_ref() != Some(&pack);
        let (from, to) = (from.map(|it| it.to_string()), pack.to_string());
        self.outcome.games.push(Version { id: game.clone(), from, to });
        self.outcome.is_changed |= is_change;
        self.changes.push(GameChange::Activate { game, pack });
        is_change
    }

    /// Takes a game from the version that `is_left` selects to the one before, unless that has been done.
    pub(in crate::cli) fn roll_back(
        &mut self,
        name: &str,
        is_left: impl Fn(&PackRef) -> bool,
    ) -> Result<(), Failure> {
        let GameState { id, pack, previous, .. } = self.game(name)?.clone();
        let wanted = match previous {
            Some(previous) if is_left(&pack) => previous,
            Some(previous) if is_left(&previous) => pack,
            None if is_left(&pack) => {
                return Err(Exit::Refused.because(format!("{id} has no earlier version")));
            }
            _ => {
                let text = format!("{id} runs {pack}, which is not the version to roll back");
                return Err(Exit::Refused.because(text));
            }
        };
        self.activate(id, wanted);
        Ok(())
    }

    /// Makes a game of the cluster or of this plan the default.
    pub(in crate::cli) fn make_default(&mut self, name: &str) -> Result<(), Failure> {
        let id = GameId::of_pack(name);
        let is_default = match self.game(name) {
            Ok(game) => game.is_default,
            Err(_) if self.outcome.games.iter().any(|it| it.id == id) => false,
            Err(unknown) => return Err(unknown),
        };
        if !is_default {
            self.outcome.is_changed = true;
            self.outcome.default = Some(id.clone());
        }
        self.changes.push(GameChange::MakeDefault(id));
        Ok(())
    }

    /// Retires a game, unless it is retired.
    pub(in crate::cli) fn retire(&mut self, name: &str) -> Result<(), Failure> {
        let id = GameId::of_pack(name);
        let game = self.cluster.games.iter().find(|it| it.id == id);
        let game = game.ok_or_else(|| self.unknown(name))?;
        if game.is_default && self.outcome.default.is_none() {
            let text = format!("{name} is the default game: run `serverv2 games default` first");
            return Err(Exit::Refused.because(text));
        }
        if !game.is_retired && !self.outcome.retired.contains(&game.id) {
            self.outcome.is_changed = true;
            self.outcome.retired.push(id.clone());
        }
        self.changes.push(GameChange::Retire(id));
        Ok(())
    }

    /// Makes the changes, unless this is a dry run, and prints them.
    pub(in crate::cli) async fn finish(
        self,
        link: &Link<'_>,
        flags: &ArgMatches,
        uploaded_bytes: u64,
    ) -> Result<(), Failure> {
        let is_dry_run = is_dry_run(flags);
        if self.outcome.is_changed
            && !is_dry_run
            && let Some(warning) =
                link.call::<Option<String>>(Request::Switch(self.changes)).await?
        {
            link.warn(&warning);
        }
        let outcome = Outcome { success: true, is_dry_run, uploaded_bytes, ..self.outcome };
        print_reply(flags, &outcome, describe);
        Ok(())
    }
}

fn describe(outcome: &Outcome) -> String {
    let version = |Version { id, from, to }: &Version| match from {
        None => format!("{id}: new, {to}"),
        Some(from) if from == to => format!("{id}: unchanged, {to}"),
        Some(from) => format!("{id}: {from} -> {to}"),
    };
    let mut lines: Vec<String> = outcome.games.iter().map(version).collect();
    lines.extend(outcome.default.iter().map(|id| format!("{id}: the default game")));
    lines.extend(outcome.retired.iter().map(|id| format!("{id}: retired")));
    let kib = outcome.uploaded_bytes.div_ceil(1024);
    lines.push(match (outcome.is_changed, outcome.is_dry_run) {
        (false, _) => "nothing to change".to_owned(),
        (true, true) => format!("dry run: nothing was changed, and {kib} KiB would be uploaded"),
        (true, false) if kib == 0 => "done; running battles keep their version".to_owned(),
        (true, false) => {
            format!("done, with {kib} KiB uploaded; running battles keep their version")
        }
    });
    lines.join("\n")
}
