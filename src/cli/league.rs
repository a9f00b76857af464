//! The commands that match the routes of a studio's backend: `battle start`, `running`, `result`, `results`, `abort` and
//! `add-time`, and `player pause`, `resume` and `logout`.

use clap::{Arg, ArgAction, ArgMatches, Command};
use hyper::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use serverv2_base::text::time::parse_seconds;
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::PlayerDetails;
use serverv2_node::rest::backend::{BackendBattle, BackendResult, BattlePage, ResultPage};

use super::args::switch;
use super::inspect::{ID, LIMIT, join_path, path_with_id};
use super::operate::{Target, print_reply, with_target};
use super::table::{or_dash, table_of_games};
use super::{confirm, player};

const BATTLES: &str = "/api/v1/backend/battles";
const PLAYERS: &str = "PLAYERS";
const TIME: &str = "TIME";

fn duration(text: &str) -> Result<u64, String> {
    parse_seconds(text).map_err(|error| error.to_string())
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).allow_hyphen_values(true).help(help)
}

/// Returns the subcommands of `battle`.
pub(super) fn battle_commands(room: &Arg, limit: &Arg) -> [Command; 6] {
    let players = |help| option("player", "PLAYER", help).id(PLAYERS).action(ArgAction::Append);
    let time = Arg::new(TIME).value_name("DURATION").required(true).value_parser(duration);
    [
        Command::new("start").about("Start a battle between named players").args([
            players(
                "A player's id, unique name or external:ID. Once for each seat, in their order.",
            )
            .required(true),
            option("game", "ID", "The game, unless it is the default one."),
            option("rule-set", "ID", "The rule set, live or for correspondence.").required(true),
            option("team", "JSON", "A player's team, if the rules have teams. Once for each seat.")
                .value_parser(|text: &str| serde_json::from_str::<Json>(text))
                .action(ArgAction::Append),
            switch("unrated", "unrated", "Change no rating."),
            switch("unlisted", "unlisted", "Keep the battle out of the lists of battles to watch."),
            option("reference", "TEXT", "Your own name for the battle, which its webhooks repeat."),
            option(
                "key",
                "TEXT",
                "Idempotency key: repeating the command with it starts no second battle.",
            ),
        ]),
        Command::new("running")
            .about("List running battles, including idle ones, with whose turn it is")
            .args([
                limit.clone(),
                option("after", "ID", "Continue after this room."),
                option("game", "ID", "List only this game's battles."),
                players("List only this player's battles.").action(ArgAction::Set),
            ]),
        Command::new("result")
            .about("Show a battle's result, or whose turn it is")
            .arg(room.clone()),
        Command::new("results")
            .about("List the results of the last 30 days, oldest first")
            .args([limit.clone(), option("after", "CURSOR", "Continue after an earlier page.")]),
        Command::new("abort")
            .about("End a battle without a result")
            .args([room.clone(), confirm::yes_flag()]),
        Command::new("add-time").about("Add time to the clocks of a battle").args([
            room.clone(),
            time.help("The time, such as 30s or 2d."),
            players("Add it only for this player."),
        ]),
    ]
    .map(with_target)
}

/// Returns the subcommands of `player`. `player` has the arguments that identify the player.
pub(super) fn player_commands(player: &[Arg]) -> [Command; 3] {
    let time = option(
        "for",
        "DURATION",
        "Resume them after this time, such as 2w. At most and by default 90d.",
    );
    [
        Command::new("pause")
            .about("Pause a player's correspondence clocks for a holiday")
            .arg(time.id(TIME).value_parser(duration)),
        Command::new("resume").about("Resume a player's correspondence clocks"),
        Command::new("logout")
            .about("End all logins of a player; their tokens become invalid, but not a secret id"),
    ]
    .map(|command| with_target(command.args(player)))
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
}

/// Sends a request and prints the `data` of its response.
async fn call<T: DeserializeOwned + serde::Serialize>(
    (target, flags): (&Target, &ArgMatches),
    (method, path): (Method, &str),
    body: &Json,
    describe: impl Fn(&T) -> String,
) -> Result<(), ControlError> {
    let path = format!("{path}{}lang=en", if path.contains('?') { '&' } else { '?' });
    let Envelope { data } = target.request(flags, method, &path, body).await?;
    print_reply(flags, &data, describe);
    Ok(())
}

/// Resolves a player as every other command does.
async fn player_id(
    target: &Target,
    flags: &ArgMatches,
    path: &str,
) -> Result<String, ControlError> {
    Ok(target.request::<PlayerDetails>(flags, Method::GET, path, &()).await?.player_id)
}

