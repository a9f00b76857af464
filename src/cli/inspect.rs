//! The `room`, `player`, `queue` and `battle` commands, which inspect and manage game state through any node.

use std::process::ExitCode;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serde_json::Value as Json;
use serverv2_battle::places::Place;
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{
    BattleList, BattleRow, PlayerDetails, PlayerList, QueueList, RoomList, RoomRow,
};

use super::args::group;
use super::messages::format_messages;
use super::operate::{self, Target, print_reply, with_target};
use super::table::{format_duration, or_dash, table, table_of_games};
use super::{export, league, personal, player};

pub(super) const ID: &str = "ID";
const SEARCH: &str = "SEARCH";
const STATE: &str = "STATE";
pub(super) const LIMIT: &str = "LIMIT";
const OFFSET: &str = "OFFSET";
/// Characters to percent-encode in a URL path segment: all but ASCII letters, digits, `-` and `_`.
const PATH_SEGMENT: &percent_encoding::AsciiSet =
    &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// Returns the `room`, `player`, `queue` and `battle` commands.
pub(super) fn commands() -> [Command; 4] {
    let id = |what: &'static str| {
        // Ids can start with a hyphen.
        Arg::new(ID).value_name("ID").required(true).allow_hyphen_values(true).help(what)
    };
    let limit = Arg::new(LIMIT)
        .long("limit")
        .value_name("NUMBER")
        .value_parser(value_parser!(u64).range(1..=200))
        .default_value("50")
        .help("Maximum number of rows.");
    let offset = Arg::new(OFFSET)
        .long("offset")
        .value_name("NUMBER")
        .value_parser(value_parser!(u64))
        .default_value("0")
        .help("Number of rows to skip.");
    let player_args = [id("The player's id, or their name if it is unique."), player::by_id_flag()];
    [
        group("room", "List, show or close battle rooms")
            .subcommand(with_target(
                Command::new("list").about("List rooms, newest first").arg(limit.clone()).arg(
                    Arg::new(STATE)
                        .long("state")
                        .value_parser(["live", "ended"])
                        .help("List only rooms in this state."),
                ),
            ))
            .subcommand(with_target(
                Command::new("show")
                    .about("Show a room and all messages of its battle")
                    .arg(id("The room's id.")),
            ))
            .subcommand(with_target(
                Command::new("close").arg(super::confirm::yes_flag())
                    .about("End a room's battle now, without a winner")
                    .arg(id("The room's id.")),
            )),
        group("player", "List, show, disconnect, log out, pause, block, export or erase players")
            .subcommand(with_target(
                Command::new("list").about("List connected players, or search players by name").args(
                    [
                        limit.clone(),
                        Arg::new(SEARCH)
                            .long("search")
                            .value_name("TEXT")
                            .allow_hyphen_values(true)
                            .help("List players whose name contains this text, connected or not."),
                    ],
                ),
            ))
            .subcommand(with_target(
                Command::new("show")
                    .about("Show a player's connections, battles and statistics")
                    .args(player_args.clone()),
            ))
            .subcommand(with_target(
                Command::new("kick")
                    .about(
                        "Disconnect all sessions of a player; their client does not reconnect automatically",
                    )
                    .args(player_args.clone())
                    .arg(
                        Arg::new("reason")
                            .long("reason")
                            .value_name("TEXT")
                            .help("Reason, which is shown to the player."),
                    ),
            ))
            .subcommand(with_target(
                Command::new("unbind")
                    .about("Undo the binding of an email address that was made with a guest's public id alone")
                    .args(&player_args),
            ))
            .subcommands(player::block_commands(&player_args))
            .subcommands(league::player_commands(&player_args))
            .subcommands(personal::commands(&player_args)),
        group("queue", "Inspect the matchmaking queue")
            .subcommand(with_target(Command::new("list").about("List waiting players, longest wait first")))
            .subcommand(with_target(
                Command::new("show").about("Show a player's tickets in the queue").args(player_args.clone()),
            ))
            .subcommand(with_target(
                Command::new("explain")
                    .about("Explain why a player has no opponent yet, and when that may change")
                    .args(player_args),
            )),
        group("battle", "Start and manage battles, and list, show or export their reports")
            .subcommands(league::battle_commands(&id("The room's id, as in the battle's webhooks."), &limit))
            .subcommand(with_target(
                Command::new("list").about("List battles, newest first").args([limit, offset]),
            ))
            .subcommand(with_target(
                Command::new("show")
                    .about("Show a battle and all its messages")
                    .arg(id("The battle's id, as shown by `battle list`.")),
            ))
            .subcommand(with_target(export::command(id(
                "The battle's id, as shown by `battle list`.",
            )))),
    ]
}

