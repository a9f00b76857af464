//! `serverv2 webhook`: lists, resends and discards the events that were given up, and sends a test event.

use clap::{Arg, ArgGroup, ArgMatches, Command, value_parser};
use serverv2_node::control::client::ControlError;
use serverv2_node::operator::{FailedWebhook, WebhookRange, WebhookStatus};

use super::args::{group, switch};
use super::confirm;
use super::operate::{Target, with_target};
use super::table::{or_dash, table};

const NUMBER: &str = "NUMBER";
const ALL: &str = "ALL";

pub(super) fn command() -> Command {
    let number = || Arg::new(NUMBER).value_name("NUMBER").value_parser(value_parser!(u64));
    let selecting = |name: &'static str, about: &'static str| {
        Command::new(name)
            .about(about)
            .arg(number().help("The event's number, as shown by `webhook list`."))
            .arg(switch(ALL, "all", "Take all failed events."))
            .group(ArgGroup::new("events").args([NUMBER, ALL]).required(true))
    };
    let verbs = [
        Command::new("list")
            .about("Show the state of the delivery, and the oldest 200 events that were given up")
            .arg(number().long("from").help("Begin at the event with this number.")),
        selecting("resend", "Send failed events again, with the same webhook-id"),
        selecting("discard", "Delete failed events").arg(confirm::yes_flag()),
        Command::new("test")
            .about("Send a test event from this node, and resume the delivery after 410 Gone"),
    ];
    group("webhook", "List, resend or discard failed webhooks, or send a test event")
        .subcommands(verbs.map(with_target))
}

pub(super) async fn run(
    verb: &str,
    target: &Target,
    flags: &ArgMatches,
) -> Result<(), ControlError> {
    let number = flags.try_get_one::<u64>(NUMBER).ok().flatten().copied();
    if verb == "list" {
        let path = format!("/v1/webhooks?from={}", number.unwrap_or(0));
        return target.show(flags, &path, describe).await;
    }
    if verb == "discard" {
        confirm::ask(flags, "Delete them? They cannot be sent again.")?;
    }
    let range = WebhookRange { from: number.unwrap_or(0), to: number.unwrap_or(u64::MAX) };
    target.act(flags, &format!("/v1/webhooks/{verb}"), &range).await
}

fn describe(status: &WebhookStatus) -> String {
    let WebhookStatus { is_enabled, is_gone, sender, nodes_without_url, pending, failed, events } =
        status;
    let delivery = match sender {
        _ if !is_enabled => "webhooks are off: no node has WEBHOOK_URL".to_owned(),
        _ if *is_gone => {
            "delivery has stopped after 410 Gone: resume it with `serverv2 webhook test`".to_owned()
        }
        Some(node) => format!("node {node} sends the webhooks"),
        None => "no node sends the webhooks, because there is no leader".to_owned(),
    };
    let mut lines = vec![delivery, format!("events waiting: {pending}; given up: {failed}")];
    lines.extend(
        nodes_without_url
            .iter()
            .filter(|_| *is_enabled)
            .map(|it| format!("node {it} has no WEBHOOK_URL")),
    );
    let row = |FailedWebhook { number, kind, timestamp, room_id, reason, .. }: &FailedWebhook| {
        [
            number.to_string(),
            timestamp.clone(),
            kind.clone(),
            or_dash(room_id.as_ref()),
            reason.clone(),
        ]
    };
    if !events.is_empty() {
        lines.push(table(
            ["NUMBER", "TIME", "TYPE", "ROOM", "REASON"],
            events.iter().map(row).collect(),
        ));
    }
    lines.join("\n")
}
