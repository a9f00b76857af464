//! `serverv2 matches`: lists and removes the matches of boardgame.io games.

use std::net::IpAddr;

use clap::{Arg, ArgMatches, Command, value_parser};
use serverv2_base::text::time::parse_seconds;
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{MatchList, MatchRow};

use super::args::{group, switch};
use super::confirm;
use super::operate::{Target, with_target};
use super::table::{or_dash, table};

const GAME: &str = "GAME";
const ID: &str = "ID";
const CONDITIONS: [&str; 5] = ["idle", "created-within", "min-bytes", "ended", "address"];

pub(super) fn command() -> Command {
    let game = Arg::new(GAME).help("The game's id, as shown by `games list`.");
    // Ids can start with a hyphen.
    let id = Arg::new(ID).allow_hyphen_values(true).help("The match's id.");
    let option =
        |name: &'static str, value, help| Arg::new(name).long(name).value_name(value).help(help);
    let duration = |name, help| {
        let parse = |text: &str| parse_seconds(text).map_err(|error| error.to_string());
        option(name, "DURATION", help).value_parser(parse)
    };
    let choices = [
        switch("all", "all", "All matches of the game.").conflicts_with_all(CONDITIONS),
        duration("idle", "Those in which nobody has joined or moved for this long, as in 7d."),
        duration("created-within", "Those that were created within this time, as in 2h."),
        option("min-bytes", "BYTES", "Those of at least this size.")
            .hide_short_help(true)
            .value_parser(value_parser!(u64)),
        switch("ended", "ended", "Those that have ended.").hide_short_help(true),
        option("address", "IP", "Those that were created from this address.")
            .hide_short_help(true)
            .value_parser(value_parser!(IpAddr)),
        switch("dry-run", "dry-run", "Count the matches, and delete none."),
    ];
    let one = id.clone().required_unless_present_any(CONDITIONS.into_iter().chain(["all"]));
    let verbs = [
        Command::new("list")
            .about("List the 200 matches that were updated last, or the one with an id")
            .args([game.clone(), id]),
        Command::new("remove")
            .about("Delete one match, or all that meet each condition, with names and moves")
            .args([game.required(true), one, confirm::yes_flag()])
            .args(choices.map(|it| it.conflicts_with(ID))),
    ];
    group("matches", "List or remove the matches of boardgame.io games")
        .subcommands(verbs.map(with_target))
}

pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    let [game, id] = [GAME, ID].map(|it| flags.get_one::<String>(it).map_or("", String::as_str));
    if verb == "remove" {
        let is_dry = flags.get_flag("dry-run");
        if flags.contains_id(ID) {
            confirm::ask(flags, "Delete this match? It cannot be resumed.")?;
        } else if !is_dry {
            confirm::ask(flags, "Delete these matches? They cannot be resumed.")?;
        }
        let body = serde_json::json!({
            "game": game,
            "matchId": flags.get_one::<String>(ID),
            "all": flags.get_flag("all"),
            "idleSeconds": flags.get_one::<u64>("idle"),
            "createdWithinSeconds": flags.get_one::<u64>("created-within"),
            "minBytes": flags.get_one::<u64>("min-bytes"),
            "ended": flags.get_flag("ended"),
            "address": flags.get_one::<IpAddr>("address"),
            "dryRun": is_dry,
        });
        return target.act(flags, "/v1/matches/remove", &body).await;
    }
    let query = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("game", game), ("search", id)])
        .finish();
    target.show(flags, &format!("/v1/matches?{query}"), describe).await
}

fn describe(MatchList { total, bytes, bytes_max, matches }: &MatchList) -> String {
    let heading =
        format!("matches shown: {} of {total}\nbytes: {bytes} of {bytes_max}", matches.len());
    let row = |it: &MatchRow| {
        let names: Vec<String> = it.players.iter().map(|it| or_dash(it.name.as_ref())).collect();
        let state = if it.has_ended { "ended" } else { "running" };
        [
            it.game.clone(),
            it.match_id.clone(),
            state.to_owned(),
            it.moves.to_string(),
            it.bytes.to_string(),
            it.updated_at.clone(),
            names.join(", "),
        ]
    };
    if matches.is_empty() {
        return heading;
    }
    let headers = ["GAME", "MATCH", "STATE", "MOVES", "BYTES", "UPDATED", "PLAYERS"];
    format!("{heading}\n{}", table(headers, matches.iter().map(row).collect()))
}
