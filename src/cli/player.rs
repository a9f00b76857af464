//! The arguments that name a player, the output of `player show` and `queue explain`, and `player block|unblock`.

use clap::{Arg, ArgMatches, Command};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{OtherPlayer, PlayerDetails};
use serverv2_service::explanation::Explained;

use super::args::switch;
use super::inspect::{ID, join_path};
use super::operate::{Target, with_target};
use super::table::{format_duration, table, table_of_games};

const OTHER: &str = "OTHER";
const BY_ID: &str = "BY_ID";

/// Returns the `--id` flag, which every command that takes a player has.
pub(super) fn by_id_flag() -> Arg {
    switch(BY_ID, "id", "Look players up only by id, never by name. Use this in scripts.")
}

/// Converts an id or name to the reference that the node resolves, in which `id:` and `name:` are prefixes.
pub(super) fn reference(flags: &ArgMatches, text: &str) -> String {
    if flags.get_flag(BY_ID) {
        format!("id:{text}")
    } else if text.starts_with("id:") || text.starts_with("name:") {
        format!("name:{text}")
    } else {
        text.to_owned()
    }
}

/// Appends the player in the `ID` argument to `path`.
pub(super) fn path(path: &str, flags: &ArgMatches) -> String {
    join_path(path, &reference(flags, flags.get_one::<String>(ID).map_or("", String::as_str)))
}

/// Returns the `player block` and `player unblock` commands. `player` has the arguments that identify the player.
pub(super) fn block_commands(player: &[Arg]) -> [Command; 2] {
    let other = Arg::new(OTHER)
        .value_name("OTHER")
        .required(true)
        .allow_hyphen_values(true)
        .help("The other player's id, or their name if it is unique.");
    let block = |name: &'static str, about: &'static str| {
        with_target(Command::new(name).about(about).args(player).arg(other.clone()))
    };
    [
        block("block", "Stop matching two players, as if the first had blocked the second"),
        block("unblock", "Remove a player's block of another player"),
    ]
}

/// Runs one of [`block_commands`].
pub(super) async fn block(
    target: &Target,
    flags: &ArgMatches,
    verb: &str,
) -> Result<(), ControlError> {
    let path = format!("{}/{verb}", path("/v1/players", flags));
    let other = reference(flags, flags.get_one::<String>(OTHER).map_or("", String::as_str));
    target.act(flags, &path, &OtherPlayer { other }).await
}

/// Formats the explanation of why a player has no opponent yet.
pub(super) fn format_explanation(found: &Explained) -> String {
    let Explained { player_id, player_name, room_id, tickets } = found;
    let label = format!("{player_name} ({player_id})");
    let several = tickets.len() > 1;
    let lines = tickets.iter().map(|ticket| match several {
        true => format!("Session {}: {}", ticket.session_id, ticket.explanation),
        false => ticket.explanation.clone(),
    });
    match (tickets.is_empty(), room_id) {
        (false, _) => format!("{label}\n{}", lines.collect::<Vec<_>>().join("\n")),
        (true, Some(room)) => {
            format!("{label} is not in the queue: a battle is in progress in room {room}")
        }
        (true, None) => format!("{label} is not in the queue"),
    }
}

/// Formats a player's details.
pub(super) fn format_player(player: &PlayerDetails) -> String {
    let kind = if player.is_registered { "registered" } else { "a guest" };
    let mut text = format!(
        "{} ({}), {kind} since {}",
        player.player_name, player.player_id, player.created_at
    );
    if let Some(stats) = &player.stats {
        text += &format!(
            "\n{} battles: {} won, {} lost, {} drawn",
            stats.battles, stats.wins, stats.losses, stats.draws
        );
    }
    if let Some(id) = &player.external_id {
        text += &format!("\nhas the external id {id:?}");
    }
    for battle in player.correspondence.iter().filter(|battle| battle.result.is_none()) {
        let room = battle.room_id;
        // Of more than two players, the one in the next seat may be a partner.
        let others = match battle.players.len() {
            0 => format!("against {}", battle.opponent_name.escape_debug()),
            count => format!("of {count} players"),
        };
        let turn = if battle.is_your_turn { "has to move" } else { "waits" };
        let until = battle.deadline.as_deref().unwrap_or_default();
        text += &format!("\n{turn} in correspondence room {room} {others}, until {until}");
    }
    if let Some(room) = &player.room_id {
        text += &format!("\nis playing in room {room}");
    }
    if let Some(ticket) = &player.ticket {
        text +=
            &format!("\nhas been waiting for a match for {}", format_duration(ticket.waited_ms));
    }
    if let Some(ban) = &player.ban {
        let until = ban.until.as_ref().map_or_else(String::new, |until| format!(" until {until}"));
        let separator = if ban.reason.is_empty() { "" } else { ": " };
        text += &format!("\nis banned{until} by {}{separator}{}", ban.by, ban.reason);
    }
    if !player.blocked.is_empty() {
        let blocked =
            player.blocked.iter().map(|it| format!("{} ({})", it.player_name, it.player_id));
        text += &format!("\nhas blocked {}", blocked.collect::<Vec<_>>().join(", "));
    }
    if player.sessions.is_empty() {
        text += "\nis not connected";
    } else {
        let rows = player.sessions.iter().map(|session| {
            let auth_method = if session.is_proven { "token" } else { "id only" };
            [
                session.session_id.clone(),
                session.node.to_string(),
                session.address.clone(),
                session.since.clone(),
                auth_method.to_owned(),
            ]
        });
        text += &format!(
            "\n\n{}",
            table(["session", "node", "IP address", "since", "auth"], rows.collect())
        );
    }
    if !player.ratings.is_empty() {
        let rows = player.ratings.iter().map(|rated| {
            [
                rated.rule_set_id.clone(),
                rated.rating.to_string(),
                rated.rank.to_string(),
                rated.battles.to_string(),
                rated.wins.to_string(),
            ]
        });
        let headers = ["rule set", "rating", "rank", "battles", "wins"];
        let rows = rows.zip(player.ratings.iter().map(|it| &*it.game));
        text += &format!("\n\n{}", table_of_games((headers, "game"), rows.collect()));
    }
    if !player.battles.is_empty() {
        let rows = player.battles.iter().map(|battle| {
            [
                battle.battle_id.clone(),
                battle.opponent_name.clone(),
                battle.result.clone(),
                battle.started_at.clone(),
            ]
        });
        text +=
            &format!("\n\n{}", table(["battle", "opponent", "result", "started"], rows.collect()));
    }
    text
}
