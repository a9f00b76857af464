//! `serverv2 games …`: lists and changes a cluster's games, without their files.

use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command};
use serde::Serialize;
use serverv2_machine::PackRef;
use serverv2_node::deploy::{GameState, Games, Request};

use super::args::group;
use super::deploy::link::{self, Failure, Link};
use super::deploy::plan::{Plan, dry_run_flag};
use super::operate::print_reply;
use super::table::{or_dash, table};

const GAME: &str = "GAME";
const FROM: &str = "FROM";
/// Minimum length of a digest's prefix. A shorter one could match both versions of a game.
const DIGITS_MIN: usize = 6;

/// Returns the `games` command and its subcommands.
pub(super) fn command() -> Command {
    let game = || Arg::new(GAME).required(true).help("The id in the game's pack.json.");
    let from = Arg::new(FROM).long("from").value_name("VERSION").value_parser(digest_prefix).help(
        "The version to leave, as `games list` prints it, or six or more digits of its digest. With it, repeating \
         the command changes nothing more. Without it, that undoes the rollback.",
    );
    let change = |name, about| Command::new(name).about(about).arg(dry_run_flag());
    let verbs = [
        Command::new("list").about("List the games and their versions"),
        change("default", "Choose the game of clients that name none").arg(game()),
        change("retire", "Start no more battles of these games; running ones finish")
            .arg(game().num_args(1..)),
        change("rollback", "Return a game to its previous version").args([game(), from]),
    ];
    group("games", "List, roll back and retire the games of a cluster")
        .subcommands(verbs.map(link::with_link))
}

fn digest_prefix(text: &str) -> Result<String, &'static str> {
    let digits = text.rsplit('@').next().unwrap_or_default();
    let is_valid = digits.len() >= DIGITS_MIN && digits.bytes().all(|it| it.is_ascii_hexdigit());
    is_valid.then(|| digits.to_ascii_lowercase()).ok_or("expected six or more hexadecimal digits")
}

/// Runs a `games` subcommand.
pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    link::run(&format!("games {verb}"), flags, async |link: &Link<'_>| match verb {
        "list" => list(link, flags).await,
        _ => change(verb, link, flags).await,
    })
}

async fn change(verb: &str, link: &Link<'_>, flags: &ArgMatches) -> Result<(), Failure> {
    let mut plan = Plan::new(link).await?;
    for game in flags.get_many::<String>(GAME).into_iter().flatten() {
        match verb {
            "default" => plan.make_default(game)?,
            "retire" => plan.retire(game)?,
            _ => {
                let from = flags.get_one::<String>(FROM).map_or("", String::as_str);
                plan.roll_back(game, |it: &PackRef| it.digest.to_string().starts_with(from))?;
            }
        }
    }
    plan.finish(link, flags, 0).await
}

#[derive(Serialize)]
struct List {
    games: Vec<Row>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    id: String,
    version: String,
    previous: Option<String>,
    is_default: bool,
    is_retired: bool,
}

async fn list(link: &Link<'_>, flags: &ArgMatches) -> Result<(), Failure> {
    let Games { games, .. } = link.call(Request::Games).await?;
    let row = |GameState { id, pack, previous, is_default, is_retired }| {
        let (version, previous) = (pack.to_string(), previous.map(|it: PackRef| it.to_string()));
        Row { id: id.to_string(), version, previous, is_default, is_retired }
    };
    let cells = |it: &Row| {
        let state = match (it.is_default, it.is_retired) {
            (true, _) => "default",
            (_, true) => "retired",
            _ => "offered",
        };
        [it.id.clone(), state.to_owned(), it.version.clone(), or_dash(it.previous.as_ref())]
    };
    let list = List { games: games.into_iter().map(row).collect() };
    print_reply(flags, &list, |it| {
        table(["game", "state", "version", "previous"], it.games.iter().map(cells).collect())
    });
    Ok(())
}
