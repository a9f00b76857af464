//! `serverv2 erasure`: shows the progress of erasures, scrubs the nodes' files, and exports and applies the list of
//! erased players.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use hyper::Method;
use serverv2_machine::{ErasedId, RoomId};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{ActionResult, ErasureStatus};
use serverv2_service::erasure::parse_erasures;
use tokio::time::{Instant, sleep};

use super::args::group;
use super::confirm;
use super::files::{Existing, OutputFile, file_arg, output_name};
use super::operate::{Target, print_reply, print_success, with_target};

const PLAYER: &str = "PLAYER";
const TO: &str = "TO";
const FROM: &str = "FROM";
/// Number of hashes in one request, which keeps its body below the control socket's limit.
const REQUEST_HASHES: usize = 20_000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn command() -> Command {
    let to = file_arg(
        TO,
        "to",
        "File to create, or - for standard output. An existing file is not overwritten.",
    );
    let from = file_arg(
        FROM,
        "from",
        "File with one hash or player id per line, or - for standard input.",
    );
    let player = Arg::new(PLAYER)
        .allow_hyphen_values(true)
        .help("The id of one erased player, as `erasure status` shows it. Default: all of them.");
    let verbs = [
        Command::new("status").about(
            "Show unfinished erasures, and the nodes whose files may still contain erased data",
        ),
        Command::new("scrub").about("Remove erased data from the files of all nodes now"),
        Command::new("finish")
            .about("Abort the running battles that still name an erased player, so that the data goes now")
            .args([player, confirm::yes_flag()]),
        Command::new("export")
            .about("Write the list of erased players to a file, to apply after a restore")
            .arg(to),
        Command::new("apply")
            .about("Erase all players in an exported list")
            .args([from, confirm::yes_flag()]),
    ];
    group("erasure", "Follow erasures to their end, and repeat them after a restore")
        .subcommands(verbs.map(with_target))
}

pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    let file = |id: &str| flags.get_one::<PathBuf>(id).cloned().unwrap_or_default();
    let message = match verb {
        "scrub" => scrub(target).await?,
        "finish" => finish(target, flags).await?,
        "export" => return export(target, flags, &file(TO)).await,
        "apply" => apply(target, flags, &file(FROM)).await?,
        _ => {
            print_reply(flags, &status(target).await?, describe);
            return Ok(());
        }
    };
    print_success(flags, &message);
    Ok(())
}

/// Reads a list of erasures.
pub(super) fn read_list(file: &Path) -> Result<Vec<ErasedId>, String> {
    // Enough for ten million hashes.
    let bytes_max = 1 << 30;
    let text = serverv2_base::text::file::read(file, bytes_max);
    text.and_then(|text| parse_erasures(&text)).map_err(|error| {
        format!("read {}: {error}; use a file from `serverv2 erasure export`", file.display())
    })
}

async fn status(target: &Target) -> Result<ErasureStatus, ControlError> {
    target.node().await?.request(Method::GET, "/v1/erasures", &(), target.timeout).await
}

fn describe(status: &ErasureStatus) -> String {
    let ErasureStatus { erased, unfinished, .. } = status;
    let cause = if status.waits_for_database { " (the database is unreachable)" } else { "" };
    let nodes: Vec<String> = status.unscrubbed_nodes.iter().map(u64::to_string).collect();
    let nodes = if nodes.is_empty() { "none".to_owned() } else { nodes.join(", ") };
    let waiting = status.waiting_for_battles.iter().map(|it| {
        let battles: Vec<_> = it.battles.iter().map(RoomId::as_str).collect();
        format!("; running battles that still name {}: {}", it.player, battles.join(", "))
    });
    let waiting = waiting.collect::<Vec<_>>().concat();
    format!(
        "erased players: {erased}; unfinished erasures: {unfinished}{cause}; nodes that have yet to scrub their \
         files: {nodes}{waiting}"
    )
}

