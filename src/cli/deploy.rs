//! `serverv2 deploy`: checks packs, uploads what a cluster lacks of them, and switches all of their games or none.

pub(super) mod link;
pub(super) mod packs;
pub(super) mod plan;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use serverv2_battle::engines::{STARTER, pack_dirs};
use serverv2_machine::GameId;
use serverv2_node::deploy::Request;

use self::link::{Exit, Failure, Link};
use self::packs::Source;
use self::plan::Plan;
use super::args::switch;
use super::server_file;

const DIR: &str = "DIR";
const DEFAULT: &str = "DEFAULT";
const RETIRE: &str = "RETIRE";
const ROLLBACK: &str = "ROLLBACK";
const ALL: &str = "ALL";

/// Returns the `deploy` command.
pub(super) fn command() -> Command {
    let help = "A built pack, a directory of packs, or the file of a boardgame.io server. The id in each pack.json \
                names its game.";
    let dirs = Arg::new(DIR)
        .value_parser(value_parser!(PathBuf))
        .num_args(1..)
        .required_unless_present(server_file::GAME)
        .help(help);
    let default = Arg::new(DEFAULT)
        .long("default")
        .value_name("GAME")
        .conflicts_with(ROLLBACK)
        .help("Also make this the game of clients that name none.");
    let retire = Arg::new(RETIRE)
        .long("retire")
        .value_name("GAME")
        .action(ArgAction::Append)
        .hide_short_help(true)
        .conflicts_with(ROLLBACK)
        .help("Also retire this game. If it is the default, the first of these games takes its place.");
    let rollback = switch(
        ROLLBACK,
        "rollback",
        "Take every one of these games from the version in its directory back to the one before. Repeating this \
         changes nothing more.",
    );
    let all = switch(ALL, "all", "Confirm a rollback of several games.").requires(ROLLBACK);
    let about = "Check games, upload what the cluster lacks, and switch all of them or none";
    link::with_link(Command::new("deploy").about(about).args([
        dirs,
        default,
        retire,
        rollback,
        all,
        plan::dry_run_flag(),
    ]))
    .args(server_file::flags())
}

/// Runs the `deploy` command.
pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    link::run("deploy", flags, async |link: &Link<'_>| deploy(link, flags).await)
}

async fn deploy(link: &Link<'_>, flags: &ArgMatches) -> Result<(), Failure> {
    let named = flags.get_many::<PathBuf>(DIR).into_iter().flatten();
    let (files, mut dirs): (Vec<_>, Vec<_>) = named.partition(|it| server_file::is_script(it));
    let refused = |text: String| Exit::Refused.because(text);
    let mut built = None;
    if let Some(files) = server_file::Production::of(flags, &files).map_err(refused)? {
        let engines = Plan::new(link).await?.cluster.engines;
        built = Some(files.build(&engines, |text| link.warn(text)).map_err(refused)?);
    }
    dirs.extend(built.as_ref().map(|it| &it.dir));
    let mut sources = read(&dirs)?;
    // The cluster does not know which games were deployed together.
    if flags.get_flag(ROLLBACK) && sources.len() > 1 && !flags.get_flag(ALL) {
        let text = "this would also roll back the games that the last deployment left unchanged: name only those that \
                    it changed, and pass --all if they are several. `serverv2 games rollback GAME` needs no files";
        return Err(Exit::Usage.because(text));
    }
    let mut plan = Plan::new(link).await?;
    for source in &mut sources {
        source.adapt(&plan.cluster.engines)?;
    }
    if flags.get_flag(ROLLBACK) {
        for source in &sources {
            plan.roll_back(source.game.as_str(), |it| *it == source.pack)?;
        }
        return plan.finish(link, flags, 0).await;
    }
    let changed = add_changes(&mut plan, flags, &sources)?;
    if plan.cluster.refuses_site && sources.iter().any(Source::has_site) {
        link.warn("the site is not served until the nodes have CONSOLE_BIND, or CONSOLE=false");
    }
    let (mut uploads, mut stored) = (Vec::new(), Vec::new());
    for source in &sources {
        match source.prepare(link).await? {
            Some(upload) => uploads.push(upload),
            None => stored.extend(changed.iter().find(|it| it.game == source.game).copied()),
        }
    }
    let (bytes, loadable) = if plan::is_dry_run(flags) {
        (uploads.iter().map(|(_, bytes)| bytes).sum(), stored)
    } else {
        let bytes = packs::upload_all(link, uploads).await?;
        // Another command may have changed the games meanwhile.
        plan = Plan::new(link).await?;
        (bytes, add_changes(&mut plan, flags, &sources)?)
    };
    for source in loadable {
        link.call::<()>(Request::Load(source.pack.clone())).await?;
    }
    plan.finish(link, flags, bytes).await
}

