//! `serverv2 rules …`: an author tries the rules in a folder. Nothing of it needs a server.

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

/// The command with its parts.
pub(super) fn command() -> Command {
    let path = |name: &'static str, help: &'static str| {
        Arg::new(name).value_name(name).value_parser(value_parser!(PathBuf)).help(help)
    };
    let number = |name: &'static str, flag: &'static str, help: &'static str| {
        Arg::new(name).long(flag).value_name("NUMBER").value_parser(value_parser!(u64)).help(help)
    };
    let rules = || path(DIR, "The folder of the pack that brings the rules.").required(true);
    Command::new("rules")
        .about("Write the rules of a game of your own: begin one, test it, and replay its battles")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(
            Command::new("new")
                .about("Write a small game into a new folder, to begin with")
                .arg(path(DIR, "The new folder; the game is named after it.").required(true)),
        )
        .subcommand(
            Command::new("test")
                .about("Play battles by chance, and show the shortest one in which something is wrong")
                .args([
                    rules(),
                    number(BATTLES, "battles", "Play so many, however long it takes."),
                    number(SECONDS, "seconds", "Play for so long.").default_value("10"),
                    number(SEED, "seed", "Play the same battles as a test before, which told its seed."),
                ]),
        )
        .subcommand(
            Command::new("replay")
                .about("Step through a battle that failed or was taken home, and play on from any choice")
                .args([
                    path(FILE, "The battle.").required(true),
                    path(
                        RULES,
                        "The folder of the rules.\n[default: the battle's own folder, or this one]",
                    )
                    .long("rules")
                    .value_name(DIR),
                ]),
        )
        .subcommand(
            Command::new("check")
                .about("Play recorded battles by new rules, before these are activated")
                .args([
                    rules(),
                    path(AGAINST, "A recorded battle, or a folder of them.")
                        .long("against")
                        .required(true),
                    path(BEFORE, "The rules by which they were played: then differences are told, too.")
                        .long("before")
                        .value_name(DIR),
                ]),
        )
}

/// Runs one of them. Exit codes: 0 if all is well, 1 if something is wrong, 2 if there is nothing to try.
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

/// Why a command did not come to a result.
enum Stopped {
    /// There is nothing to try.
    Nothing(String),
    /// The same, and it has been said.
    Told,
    Output(io::Error),
}

impl From<io::Error> for Stopped {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// Standard output that ignores a closed pipe, so that the exit code is the verdict even after `| head`.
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

/// Loads the rules in this folder, or says why not.
fn load(folder: &Path) -> Result<Arc<Pool>, Stopped> {
    let bundle = match pack::read(folder) {
        Ok(Some(bundle)) => Arc::new(bundle),
        Ok(None) => {
            let file = folder.join("pack.json");
            return Err(Stopped::Nothing(format!("{} names no \"rules\"", file.display())));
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
        let text = "say where the rules are: --rules DIR, a folder with a pack.json";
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
