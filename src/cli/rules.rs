//! `serverv2 rules …`: tools for authors to create and test scripted rules. None of them needs a running server.

use std::io::{self, IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgMatches, Command, value_parser};
use serverv2_base::system::output::print_error;
use serverv2_battle::scripted::{self, pack};
use serverv2_rules::author::{
    self, BattleFile, CheckOptions, CreateError, ReplayOptions, Template, TestOptions,
};
use serverv2_rules::{Bundle, Limits, Pool, nodejs};

use super::args::{group, switch};
use super::{BAD_SETTINGS, FAILED, npm};

const DIR: &str = "DIR";
const FILE: &str = "FILE";
const TEMPLATE: &str = "TEMPLATE";
const BOARDGAME_IO: &str = "boardgame-io";
const GAME: &str = "GAME";
const BOARD: &str = "BOARD";
const BATTLES: &str = "BATTLES";
const SECONDS: &str = "SECONDS";
const SEED: &str = "SEED";
const JOBS: &str = "JOBS";
const KEEP_GOING: &str = "KEEP_GOING";
const COMPARE: &str = "COMPARE";
const RULES: &str = "RULES";
const AGAINST: &str = "AGAINST";
const BEFORE: &str = "BEFORE";

/// Returns the `rules` command and its subcommands.
pub(super) fn command() -> Command {
    let path = |name: &'static str, help: &'static str| {
        Arg::new(name).value_name(name).value_parser(value_parser!(PathBuf)).help(help)
    };
    let number = |name: &'static str, flag: &'static str, help: &'static str| {
        Arg::new(name).long(flag).value_name("NUMBER").value_parser(value_parser!(u64)).help(help)
    };
    let rules = || path(DIR, "Directory of the pack that contains the rules.").required(true);
    group("rules", "Develop rules for your own game: create them, test them and replay battles")
        .subcommand(
            Command::new("new")
                .about("Create a small starter game in a new directory, or a pack for an existing boardgame.io project")
                .args([
                    path(DIR, "Directory to create. The game is named after it.").required(true),
                    Arg::new(TEMPLATE)
                        .long("template")
                        .value_name("NAME")
                        .value_parser(["harbour", BOARDGAME_IO])
                        .default_value("harbour")
                        .help("Game to start with: a card game in TypeScript, or a boardgame.io game with a React board."),
                    Arg::new(GAME).long("game").value_name("FILE[#NAME]").conflicts_with(TEMPLATE)
                        .help("Build this boardgame.io game where it is, with its project's own packages. NAME is its export."),
                    Arg::new(BOARD).long("board").value_name("FILE[#NAME]").requires(GAME).help("That game's React board."),
                ]),
        )
        .subcommand(
            Command::new("test")
                .about("Play random battles and show the shortest one that fails")
                .args([
                    rules(),
                    number(BATTLES, "battles", "Number of battles to play, with no time limit."),
                    number(SECONDS, "seconds", "How long to play.").default_value("10"),
                    number(SEED, "seed", "Seed printed by an earlier test, to play the same battles again."),
                    number(JOBS, "jobs", "Number of battles to play at once. [default: the number of cores]"),
                    switch(KEEP_GOING, "keep-going", "Continue after a failure, and report each different problem once."),
                    switch(COMPARE, "compare-engines", "Replay each battle in both QuickJS and Node.js, and fail at the first difference."),
                ]),
        )
        .subcommand(
            Command::new("replay")
                .about("Step through a failed or exported battle, and continue playing from any choice")
                .args([
                    path(FILE, "The recorded battle, or - for standard input.").required(true),
                    path(
                        RULES,
                        "Directory of the rules.\n[default: the directory of the battle file, or the current directory]",
                    )
                    .long("rules")
                    .value_name(DIR),
                ]),
        )
        .subcommand(
            Command::new("check")
                .about("Replay recorded battles with new rules before activating them")
                .args([
                    rules(),
                    path(AGAINST, "A recorded battle, a directory of recorded battles, or - for standard input.")
                        .long("against")
                        .required(true),
                    path(BEFORE, "The rules that the battles were played with. If given, differences are also reported.")
                        .long("before")
                        .value_name(DIR),
                ]),
        )
}

/// Runs a `rules` subcommand. The exit code is 0 if it passed, 1 if it found a problem, and 2 if its input is unusable.
pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let passed = match verb {
        "new" => create(flags),
        "test" => test(flags),
        "replay" => replay(flags),
        _ => check(flags),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(FAILED),
        Err(RulesCommandError::BadInput(text)) => {
            print_error(&format!("serverv2 rules {verb}: {text}"));
            ExitCode::from(BAD_SETTINGS)
        }
        Err(RulesCommandError::AlreadyReported) => ExitCode::from(BAD_SETTINGS),
        Err(RulesCommandError::Output(error)) => {
            print_error(&format!("serverv2 rules {verb}: {error}"));
            ExitCode::from(FAILED)
        }
    }
}

/// Error that stops a `rules` subcommand before it has a result.
enum RulesCommandError {
    /// The input is missing or invalid.
    BadInput(String),
    /// The rules could not be loaded, and the error has already been printed.
    AlreadyReported,
    Output(io::Error),
}

impl From<io::Error> for RulesCommandError {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// Standard output that ignores a closed pipe, so that the exit code reflects the result even after `| head`.
struct Output;

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        ignore_broken_pipe(io::stdout().write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        ignore_broken_pipe(io::stdout().flush(), ())
    }
}

fn ignore_broken_pipe<T>(result: io::Result<T>, otherwise: T) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(otherwise),
        result => result,
    }
}

