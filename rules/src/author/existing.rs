//! `serverv2 rules new --game`: writes a pack that builds an existing boardgame.io project where it is.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::json;

use super::template::{Contents, CreateError, headline, package_name, print_next_steps, write_new};
use super::terminal::{Palette, escaped};
use super::vendor::Packer;

/// The options of `toRules` in a new pack.
const OPTIONS: &str = "{
  // List the texts or objects that a player must not see, such as the names of the cards in other hands.
  // `serverv2 rules test` and the page /rules/ then search their views for them.
  hidden: ({ G, ctx, playerID }) => [],
}";

/// Each `file:` gets the path of its tarball.
const PACKAGE: &str = r#"{
  "private": true,
  "scripts": {
    "build": "node build.mjs",
    "watch": "node build.mjs --watch",
    "dev": "exec serverv2-dev",
    "test": "node build.mjs && serverv2 rules test .",
    "deploy": "node build.mjs && serverv2 deploy ."
  },
  "dependencies": {
    "serverv2-client": "file:",
    "socket.io-client": "4.8.4"
  },
  "devDependencies": {
    "esbuild": "0.28.2",
    "postcss": "8.5.36",
    "postcss-load-config": "6.0.1",
    "sass": "2.3.0",
    "serverv2": "file:",
    "serverv2-boardgame-io": "file:"
  }
}
"#;
const BUILD: &str = include_str!("../../../examples/boardgame-io/build.mjs");
const RULE_SET: &str = include_str!("../../../examples/boardgame-io/rulesets/friends.toml");
const IGNORED: &str = include_str!("../../../examples/boardgame-io/.gitignore");
/// Usual names of a directory that holds one part of a game.
const PARTS: [&str; 12] = [
    "app", "apps", "backend", "client", "front", "frontend", "game", "packages", "server", "src",
    "ui", "web",
];

/// A value that one of the project's files exports.
struct Export {
    file: PathBuf,
    name: String,
}

impl Export {
    /// Reads `FILE` or `FILE#NAME`. Without a name, it takes the default export or the only one.
    fn find(argument: &str) -> Result<Self, CreateError> {
        let named = argument.rsplit_once('#').filter(|_| !Path::new(argument).exists());
        let (path, name) = named.map_or((argument, None), |(path, name)| (path, Some(name)));
        let unusable = |why: String| CreateError::Unusable(format!("{}: {why}", escaped(path)));
        let file = Path::new(path).canonicalize().map_err(|error| unusable(error.to_string()))?;
        let source = fs::read(&file).map_err(|error| unusable(error.to_string()))?;
        let source = super::decode(&source).map_err(unusable)?;
        let name = match (name, exports_of(&source).as_slice()) {
            (Some(name), _) if !name.is_empty() && name.chars().all(is_in_name) => name,
            (None, names) if names.contains(&"default") => "default",
            (None, [name]) => name,
            (None, []) if source.contains("module.exports") => "default",
            (_, names) => {
                let (path, names) = (escaped(path), names.join(", "));
                return Err(unusable(format!(
                    "write {path}#NAME, with the name of one of its exports: {names}"
                )));
            }
        };
        Ok(Self { file, name: name.to_owned() })
    }

    /// Returns the statement that imports it into a file of this directory.
    fn import(&self, local: &str, from: &Path) -> String {
        let binding = match &*self.name {
            "default" => local.to_owned(),
            name => format!("{{ {name} as {local} }}"),
        };
        format!("import {binding} from {}", json!(relative(from, &self.file)))
    }
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || matches!(letter, '_' | '$')
}

/// Returns the names of the values that a module exports, as far as the beginnings of its lines show.
fn exports_of(source: &str) -> Vec<&str> {
    let starts = source.match_indices("export").filter(|(at, _)| {
        let before = source[..*at].trim_end_matches([' ', '\t', '\u{feff}', '\u{fffd}']);
        before.is_empty() || before.ends_with(['\n', '\r', ';'])
    });
    let words = |text| str::split(text, |it| !is_in_name(it)).filter(|it: &&str| !it.is_empty());
    let mut names = Vec::new();
    for rest in starts.map(|(at, word)| source[at + word.len()..].trim_start()) {
        if let Some((list, _)) = rest.strip_prefix('{').and_then(|it| it.split_once('}')) {
            names.extend(
                list.split(',')
                    .filter(|it| !it.trim_start().starts_with("type "))
                    .filter_map(|it| words(it).next_back()),
            );
            continue;
        }
        let mut words = words(rest).skip_while(|it| *it == "async");
        names.extend(match words.next() {
            Some("const" | "let" | "var" | "function" | "class") => words.next(),
            first => first.filter(|it| *it == "default"),
        });
    }
    names
}