/// Runs one of these commands.
pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    let text = |name| flags.try_get_one::<String>(name).ok().flatten();
    let (on, seconds) = ((target, flags), flags.try_get_one::<u64>(TIME).ok().flatten());
    let mut ids = Vec::new();
    for name in flags.try_get_many::<String>(PLAYERS).ok().flatten().unwrap_or_default() {
        ids.push(player_id(target, flags, &join_path("/v1/players", name)).await?);
    }
    let mut players: Vec<Json> = ids.iter().map(|id| json!({"id": id})).collect();
    let battle = || path_with_id(BATTLES, flags);
    match verb {
        "start" => {
            let teams = flags.get_many::<Json>("team").unwrap_or_default();
            if teams.len() > players.len() {
                let message = "there are more teams than players: pass --team once for each seat";
                return Err(ControlError::Failed(message.to_owned()));
            }
            for (player, team) in players.iter_mut().zip(teams) {
                player["team"] = team.clone();
            }
            let mut body = json!({
                "players": players,
                "ruleSetId": text("rule-set"),
                "isRated": flags.get_flag("unrated").then_some(false),
                "isListed": !flags.get_flag("unlisted"),
                "reference": text("reference"),
                "idempotencyKey": text("key"),
            });
            text("game").into_iter().for_each(|game| body["game"] = json!(game));
            call(on, (Method::POST, BATTLES), &body, |it: &Json| {
                let verb = if it["isNew"] == true { "has started" } else { "had already started" };
                format!("the battle {verb} in room {}", it["roomId"].as_str().unwrap_or_default())
            })
            .await
        }
        "running" | "results" => {
            let mut query = url::form_urlencoded::Serializer::new(String::new());
            query.extend_pairs(flags.get_one::<u64>(LIMIT).map(|it| ("limit", it.to_string())));
            query
                .extend_pairs(text("after").map(|it| ("after", it)))
                .extend_pairs(text("game").map(|it| ("game", it)))
                .extend_pairs(ids.first().map(|it| ("id", it)));
            if verb == "results" {
                let path = format!("/api/v1/backend/results?{}", query.finish());
                return call(on, (Method::GET, &path), &Json::Null, results).await;
            }
            call(on, (Method::GET, &format!("{BATTLES}?{}", query.finish())), &Json::Null, page)
                .await
        }
        "result" => call(on, (Method::GET, &battle()), &Json::Null, one).await,
        "abort" => {
            confirm::ask(flags, "End this battle without a result? It cannot be resumed.")?;
            let said = |_: &Json| {
                format!("the battle in room {} is aborted", text(ID).map_or("", |it| it))
            };
            call(on, (Method::POST, &format!("{}/abort", battle())), &Json::Null, said).await
        }
        "add-time" => {
            let body =
                json!({"seconds": seconds, "players": (!players.is_empty()).then_some(players)});
            call(on, (Method::POST, &format!("{}/add-time", battle())), &body, one).await
        }
        _ => {
            let id = player_id(target, flags, &player::path("/v1/players", flags)).await?;
            let mut body = json!({"players": [{"id": id}]});
            seconds.into_iter().for_each(|seconds| body["seconds"] = json!(seconds));
            let said = |it: &Json| match (verb, it["pausedUntil"].as_str()) {
                ("logout", _) => format!(
                    "all logins of player {id} have ended; sessions closed: {}",
                    it["sessions"]
                ),
                (_, Some(until)) => format!(
                    "the clocks of player {id} are paused until {until}; battles: {}",
                    it["battles"]
                ),
                (_, None) => {
                    format!("the clocks of player {id} run; battles resumed: {}", it["battles"])
                }
            };
            call(on, (Method::POST, &format!("/api/v1/backend/players/{verb}")), &body, said).await
        }
    }
}

fn page(BattlePage { battles, next }: &BattlePage) -> String {
    let more =
        next.map(|next| format!("\nthere may be more: add --after {next}")).unwrap_or_default();
    if battles.is_empty() { format!("no running battles{more}") } else { rows(battles) + &more }
}

fn results(ResultPage { battles, next, has_gap }: &ResultPage) -> String {
    let list = if battles.is_empty() { "no results".to_owned() } else { rows(battles) };
    let gap = if *has_gap { "earlier results have expired\n" } else { "" };
    format!("{gap}{list}\nfor later ones, add --after {next}")
}

/// Says who has won and why.
fn describe(battle: &BackendBattle, result: &BackendResult) -> String {
    let winners = battle.players.iter().zip(&result.places).filter(|(_, it)| it.has_won());
    let winners: Vec<_> = winners.map(|(it, _)| it.name.as_str()).collect();
    let outcome = match winners[..] {
        _ if result.is_aborted => "no result".to_owned(),
        [] if result.places.iter().any(|it| it.result == "lost") => "no winner".to_owned(),
        [] => "draw".to_owned(),
        [winner] => format!("{winner} has won"),
        _ => format!("{} have won", winners.join(", ")),
    };
    format!("{outcome}: {}", result.reason)
}

/// Returns a further row for each player who did not play to the end.
fn leavers(battle: &BackendBattle) -> impl Iterator<Item = [String; 6]> {
    let seats = battle.players.iter().zip(battle.result.iter().flat_map(|it| &it.seats));
    seats.filter(|(_, it)| it.status != "played").map(|(player, seat)| {
        ["", "", "", &format!("{}: {}", player.name, seat.status), "", ""].map(str::to_owned)
    })
}

fn one(battle: &BackendBattle) -> String {
    rows(std::slice::from_ref(battle))
}

fn rows(battles: &[BackendBattle]) -> String {
    let row = |battle: &BackendBattle| {
        let names = |only_on_turn: bool| {
            let players =
                battle.players.iter().filter(|it| !only_on_turn || it.is_on_turn == Some(true));
            players.map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let state = match (&battle.result, names(true)) {
            (Some(result), _) => describe(battle, result),
            (None, waiting) if waiting.is_empty() => "running".to_owned(),
            (None, waiting) => format!("waits for {waiting}"),
        };
        let BackendBattle { room_id, rule_set_id, deadline, reference, .. } = battle;
        [
            room_id.to_string(),
            or_dash(rule_set_id.as_ref()),
            names(false),
            state,
            or_dash(deadline.as_ref()),
            or_dash(reference.as_ref()),
        ]
    };
    let rows = battles
        .iter()
        .flat_map(|it| std::iter::once(row(it)).chain(leavers(it)).map(|row| (row, &*it.game)));
    table_of_games(
        (["ROOM", "RULE SET", "PLAYERS", "STATE", "DEADLINE", "REFERENCE"], "GAME"),
        rows.collect(),
    )
}
