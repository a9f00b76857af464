//! `serverv2 player export|erase`: exports or erases a player's personal data.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{EraseResult, PlayerDetails};

use super::files::{Existing, OutputFile, output_name};
use super::operate::{Target, print_reply, with_target};
use super::{confirm, player};

const OUTPUT: &str = "OUTPUT";

/// Returns the `export` and `erase` commands. `player` has the arguments that identify the player.
pub(super) fn commands(player: &[Arg]) -> [Command; 2] {
    let output = Arg::new(OUTPUT)
        .long("output")
        .short('o')
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Output file, or - for standard output. An existing file is not overwritten.\n[default: the player's id followed by .json]");
    let yes = confirm::yes_flag().help(
        "Confirm the erasure. Without this flag, the command asks on a terminal, and otherwise only shows which \
         player would be erased.",
    );
    [
        with_target(
            Command::new("export")
                .about("Export all data stored about a player to a file, to hand to that player")
                .args(player)
                .arg(output),
        ),
        with_target(
            Command::new("erase")
                .about("Delete a player and all their data; this cannot be undone")
                .args(player)
                .arg(yes),
        ),
    ]
}

/// Writes the player's data to a file.
pub(super) async fn export(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let path = player::path("/v1/players", flags);
    let player: PlayerDetails = target.request(flags, Method::GET, &path, &()).await?;
    let file = flags.get_one::<PathBuf>(OUTPUT).cloned();
    let file = file.unwrap_or_else(|| PathBuf::from(format!("{}.json", player.player_id)));
    let path = format!("/v1/players/{}/data", player::reference(flags, &player.player_id));
    let mut output = OutputFile::create(&file, Existing::Keep)?;
    target.node().await?.download(&path, &mut output, target.timeout, |_| ()).await?;
    output.finish(flags, &format!("written to {}", output_name(&file)))
}

/// Erases the player. Without `--yes` or a confirmation, only reports which player would be erased.
pub(super) async fn erase(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let mut path = player::path("/v1/players", flags);
    if !confirm::is_confirmed(flags) {
        let player: PlayerDetails = target.request(flags, Method::GET, &path, &()).await?;
        let battles = player.stats.as_ref().map_or(0, |stats| stats.battles);
        let effect = format!(
            "{} ({}), created {}, {battles} battles, would be erased permanently",
            player.player_name, player.player_id, player.created_at
        );
        if !confirm::is_interactive(flags) {
            return Err(ControlError::Failed(format!("{effect}: confirm with --yes")));
        }
        confirm::ask(flags, &format!("{effect}.\nErase the player?"))?;
        // Another player may have taken the name in the meantime.
        path = super::inspect::join_path("/v1/players", &format!("id:{}", player.player_id));
    }
    let path = format!("{path}/erase");
    let erased: EraseResult = target.request(flags, Method::POST, &path, &()).await?;
    print_reply(flags, &erased, |it| format!("{}\n{BACKUP_NOTICE}", it.message));
    Ok(())
}

const BACKUP_NOTICE: &str = "Older backups still contain the data: see docs/privacy.md";
