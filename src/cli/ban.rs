//! `serverv2 ban …`: manages bans of players and networks.

use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use hyper::Method;
use serverv2_base::text::time::{InvalidDuration, parse_seconds};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{ActionResult, BanSubject, PutBanRequest};
use serverv2_service::bans::{BAN_DURATION_MAX, Bans};

use super::args::group;
use super::confirm;
use super::operate::{Target, print_reply, print_success, with_target};
use super::player::{by_id_flag, reference};
use super::table::table;

const SUBJECT: &str = "WHOM";
const REASON: &str = "REASON";
const DURATION: &str = "FOR";

/// Defines the `ban` command.
pub(super) fn command() -> Command {
    let subject = |name: &'static str, help: &'static str| {
        Arg::new(SUBJECT).value_name(name).required(true).allow_hyphen_values(true).help(help)
    };
    let player = || subject("PLAYER", "Player id, or a unique player name.");
    let network =
        || subject("NETWORK", "IP address, or a network in CIDR notation such as 192.0.2.0/24.");
    let reason = Arg::new(REASON)
        .long("reason")
        .value_name("TEXT")
        .default_value("")
        .hide_default_value(true)
        .help("Reason for the ban. It is also shown to the banned player.");
    let duration =
        Arg::new(DURATION).long("for").value_name("TIME").value_parser(parse_duration).help(
            "Duration of the ban, such as 30m, 12h, 7d or 2w.\n[default: until the ban is lifted]",
        );
    let yes = confirm::yes_flag()
        .help("Shorten an existing ban without asking. The command asks only on a terminal.");
    let verb = |name: &'static str, about: &'static str, subject: Arg| {
        with_target(Command::new(name).about(about).arg(subject))
    };
    group("ban", "Ban players or networks, and lift bans")
        .subcommand(with_target(
            Command::new("list").about("List the active bans and their reasons"),
        ))
        .subcommand(
            verb(
                "player",
                "Ban a player, which disconnects them on all nodes and forfeits their battle",
                player(),
            )
            .args([by_id_flag(), duration.clone(), reason.clone(), yes.clone()]),
        )
        .subcommand(
            verb("network", "Ban an IP address or a network", network())
                .args([duration, reason, yes]),
        )
        .subcommand(verb("lift-player", "Lift the ban on a player", player()).arg(by_id_flag()))
        .subcommand(verb("lift-network", "Lift the ban on a network", network()))
}

/// Parses a number with a unit into seconds.
fn parse_duration(text: &str) -> Result<u64, String> {
    let invalid = || {
        let max_days = BAN_DURATION_MAX.as_secs() / 86_400;
        format!("expected a number with a unit, such as 30m, 12h, 7d or 2w, of at most {max_days}d")
    };
    match parse_seconds(text) {
        Ok(seconds) if seconds > 0 && Duration::from_secs(seconds) <= BAN_DURATION_MAX => {
            Ok(seconds)
        }
        Ok(_) | Err(InvalidDuration::Malformed) => Err(invalid()),
        Err(error) => Err(format!("{error}; {}", invalid())),
    }
}

/// Runs a `ban` subcommand.
pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    if verb == "list" {
        print_reply(flags, &all(target, flags).await?, format_bans);
        return Ok(());
    }
    let argument = flags.get_one::<String>(SUBJECT).cloned();
    let subject = match verb {
        "player" | "lift-player" => BanSubject {
            player: argument.map(|argument| reference(flags, &argument)),
            network: None,
        },
        _ => BanSubject { player: None, network: argument },
    };
    let done: ActionResult = if verb.starts_with("lift") {
        target.request(flags, Method::POST, "/v1/bans/lift", &subject).await?
    } else {
        put(target, flags, subject).await?
    };
    print_success(flags, &done.message);
    Ok(())
}

/// Issues a ban. On a terminal, asks before shortening an existing one.
async fn put(
    target: &Target,
    flags: &ArgMatches,
    subject: BanSubject,
) -> Result<ActionResult, ControlError> {
    let mut ban_request = PutBanRequest {
        subject,
        reason: flags.get_one::<String>(REASON).cloned().unwrap_or_default(),
        seconds: flags.get_one(DURATION).copied(),
        keep_longer: confirm::is_interactive(flags),
    };
    let existing_ban = match target.request(flags, Method::POST, "/v1/bans/put", &ban_request).await
    {
        Err(ControlError::Rejected(error)) if error.code == "BAN_IS_LONGER" => error.message,
        result => return result,
    };
    confirm::ask(flags, &format!("{existing_ban}\nShorten the ban?"))?;
    ban_request.keep_longer = false;
    target.request(flags, Method::POST, "/v1/bans/put", &ban_request).await
}

/// Fetches all pages of bans.
async fn all(target: &Target, flags: &ArgMatches) -> Result<Bans, ControlError> {
    let mut all = Bans { bans: Vec::new(), more: true };
    while all.more {
        let after = all.bans.last().map_or_else(String::new, |last| {
            let kind = if last.network.is_some() { "network" } else { "player" };
            format!("?{kind}={}", last.target())
        });
        let page: Bans =
            target.request(flags, Method::GET, &format!("/v1/bans{after}"), &()).await?;
        all.bans.extend(page.bans);
        all.more = page.more;
    }
    Ok(all)
}

fn format_bans(all: &Bans) -> String {
    if all.bans.is_empty() {
        return "no active bans".to_owned();
    }
    let rows = all.bans.iter().map(|ban| {
        [
            ban.target().to_owned(),
            ban.player_name.clone().unwrap_or_default(),
            ban.until.clone().unwrap_or_else(|| "permanent".to_owned()),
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
    fn duration_is_a_number_with_a_unit() {
        for (text, seconds) in
            [("30m", 1_800), ("12h", 43_200), ("7d", 604_800), ("2w", 1_209_600), ("1 d", 86_400)]
        {
            assert_eq!(parse_duration(text), Ok(seconds), "{text}");
        }
        for text in ["", "7", "d", "-1d", "0h", "1y", "99999999999999999999d", "40000d", "7д", "3M"]
        {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
