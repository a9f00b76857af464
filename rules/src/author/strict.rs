//! The checks after each step. Strict ones, for `rules test` and the workbench, also find mistakes that a cluster would
//! tolerate.

use serde_json::Value as Json;

use super::problem::{BattleProblem, check_reply, find_leak, secrets};
use super::steps_max;
use super::terminal::{abbreviate, abbreviate_value};
use crate::call::{RulesReply, Viewer, Views};
use crate::local_battle::LocalBattle;
use crate::record::Player;

/// Returns the first problem of a battle's start or latest step. With `before`, the views before that, it is strict.
pub(crate) fn check_step(battle: &LocalBattle, before: Option<Views>) -> Option<BattleProblem> {
    step_problems(battle, before).into_iter().next()
}

/// Like [`check_step`], but returns all problems. A misuse comes first, because it often causes the others.
pub(super) fn step_problems(battle: &LocalBattle, before: Option<Views>) -> Vec<BattleProblem> {
    let (reply, record) = (battle.last(), battle.record());
    let (mut problems, mut leak) = (Vec::new(), None);
    if let Some(before) = before {
        if !reply.warnings.is_empty() {
            problems.push(BattleProblem::ApiMisuse(reply.warnings.join("\n")));
        }
        let unsound = reply.broken.as_ref().and_then(|it| it.unsound.clone());
        problems.extend(unsound.map(BattleProblem::Unsound));
        problems.extend(check_change_paths(reply, before));
        leak = check_spectator_leak(reply, &record.players);
    }
    let has_left = record.remaining(usize::MAX).is_some();
    let is_endless =
        !has_left && reply.end.is_none() && record.steps.len() >= steps_max(record.players.len());
    problems.extend(check_reply(reply, &record.players, has_left));
    problems.extend(leak);
    problems.extend(is_endless.then_some(BattleProblem::Endless));
    problems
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
