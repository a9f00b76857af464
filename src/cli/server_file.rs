//! `serverv2 dev server.js` and `serverv2 deploy server.js`: runs the builder that turns the file of a boardgame.io server
//! into packs. All that it writes is in the user's cache.

mod tools;

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use clap::{Arg, ArgAction, ArgMatches, value_parser};
use serde::Deserialize;
use serverv2_config::Mode;
use serverv2_rules::nodejs::{self, major_of};

/// The flag that names games without a file.
pub(super) const GAME: &str = "game";
const API_PORT: &str = "api-port";
const ENGINE: &str = "engine";
const FILE: &str = "FILE";
/// The port of boardgame.io's examples.
const USUAL_PORT: u16 = 8000;

/// The builder's flags, with the names of their values. Those whose help begins with `+` can be repeated.
const FLAGS: [(&str, Option<&str>, &str); 11] = [
    (GAME, Some("FILE#EXPORT"), "+A game, in place of those in the server's file."),
    ("site", Some("DIR"), "The files to serve at /, in place of those of koa-static."),
    ("no-site", None, "Serve no files."),
    ("origin", Some("ORIGIN"), "+An origin that may call the lobby, in place of the file's."),
    ("sources", Some("DIR"), "+Where to look for the events that the front end calls."),
    ("keep", Some("TIME"), "How long an idle match is kept, such as 12h or 30d."),
    ("match-ids", Some("ALPHABET:LENGTH"), "The form of new matches' ids."),
    (
        ENGINE,
        Some("ENGINE"),
        "quickjs, or one such as node-26. The default is Node.js, if the nodes have it.",
    ),
    ("ignore-auth", None, "Build although the file's login check is lost."),
    ("open-hands", None, "Accept that before boardgame.io 0.43, anybody can see any hand."),
    ("spectators", None, "Give spectators whatever playerView returns for them."),
];

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).help_heading("boardgame.io").hide_short_help(true)
}

/// Returns the builder's flags.
pub(super) fn flags() -> impl Iterator<Item = Arg> {
    FLAGS.into_iter().map(|(name, value, help)| match (value, help.strip_prefix('+')) {
        (None, _) => flag(name, help).action(ArgAction::SetTrue),
        (Some(value), None) => flag(name, help).value_name(value),
        (Some(value), Some(help)) => flag(name, help).value_name(value).action(ArgAction::Append),
    })
}

/// Whether a path names JavaScript or TypeScript. A pack's directory may be named `chess.js`.
pub(super) fn is_script(path: &Path) -> bool {
    let types = ["js", "jsx", "mjs", "cjs", "ts", "tsx", "mts", "cts"];
    path.extension().is_some_and(|found| types.iter().any(|it| found == *it)) && !path.is_dir()
}

/// Returns the arguments of `dev`.
pub(super) fn dev_args() -> impl Iterator<Item = Arg> {
    let script = |text: &str| {
        let expected = "expected the JavaScript or TypeScript file of a boardgame.io server";
        is_script(Path::new(text)).then(|| PathBuf::from(text)).ok_or(expected)
    };
    let files = Arg::new(FILE).value_parser(script).num_args(1..).help(
        "The file of a boardgame.io server. Its games, ports and site are served without running it.",
    );
    let api_port = flag(API_PORT, "A second port for the lobby, in place of the file's.")
        .value_name("PORT")
        .value_parser(value_parser!(u16).range(1..));
    [files.conflicts_with("PACKS_DIR"), api_port].into_iter().chain(flags())
}

/// Returns the builder's flags that were given. Fails if they have nothing to apply to.
fn given(flags: &ArgMatches, files: &[&PathBuf]) -> Result<Option<Vec<OsString>>, String> {
    let mut args = Vec::new();
    for (name, value, _) in FLAGS {
        if value.is_some() {
            let values = flags.get_many::<String>(name).into_iter().flatten();
            args.extend(values.map(|it| format!("--{name}={it}")));
        } else if flags.get_flag(name) {
            args.push(format!("--{name}"));
        }
    }
    if files.is_empty() && !flags.contains_id(GAME) {
        let needs = |arg| format!("{arg} needs the file of a boardgame.io server, or --game");
        return args.first().map_or(Ok(None), |arg| Err(needs(arg)));
    }
    let args = args.into_iter().chain(["--".to_owned()]).map(OsString::from);
    Ok(Some(args.chain(files.iter().map(OsString::from)).collect()))
}

/// What the builder has read.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    games: Vec<String>,
    port: Option<u16>,
    api_port: Option<u16>,
}

/// Packs that exist until this is dropped.
pub(super) struct Built {
    /// The directory of the packs.
    pub(super) dir: PathBuf,
    builder: Child,
}