/// Returns the way from one canonical path to another, as JavaScript writes it.
fn relative(from: &Path, to: &Path) -> String {
    let common = from.iter().zip(to).take_while(|(one, other)| one == other).count();
    let up = from.iter().skip(common).map(|_| "..".into());
    let parts: Vec<_> = up.chain(to.iter().skip(common).map(|it| it.to_string_lossy())).collect();
    parts.join("/")
}

/// Writes the pack and prints the next steps. It changes no file of the project.
pub fn create_beside(
    dir: &Path,
    (game, board): (&str, Option<&str>),
    packer: Packer,
    colours: bool,
    out: &mut dyn Write,
) -> Result<(), CreateError> {
    let (game, board) = (Export::find(game)?, board.map(Export::find).transpose()?);
    let file = &board.as_ref().unwrap_or(&game).file;
    let no_project = || {
        CreateError::Unusable(format!("no directory above {} has a package.json", file.display()))
    };
    let project =
        file.ancestors().find(|it| it.join("package.json").is_file()).ok_or_else(no_project)?;
    let name = write_new(dir, packer, |_| {
        let pack =
            dir.canonicalize().map_err(|error| CreateError::Unwritable(dir.to_owned(), error))?;
        Ok(contents(&pack, project, &game, board.as_ref()))
    })?;
    let summary = format!(
        "now builds your project, with the packages that the project has installed. The game's id is {}, in pack.json.",
        package_name(&name_of(project))
    );
    print_next_steps(dir, (&name, &summary), Palette { colours }, out)
}

/// Returns the name of the nearest directory that is named after the game. Two games in directories named `client` would
/// otherwise replace each other on a cluster.
fn name_of(project: &Path) -> String {
    let mut names = project.ancestors().filter_map(Path::file_name).map(|it| it.to_string_lossy());
    names.find(|it| !PARTS.contains(&&*it.to_lowercase())).unwrap_or_default().into_owned()
}

fn contents(pack: &Path, project: &Path, game: &Export, board: Option<&Export>) -> Contents {
    let (name, src) = (name_of(project), pack.join("src"));
    let (id, game) = (package_name(&name), game.import("game", &src));
    let look =
        if board.is_some() { ",\n  \"look\": \"look.js\",\n  \"assets\": \"assets\"" } else { "" };
    let way = json!(relative(pack, project));
    let mut files = vec![
        (".gitignore", IGNORED.to_owned()),
        ("build.mjs", BUILD.replacen("watch, seats", &format!("project: {way}, watch, seats"), 1)),
        (
            "pack.json",
            format!(
                "{{\n  \"id\": \"{id}\",\n  \"version\": \"1.0.0\",\n  \"rules\": \"rules.js\"{look}\n}}\n"
            ),
        ),
        ("package.json", PACKAGE.to_owned()),
        ("rulesets/friends.toml", RULE_SET.to_owned()),
        (
            "src/rules.js",
            format!(
                "import {{ toRules }} from 'serverv2-boardgame-io'\n{game}\n\nexport default toRules(game, {OPTIONS})\n"
            ),
        ),
    ];
    files.extend(board.map(|board| {
        let lines = [
            "import { toLook } from 'serverv2-boardgame-io/look'",
            &board.import("Board", &src),
            &game,
            "",
            &format!("export const title = {}", json!(headline(&name))),
            "export const [theme, offersOptional, fill, fit] = [false, true, true, true]",
            "export default toLook(Board, { game })\n",
        ];
        ("src/look.js", lines.join("\n"))
    }));
    files.into_iter().map(|(name, text)| (name, text.into_bytes())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn game_is_not_named_after_one_of_its_parts() {
        for project in ["/ann/shogi", "/ann/shogi/Client", "/ann/shogi/packages/web"] {
            assert_eq!(name_of(Path::new(project)), "shogi");
        }
    }

    #[test]
    fn finds_exported_values_but_not_types_or_comments() {
        let source = "\u{feff}export const Game: G = {}\r\n// export const old = 1\nexport interface G {}\n\
                      export async function roll() {}; export { a as b, type T, c }\nexport default Game";
        assert_eq!(exports_of(source), ["Game", "roll", "b", "c", "default"]);
    }
}
