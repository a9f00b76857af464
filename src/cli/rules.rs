//! `serverv2 rules …`: tools for authors to create and test scripted rules. None of them needs a running server.

use std::io::{self, IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgMatches, Command, value_parser};
use serverv2_base::system::output::complain;
use serverv2_battle::studio::{self, pack};
use serverv2_rules::author::{self, Check, CreateError, Recorded, Replay, Test};
use serverv2_rules::{Limits, Pool};

use super::{BAD_SETTINGS, FAILED};

const DIR: &str = "DIR";
const FILE: &str = "FILE";
const BATTLES: &str = "BATTLES";
const SECONDS: &str = "SECONDS";
const SEED: &str = "SEED";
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
    Command::new("rules")
        .about("Develop rules for your own game: create them, test them and replay battles")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("new")
                .about("Create a small starter game in a new directory")
                .arg(path(DIR, "Directory to create. The game is named after it.").required(true)),
        )
        .subcommand(
            Command::new("test")
                .about("Play random battles and show the shortest one that fails")
                .args([
                    rules(),
                    number(BATTLES, "battles", "Number of battles to play, with no time limit."),
                    number(SECONDS, "seconds", "How long to play.").default_value("10"),
                    number(SEED, "seed", "Seed printed by an earlier test, to play the same battles again."),
                ]),
        )
        .subcommand(
            Command::new("replay")
                .about("Step through a failed or exported battle, and continue playing from any choice")
                .args([
                    path(FILE, "The recorded battle.").required(true),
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
                    path(AGAINST, "A recorded battle, or a directory of recorded battles.")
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
    let is_well = match verb {
        "new" => create(flags),
        "test" => test(flags),
        "replay" => replay(flags),
        _ => check(flags),
    };
    match is_well {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(FAILED),
        Err(Stopped::Nothing(text)) => {
            complain(&format!("serverv2 rules {verb}: {text}"));
            ExitCode::from(BAD_SETTINGS)
        }
        Err(Stopped::Told) => ExitCode::from(BAD_SETTINGS),
        Err(Stopped::Output(error)) => {
            complain(&format!("serverv2 rules {verb}: {error}"));
            ExitCode::from(FAILED)
        }
    }
}

/// Error that stops a `rules` subcommand before it has a result.
enum Stopped {
    /// The input is missing or invalid.
    Nothing(String),
    /// The rules could not be loaded, and the error has already been printed.
    Told,
    Output(io::Error),
}

impl From<io::Error> for Stopped {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// Standard output that ignores a closed pipe, so that the exit code reflects the result even after `| head`.
struct Output;

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unless_closed(io::stdout().write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        unless_closed(io::stdout().flush(), ())
    }
}

fn unless_closed<T>(result: io::Result<T>, otherwise: T) -> io::Result<T> {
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
fn load(folder: &Path) -> Result<Arc<Pool>, Stopped> {
    let bundle = match pack::read(folder) {
        Ok(Some(bundle)) => Arc::new(bundle),
        Ok(None) => {
            let file = folder.join("pack.json");
            return Err(Stopped::Nothing(format!("{} has no \"rules\" field", file.display())));
        }
        Err(error) => return Err(Stopped::Nothing(format!("{}/{error}", folder.display()))),
    };
    let rule_sets = studio::rule_sets(&bundle);
    Pool::with_rule_sets(studio::launch(), bundle.clone(), Limits::default(), rule_sets).map_err(
        |fault| match author::unloadable(&bundle, &fault, colours(), &mut Output) {
            Ok(()) => Stopped::Told,
            Err(error) => Stopped::Output(error),
        },
    )
}

fn create(flags: &ArgMatches) -> Result<bool, Stopped> {
    match author::create(path(flags, DIR), colours(), &mut Output) {
        Ok(()) => Ok(true),
        Err(CreateError::Untold(error)) => Err(error.into()),
        Err(error) => Err(Stopped::Nothing(error.to_string())),
    }
}

fn test(flags: &ArgMatches) -> Result<bool, Stopped> {
    let number = |name| flags.get_one::<u64>(name).copied();
    let folder = path(flags, DIR);
    let options = Test {
        battles: number(BATTLES),
        seconds: number(SECONDS).unwrap_or_default(),
        seed: number(SEED),
        folder: folder.to_owned(),
        colours: colours(),
    };
    Ok(author::test(&load(folder)?, &options, &mut Output)?.wrong.is_none())
}

fn replay(flags: &ArgMatches) -> Result<bool, Stopped> {
    let file = path(flags, FILE);
    let unreadable = |reason| Stopped::Nothing(format!("{}: {reason}", file.display()));
    let recorded = Recorded::read(file).map_err(unreadable)?;
    let beside = file.parent().filter(|folder| folder.join("pack.json").is_file());
    let chosen = flags.get_one::<PathBuf>(RULES).map(PathBuf::as_path);
    let folder = chosen.or(beside).unwrap_or_else(|| Path::new("."));
    if chosen.is_none() && !folder.join("pack.json").is_file() {
        let text = "no rules found: pass --rules DIR, a directory that contains a pack.json";
        return Err(Stopped::Nothing(text.to_owned()));
    }
    let interactive = io::stdin().is_terminal() && io::stdout().is_terminal();
    let options = Replay { interactive, colours: colours() };
    let (mut input, mut out) = (io::stdin().lock(), Output);
    let replayed = author::replay(&load(folder)?, &recorded, &options, &mut input, &mut out)?;
    out.flush()?;
    Ok(replayed.wrong.is_none() && replayed.whole)
}

fn check(flags: &ArgMatches) -> Result<bool, Stopped> {
    let pool = load(path(flags, DIR))?;
    let before = flags.get_one::<PathBuf>(BEFORE).map(|folder| load(folder)).transpose()?;
    let options = Check { against: path(flags, AGAINST).to_owned(), colours: colours() };
    let checked = author::check(&pool, before.as_ref(), &options, &mut Output)?;
    Ok(checked.different + checked.failing + checked.unreadable == 0)
}
