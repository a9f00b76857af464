//! The rule sets of a run with tight clocks. Each is a table at which the same number of players keep meeting.

use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::Game;

const STARTER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/battle/src/arcadia/packs/starter");
const TOTAL_S: RangeInclusive<u64> = 4..=10;
const GRACE_S: RangeInclusive<u64> = 1..=5;
const READY_S: RangeInclusive<u64> = 2..=4;
/// The number of seats at each table, and whether they all move at once.
const SCRIPTED: [(usize, bool); 5] = [(2, false), (2, true), (4, true), (4, false), (2, false)];
const BUILT_IN: [(usize, bool); 5] = [(2, true); 5];
/// The RNG stream, which neither the fault plan nor an actor uses.
const STREAM: u64 = 999;

/// A rule set with clocks of seconds.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) rule_set: String,
    pub(crate) seats: usize,
    pub(crate) is_simultaneous: bool,
    /// A player's time for the whole battle, and also for one turn.
    pub(crate) total_s: u64,
    pub(crate) grace_s: u64,
    pub(crate) ready_s: u64,
}

impl Table {
    /// Draws the tables for a seed and a game. For each seed, one of the three games has no grace period at any table.
    pub(crate) fn draw(seed: u64, game: Option<&Game>) -> Vec<Self> {
        let is_scripted = game.is_some();
        let has_grace =
            game != [None, Some(&Game::Blitz), Some(&Game::BlitzState)][(seed % 3) as usize];
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(STREAM);
        let table = |(number, (seats, is_simultaneous))| Self {
            rule_set: format!("tight_{number}"),
            seats,
            is_simultaneous,
            total_s: rng.random_range(TOTAL_S),
            grace_s: if has_grace { rng.random_range(GRACE_S) } else { 0 },
            ready_s: rng.random_range(READY_S),
        };
        (0..).zip(if is_scripted { SCRIPTED } else { BUILT_IN }).map(table).collect()
    }

    /// Adds the rule set to the pack in this directory.
    pub(super) fn write(&self, pack: &Path, is_scripted: bool) -> io::Result<()> {
        let Self { rule_set, seats, is_simultaneous, total_s, grace_s, ready_s } = self;
        let game = match is_scripted {
            true => format!(
                "seats = {seats}\n[settings]\nantics = true\nsimultaneous = {is_simultaneous}\n"
            ),
            false => String::new(),
        };
        // A rule set cannot have a grace period of 0, so the nodes' setting overrides it.
        let grace_s = grace_s.max(&1);
        let clocks = format!(
            "turn = {total_s}\ntotal = {total_s}\ntimeout = 'lose'\ngrace = {grace_s}\nready = {ready_s}\n"
        );
        fs::create_dir_all(pack.join("rulesets"))?;
        let text = format!("id = '{rule_set}'\n{game}[clocks]\n{clocks}");
        fs::write(pack.join(format!("rulesets/{rule_set}.toml")), text)
    }
}

/// Writes a copy of the built-in game's pack, to which tables can be added.
pub(super) fn copy_built_in_pack(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for file in fs::read_dir(STARTER)? {
        let file = file?;
        fs::copy(file.path(), dir.join(file.file_name()))?;
    }
    let manifest = fs::read_to_string(dir.join("pack.json"))?;
    fs::write(dir.join("pack.json"), manifest.replace("\"starter\"", "\"tight\""))
}
