//! `serverv2 rules new`: writes a small starter game into a new directory.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use unicode_width::UnicodeWidthStr as _;

use super::screen::{Paint, padded, plain, shell};

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_bytes!(concat!("../../../examples/harbour/", $name)))),*]
    };
}

/// The files of the template.
const FILES: &[(&str, &[u8])] = files![
    ".gitignore",
    "README.md",
    "build.mjs",
    "pack.json",
    "package.json",
    "rules.d.ts",
    "rules.js",
    "rules.js.map",
    "src/rules.test.mjs",
    "src/rules.ts",
    "tsconfig.json",
];
/// The example's name and title in those files, which are replaced with the new game's.
const NAME: &str = "\"harbour\"";
const TITLE: &str = "# Harbour";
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
    /// The game was created, but printing the next steps failed.
    #[error(transparent)]
    Untold(#[from] io::Error),
}

/// Writes the game, names it after its directory, and prints the next steps.
pub fn create(folder: &Path, colours: bool, out: &mut dyn Write) -> Result<(), CreateError> {
    let mut made = Made::default();
    let title = match write(folder, &mut made) {
        Ok(title) => title,
        Err(error) => {
            made.undo();
            return Err(error);
        }
    };
    let paint = Paint { colours };
    let place = shell(&folder.to_string_lossy());
    let enter = if place == "." { String::new() } else { format!("cd {place} && ") };
    let has = "now contains a small card game whose rules you can edit.";
    writeln!(out, "{} {has}\n", paint.bold(&title))?;
    let commands = [
        (format!("serverv2 dev --packs-dir {place}"), "play it"),
        (format!("serverv2 rules test {place}"), "test it with random battles"),
        (
            format!("{enter}npm install && npm run watch"),
            "rebuild rules.js on every save (needs Node)",
        ),
    ];
    let widest = commands.iter().map(|(command, _)| command.width()).max().unwrap_or_default();
    for (command, what) in commands {
        writeln!(out, "  {}  {}", paint.bold(&padded(&command, widest)), paint.dim(what))?;
    }
    Ok(())
}

/// The directories and files created so far, in order.
#[derive(Default)]
struct Made {
    folders: Vec<PathBuf>,
    files: Vec<PathBuf>,
}

impl Made {
    /// Creates a directory and its missing parents.
    fn folder(&mut self, folder: &Path) -> io::Result<()> {
        if folder.as_os_str().is_empty() || folder.is_dir() {
            return Ok(());
        }
        if let Some(parent) = folder.parent() {
            self.folder(parent)?;
        }
        fs::create_dir(folder)?;
        self.folders.push(folder.to_owned());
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
        for folder in self.folders.into_iter().rev() {
            _ = fs::remove_dir(folder);
        }
    }
}

/// Writes the files and returns the directory's name.
fn write(folder: &Path, made: &mut Made) -> Result<String, CreateError> {
    let unwritable = |path: &Path| {
        let path = path.to_owned();
        move |error| CreateError::Unwritable(path, error)
    };
    made.folder(folder).map_err(unwritable(folder))?;
    let mut there = fs::read_dir(folder).map_err(unwritable(folder))?;
    if let Some(entry) = there.next() {
        let name = entry.map_err(unwritable(folder))?.file_name();
        return Err(CreateError::NotEmpty(folder.to_owned(), plain(&name.to_string_lossy())));
    }
    // Canonicalise to get a name for paths such as `.`.
    let whole = folder.canonicalize().map_err(unwritable(folder))?;
    let title = whole.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for (name, bytes) in FILES {
        let path = folder.join(name);
        if let Some(parent) = path.parent() {
            made.folder(parent).map_err(unwritable(parent))?;
        }
        made.file(path.clone(), &named(name, bytes, &title)).map_err(unwritable(&path))?;
    }
    Ok(title)
}

/// Returns the file's contents with the example's name replaced by this game's.
fn named(file: &str, bytes: &[u8], title: &str) -> Vec<u8> {
    let (from, to) = match file {
        "pack.json" | "package.json" => (NAME, format!("\"{}\"", package_name(title))),
        "README.md" => (TITLE, format!("# {}", headline(title))),
        _ => return bytes.to_vec(),
    };
    String::from_utf8_lossy(bytes).replacen(from, &to, 1).into_bytes()
}

/// Converts a title to a valid npm package name and pack id: lower-case letters, digits and hyphens.
fn package_name(title: &str) -> String {
    let plain = title.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    let words: Vec<&str> = plain.split('-').filter(|word| !word.is_empty()).collect();
    let name: String = words.join("-").chars().take(NAME_MAX).collect();
    let name = name.trim_end_matches('-');
    if name.is_empty() || name == "node-modules" { "game".into() } else { name.into() }
}

/// Converts a directory name to a title: `tide-pool` becomes "Tide pool".
fn headline(title: &str) -> String {
    let text = plain(title).replace(['-', '_'], " ");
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
    fn the_game_has_all_files_of_the_example() {
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/harbour");
        let listed = Command::new("git").args(["ls-files"]).current_dir(example).output().unwrap();
        assert!(listed.status.success(), "{listed:?}");
        let listed = String::from_utf8(listed.stdout).unwrap();
        let ours: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
        assert_eq!(listed.lines().collect::<Vec<_>>(), ours);
    }

    #[test]
    fn a_folder_gives_its_name_as_far_as_packages_may_have_it() {
        for (folder, name, title) in [
            ("tide-pool", "tide-pool", "Tide pool"),
            ("My Game (2)", "my-game-2", "My Game (2)"),
            ("_x_", "x", "X"),
            ("海战", "game", "海战"),
            ("--", "game", "Game"),
        ] {
            assert_eq!((&*package_name(folder), &*headline(folder)), (name, title), "{folder}");
        }
    }
}
