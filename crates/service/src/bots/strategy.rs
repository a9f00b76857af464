//! How a bot chooses: mostly the strongest skill in the built-in game, and at random in any other.

use serde_json::{Value as Json, json};
use serverv2_battle::engine::{Selection, Viewer};
use serverv2_battle::replica::Replica;
use serverv2_machine::Seat;

/// Percentage of choices in which a bot picks the strongest option, or a form instead of a listed choice.
const BEST_CHOICE_PERCENT: u32 = 70;

fn picks_best() -> bool {
    rand::random_ratio(BEST_CHOICE_PERCENT, 100)
}

/// Picks a choice that does not give up. The value for a form comes from the rules' `suggest`, or from its schema.
pub(super) fn choose(replica: &Replica, seat: Seat) -> Option<Selection> {
    let (battle, player) = (replica.battle(), replica.setup().players[seat].player);
    if !replica.progress().pending.contains(&seat) {
        return None;
    }
    let offers = replica.available(seat).into_iter().map(|it| (json!(it.on_wire(player)), it));
    let is_move = |it: &Json| {
        let kind = it.get("type").unwrap_or(it);
        it.get("$form").is_none() && kind != "surrender" && kind != "resign"
    };
    let (listed, mut choices): (Vec<_>, Vec<_>) = offers.filter(|(it, _)| is_move(it)).unzip();
    if (listed.is_empty() || picks_best())
        && let Some(forms) = battle.forms()
        && let Some(value) = forms.random_value(seat, rand::random())
    {
        return Selection::scripted(&value).ok();
    }
    let mut at = rand::random_range(0..listed.len().max(1));
    if listed.iter().any(|it| it["type"] == "use-skill") && picks_best() {
        let (all, view) = (json!(listed), json!(battle.view(Viewer::Player(seat))));
        at = listed.iter().position(|it| Some(it) == strongest_choice(&all, &view))?;
    }
    (at < choices.len()).then(|| choices.swap_remove(at))
}

/// Picks the choice with the most powerful skill. Among choices without power, prefers a switch. Never surrenders.
pub fn strongest_choice<'a>(choices: &'a Json, state: &Json) -> Option<&'a Json> {
    let power = |choice: &Json| {
        let skills = list(&state["players"])
            .flat_map(|player| list(&player["team"]))
            .flat_map(|pet| list(&pet["skills"]));
        let skill = skills.into_iter().find(|skill| skill["id"] == choice["skill"]);
        skill.and_then(|skill| skill["power"].as_f64()).unwrap_or(-1.0)
    };
    let rank = |choice: &Json| u8::from(choice["type"] == "switch-pet");
    let choosable = list(choices).filter(|choice| choice["type"] != "surrender");
    choosable.max_by(|a, b| power(a).total_cmp(&power(b)).then_with(|| rank(a).cmp(&rank(b))))
}

fn list(value: &Json) -> impl Iterator<Item = &Json> {
    value.as_array().into_iter().flatten()
}
