//! A client's view of a battle of the built-in game, built from full states and the deltas since.
//!
//! For each update, the view reports what it newly reveals about other players: a pet, a skill, or details that only
//! the owner may see. Each item has a name, so that it can be recorded in the history.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// The items that a state or a message has newly revealed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Revealed {
    /// Sequence number of the last message that it covers.
    pub(super) sequence: i64,
    /// Other players' items that this viewer had not seen before.
    pub(super) seen: Vec<String>,
    /// Items that become public with this update.
    pub(super) open: Vec<String>,
}

/// Tracks a client's view of a battle and what has been revealed in it.
pub(super) struct BattleViewTracker {
    /// The viewer's player id, whose items are not reported. Empty for a spectator.
    own: String,
    /// `None` after an invalid delta, until the next full state.
    state: Option<Value>,
    sequence: Option<i64>,
    seen: BTreeSet<String>,
    open: BTreeSet<String>,
}

impl BattleViewTracker {
    /// Creates an empty view for the given player.
    pub(super) fn new(own: &str) -> Self {
        let (seen, open) = (BTreeSet::new(), BTreeSet::new());
        Self { own: own.to_owned(), state: Some(json!({})), sequence: None, seen, open }
    }

    /// Applies a full state, unless a newer one is already known.
    pub(super) fn apply_state(&mut self, state: &Value) -> Option<Revealed> {
        if !state["players"].is_array() {
            return None;
        }
        // There is no sequence number before the first message.
        let unstarted = (state["status"] == "Unstarted").then_some(-1);
        let sequence = state["sequenceId"].as_i64().or(unstarted);
        if sequence.is_some() && sequence < self.sequence {
            return None;
        }
        self.state = Some(state.clone());
        self.sequence = sequence.or(self.sequence);
        self.collect_revealed(sequence, BTreeSet::new())
    }

    /// Applies a message. Its delta is skipped if a later state is already known, which happens when a polled state
    /// overtakes queued events.
    pub(super) fn apply_message(&mut self, message: &Value) -> Option<Revealed> {
        let sequence = message["sequenceId"].as_i64()?;
        let open = made_public_by(message);
        if self.sequence.is_some_and(|last| sequence <= last) {
            let open = added(open, &mut self.open);
            return (!open.is_empty()).then_some(Revealed { sequence, seen: Vec::new(), open });
        }
        self.sequence = Some(sequence);
        let changed = match (&mut self.state, &message["stateDelta"]) {
            (Some(_), Value::Null) => Some(()),
            (Some(state), delta) => patch(state, delta),
            (None, _) => None,
        };
        if changed.is_none() {
            self.state = None;
        }
        self.collect_revealed(Some(sequence), open)
    }

    /// Returns the items that are new since the last update. Reports nothing without a sequence number, because the
    /// checks could not tell whether an item came too early.
    fn collect_revealed(
        &mut self,
        sequence: Option<i64>,
        mut open: BTreeSet<String>,
    ) -> Option<Revealed> {
        let mut seen = BTreeSet::new();
        let players = self.state.as_ref().and_then(|state| state["players"].as_array());
        for player in players.into_iter().flatten() {
            open.extend(player["activePet"].as_str().map(|pet| format!("pet {pet}")));
            if player["id"] != *self.own {
                collect_visible(player, &mut seen);
            }
        }
        let (seen, open) = (added(seen, &mut self.seen), added(open, &mut self.open));
        let has_new_items = !seen.is_empty() || !open.is_empty();
        sequence.filter(|_| has_new_items).map(|sequence| Revealed { sequence, seen, open })
    }
}

/// Adds `now` to `before`, and returns the items that were new.
fn added(now: BTreeSet<String>, before: &mut BTreeSet<String>) -> Vec<String> {
    let added = now.difference(before).cloned().collect();
    before.extend(now);
    added
}

/// Returns the items that a message's own data makes public.
fn made_public_by(message: &Value) -> BTreeSet<String> {
    let (kind, id) = match message["type"].as_str() {
        Some("SKILL_USE") => ("skill", &message["data"]["skill"]),
        Some("PET_SWITCH") => ("pet", &message["data"]["toPet"]),
        _ => return BTreeSet::new(),
    };
    id.as_str().map(|id| format!("{kind} {id}")).into_iter().collect()
}

/// Collects all visible items of a player's side.
fn collect_visible(player: &Value, seen: &mut BTreeSet<String>) {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut see = |what: &str, value: &Value| {
        seen.insert(format!("{what} {}", value["id"].as_str().unwrap_or_default()));
    };
    let mut see_all = |what: &str, value: &Value| {
        if value["isUnknown"] == false {
            see(what, value);
        }
        // Only the owner may ever receive these.
        for secret in ["stats", "modifierState"] {
            if !value[secret].is_null() {
                see(secret, value);
            }
        }
    };
    see_all("player", player);
    for pet in list(&player["team"]) {
        see_all("pet", &pet);
        list(&pet["skills"]).iter().for_each(|skill| see_all("skill", skill));
    }
}

/// Applies a jsondiffpatch delta. Returns `None` if it is invalid.
fn patch(state: &mut Value, delta: &Value) -> Option<()> {
    match delta {
        Value::Array(change) => match change.as_slice() {
            [new] | [_, new] => *state = new.clone(),
            _ => return None,
        },
        Value::Object(delta) if delta.get("_t").is_some_and(|kind| kind == "a") => {
            patch_list(state.as_array_mut()?, delta)?;
        }
        Value::Object(delta) => {
            let state = state.as_object_mut()?;
            for (key, change) in delta {
                if is_removal(change) {
                    state.remove(key)?;
                } else {
                    patch(state.entry(key).or_insert(Value::Null), change)?;
                }
            }
        }
        _ => return None,
    }
    Some(())
}