/// Runs one of [`commands`].
pub(super) fn run(name: &str, flags: &ArgMatches) -> ExitCode {
    let Some((verb, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let command_name = format!("{name} {verb}");
    operate::command(&command_name, flags, async |target: &Target, flags: &ArgMatches| {
        match (name, verb) {
            ("room", "list") => target.show(flags, &query("/v1/rooms", flags), rooms).await,
            ("room", "close") => {
                super::confirm::ask(
                    flags,
                    "End this battle without a winner? It cannot be resumed.",
                )?;
                target.act(flags, &(path_with_id("/v1/rooms", flags) + "/close"), &()).await
            }
            ("room", _) => {
                target
                    .show(flags, &path_with_id("/v1/rooms", flags), |room: &Json| {
                        let row = serde_json::from_value::<RoomRow>(room.clone());
                        format_messages(
                            &row.map(|row| rooms_table(&[row])).unwrap_or_default(),
                            room,
                            "stateNow",
                        )
                    })
                    .await
            }
            ("player", "list") => target.show(flags, &query("/v1/players", flags), players).await,
            ("player", "kick") => {
                let body = serde_json::json!({"reason": flags.get_one::<String>("reason")});
                target.act(flags, &(player::path("/v1/players", flags) + "/kick"), &body).await
            }
            ("player", "pause" | "resume" | "logout")
            | ("battle", "start" | "running" | "result" | "results" | "abort" | "add-time") => {
                league::run(verb, target, flags).await
            }
            ("player", "export") => personal::export(target, flags).await,
            ("player", "erase") => personal::erase(target, flags).await,
            ("player", "unbind") => {
                target.act(flags, &(player::path("/v1/players", flags) + "/unbind"), &()).await
            }
            ("player", "block" | "unblock") => player::block(target, flags, verb).await,
            ("player", _) => {
                target.show(flags, &player::path("/v1/players", flags), player::format_player).await
            }
            ("queue", "list") => target.show(flags, "/v1/queue", queue).await,
            ("queue", "explain") => {
                target
                    .show(flags, &player::path("/v1/queue", flags), player::format_explanation)
                    .await
            }
            ("queue", _) => show_player_tickets(target, flags).await,
            (_, "list") => target.show(flags, &query("/v1/battles", flags), battles).await,
            (_, "export") => export::run(target, flags, &path_with_id("/v1/battles", flags)).await,
            _ => {
                target
                    .show(flags, &path_with_id("/v1/battles", flags), |battle: &Json| {
                        let row = serde_json::from_value::<BattleRow>(battle.clone());
                        format_messages(
                            &row.map(|row| battles_table(&[row])).unwrap_or_default(),
                            battle,
                            "state",
                        )
                    })
                    .await
            }
        }
    })
}

async fn show_player_tickets(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let path = player::path("/v1/players", flags);
    let details: PlayerDetails = target.request(flags, Method::GET, &path, &()).await?;
    let mut all: QueueList = target.request(flags, Method::GET, "/v1/queue", &()).await?;
    all.tickets.retain(|ticket| ticket.player_id == details.player_id);
    if all.tickets.is_empty() {
        let why = match (&details.ticket, &details.room_id) {
            (Some(_), _) => "is in the queue, but beyond the tickets that are listed",
            (None, Some(_)) => "is not in the queue: a battle is in progress",
            (None, None) => "is not in the queue",
        };
        return Err(ControlError::Failed(format!("{} {why}", details.player_name)));
    }
    print_reply(flags, &all, queue);
    Ok(())
}

/// Appends the percent-encoded `ID` argument to `path`.
pub(super) fn path_with_id(path: &str, flags: &ArgMatches) -> String {
    join_path(path, flags.get_one::<String>(ID).map_or("", String::as_str))
}

/// Appends a percent-encoded segment to `path`.
pub(super) fn join_path(path: &str, segment: &str) -> String {
    format!("{path}/{}", percent_encoding::utf8_percent_encode(segment, PATH_SEGMENT))
}

fn query(path: &str, flags: &ArgMatches) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    for (id, name) in [(SEARCH, "search"), (STATE, "state")] {
        if let Some(text) = flags.try_get_one::<String>(id).ok().flatten() {
            query.append_pair(name, text);
        }
    }
    for (id, name) in [(LIMIT, "limit"), (OFFSET, "offset")] {
        if let Some(number) = flags.try_get_one::<u64>(id).ok().flatten() {
            query.append_pair(name, &number.to_string());
        }
    }
    format!("{path}?{}", query.finish())
}

/// Formats a count, such as "3 of 10 rooms".
fn format_count(shown: usize, total: u64, what: &str) -> String {
    match total {
        0 => format!("no {what}"),
        1 => format!("1 {}", what.trim_end_matches('s')),
        _ if shown as u64 == total => format!("{total} {what}"),
        _ => format!("{shown} of {total} {what}"),
    }
}

fn rooms(all: &RoomList) -> String {
    let heading = format_count(all.rooms.len(), all.total as u64, "rooms");
    if all.rooms.is_empty() { heading } else { format!("{heading}\n{}", rooms_table(&all.rooms)) }
}

/// Fills the two columns for players. The second has all but the first player.
fn player_columns(mut names: impl Iterator<Item = String>) -> [String; 2] {
    let first = names.next().unwrap_or_default();
    [first, or_dash(names.reduce(|all, name| format!("{all}, {name}")))]
}

/// Returns the names of those who have won, given each player's id and name.
fn winners<'a>(
    players: impl Iterator<Item = (&'a str, &'a str)>,
    winner: Option<&str>,
    places: &[Place],
) -> Option<String> {
    let has_won = |id| {
        winner == Some(id) || places.iter().any(|it| it.has_won() && it.player_id.as_str() == id)
    };
    let names: Vec<_> = players.filter(|(id, _)| has_won(id)).map(|(_, name)| name).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn rooms_table(rooms: &[RoomRow]) -> String {
    let row = |room: &RoomRow| {
        let [a, b] = player_columns(room.players.iter().map(|player| match &*player.state {
            "here" => player.player_name.clone(),
            "lost" => format!("{} (disconnected)", player.player_name),
            "gone" => format!("{} (left)", player.player_name),
            state => format!("{} ({state})", player.player_name),
        }));
        let end = room.end.as_ref().map(|end| {
            let players = room.players.iter().map(|it| (&*it.player_id, &*it.player_name));
            winners(players, end.winner.as_deref(), &end.places)
                .map_or_else(|| end.reason.clone(), |names| format!("{names} by {}", end.reason))
        });
        [
            room.room_id.clone(),
            room.state.clone(),
            a,
            b,
            room.coordinator.to_string(),
            room.inputs.to_string(),
            room.started_at.clone(),
            end.unwrap_or_default(),
        ]
    };
    let headers =
        ["room", "state", "player A", "player B", "coordinator", "inputs", "started", "winner"];
    table_of_games((headers, "game"), rooms.iter().map(|it| (row(it), &*it.game)).collect())
}

fn players(all: &PlayerList) -> String {
    let heading = format_count(all.players.len(), all.total as u64, "players");
    if all.players.is_empty() {
        return heading;
    }
    let rows = all.players.iter().map(|player| {
        let state = if player.is_online { "online" } else { "offline" };
        [
            player.player_id.clone(),
            player.player_name.clone(),
            state.to_owned(),
            or_dash(player.battles),
            or_dash(player.wins),
        ]
    });
    format!("{heading}\n{}", table(["player", "name", "state", "battles", "wins"], rows.collect()))
}

fn queue(all: &QueueList) -> String {
    let heading = match all.total {
        0 => return "no players waiting".to_owned(),
        1 => "1 player waiting".to_owned(),
        total => format_count(all.tickets.len(), total as u64, "players waiting"),
    };
    let rows = all.tickets.iter().map(|ticket| {
        [
            ticket.player_name.clone(),
            ticket.player_id.clone(),
            or_dash(ticket.rule_set_id.clone()),
            format_duration(ticket.waited_ms),
            or_dash(ticket.node),
            ticket.why.clone(),
        ]
    });
    let rows = rows.zip(all.tickets.iter().map(|it| &*it.game));
    let headers = ["name", "player", "rule set", "waiting", "node", "reason"];
    format!("{heading}\n{}", table_of_games((headers, "game"), rows.collect()))
}

fn battles(all: &BattleList) -> String {
    let heading = format_count(all.battles.len(), all.total, "battles");
    if all.battles.is_empty() {
        heading
    } else {
        format!("{heading}\n{}", battles_table(&all.battles))
    }
}

fn battles_table(battles: &[BattleRow]) -> String {
    let row = |battle: &BattleRow| {
        let [a, b] = player_columns(battle.players.iter().map(|it| it.player_name.clone()));
        let players = battle.players.iter().map(|it| (&*it.player_id, &*it.player_name));
        let winner_name = or_dash(winners(players, battle.winner.as_deref(), &battle.places));
        let duration = battle.seconds.map(|seconds| format_duration(u64::from(seconds) * 1_000));
        [
            battle.battle_id.clone(),
            a,
            b,
            winner_name,
            battle.reason.clone(),
            or_dash(duration),
            battle.started_at.clone(),
        ]
    };
    let headers = ["battle", "player A", "player B", "winner", "reason", "duration", "started"];
    table_of_games((headers, "game"), battles.iter().map(|it| (row(it), &*it.game)).collect())
}