/// Polls the status until it satisfies the condition, for at most the command's timeout.
async fn wait_until(
    target: &Target,
    is_done: impl Fn(&ErasureStatus) -> bool,
) -> Result<(), ControlError> {
    let deadline = Instant::now() + target.timeout;
    loop {
        let status = status(target).await?;
        if is_done(&status) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(ControlError::Failed(format!(
                "not done after {} s: {}. The work continues: check that all nodes are running, and follow it with \
                 `serverv2 erasure status`",
                target.timeout.as_secs(),
                describe(&status)
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn scrub(target: &Target) -> Result<String, ControlError> {
    // One erasure that is stuck must not keep the others on disk.
    let finished = wait_until(target, |status| status.unfinished == 0).await;
    let mut node = target.node().await?;
    let _: ActionResult =
        node.request(Method::POST, "/v1/erasures/scrub", &(), target.timeout).await?;
    finished?;
    wait_until(target, |status| status.scrubbing_nodes.is_empty()).await?;
    let rest = match status(target).await?.waiting_for_battles.is_empty() {
        true => "",
        false => ", except what running battles still hold: `serverv2 erasure finish` aborts them",
    };
    Ok(format!("all nodes have removed the erased data from their files{rest}"))
}

async fn finish(target: &Target, flags: &ArgMatches) -> Result<String, ControlError> {
    wait_until(target, |status| status.unfinished == 0).await?;
    let (mut waiting, wanted) =
        (status(target).await?.waiting_for_battles, flags.get_one::<String>(PLAYER));
    waiting.retain(|it| wanted.is_none_or(|id| id.trim() == it.player.as_str()));
    let battles = waiting.iter().flat_map(|it| &it.battles).collect::<BTreeSet<_>>().len();
    if battles == 0 {
        let unknown = "no erasure of that id waits for a battle: `serverv2 erasure status` lists those that do";
        return match wanted {
            Some(_) => Err(ControlError::Failed(unknown.to_owned())),
            None => Ok("no erasure waits for a battle".to_owned()),
        };
    }
    confirm::ask(
        flags,
        &format!("Abort the battles that other players are still playing ({battles})?"),
    )?;
    let players: Vec<_> = waiting.iter().map(|it| it.player).collect();
    let mut node = target.node().await?;
    let _: ActionResult =
        node.request(Method::POST, "/v1/erasures/end-battles", &players, target.timeout).await?;
    let waits = |status: &ErasureStatus| {
        status.waiting_for_battles.iter().any(|it| players.contains(&it.player))
    };
    wait_until(target, |status| status.unfinished == 0 && !waits(status)).await?;
    Ok(format!("finished erasures: {}; aborted battles: {battles}", players.len()))
}

async fn export(target: &Target, flags: &ArgMatches, to: &Path) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    let mut hashes: Vec<String> = Vec::new();
    loop {
        let after = hashes.last().cloned();
        let page: Vec<String> =
            node.request(Method::POST, "/v1/erasures/list", &after, target.timeout).await?;
        if page.is_empty() {
            break;
        }
        hashes.extend(page);
    }
    let text = format!("# SHA-256 hashes of the ids of erased players\n{}\n", hashes.join("\n"));
    let message = format!("{}: {} erased players", output_name(to), hashes.len());
    OutputFile::create(to, Existing::Keep)?.finish_with(&text, flags, &message)
}

async fn apply(target: &Target, flags: &ArgMatches, from: &Path) -> Result<String, ControlError> {
    let list = read_list(from).map_err(ControlError::Failed)?;
    confirm::ask(flags, &format!("Erase the {} listed players permanently?", list.len()))?;
    let mut node = target.node().await?;
    let mut erased = 0;
    for hashes in list.chunks(REQUEST_HASHES) {
        let hashes: Vec<String> = hashes.iter().map(ErasedId::to_string).collect();
        let found: usize =
            node.request(Method::POST, "/v1/erasures/apply", &hashes, target.timeout).await?;
        erased += found;
    }
    wait_until(target, |status| status.unfinished == 0).await?;
    Ok(format!(
        "erased {erased} of the {} listed players; there was no data of the others",
        list.len()
    ))
}
