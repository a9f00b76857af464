//! `serverv2 matches`: lists and removes the matches of boardgame.io games.

use clap::{Arg, ArgMatches, Command};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{MatchList, MatchRow};

use super::args::group;
use super::confirm;
use super::operate::{Target, with_target};
use super::table::{or_dash, table};

const GAME: &str = "GAME";
const ID: &str = "ID";

pub(super) fn command() -> Command {
    let game = Arg::new(GAME).help("The game's id, as shown by `games list`.");
    // Ids can start with a hyphen.
    let id = Arg::new(ID).allow_hyphen_values(true).help("The match's id.");
    let verbs = [
        Command::new("list")
            .about("List the 200 matches that were updated last, or the one with an id")
            .args([game.clone(), id.clone()]),
        Command::new("remove")
            .about("Delete a match, with its players' names and its moves")
            .args([game.required(true), id.required(true), confirm::yes_flag()]),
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
        confirm::ask(flags, "Delete this match? It cannot be resumed.")?;
        let body = serde_json::json!({"game": game, "matchId": id});
        return target.act(flags, "/v1/matches/remove", &body).await;
    }
    let query = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("game", game), ("search", id)])
        .finish();
    target.show(flags, &format!("/v1/matches?{query}"), describe).await
}

fn describe(MatchList { total, matches }: &MatchList) -> String {
    let heading = format!("matches shown: {} of {total}", matches.len());
    let row = |it: &MatchRow| {
        let names: Vec<String> = it.players.iter().map(|it| or_dash(it.name.as_ref())).collect();
        let state = if it.has_ended { "ended" } else { "running" };
        [
            it.game.clone(),
            it.match_id.clone(),
            state.to_owned(),
            it.moves.to_string(),
            it.updated_at.clone(),
            names.join(", "),
        ]
    };
    if matches.is_empty() {
        return heading;
    }
    let headers = ["GAME", "MATCH", "STATE", "MOVES", "UPDATED", "PLAYERS"];
    format!("{heading}\n{}", table(headers, matches.iter().map(row).collect()))
}
