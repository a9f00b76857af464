//! `serverv2 ban …`: manages bans of players and networks.

use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use hyper::Method;
use serverv2_base::system::output::say;
use serverv2_gateway::auth::bans::{BAN_LONGEST, Bans};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{Done, WantedBan, Whom};

use super::operate::{Target, is_json, told, with_target};
use super::table::table;

const WHOM: &str = "WHOM";
const REASON: &str = "REASON";
const FOR: &str = "FOR";

/// Defines the `ban` command.
pub(super) fn command() -> Command {
    let whom = |name: &'static str, help: &'static str| {
        Arg::new(WHOM).value_name(name).required(true).allow_hyphen_values(true).help(help)
    };
    let player = || whom("PLAYER", "Player id, or a unique player name.");
    let network = || {
        whom("NETWORK", "IP address, or a network in CIDR notation such as 192.0.2.0/24.")
    };
    let reason = Arg::new(REASON)
        .long("reason")
        .value_name("TEXT")
        .default_value("")
        .hide_default_value(true)
        .help("Reason for the ban. It is also shown to the banned player.");
    let lasts = Arg::new(FOR)
        .long("for")
        .value_name("TIME")
        .value_parser(lasting)
        .help("Duration of the ban, such as 30m, 12h, 7d or 2w.\n[default: until the ban is lifted]");
    let verb = |name: &'static str, about: &'static str, whom: Arg| {
        with_target(Command::new(name).about(about).arg(whom))
    };
    Command::new("ban")
        .about("Ban players or networks, and lift bans")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(with_target(Command::new("list").about("List the active bans and their reasons")))
        .subcommand(
            verb(
                "player",
                "Ban a player, which disconnects them on all nodes and forfeits their battle",
                player(),
            )
            .args([lasts.clone(), reason.clone()]),
        )
        .subcommand(
            verb(
                "network",
                "Ban an IP address or a network",
                network(),
            )
            .args([lasts, reason]),
        )
        .subcommand(verb("lift-player", "Lift the ban on a player", player()))
        .subcommand(verb("lift-network", "Lift the ban on a network", network()))
}

/// Parses a number with a unit into seconds.
fn lasting(text: &str) -> Result<u64, String> {
    let wrong = || {
        let most = BAN_LONGEST.as_secs() / 86_400;
        format!("expected a number with a unit, such as 30m, 12h, 7d or 2w, of at most {most}d")
    };
    let unit = text.chars().last().ok_or_else(wrong)?;
    let seconds = match unit {
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        'w' => 604_800,
        _ => return Err(wrong()),
    };
    let number: u64 = text[..text.len() - 1].trim().parse().map_err(|_| wrong())?;
    let lasts = number.checked_mul(seconds).filter(|lasts| *lasts > 0).ok_or_else(wrong)?;
    if Duration::from_secs(lasts) <= BAN_LONGEST { Ok(lasts) } else { Err(wrong()) }
}

/// Runs a `ban` subcommand.
pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    if verb == "list" {
        let all = all(target).await?;
        let text = serde_json::to_string(&all);
        say(&if is_json(flags) { text.unwrap_or_default() } else { listed(&all) });
        return Ok(());
    }
    let named = flags.get_one::<String>(WHOM).cloned();
    let whom = match verb {
        "player" | "lift-player" => Whom { player: named, network: None },
        _ => Whom { player: None, network: named },
    };
    let mut node = target.node().await?;
    let done: Done = if verb.starts_with("lift") {
        node.ask(Method::POST, "/v1/bans/lift", &whom, target.timeout).await?
    } else {
        let reason = flags.get_one::<String>(REASON).cloned().unwrap_or_default();
        let wanted = WantedBan { whom, reason, seconds: flags.get_one(FOR).copied() };
        node.ask(Method::POST, "/v1/bans/put", &wanted, target.timeout).await?
    };
    told(flags, &done.message);
    Ok(())
}

/// Fetches all pages of bans.
async fn all(target: &Target) -> Result<Bans, ControlError> {
    let mut node = target.node().await?;
    let mut all = Bans { bans: Vec::new(), more: true };
    while all.more {
        let after = all.bans.last().map_or_else(String::new, |last| {
            let kind = if last.network.is_some() { "network" } else { "player" };
            format!("?{kind}={}", last.whom())
        });
        let page: Bans =
            node.ask(Method::GET, &format!("/v1/bans{after}"), &(), target.timeout).await?;
        all.bans.extend(page.bans);
        all.more = page.more;
    }
    Ok(all)
}

fn listed(all: &Bans) -> String {
    if all.bans.is_empty() {
        return "no active bans".to_owned();
    }
    let rows = all.bans.iter().map(|ban| {
        [
            ban.whom().to_owned(),
            ban.player_name.clone().unwrap_or_default(),
            ban.until.clone().unwrap_or_else(|| "lifted".to_owned()),
            ban.by.clone(),
            ban.reason.clone(),
        ]
    });
    table(["banned", "name", "until", "by", "reason"], rows.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_number_with_its_unit() {
        for (text, seconds) in
            [("30m", 1_800), ("12h", 43_200), ("7d", 604_800), ("2w", 1_209_600), ("1 d", 86_400)]
        {
            assert_eq!(lasting(text), Ok(seconds), "{text}");
        }
        for text in
            ["", "7", "d", "-1d", "0h", "1y", "99999999999999999999d", "40000d", "7д", "1.5h"]
        {
            assert!(lasting(text).is_err(), "{text}");
        }
    }
}