impl Drop for Built {
    fn drop(&mut self) {
        // It may have exited, and may have written nothing.
        let _ = self.builder.kill();
        let _ = self.builder.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// Starts the builder, and waits for its first packs. It prints its own warnings and errors.
fn build(
    dir: PathBuf,
    own: impl Iterator<Item = String>,
    args: Vec<OsString>,
) -> Result<(Built, Report), String> {
    let mut command = tools::builder()?;
    command.arg("--out").arg(&dir).args(own).args(args);
    let builder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut built = Built { dir, builder: builder.map_err(|it| format!("start node: {it}"))? };
    let line = built.builder.stdout.as_mut().and_then(|it| BufReader::new(it).lines().next());
    let report = line.and_then(|line| serde_json::from_str(&line.ok()?).ok());
    Ok((built, report.ok_or("the games were not built")?))
}

/// Returns this host's engine in Node.js, if the nodes have its major version and no flag names another. The games were
/// written for V8, and some are too slow without it.
fn default_engine(flags: &ArgMatches, is_offered: impl Fn(u32) -> bool) -> Option<&'static str> {
    let usable = if flags.contains_id(ENGINE) { &[][..] } else { &nodejs::installed().usable };
    usable.iter().map(|it| it.engine.as_str()).find(|it| major_of(it).is_some_and(&is_offered))
}

fn engine_flag(engine: Option<&str>) -> Option<String> {
    engine.and_then(major_of).map(|major| format!("--{ENGINE}=node-{major}"))
}

/// Servers' files that `deploy` names.
pub(super) struct Production<'a>(&'a ArgMatches, Vec<OsString>);

impl<'a> Production<'a> {
    /// Returns `None` if there is nothing to build.
    pub(super) fn of(flags: &'a ArgMatches, files: &[&PathBuf]) -> Result<Option<Self>, String> {
        Ok(given(flags, files)?.map(|args| Self(flags, args)))
    }

    /// Builds them for a cluster with these engines.
    pub(super) fn build(self, engines: &[String], warn: impl Fn(&str)) -> Result<Built, String> {
        let Self(flags, args) = self;
        let engine =
            default_engine(flags, |major| engines.iter().any(|it| major_of(it) == Some(major)));
        if engine.is_none() && !flags.contains_id(ENGINE) {
            warn(
                "the games will run in QuickJS, which is several times slower than in `dev`, and may exceed a move's time \
                 limit: add this version of Node.js to NODEJS_PATHS on every node, or pass --engine quickjs",
            );
        }
        let dir = tools::cache()?.join(format!("deploy-{}", std::process::id()));
        let own = ["--production".to_owned()].into_iter().chain(engine_flag(engine));
        build(dir, own, args).map(|(built, _)| built)
    }
}

/// A server's file that `dev` serves. Its packs are built again on every save.
pub(super) struct DevSite {
    /// The settings that it implies, which a flag or a variable overrides.
    pub(super) settings: Vec<(&'static str, String)>,
    /// The lobby's own port, if it has one.
    pub(super) api_port: Option<u16>,
    /// The games' names.
    pub(super) games: String,
    _built: Built,
}

impl DevSite {
    /// Builds the files that `dev` names, if it names any.
    pub(super) fn start(flags: &ArgMatches, nodes: u16) -> Result<Option<Self>, String> {
        let files: Vec<_> = flags.get_many::<PathBuf>(FILE).into_iter().flatten().collect();
        let Some(args) = given(flags, &files)? else { return Ok(None) };
        let first = files.first().map_or_else(|| Path::new("."), |it| it.as_path());
        let first = first.canonicalize().map_err(|it| format!("{}: {it}", first.display()))?;
        // A process looks for executables only once.
        let listed = super::load(Mode::Dev, flags).map(|it| it.nodejs_paths).unwrap_or_default();
        if !listed.is_empty() {
            nodejs::install(&listed);
        }
        let engine = default_engine(flags, |_| true);
        // A single node's data does not fit a cluster, and a match needs the Node.js in which it has begun.
        let dir = tools::cache()?.join(format!("dev-{}-{nodes}", tools::name_of(&(first, engine))));
        let api_port = flags.get_one::<u16>(API_PORT).copied();
        // The builder only needs to know which ports it need not ask for.
        let mut own = vec!["--watch"];
        own.extend(flags.contains_id("PORT").then_some("--port=given"));
        own.extend(api_port.map(|_| "--api-port=given"));
        let own = own.into_iter().map(String::from).chain(engine_flag(engine));
        let (built, report) = build(dir.join(format!("packs-{}", std::process::id())), own, args)?;
        // A game that the file no longer has would stay, with its site.
        let data = dir.join(format!("data-{}", tools::name_of(&report.games)));
        let settings = vec![
            ("PACKS_DIR", built.dir.display().to_string()),
            ("DATA_DIR", data.display().to_string()),
            ("PORT", report.port.unwrap_or(USUAL_PORT).to_string()),
            // The site's scripts must not share the console's origin, and it may have a /play/ of its own.
            ("CONSOLE_BIND", "127.0.0.1:0".to_owned()),
            ("PLAY_PAGE", "false".to_owned()),
        ];
        let (api_port, games) = (api_port.or(report.api_port), report.games.join(", "));
        Ok(Some(Self { settings, api_port, games, _built: built }))
    }
}
