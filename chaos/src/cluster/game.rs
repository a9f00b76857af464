//! Games with scripted rules: the project's examples, `blitz.js` and `rounds.js`, which nodes load as packs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::ValueEnum;

use super::host::run;
use super::tables::{Table, copy_built_in_pack};
use crate::client::{PACKAGES_DIR, are_installed};
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::CASUAL;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples");
/// Script that bundles an example whose rules depend on npm packages.
const BUNDLE: &str =
    "import { bundle } from './rules/bundles.mjs'; await bundle(...process.argv.slice(1))";

/// A scripted game.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Game {
    /// A few moves by two or four players, for tight clocks.
    Blitz,
    /// Blitz, replicating its state.
    BlitzState,
    /// Cards for two to five. The number of players in the queue decides the number of seats.
    Bullseye,
    /// Two captains bid for ships.
    Harbour,
    /// Harbour, with its rules in the `node` on the `PATH`.
    HarbourNode,
    /// Two players with secrets and short turns, whose choices name their round.
    Rounds,
    /// Rounds, replicating its state.
    RoundsState,
    /// The Pokémon Showdown simulator from npm.
    Showdown,
}

impl Game {
    /// Number of seats at which a battle of Bullseye starts at once.
    pub(crate) const BULLSEYE_SEATS_MAX: usize = 5;
    /// Time after which a player of Rounds who has not chosen loses.
    const ROUNDS_TURN: Duration = Duration::from_secs(3);
    pub(crate) const BLITZ: [Self; 2] = [Self::Blitz, Self::BlitzState];
    pub(crate) const ROUNDS: [Self; 2] = [Self::Rounds, Self::RoundsState];

    /// Returns the game's directory name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Blitz => "blitz",
            Self::BlitzState => "blitz-state",
            Self::Bullseye => "bullseye",
            Self::Harbour => "harbour",
            Self::HarbourNode => "harbour-node",
            Self::Rounds => "rounds",
            Self::RoundsState => "rounds-state",
            Self::Showdown => "showdown",
        }
    }

    /// Whether the game's rules are present or can be built.
    pub(crate) fn is_installed(self) -> bool {
        match self {
            Self::HarbourNode => nodejs().is_ok(),
            Self::Showdown => are_installed(&["esbuild", "@pkmn/sim", "@pkmn/randoms"]),
            _ => true,
        }
    }

    /// Builds the game's pack in a new directory.
    fn pack(self, dir: &Path) -> Result<(), HarnessError> {
        if self == Self::Showdown {
            let mut node = Command::new("node");
            node.args(["--input-type=module", "--eval", BUNDLE, self.name()]).arg(dir);
            return run(node.current_dir(PACKAGES_DIR), "").map(drop);
        }
        if self == Self::HarbourNode {
            Self::Harbour.pack(dir)?;
            let engine = format!("node-{}", ask_nodejs("parseInt(process.versions.node)")?);
            let manifest =
                serde_json::json!({"id": self.name(), "rules": "rules.js", "engine": engine});
            return fs::write(dir.join("pack.json"), manifest.to_string())
                .context("choose the engine");
        }
        let operation = format!("build the {} pack", self.name());
        fs::create_dir_all(dir).context(&operation)?;
        if Self::ROUNDS.contains(&self) || Self::BLITZ.contains(&self) {
            return self.write_own(dir).context(&operation);
        }
        let mut files = vec!["pack.json", "look.js"];
        if self == Self::Bullseye {
            files.push("bullseye.js");
            let rule_set =
                format!("id = '{CASUAL}'\ndefault = true\nrating = 'elo'\nfill_after = 1\n");
            fs::create_dir(dir.join("rulesets")).context(&operation)?;
            fs::write(dir.join("rulesets/casual.toml"), rule_set).context(&operation)?;
        } else {
            files.extend(["rules.js", "rules.js.map"]);
        }
        for file in files {
            let from = Path::new(EXAMPLES).join(self.name()).join(file);
            fs::copy(from, dir.join(file)).context(&operation)?;
        }
        Ok(())
    }

    /// Writes the pack of Rounds or Blitz.
    fn write_own(self, dir: &Path) -> std::io::Result<()> {
        let mut manifest = serde_json::json!({"id": self.name(), "rules": "rules.js"});
        let (rules, keys) = if Self::BLITZ.contains(&self) {
            manifest["seats"] = serde_json::json!({"min": 2, "max": 4});
            (include_str!("blitz.js"), "seats = 2".to_owned())
        } else {
            let turn = Self::ROUNDS_TURN.as_secs();
            (include_str!("rounds.js"), format!("[clocks]\nturn = {turn}\ntimeout = 'lose'"))
        };
        let mode = if matches!(self, Self::Rounds | Self::Blitz) { "'choices'" } else { "'state'" };
        fs::write(dir.join("rules.js"), rules.replace("'choices'", mode))?;
        fs::write(dir.join("pack.json"), manifest.to_string())?;
        let rule_set = format!("id = '{CASUAL}'\ndefault = true\nrating = 'elo'\n{keys}\n");
        fs::create_dir(dir.join("rulesets"))?;
        fs::write(dir.join("rulesets/casual.toml"), rule_set)
    }
}

/// Returns the path of Node.js.
pub(super) fn nodejs() -> Result<String, HarnessError> {
    ask_nodejs("process.execPath")
}

fn ask_nodejs(expression: &str) -> Result<String, HarnessError> {
    let text = format!("String({expression})");
    Ok(run(Command::new("node").args(["-p", &text]), "")?.trim().to_owned())
}

/// Returns the directory of the pack at this index of a run's games.
pub(super) fn pack_dir(dir: &Path, games: &[Game], index: usize) -> PathBuf {
    dir.join(format!("{}-{}", index + 1, games.get(index).map_or("built-in", |game| game.name())))
}

/// Builds the games' packs in the given directory. A new cluster activates the first one, which gets the tables. All have
/// its id, so that the server takes them for versions of one game, with one queue and one rating.
pub(super) fn pack(games: &[Game], tables: &[Table], dir: &Path) -> Result<(), HarnessError> {
    // Nodes load packs in the order of their directory names.
    for (index, game) in games.iter().enumerate() {
        let pack = pack_dir(dir, games, index);
        game.pack(&pack)?;
        let (file, operation) = (pack.join("pack.json"), "set the id of a pack");
        let mut manifest: serde_json::Value =
            serde_json::from_slice(&fs::read(&file).context(operation)?).context(operation)?;
        manifest["id"] = games[0].name().into();
        fs::write(file, manifest.to_string()).context(operation)?;
    }
    let first = pack_dir(dir, games, 0);
    if games.is_empty() && !tables.is_empty() {
        copy_built_in_pack(&first).context("copy the built-in pack")?;
    }
    tables.iter().try_for_each(|it| it.write(&first, !games.is_empty())).context("add the tables")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pack_dirs_follow_the_order_of_the_games() {
        let dir = tempfile::tempdir().expect("create a directory");
        pack(&[Game::Harbour, Game::Rounds], &[], dir.path()).expect("the example's rules exist");
        for name in ["1-harbour", "2-rounds"] {
            let manifest = fs::read_to_string(dir.path().join(name).join("pack.json"));
            let manifest: serde_json::Value =
                serde_json::from_str(&manifest.expect("the manifest exists")).expect("JSON");
            assert_eq!(manifest["id"], "harbour", "the packs are versions of one game");
            let rules = manifest["rules"].as_str().expect("the manifest names its rules");
            assert!(dir.path().join(name).join(rules).is_file());
        }
    }
}
