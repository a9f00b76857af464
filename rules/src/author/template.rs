//! `serverv2 rules new`: writes a small starter game into a new directory.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use unicode_width::UnicodeWidthStr as _;

use super::terminal::{Palette, escaped, padded, shell_quote};
use super::vendor::Packer;

macro_rules! files {
    ($from:literal, $to:literal: $($name:literal),* $(,)?) => {
        &[$((concat!($to, $name), include_bytes!(concat!("../../../", $from, $name)))),*]
    };
}

type Files = &'static [(&'static str, &'static [u8])];

/// The game that a new directory starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Template {
    /// A card game with rules in TypeScript.
    Harbour,
    /// A boardgame.io game with a React board.
    BoardgameIo,
}

const HARBOUR: Files = files![
    "examples/harbour/", "":
    ".gitignore",
    "README.md",
    "build.mjs",
    "look.js",
    "pack.json",
    "package.json",
    "rules.js",
    "rules.js.map",
    "src/rules.test.mjs",
    "src/rules.ts",
    "tsconfig.json",
];
const BOARDGAME_IO: Files = files![
    "examples/boardgame-io/", "":
    ".gitignore",
    "README.md",
    "build.mjs",
    "pack.json",
    "package.json",
    "rulesets/friends.toml",
    "src/Board.jsx",
    "src/Game.js",
    "src/board.css",
    "src/look.js",
    "src/rules.js",
];
/// Maximum length of a pack id, in characters.
const NAME_MAX: usize = 64;

/// Error returned by [`create`]. A partially written game is removed.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// The directory already contains files.
    #[error("{} is not empty: it contains {}", .0.display(), .1)]
    NotEmpty(PathBuf, String),
    /// The directory cannot be created, or a file in it cannot be written.
    #[error("{}: {}", .0.display(), .1)]
    Unwritable(PathBuf, io::Error),
    /// The npm packages cannot be packed.
    #[error("cannot pack the npm packages: {0}")]
    Packages(io::Error),
    /// An existing game or board cannot be used, for this reason.
    #[error("{0}")]
    Unusable(String),
    /// The game was created, but printing the next steps failed.
    #[error(transparent)]
    Output(#[from] io::Error),
}

/// Writes the game, names it after its directory, and prints the next steps.
pub fn create(
    dir: &Path,
    template: Template,
    packer: Packer,
    colours: bool,
    out: &mut dyn Write,
) -> Result<(), CreateError> {
    let files = match template {
        Template::Harbour => HARBOUR,
        Template::BoardgameIo => BOARDGAME_IO,
    };
    let title = write_new(dir, packer, |title| {
        Ok(files.iter().map(|(name, bytes)| (*name, personalise(name, bytes, title))).collect())
    })?;

    let summary = match template {
        Template::Harbour => "now contains a small card game whose rules you can edit.",
        Template::BoardgameIo => {
            "now contains a small boardgame.io game. For a project that you already have, pass --game."
        }
    };
    print_next_steps(dir, (&title, summary), Palette { colours }, out)
}

pub(super) fn print_next_steps(
    dir: &Path,
    (title, summary): (&str, &str),
    palette: Palette,
    out: &mut dyn Write,
) -> Result<(), CreateError> {
    let quoted_path = shell_quote(&dir.to_string_lossy());
    let enter = if quoted_path == "." { String::new() } else { format!("cd {quoted_path} && ") };
    writeln!(out, "{} {summary}\n", palette.bold(title))?;
    let commands = [
        (format!("{enter}npm install"), "install its tools (needs Node.js 26)"),
        ("npm test".into(), "test it"),
        ("npm run dev".into(), "play it, and rebuild it on every save"),
        ("npm run deploy".into(), "deploy it to DEPLOY_URL, with DEPLOY_SECRET"),
    ];
    let widest = commands.iter().map(|(command, _)| command.width()).max().unwrap_or_default();
    for (command, description) in commands {
        writeln!(
            out,
            "  {}  {}",
            palette.bold(&padded(&command, widest)),
            palette.dim(description)
        )?;
    }
    Ok(())
}

/// The directories and files created so far, in order.
#[derive(Default)]
struct CreatedPaths {
    dirs: Vec<PathBuf>,
    files: Vec<PathBuf>,
}

impl CreatedPaths {
    /// Creates a directory and its missing parents.
    fn dir(&mut self, dir: &Path) -> io::Result<()> {
        if dir.as_os_str().is_empty() || dir.is_dir() {
            return Ok(());
        }
        if let Some(parent) = dir.parent() {
            self.dir(parent)?;
        }
        fs::create_dir(dir)?;
        self.dirs.push(dir.to_owned());
        Ok(())
    }

    fn file(&mut self, path: PathBuf, bytes: &[u8]) -> io::Result<()> {
        let mut file = fs::File::create_new(&path)?;
        self.files.push(path);
        file.write_all(bytes)
    }

    /// Removes only what was created here. Best effort: errors are ignored.
    fn undo(self) {
        for file in self.files {
            _ = fs::remove_file(file);
        }
        for dir in self.dirs.into_iter().rev() {
            _ = fs::remove_dir(dir);
        }
    }
}

