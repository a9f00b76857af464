//! Checks that `rules test` runs in addition to those of a replay. They find mistakes that a cluster would tolerate.

use serde_json::Value as Json;

use super::problem::{BattleProblem, find_leak, secrets};
use super::terminal::{abbreviate, abbreviate_value};
use crate::call::{RulesReply, Viewer, Views};
use crate::record::Player;

/// Returns the first mistake in a reply. `before` holds the views after the previous call, and is empty at the start.
pub(super) fn strict_check(
    reply: &RulesReply,
    before: Views,
    players: &[Player],
) -> Option<BattleProblem> {
    if !reply.warnings.is_empty() {
        return Some(BattleProblem::ApiMisuse(reply.warnings.join("\n")));
    }
    check_spectator_leak(reply, players).or_else(|| check_change_paths(reply, before))
}

/// A spectator can pass information to a player, so anything hidden from any player must be hidden from spectators.
fn check_spectator_leak(reply: &RulesReply, players: &[Player]) -> Option<BattleProblem> {
    let hidden: Vec<&Json> =
        (0..).zip(players).flat_map(|(seat, it)| secrets(reply, seat, &it.team)).collect();
    let (leaked, location) = find_leak(reply, Viewer::Spectator, &hidden)?;
    Some(BattleProblem::LeakToSpectators { leaked, location })
}

/// Reports the first change whose path does not exist in the view that it is applied to.
fn check_change_paths(reply: &RulesReply, mut views: Views) -> Option<BattleProblem> {
    for message in &reply.messages {
        views.extend(message.views.clone());
        for (viewer, changes) in &message.changes {
            let Some(view) = views.get_mut(viewer) else { continue };
            if let Some(change) = changes.iter().find(|change| !change.apply(view)) {
                let path = abbreviate_value(&change.path.clone().into(), 60);
                let kind = abbreviate(&Json::from(&*message.kind).to_string(), 40);
                return Some(BattleProblem::ApiMisuse(format!(
                    "changes() returns the path {path} for the message {kind}, but the view of {viewer} has no \
                     such path"
                )));
            }
        }
    }
    None
}
