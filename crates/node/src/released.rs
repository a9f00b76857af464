//! What the REST API and the operator API need only at lower feature levels.

use std::time::Duration;

use serverv2_battle::engines::Engines;
use serverv2_gateway::auth::bans::{self, BanError, BanRequest};
use serverv2_machine::{
    BanTarget, ENGINES_LEVEL, FORMS_LEVEL, Machine, PackRef, PlayerId, SEATING_LEVEL, TABLES_LEVEL,
    TicketView, WaitReason,
};
use serverv2_raft::{Cluster, ProposeError};
use serverv2_stores::accounts::StoreError;

/// Maximum number of tickets examined in the single queue.
const SCAN_MAX: usize = 200;
/// Duration of the ban that locks a player out during their erasure.
const ERASURE_BAN: Duration = Duration::from_secs(600);
/// Recorded as the issuer of that ban, for operators.
const ERASURE_BAN_ISSUER: &str = "the erasing of this player's data";

/// Rejects rules with forms, seats, options or another engine while the cluster may contain nodes that would play
/// them differently.
pub(crate) async fn check_rules(
    cluster: &Cluster,
    engines: &Engines,
    rules: &PackRef,
) -> Result<(), String> {
    let level = cluster.read(|machine, _| machine.level()).value;
    if level >= TABLES_LEVEL {
        return Ok(());
    }
    let (engines, rules) = (engines.clone(), rules.clone());
    let newest = tokio::task::spawn_blocking(move || {
        // Loads rules that are only in the Raft log, and local ones that were unloaded after the scan.
        let engine = engines.get(&rules).or_else(|| {
            engines.load_rules(&engines.local(&rules)?.bundle).ok()?;
            engines.get(&rules)
        })?;
        let has_options = engine.rule_sets().iter().any(|it| !it.options().is_empty());
        Some(match engines.bundle(&rules)? {
            _ if engine.level() == TABLES_LEVEL => Some(("`grace` or hidden turns", TABLES_LEVEL)),
            _ if rules.needs_nodejs() => Some(("Node.js", ENGINES_LEVEL)),
            bundle if bundle.seats.is_some() => Some(("seats", SEATING_LEVEL)),
            _ if has_options => Some(("options", SEATING_LEVEL)),
            bundle => bundle.mentions_forms().then_some(("forms ($form)", FORMS_LEVEL)),
        })
    });
    let newest = newest.await.map_err(|error| error.to_string())?;
    let unloaded = "these rules cannot be loaded. The node's log has the reason";
    let newest = newest.ok_or(unloaded)?;
    let Some((feature, needed)) = newest.filter(|(_, needed)| level < *needed) else {
        return Ok(());
    };
    Err(format!(
        "these rules use {feature}, which need feature level {needed}, but the cluster is at level {level}. \
         Upgrade every node, then run `serverv2 cluster upgrade`"
    ))
}

/// Deletes a player's own data while a temporary ban locks them out, below feature level 8. If this is interrupted,
/// it must be repeated.
pub(crate) async fn erase_under_ban<E: From<ProposeError> + From<StoreError>>(
    cluster: &Cluster,
    player: PlayerId,
    delete: impl Future<Output = Result<u64, E>>,
) -> Result<u64, E> {
    let is_banned = bans::find(cluster, Some(player), None).is_some();
    let target = BanTarget::Player(player);
    if !is_banned {
        let (duration, by) = (Some(ERASURE_BAN), ERASURE_BAN_ISSUER.to_owned());
        let ban_request = BanRequest { target, duration, reason: String::new(), by };
        bans::put(cluster, ban_request).await.map_err(|error| match error {
            BanError::Proposal(error) => error.into(),
            _ => E::from(StoreError::Failed),
        })?;
    }
    let battles = delete.await?;
    if !is_banned && let Err(error) = bans::lift(cluster, target).await {
        tracing::debug!(%error, "failed to lift the ban for an erasure; it will expire");
    }
    Ok(battles)
}

/// For the single queue below feature level 5, returns the reason and the number of other tickets that can be paired.
pub(crate) fn explain_single_queue(
    machine: &Machine,
    ticket: &TicketView<'_>,
) -> (WaitReason, usize) {
    let live_seat = |ticket: &TicketView<'_>| machine.live_seat_of(ticket.session);
    let others = machine.queue().take(SCAN_MAX).filter(|other| other.session != ticket.session);
    let others: Vec<_> = others
        .filter(|other| !other.suspended && live_seat(other).is_none())
        .map(|other| other.session.player)
        .collect();
    let why = if ticket.suspended {
        WaitReason::Suspended
    } else if let Some((room, _)) = live_seat(ticket) {
        WaitReason::InBattle(room)
    } else if others.is_empty() {
        WaitReason::Alone
    } else if others.iter().all(|player| *player == ticket.session.player) {
        WaitReason::NoEligibleOpponent
    } else {
        WaitReason::OpponentFound
    };
    (why, others.len())
}
