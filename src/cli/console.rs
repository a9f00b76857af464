//! `serverv2 console`: prints a console login URL. Requires access to the node's data directory.

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use hyper::Method;
use serverv2_base::system::output::print;
use serverv2_base::system::user::operator;
use serverv2_node::control::client::ControlError;
use serverv2_node::control::{ConsoleLogin, ConsoleTokenRequest};
use serverv2_stores::credentials::Role;

use super::operate::{Target, is_json};

const READ_ONLY: &str = "READ_ONLY";
const HOURS: &str = "HOURS";
const NAME: &str = "NAME";

pub(super) fn command() -> Command {
    Command::new("console").about("Print a URL that opens the console in a browser").args([
        Arg::new(READ_ONLY)
            .long("read-only")
            .action(ArgAction::SetTrue)
            .help("Grant read-only access."),
        Arg::new(HOURS)
            .long("hours")
            .value_name("NUMBER")
            .value_parser(value_parser!(u64).range(1..=8_760))
            .default_value("12")
            .help("Number of hours for which the URL is valid."),
        Arg::new(NAME)
            .long("name")
            .value_name("TEXT")
            .help("User name, which is logged with each of their actions.\n[default: the user of this shell]"),
    ])
}

pub(super) async fn console(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let role = if flags.get_flag(READ_ONLY) { Role::Viewer } else { Role::Operator };
    let name = flags.get_one::<String>(NAME).cloned().unwrap_or_else(operator);
    let hours = flags.get_one::<u64>(HOURS).copied().unwrap_or(1);
    let request = ConsoleTokenRequest { role, name, hours };
    let mut node = target.node().await?;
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
