//! I7: an acknowledged choice is in the Raft log exactly once, in the room that it was made for.
//!
//! Each choice is traced by its request: the receiving node logs which proposal it became, and all nodes log which
//! entry contains that proposal. A retry has no proposal of its own if the node knew the first attempt, in which case
//! the first proposal is used.

use std::collections::{BTreeMap, BTreeSet};

use super::Examined;
use super::witness::Places;
use crate::evidence::Evidence;
use crate::evidence::model::Choice;
use crate::record::Call;

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    let places = Places::of(evidence);
    let inputs = evidence.replay.choices();
    // All attempts of each choice.
    let mut choices: BTreeMap<(&str, &str), Vec<_>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::Submit { player, request, .. } = &op.call {
            choices.entry((player, request)).or_default().push(op);
        }
    }
    for tries in choices.values() {
        let Some(ok) = tries.iter().find(|op| op.is_ok()) else { continue };
        let Call::Submit { room, .. } = &ok.call else { continue };
        examined.item();
        let proposals: BTreeSet<&str> = tries.iter().filter_map(|op| places.request(op)).collect();
        let entered: Vec<_> =
            proposals.iter().filter_map(|request| inputs.get(request)).flatten().collect();
        match entered.as_slice() {
            [entered] if entered.room == room => {}
            [] if places.may_be_missing(evidence, tries) => {}
            [] => examined.violation(ok.returned, format!("{} is in no room's inputs", ok.told())),
            [Choice { room: of, number, .. }] => {
                let what = format!("{} was for {room} but is input #{number} of {of}", ok.told());
                examined.violation(ok.returned, what);
            }
            several => {
                let what = format!("{} appears several times: {several:?}", ok.told());
                examined.violation(ok.returned, what);
            }
        }
    }
    examined
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::ledger::tests::line;
    use crate::record::Line;
    use crate::record::log::Written;

    /// Runs a check on one choice for room `r` that was sent twice and became two entries. `entries` holds the inputs
    /// that the nodes log for each entry.
    pub(in super::super) fn says(
        examine: fn(&Evidence) -> Examined,
        entries: [&[&str]; 2],
    ) -> Vec<String> {
        let who =
            json!({"player": "p", "session": "s", "room": "r", "choice": "x", "request": "c"});
        let op = |id: u64, f: &str, from: u64, out: Value| {
            let mut invoke =
                json!({"ev": "invoke", "t": from, "op": id, "actor": 1, "node": 0, "f": f});
            for (key, value) in who.as_object().expect("an object") {
                invoke[key] = value.clone();
            }
            let back = json!({"ev": "return", "t": from + 10, "op": id, "class": "ok", "out": out});
            [invoke, back]
        };
        let mut lines = op(1, "connect", 100, json!({"socket": "x1"})).to_vec();
        let mut log = Vec::new();
        for (place, inputs) in (1..).zip(entries) {
            lines.extend(op(place + 1, "submit", 100 + place * 100, json!(null)));
            let became = json!({"message": "proposing a command for an event", "request.id": format!("r{place}"),
                                "socket.id": "x1", "event": "submitPlayerSelection", "target": "serverv2::gateway"});
            log.push(Written { at: 105 + place * 100, life: 1, text: became.to_string() });
            log.extend(inputs.iter().map(|input| line(1, place, input)));
        }
        log.push(line(1, 3, "session-closed q:s"));
        let lines = lines.into_iter().map(|it| serde_json::from_value::<Line>(it).expect("a valid history line"));
        let mut evidence = Evidence::of_lines(lines.collect());
        evidence.logs = vec![log];
        evidence.understand();
        let examined = examine(&evidence);
        assert_eq!(examined.items, 1, "the choice is examined");
        examined.violations.into_iter().map(|violation| violation.what).collect()
    }

    #[test]
    fn a_deadline_that_passed_in_the_choices_entry_is_no_second_copy_of_it() {
        let choice = "input r #1 select A {}";
        let deadlines = ["input q #9 leave B grace-expired", "input r #2 tick"];
        let both = [choice, deadlines[0], deadlines[1]];
        assert_eq!(says(examine, [&both, &[]]), [""; 0]);
        assert_eq!(says(examine, [&[choice], &deadlines]), [""; 0]);
        assert_eq!(says(examine, [&[choice], &["input r #2 select A {}"]]).len(), 1);
        assert_eq!(says(examine, [&["input q #1 select A {}"], &[]]).len(), 1, "another room");
        assert_eq!(says(examine, [&deadlines, &[]]).len(), 1, "the choice is missing");
    }
}