fn colours() -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_dumb = std::env::var_os("TERM").is_none_or(|kind| kind == "dumb");
    io::stdout().is_terminal() && !is_dumb && !is_set("NO_COLOR")
}

fn path<'a>(flags: &'a ArgMatches, name: &str) -> &'a Path {
    flags.get_one::<PathBuf>(name).map_or_else(|| Path::new("."), PathBuf::as_path)
}

/// Loads the rules in the given directory.
fn load(dir: &Path) -> Result<Arc<Pool>, RulesCommandError> {
    let bundle = match pack::read(dir) {
        Ok(Some(bundle)) => author::with_sources(&bundle, dir),
        Ok(None) => {
            let file = dir.join("pack.json");
            return Err(RulesCommandError::BadInput(format!(
                "{} has no \"rules\" field",
                file.display()
            )));
        }
        Err(error) => {
            return Err(RulesCommandError::BadInput(format!("{}/{error}", dir.display())));
        }
    };
    start_pool(&bundle)
}

/// Loads rules for `QuickJS` in the first Node.js, and the reverse.
fn in_other_engine(pool: &Pool) -> Result<Arc<Pool>, RulesCommandError> {
    let installed = nodejs::installed();
    let nodejs = match (&pool.bundle().nodejs, installed.usable.first()) {
        (Some(_), _) => None,
        (None, Some(first)) => Some(first.engine.clone()),
        (None, None) => {
            let text =
                format!("--compare-engines needs Node.js: {}", installed.problems.join("; "));
            return Err(RulesCommandError::BadInput(text));
        }
    };
    start_pool(&Arc::new(Bundle { nodejs, ..Bundle::clone(pool.bundle()) }))
}

fn start_pool(bundle: &Arc<Bundle>) -> Result<Arc<Pool>, RulesCommandError> {
    let rule_sets = scripted::rule_sets(bundle);
    let pool =
        Pool::with_rule_sets(scripted::launch(), bundle.clone(), Limits::default(), rule_sets);
    pool.and_then(|pool| scripted::check_pack(&pool).map(|()| pool)).map_err(|load_error| {
        match author::print_load_error(bundle, &load_error, colours(), &mut Output) {
            Ok(()) => RulesCommandError::AlreadyReported,
            Err(error) => RulesCommandError::Output(error),
        }
    })
}

fn create(flags: &ArgMatches) -> Result<bool, RulesCommandError> {
    let template = match flags.get_one::<String>(TEMPLATE).map(String::as_str) {
        Some(BOARDGAME_IO) => Template::BoardgameIo,
        _ => Template::Harbour,
    };
    let (dir, text) = (path(flags, DIR), |name| flags.get_one::<String>(name).map(String::as_str));
    let created = match text(GAME) {
        Some(game) => {
            author::create_beside(dir, (game, text(BOARD)), npm::packages, colours(), &mut Output)
        }
        None => author::create(dir, template, npm::packages, colours(), &mut Output),
    };
    match created {
        Ok(()) => Ok(true),
        Err(CreateError::Output(error)) => Err(error.into()),
        Err(error) => Err(RulesCommandError::BadInput(error.to_string())),
    }
}

fn test(flags: &ArgMatches) -> Result<bool, RulesCommandError> {
    let number = |name| flags.get_one::<u64>(name).copied();
    let dir = path(flags, DIR);
    pack::check_complete(dir)
        .map_err(|error| RulesCommandError::BadInput(format!("{}/{error}", dir.display())))?;
    let pool = load(dir)?;
    let other_engine = flags.get_flag(COMPARE).then(|| in_other_engine(&pool)).transpose()?;
    let options = TestOptions {
        other_engine,
        battles: number(BATTLES),
        seconds: number(SECONDS).unwrap_or_default(),
        seed: number(SEED),
        dir: dir.to_owned(),
        colours: colours(),
        jobs: number(JOBS).unwrap_or_else(|| {
            std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
        }),
        keep_going: flags.get_flag(KEEP_GOING),
        on_progress: Some(print_error),
    };
    Ok(author::test(&pool, &options, &mut Output)?.problem.is_none())
}

fn replay(flags: &ArgMatches) -> Result<bool, RulesCommandError> {
    let file = path(flags, FILE);
    let unreadable = |reason| RulesCommandError::BadInput(format!("{}: {reason}", file.display()));
    let recorded = BattleFile::read(file).map_err(unreadable)?;
    let battle_dir = file.parent().filter(|dir| dir.join("pack.json").is_file());
    let chosen = flags.get_one::<PathBuf>(RULES).map(PathBuf::as_path);
    let dir = chosen.or(battle_dir).unwrap_or_else(|| Path::new("."));
    if chosen.is_none() && !dir.join("pack.json").is_file() {
        let text = "no rules found: pass --rules DIR, a directory that contains a pack.json";
        return Err(RulesCommandError::BadInput(text.to_owned()));
    }
    let interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    let options = ReplayOptions { interactive, colours: colours() };
    let (mut input, mut out) = (io::stdin().lock(), Output);
    let replayed = author::replay(&load(dir)?, &recorded, &options, &mut input, &mut out)?;
    out.flush()?;
    Ok(replayed.problem.is_none() && replayed.is_complete)
}

fn check(flags: &ArgMatches) -> Result<bool, RulesCommandError> {
    let pool = load(path(flags, DIR))?;
    let before = flags.get_one::<PathBuf>(BEFORE).map(|dir| load(dir)).transpose()?;
    let options = CheckOptions { against: path(flags, AGAINST).to_owned(), colours: colours() };
    let checked = author::check(&pool, before.as_ref(), &options, &mut Output)?;
    Ok(checked.different + checked.failing + checked.unreadable == 0)
}
