//! Matches a client's choice against the choices that the rules offer.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_machine::Seat;
use serverv2_rules::form::{is_form, is_optional};
use serverv2_rules::{JsonParts, LazyJson};

use super::{Lifecycle, SURRENDER, ScriptedBattle};
use crate::arcadia::selection;
use crate::engine::view::View;
use crate::engine::{ChoiceResult, Selection, Viewer, Visible};

impl ScriptedBattle {
    /// Whether an offer or a choice is one that the player need not make.
    pub(super) fn is_optional(&self, text: &str) -> bool {
        self.pool.info().optional && is_optional(text)
    }

    /// Returns a player's optional offers, or the others.
    pub(super) fn offers_of(&self, seat: Seat, optional: bool) -> impl Iterator<Item = &Arc<str>> {
        self.offers[seat].iter().filter(move |offer| self.is_optional(offer) == optional)
    }

    pub(super) fn is_prompted(&self, seat: Seat) -> bool {
        self.offers_of(seat, false).next().is_some()
    }

    /// Counts a choice towards its limit. Returns the `actor` for [`Self::play`].
    pub(super) fn count_choice(&mut self, seat: Seat, choice: &str) -> Option<(Seat, bool)> {
        let is_optional = self.is_optional(choice);
        let count = if is_optional { &mut self.optional_chosen } else { &mut self.chosen };
        count[seat] += 1;
        (!is_optional).then_some((seat, false))
    }

    /// Validates a choice without applying it. Returns the matching offer, or `None` for a surrender.
    pub(super) fn validate_choice(
        &self,
        seat: Seat,
        selection: &Selection,
    ) -> Result<Option<Arc<str>>, ChoiceResult> {
        let Selection::Own(choice) = selection else { return Err(ChoiceResult::NotLegal) };
        if self.status != Lifecycle::On || self.error.is_some() {
            return Err(ChoiceResult::NotLegal);
        }
        if let Some(offer) = find(&self.offers[seat], choice) {
            let is_within_limit = self.is_within_limit(seat, self.is_optional(&offer));
            return if is_within_limit { Ok(Some(offer)) } else { Err(ChoiceResult::NotLegal) };
        }
        if has_surrender_type(choice) { Ok(None) } else { Err(ChoiceResult::NotLegal) }
    }

    /// Whether a choice gives up the battle. Rules with their own clients may offer a choice of that type with another
    /// meaning, such as giving up one round.
    pub(super) fn gives_up(&self, seat: Seat, selection: &Selection) -> bool {
        let Selection::Own(choice) = selection else { return false };
        if !choice.contains(SURRENDER) || !has_surrender_type(choice) {
            return false;
        }
        if !self.has_battle_wire() {
            return find(&self.offers[seat], choice).is_none();
        }
        let payload: Json = serde_json::from_str(choice).unwrap_or_default();
        payload == json!({"type": SURRENDER})
            || selection::parse(&payload, self.players[seat]).is_ok()
    }

    /// Returns the surrender among the choices that the rules offer.
    pub(super) fn offered_surrender(&self, seat: Seat) -> Option<Arc<str>> {
        self.offers[seat].iter().find(|offer| has_surrender_type(offer)).cloned()
    }

    /// See [`Battle::resolve`](super::Battle::resolve). The Raft log gets the offer's own text, which every build
    /// accepts.
    pub(super) fn resolve_choice(
        &self,
        seat: Seat,
        selection: Selection,
    ) -> Result<Selection, ChoiceResult> {
        let validated = self.validate_choice(seat, &selection);
        if let Ok(Some(offer)) = validated {
            return Ok(Selection::Own(offer));
        }
        let payload: Json = serde_json::from_str(&selection.to_log()).unwrap_or_default();
        if !self.has_battle_wire() || payload == json!({"type": SURRENDER}) {
            return validated.map(|_| selection);
        }
        // Legacy clients get the same results as from the built-in engine.
        let parsed = selection::parse(&payload, self.players[seat]);
        let parsed = parsed.map_err(|_| ChoiceResult::Malformed)?;
        if let Some(offer) = with_other_target(&self.offers[seat], &payload) {
            let selection = Selection::Own(offer);
            return self.validate_choice(seat, &selection).map(|_| selection);
        }
        validated
            .map(|_| selection)
            .map_err(|result| self.unknown_id_result(seat, &parsed).unwrap_or(result))
    }

    /// Returns the result for a choice that names a skill or pet missing from the player's view.
    fn unknown_id_result(&self, seat: Seat, selection: &Selection) -> Option<ChoiceResult> {
        fn items<'a>(parent: &'a LazyJson, key: &str) -> &'a [LazyJson] {
            match parent.member(key).map(LazyJson::parts) {
                Some(JsonParts::Array(items)) => items,
                _ => &[],
            }
        }
        let has_id =
            |it: &LazyJson, id: &str| it.member("id").is_some_and(|it| it.to_value() == id);
        let View::Own(view) = self.view(Viewer::Player(seat)) else { return None };
        let pets: Vec<&LazyJson> =
            items(&view.state, "players").iter().flat_map(|player| items(player, "team")).collect();
        let mut skills = pets.iter().flat_map(|pet| items(pet, "skills"));
        match selection {
            _ if pets.is_empty() => None,
            Selection::UseSkill { skill, .. } if !skills.any(|it| has_id(it, skill)) => {
                Some(ChoiceResult::UnknownSkill)
            }
            Selection::SwitchPet { pet } if !pets.iter().any(|it| has_id(it, pet)) => {
                Some(ChoiceResult::UnknownPet)
            }
            _ => None,
        }
    }
}

fn has_surrender_type(choice: &str) -> bool {
    serde_json::from_str::<Json>(choice).is_ok_and(|it| it["type"] == SURRENDER)
}

/// Finds the listed offer that equals this choice. Key order is ignored, and numbers compare as in JavaScript.
pub(super) fn find(offers: &[Arc<str>], choice: &str) -> Option<Arc<str>> {
    let listed = || offers.iter().filter(|offer| !is_form(offer));
    if let Some(offer) = listed().find(|offer| ***offer == *choice) {
        return Some(offer.clone());
    }
    let choice: Json = serde_json::from_str(choice).ok()?;
    let is_match =
        |offer: &&Arc<str>| serde_json::from_str(offer).is_ok_and(|offer| equal(&offer, &choice));
    listed().find(is_match).cloned()
}

/// Finds the offer of the same skill with the other target. As in the built-in engine, the skill's own target applies.
fn with_other_target(offers: &[Arc<str>], choice: &Json) -> Option<Arc<str>> {
    let other = match choice.get("target")?.as_str()? {
        "self" => "opponent",
        _ => "self",
    };
    let mut choice = choice.clone();
    choice["target"] = other.into();
    find(offers, &choice.to_string())
}

fn equal(a: &Json, b: &Json) -> bool {
    match (a, b) {
        (Json::Number(a), Json::Number(b)) => a.as_f64() == b.as_f64(),
        (Json::Array(a), Json::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| equal(a, b))
        }
        (Json::Object(a), Json::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| equal(a, b)))
        }
        _ => a == b,
    }
}