/// The paths and contents of a game's files.
pub(super) type Contents = Vec<(&'static str, Vec<u8>)>;

/// Creates a directory with the files that `contents` returns for its name and the packages that they need, or else
/// nothing. Returns that name.
pub(super) fn write_new(
    dir: &Path,
    packer: Packer,
    contents: impl FnOnce(&str) -> Result<Contents, CreateError>,
) -> Result<String, CreateError> {
    let mut created = CreatedPaths::default();
    write(dir, packer, contents, &mut created).inspect_err(|_| created.undo())
}

fn write(
    dir: &Path,
    packer: Packer,
    contents: impl FnOnce(&str) -> Result<Contents, CreateError>,
    created: &mut CreatedPaths,
) -> Result<String, CreateError> {
    let unwritable = |path: &Path| {
        let path = path.to_owned();
        move |error| CreateError::Unwritable(path, error)
    };
    created.dir(dir).map_err(unwritable(dir))?;
    for entry in fs::read_dir(dir).map_err(unwritable(dir))? {
        let name = entry.map_err(unwritable(dir))?.file_name();
        if name != ".git" {
            return Err(CreateError::NotEmpty(dir.to_owned(), escaped(&name.to_string_lossy())));
        }
    }
    // Canonicalise to get a name for paths such as `.`.
    let absolute = dir.canonicalize().map_err(unwritable(dir))?;
    let title = absolute.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut files = Vec::new();
    for (name, bytes) in contents(&title)? {
        if name == "package.json" {
            let packages = packer().map_err(CreateError::Packages)?;
            files.extend(packages.vendor(&String::from_utf8_lossy(&bytes)));
        } else {
            files.push((name.to_owned(), bytes));
        }
    }
    for (name, bytes) in files {
        let path = dir.join(name);
        if let Some(parent) = path.parent() {
            created.dir(parent).map_err(unwritable(parent))?;
        }
        created.file(path.clone(), &bytes).map_err(unwritable(&path))?;
    }
    Ok(title)
}

/// Returns the file's contents with the example's name replaced by this game's.
fn personalise(file: &str, bytes: &[u8], title: &str) -> Vec<u8> {
    let (name, text) = (format!("\"{}\"", package_name(title)), String::from_utf8_lossy(bytes));
    let text = match file {
        "pack.json" | "package.json" => {
            text.replacen("\"harbour\"", &name, 1).replacen("\"four-in-a-row\"", &name, 1)
        }
        "README.md" => {
            format!("# {}\n{}", headline(title), text.split_once('\n').unwrap_or_default().1)
        }
        _ => return bytes.to_vec(),
    };
    text.into_bytes()
}

/// Converts a title to a valid npm package name and pack id: lower-case letters, digits and hyphens.
///
/// A hash stands for the letters that it cannot have, because games with the same id replace each other on a cluster.
pub(super) fn package_name(title: &str) -> String {
    let mut hash = String::new();
    if title.contains(|it: char| it.is_alphanumeric() && !it.is_ascii()) {
        let step = |hash: u32, byte| hash.wrapping_mul(31).wrapping_add(u32::from(byte));
        hash = format!("-{:06x}", title.bytes().fold(0, step) % (1 << 24));
    }
    let plain = title.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    let words: Vec<&str> = plain.split('-').filter(|word| !word.is_empty()).collect();
    let name: String = words.join("-").chars().take(NAME_MAX - hash.len()).collect();
    let name = name.trim_end_matches('-');
    let name = if name.is_empty() || name == "node-modules" { "game" } else { name };
    format!("{name}{hash}")
}

/// Converts a directory name to a title: `tide-pool` becomes "Tide pool".
pub(super) fn headline(title: &str) -> String {
    let text = escaped(title).replace(['-', '_'], " ");
    let mut letters = text.trim().chars();
    match letters.next() {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => "Game".into(),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn template_has_all_files_of_the_example() {
        for (dir, files) in [("examples/harbour", HARBOUR), ("examples/boardgame-io", BOARDGAME_IO)]
        {
            let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(dir);
            let listed = Command::new("git").args(["ls-files"]).current_dir(dir).output().unwrap();
            assert!(listed.status.success(), "{listed:?}");
            let listed = String::from_utf8(listed.stdout).unwrap();
            let ours: Vec<_> = files.iter().map(|it| it.0).collect();
            assert_eq!(listed.lines().collect::<Vec<_>>(), ours);
        }
    }

    #[test]
    fn dir_name_converts_to_package_name_and_title() {
        for (dir, name, title) in [
            ("tide-pool", "tide-pool", "Tide pool"),
            ("My Game (2)", "my-game-2", "My Game (2)"),
            ("_x_", "x", "X"),
            ("海战", "game-c7dd6e", "海战"),
            ("象棋", "game-ef33b6", "象棋"),
            ("--", "game", "Game"),
        ] {
            assert_eq!((&*package_name(dir), &*headline(dir)), (name, title), "{dir}");
        }
    }
}