/// Plans the deployment, and returns the packs that are not active yet.
fn add_changes<'a>(
    plan: &mut Plan,
    flags: &ArgMatches,
    sources: &'a [Source],
) -> Result<Vec<&'a Source>, Failure> {
    let is_change = |it: &&Source| plan.activate(it.game.clone(), it.pack.clone());
    let changed: Vec<_> = sources.iter().filter(is_change).collect();
    if let Some(game) = flags.get_one::<String>(DEFAULT) {
        plan.make_default(game)?;
    } else if let Some(first) = changed.first()
        && has_only_placeholder(plan)
        && sources.iter().all(|it| it.game.as_str() != STARTER)
    {
        plan.make_default(first.game.as_str())?;
        plan.retire(STARTER)?;
    }
    retire(plan, flags, sources)?;
    check_site(plan, sources)?;
    Ok(changed)
}

/// Adds the retirements that the flags ask for.
fn retire(plan: &mut Plan, flags: &ArgMatches, sources: &[Source]) -> Result<(), Failure> {
    for name in flags.get_many::<String>(RETIRE).into_iter().flatten() {
        let id = GameId::of_pack(name);
        if sources.iter().any(|it| it.game == id) {
            return Err(Exit::Usage.because(format!("{name} would be both deployed and retired")));
        }
        let is_default = plan.offered().any(|it| it.is_default && it.id == id);
        if let Some(first) = sources.first().filter(|_| is_default && !flags.contains_id(DEFAULT)) {
            plan.make_default(first.game.as_str())?;
        }
        plan.retire(name)?;
    }
    Ok(())
}

/// Fails if a site would be deployed, and another be served.
fn check_site(plan: &Plan, sources: &[Source]) -> Result<(), Failure> {
    let deployed = sources.iter().filter(|it| it.has_site()).map(|it| &it.game);
    if deployed.clone().next().is_none() {
        return Ok(());
    }
    let served = plan.unchanged().filter(|it| Some(&it.pack) == plan.cluster.site.as_ref());
    if let [one, other, ..] = Vec::from_iter(served.map(|it| &it.id).chain(deployed))[..] {
        let text = format!(
            "a cluster serves one site, but {one} and {other} would each have one. If {one} is renamed or gone, pass \
             --retire {one}; otherwise build one of them with --no-site"
        );
        return Err(Exit::Refused.because(text));
    }
    Ok(())
}

/// Whether the cluster's only game is the built-in one, and nobody has played it.
fn has_only_placeholder(plan: &Plan) -> bool {
    let mut games = plan.offered();
    let is_starter =
        games.next().is_some_and(|it| it.id.as_str() == STARTER && !it.pack.is_scripted());
    is_starter && games.next().is_none() && plan.cluster.is_unused
}

/// Reads the named packs, each of which must be another game.
fn read(dirs: &[&PathBuf]) -> Result<Vec<Source>, Failure> {
    let mut sources: Vec<Source> = Vec::new();
    for named in dirs {
        let dirs = pack_dirs(named).map_err(|error| Exit::Usage.because(error.to_string()))?;
        if dirs.is_empty() {
            let text = format!("{} has no pack.json, and no directory with one", named.display());
            return Err(Exit::Usage.because(text));
        }
        for dir in dirs {
            let source = Source::read(dir)?;
            if let Some(other) = sources.iter().find(|it| it.game == source.game) {
                let (one, other) = (other.dir.display(), source.dir.display());
                let text = format!("{one} and {other} are both the game {}", source.game);
                return Err(Exit::Usage.because(text));
            }
            sources.push(source);
        }
    }
    Ok(sources)
}
