//! `serverv2 console`: prints a console login URL, or revokes tokens. Requires access to the node's data directory.

use clap::{Arg, ArgGroup, ArgMatches, Command, value_parser};
use hyper::Method;
use serverv2_base::system::output::print;
use serverv2_base::system::user::operator;
use serverv2_node::control::client::ControlError;
use serverv2_node::control::{ConsoleLogin, ConsoleTokenRequest};
use serverv2_node::operator::ActionResult;
use serverv2_node::operator::console_tokens::{HOURS_MAX, RevokedTokens};
use serverv2_stores::credentials::Role;

use super::args::switch;
use super::operate::{Target, is_json, print_success};

const READ_ONLY: &str = "READ_ONLY";
const HOURS: &str = "HOURS";
const NAME: &str = "NAME";
const REVOKE: &str = "REVOKE";
const REVOKE_NAME: &str = "REVOKE_NAME";
const REVOKE_ALL: &str = "REVOKE_ALL";

pub(super) fn command() -> Command {
    let revoking = ArgGroup::new("REVOKING")
        .args([REVOKE, REVOKE_NAME, REVOKE_ALL])
        .conflicts_with_all([READ_ONLY, HOURS, NAME]);
    Command::new("console").about("Print a URL that opens the console in a browser").group(revoking).args([
        switch(READ_ONLY, "read-only", "Grant read-only access."),
        Arg::new(HOURS)
            .long("hours")
            .value_name("NUMBER")
            .value_parser(value_parser!(u64).range(1..=HOURS_MAX))
            .default_value("12")
            .help("Number of hours for which the URL is valid."),
        Arg::new(NAME)
            .long("name")
            .value_name("TEXT")
            .help("User name, which is logged with each of their actions.\n[default: the user of this shell]"),
        Arg::new(REVOKE)
            .long("revoke")
            .value_name("URL")
            .help("Revoke this URL or token instead."),
        Arg::new(REVOKE_NAME)
            .long("revoke-name")
            .value_name("TEXT")
            .help("Revoke all tokens issued so far with this user name."),
        switch(REVOKE_ALL, "revoke-all", "Revoke all tokens issued so far."),
    ])
}

fn revoked_tokens(flags: &ArgMatches) -> Option<RevokedTokens> {
    let text = |flag| flags.get_one::<String>(flag).cloned();
    text(REVOKE)
        .map(RevokedTokens::One)
        .or_else(|| text(REVOKE_NAME).map(RevokedTokens::OfUser))
        .or_else(|| flags.get_flag(REVOKE_ALL).then_some(RevokedTokens::All))
}

pub(super) async fn console(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    if let Some(tokens) = revoked_tokens(flags) {
        let done: ActionResult =
            node.request(Method::POST, "/v1/console/revoke", &tokens, target.timeout).await?;
        print_success(flags, &done.message);
        return Ok(());
    }
    let role = if flags.get_flag(READ_ONLY) { Role::Viewer } else { Role::Operator };
    let name = flags.get_one::<String>(NAME).cloned().unwrap_or_else(operator);
    let hours = flags.get_one::<u64>(HOURS).copied().unwrap_or(1);
    let request = ConsoleTokenRequest { role, name, hours };
    let token: ConsoleLogin =
        node.request(Method::POST, "/v1/console", &request, target.timeout).await?;
    if is_json(flags) {
        print(&serde_json::json!({"url": token.url, "until": token.until}).to_string());
    } else {
        print(&format!(
            "{}\nopens the console until {}. Anyone with this URL has access, on every node",
            token.url, token.until
        ));
    }
    Ok(())
}
