//! Checks that `rules test` runs in addition to those of a replay. They find mistakes that a cluster would tolerate.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::screen::{short, short_value};
use super::wrong::{Wrong, secret_shown, secrets};
use crate::call::{Answer, Viewer};
use crate::record::Player;

/// Returns the first mistake in a reply. `before` holds the views after the previous call, and is empty at the start.
pub(super) fn mistake(
    answer: &Answer,
    before: BTreeMap<String, Json>,
    players: &[Player; 2],
) -> Option<Wrong> {
    if !answer.warnings.is_empty() {
        return Some(Wrong::Misuse(answer.warnings.join("\n")));
    }
    shown_to_spectators(answer, players).or_else(|| misfit(answer, before))
}

/// A spectator can pass information to a player, so anything hidden from either player must be hidden from spectators.
fn shown_to_spectators(answer: &Answer, players: &[Player; 2]) -> Option<Wrong> {
    let hidden: Vec<&Json> =
        (0..2).flat_map(|seat| secrets(answer, seat, &players[seat].team)).collect();
    let (what, place) = secret_shown(answer, Viewer::Spectator, &hidden)?;
    Some(Wrong::ShownToSpectators { what, place })
}

/// Reports the first change whose path does not exist in the view that it is applied to.
fn misfit(answer: &Answer, mut views: BTreeMap<String, Json>) -> Option<Wrong> {
    for told in &answer.messages {
        views.extend(told.views.clone().unwrap_or_default());
        for (viewer, changes) in &told.changes {
            let Some(view) = views.get_mut(viewer) else { continue };
            if let Some(change) = changes.iter().find(|change| !change.apply(view)) {
                let path = short_value(&change.path.clone().into(), 60);
                let kind = short(&Json::from(&*told.kind).to_string(), 40);
                return Some(Wrong::Misuse(format!(
                    "changes() returns the path {path} for the message {kind}, but the view of {viewer} has no \
                     such path"
                )));
            }
        }
    }
    None
}
