//! `serverv2 cluster …`: shows and changes the membership of a running cluster.
//!
//! Each command can be sent to any node and is idempotent: a change that is already in effect succeeds and reports
//! that.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgMatches, Command, value_parser};
use hyper::Method;
use serverv2_base::system::output::print_error;
use serverv2_node::control::client::ControlError;
use serverv2_node::control::{ClusterState, MembershipChangeRequest};
use serverv2_raft::{ChangeApplied, MemberView, MembersView, MembershipChange};
use tokio::time::{Instant, sleep};

use super::args::group;
use super::confirm;
use super::operate::{self, Target, is_json, print_reply, print_success, with_target};
use super::table::table as lines;

const NODE: &str = "NODE";
/// Extra time to wait for the node's response, beyond the timeout that it was given.
const RESPONSE_SLACK: Duration = Duration::from_secs(3);
/// Delay between attempts to add a node that is unreachable.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// A member that has not acknowledged the leader for this many milliseconds counts as down.
const ACK_AGE_MAX_MS: u64 = 1_500;

pub(super) fn command() -> Command {
    let id = || value_parser!(u64).range(1..=u64::from(u32::MAX));
    let node = |help: &'static str| {
        Arg::new(NODE).value_name("ID").value_parser(id()).required(true).help(help)
    };
    group("cluster", "Show and change the cluster's membership, and enable the features of a new version")
        .subcommand(with_target(
            Command::new("status")
                .about("Show the members with their roles, liveness and replication progress"),
        ))
        .subcommand(with_target(
            Command::new("add")
                .about(
                    "Add a node as a learner, which serves players but does not vote. Start it first, with an \
                     empty data directory, a new id, and PEERS listing itself and some members",
                )
                .arg(
                    Arg::new(NODE)
                        .value_name("ID=HOST:PORT")
                        .value_parser(parse_new_member)
                        .required(true)
                        .help("The node's id, and the address at which members can reach its peer port."),
                ),
        ))
        .subcommand(with_target(
            Command::new("promote")
                .about("Promote a learner to voter, once it has caught up")
                .arg(node("The learner.")),
        ))
        .subcommand(with_target(
            Command::new("demote")
                .about("Demote a voter to learner. A leader transfers leadership first")
                .arg(node("The voter.")),
        ))
        .subcommand(with_target(
            Command::new("remove")
                .about(
                    "Remove a live or dead node permanently. A live node first hands over its leadership and \
                     players. Its id cannot be reused",
                )
                .args([node("The member."), confirm::yes_flag()]),
        ))
        .subcommand(with_target(
            Command::new("transfer-leader")
                .about("Transfer leadership to another voter")
                .arg(node("The new leader. Any voter if omitted.").required(false)),
        ))
}

/// Parses a new member, such as `4=host:port`.
fn parse_new_member(text: &str) -> Result<(u64, String), String> {
    let invalid = || "expected ID=HOST:PORT, such as 4=host:18102".to_owned();
    let (node, address) = text.split_once('=').ok_or_else(invalid)?;
    let node = node.parse::<u32>().ok().filter(|node| *node > 0).ok_or_else(invalid)?;
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let is_host =
        (1..=255).contains(&host.len()) && host.bytes().all(|byte| byte.is_ascii_graphic());
    if !is_host || port.parse::<u16>().ok().is_none_or(|port| port == 0) {
        return Err(invalid());
    }
    Ok((u64::from(node), address.to_owned()))
}