/// Applies an array delta: first the removals in descending order, then the insertions, moves and changes in order of
/// their new index.
fn patch_list(list: &mut Vec<Value>, delta: &Map<String, Value>) -> Option<()> {
    let old = delta
        .iter()
        .filter_map(|(key, change)| Some((key.strip_prefix('_')?.parse().ok()?, change)));
    let mut old: Vec<(usize, &Value)> = old.collect();
    old.sort_unstable_by_key(|(index, _)| std::cmp::Reverse(*index));
    let new = delta.iter().filter_map(|(key, change)| Some((key.parse().ok()?, change.clone())));
    let mut new: Vec<(usize, Value)> = new.collect();
    for (index, change) in old {
        let removed = (index < list.len()).then(|| list.remove(index))?;
        if !is_removal(change) {
            let to = change[1].as_u64().filter(|_| change[2] == 3)?;
            new.push((usize::try_from(to).ok()?, json!([removed])));
        }
    }
    new.sort_by_key(|(index, _)| *index);
    for (index, change) in new {
        match change.as_array().map(Vec::as_slice) {
            Some([added]) if index <= list.len() => list.insert(index, added.clone()),
            _ => patch(list.get_mut(index)?, &change)?,
        }
    }
    Some(())
}

fn is_removal(change: &Value) -> bool {
    change.as_array().is_some_and(|change| change.len() == 3 && change[1] == 0 && change[2] == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> Value {
        let pet = |id: &str, is_unknown: bool| {
            let skill = json!({"id": format!("{id}-skill"), "isUnknown": true});
            json!({"id": id, "isUnknown": is_unknown, "skills": [skill]})
        };
        let player = |id: &str| {
            let (first, second) = (format!("{id}1"), format!("{id}2"));
            json!({"id": id, "activePet": first, "team": [pet(&first, false), pet(&second, true)]})
        };
        json!({"players": [player("a"), player("b")], "sequenceId": 4})
    }

    fn revealed(sequence: i64, seen: &[&str], open: &[&str]) -> Option<Revealed> {
        let all = |items: &[&str]| items.iter().map(|item| (*item).to_owned()).collect();
        Some(Revealed { sequence, seen: all(seen), open: all(open) })
    }

    #[test]
    fn each_item_is_reported_once() {
        let mut view = BattleViewTracker::new("a");
        assert_eq!(view.apply_state(&state()), revealed(4, &["pet b1"], &["pet a1", "pet b1"]));
        assert_eq!(view.apply_state(&state()), None);
        let known = json!({"players": {"_t": "a", "1": {"team": {"_t": "a", "0": {"skills": {"_t": "a",
            "0": {"isUnknown": [true, false]}}}}}}});
        let used = json!({"type": "SKILL_USE", "sequenceId": 5, "data": {"skill": "b1-skill"}, "stateDelta": known});
        assert_eq!(
            view.apply_message(&used),
            revealed(5, &["skill b1-skill"], &["skill b1-skill"])
        );
        assert_eq!(view.apply_message(&used), None, "the message was already applied");
        let before = json!({"type": "PET_SWITCH", "sequenceId": 3, "data": {"toPet": "a2"}});
        assert_eq!(
            view.apply_message(&before),
            revealed(3, &[], &["pet a2"]),
            "a later state was already known"
        );
        let secret = json!({"players": {"_t": "a", "1": {"team": {"_t": "a", "1": {"stats": [{"atk": 9}]}}}}});
        let leaked = json!({"type": "INFO", "sequenceId": 6, "data": {}, "stateDelta": secret});
        assert_eq!(view.apply_message(&leaked), revealed(6, &["stats b2"], &[]));
    }

    #[test]
    fn array_deltas_follow_jsondiffpatch() {
        let cases = [
            (json!({"_t": "a", "_0": ["a", 0, 0]}), json!(["b", "c"])),
            (json!({"_t": "a", "1": ["x"], "_2": ["c", 0, 0]}), json!(["a", "x", "b"])),
            (json!({"_t": "a", "_0": ["", 2, 3]}), json!(["b", "c", "a"])),
            (json!({"_t": "a", "1": ["b", "y"]}), json!(["a", "y", "c"])),
        ];
        for (delta, expected) in cases {
            let mut list = json!(["a", "b", "c"]);
            assert_eq!(patch(&mut list, &delta), Some(()), "{delta}");
            assert_eq!(list, expected);
        }
        for invalid in [json!({"_t": "a", "_7": ["a", 0, 0]}), json!({"x": [1]}), json!(3)] {
            assert_eq!(patch(&mut json!(["a"]), &invalid), None, "{invalid}");
        }
    }

    #[test]
    fn view_needs_a_full_state_after_an_invalid_delta() {
        let mut view = BattleViewTracker::new("a");
        let message = |sequence: i64, delta: Value| json!({"type": "INFO", "sequenceId": sequence, "data": {}, "stateDelta": delta});
        assert_eq!(view.apply_message(&message(1, json!({"players": {"_t": "a", "0": {}}}))), None);
        assert_eq!(view.apply_message(&message(2, json!({"players": [[]]}))), None);
        assert!(view.apply_state(&state()).is_some());
    }
}