pub(super) fn run(flags: &ArgMatches) -> ExitCode {
    let Some((name, flags)) = flags.subcommand() else { unreachable!("a subcommand is required") };
    let command_name = format!("cluster {name}");
    if name == "status" {
        return operate::command(&command_name, flags, status);
    }
    let node = || flags.get_one::<u64>(NODE).copied();
    let change = match (name, node_of(name, flags)) {
        ("transfer-leader", _) => MembershipChange::TransferLead(node()),
        ("add", Some((node, address))) => MembershipChange::Add { node, address },
        ("promote", Some((node, _))) => MembershipChange::Promote(node),
        ("demote", Some((node, _))) => MembershipChange::Demote(node),
        ("remove", Some((node, _))) => MembershipChange::Remove(node),
        _ => unreachable!("a node is required, and all subcommands are handled"),
    };
    operate::command(&command_name, flags, async |target: &Target, flags: &ArgMatches| {
        if let MembershipChange::Remove(node) = &change
            && confirm::is_interactive(flags)
        {
            confirm_removal(target, flags, *node).await?;
        }
        print_success(flags, &apply(target, flags, change).await?.message);
        Ok(())
    })
}

/// Requests a change. A node that is added may still be starting, so that is retried until the timeout.
async fn apply(
    target: &Target,
    flags: &ArgMatches,
    change: MembershipChange,
) -> Result<ChangeApplied, ControlError> {
    let (deadline, mut has_waited) = (Instant::now() + target.timeout, false);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let request = MembershipChangeRequest { change: change.clone(), timeout_ms };
        let mut node = target.node().await?;
        let result =
            node.request(Method::POST, "/v1/cluster/change", &request, left + RESPONSE_SLACK).await;
        let (MembershipChange::Add { node, .. }, Err(ControlError::Rejected(error))) =
            (&change, &result)
        else {
            return result;
        };
        if error.code != "NODE_UNREACHABLE" || Instant::now() + 2 * RETRY_DELAY >= deadline {
            return result;
        }
        if !std::mem::replace(&mut has_waited, true) && !is_json(flags) {
            print_error(&format!(
                "waiting up to {} s for node {node} to start",
                target.timeout.as_secs()
            ));
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Whether a member is live. A crashed one is only marked dead after a while, but its missing acks show sooner.
pub(super) fn is_responding(member: &MemberView) -> bool {
    member.is_live && member.last_ack_ms.is_none_or(|ms| ms < ACK_AGE_MAX_MS)
}

/// Shows which node would be removed, and asks.
async fn confirm_removal(target: &Target, flags: &ArgMatches, id: u64) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    let ClusterState { view, .. } =
        node.request(Method::GET, "/v1/cluster", &(), target.timeout).await?;
    let description = match view.members.iter().find(|member| member.node == id) {
        Some(member) => {
            let role = match (member.is_voter, view.leader == Some(id)) {
                (true, true) => "the leader",
                (true, false) => "a voter",
                (false, _) => "a learner",
            };
            let state = if is_responding(member) { "live" } else { "not responding" };
            let voters = view.members.iter().filter(|it| it.is_voter && it.node != id).count();
            format!(
                "Node {id} at {} is {role}, and is {state}. Voters that would remain: {voters}.",
                member.address
            )
        }
        // The leader reports that there is nothing to remove.
        None if view.leader.is_some() => return Ok(()),
        None => format!("Node {id} is unknown here, but this node's view may be outdated."),
    };
    confirm::ask(
        flags,
        &format!("{description}\nRemove it permanently? Its id and data cannot be used again."),
    )
}

fn node_of(name: &str, flags: &ArgMatches) -> Option<(u64, String)> {
    match name {
        "add" => flags.get_one::<(u64, String)>(NODE).cloned(),
        "transfer-leader" => None,
        _ => flags.get_one::<u64>(NODE).map(|node| (*node, String::new())),
    }
}

async fn status(target: &Target, flags: &ArgMatches) -> Result<(), ControlError> {
    let mut node = target.node().await?;
    let state: ClusterState = node.request(Method::GET, "/v1/cluster", &(), target.timeout).await?;
    print_reply(flags, &state, describe);
    Ok(())
}

/// Formats the cluster state for display.
fn describe(ClusterState { view, waits_for, warnings }: &ClusterState) -> String {
    // List problems first.
    let mut text = String::new();
    for reason in waits_for {
        text += &format!("node {} is waiting: {reason}\n", view.seen_by);
    }
    text += &if view.members.is_empty() {
        format!("node {} has not joined a cluster yet", view.seen_by)
    } else {
        table(view)
    };
    for it in warnings {
        text += &format!("\n\n{}. {}", it.headline(), it.details);
        text.extend(it.steps.iter().map(|step| format!("\n  {step}")));
    }
    text
}

fn table(view: &MembersView) -> String {
    let leader_text = match view.leader {
        Some(leader) => format!("node {leader} is the leader"),
        None => "no known leader".to_owned(),
    };
    let mut text = format!(
        "{leader_text} in term {}; {} entries committed; feature level {}; seen by node {}\n",
        view.term, view.committed, view.level, view.seen_by
    );
    if view.leader != Some(view.seen_by) {
        text += "The leader is unreachable, so the other members' log indexes and last contact times are unknown.\n";
    }
    if view.is_joint {
        text += "A membership change is incomplete. The next change will complete it.\n";
    }
    let headers =
        ["node", "role", "state", "feature level", "last index", "last contact", "peer address"];
    text += &lines(headers, view.members.iter().map(|it| row(view, it)).collect());
    text += "\n";
    if !view.removed.is_empty() {
        text += &format!("Removed ids, which cannot be reused: {:?}\n", view.removed);
    }
    text.trim_end().to_owned()
}

fn row(view: &MembersView, member: &MemberView) -> [String; 7] {
    let or_unknown =
        |number: Option<u64>| number.map_or_else(|| "?".to_owned(), |it| it.to_string());
    let role = match (member.is_voter, view.leader == Some(member.node)) {
        (true, true) => "leader",
        (true, false) => "voter",
        (false, _) => "learner",
    };
    let state = match (member.is_live, member.incarnation) {
        // Without a leader, no node can be marked dead, so this state may be outdated.
        (true, _) if view.leader.is_none() && member.node != view.seen_by => "?",
        (true, _) => "live",
        (false, 0) => "new",
        (false, _) => "dead",
    };
    [
        member.node.to_string(),
        role.to_owned(),
        state.to_owned(),
        if member.level == 0 { "?".to_owned() } else { member.level.to_string() },
        or_unknown(member.has),
        member.last_ack_ms.map_or_else(|| "?".to_owned(), |ms| format!("{ms} ms ago")),
        member.address.clone(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_member_parses_as_id_and_address() {
        assert_eq!(parse_new_member("4=game4:18102"), Ok((4, "game4:18102".to_owned())));
        assert_eq!(parse_new_member("4=[::1]:18102"), Ok((4, "[::1]:18102".to_owned())));
        for invalid in
            ["", "4", "4=", "=h:1", "0=h:1", "4=h", "4=h:", "4=h:0", "4=h:70000", "x=h:1"]
        {
            assert!(parse_new_member(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn status_table_has_one_row_per_member() {
        let member = |node, is_voter, is_live, last_ack_ms| MemberView {
            node,
            address: format!("game{node}:18102"),
            dir_id: "f".to_owned(),
            is_voter,
            is_live,
            incarnation: 7,
            level: 1,
            last_ack_ms,
            has: last_ack_ms.map(|_| 1200),
        };
        let view = MembersView {
            seen_by: 1,
            leader: Some(1),
            term: 3,
            committed: 1201,
            level: 1,
            is_joint: false,
            members: vec![member(1, true, true, Some(0)), member(12, false, false, None)],
            removed: vec![2],
        };
        let expected = "node 1 is the leader in term 3; 1201 entries committed; feature level 1; seen by node 1\n\
            node  role     state  feature level  last index  last contact  peer address\n\
            1     leader   live   1              1200        0 ms ago      game1:18102\n\
            12    learner  dead   1              ?           ?             game12:18102\n\
            Removed ids, which cannot be reused: [2]";
        assert_eq!(table(&view), expected);
    }
}
