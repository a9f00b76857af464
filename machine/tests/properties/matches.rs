//! Invariants for matches: a seat has one holder until they leave, only that one acts for it, the log has every move, and
//! the totals are what the matches have cost.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serverv2_machine::{
    Applied, ChangeMatch, Command, Credential, Effect, MatchChange, MatchKey, MatchTotal,
    MatchesView, PacksView, Reply,
};

use crate::log::State;
use crate::{CheckResult, count_records};

#[derive(Default)]
struct Expected {
    holders: BTreeMap<u8, Credential>,
    moves: u32,
    log: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct MatchModel(BTreeMap<MatchKey, Expected>);

impl MatchModel {
    pub(crate) fn check(
        &mut self,
        command: &Command,
        applied: &Applied,
        state: &State,
    ) -> CheckResult {
        for effect in &applied.effects {
            if let Effect::MatchChanged { key } = effect {
                self.0.entry(*key).or_default();
            }
        }
        // A repeated request has no effects.
        let has_effect =
            |it: &Effect| matches!(it, Effect::MatchChanged { .. } | Effect::MatchChat { .. });
        if let (Command::ChangeMatch(command), Ok(Reply::InMatch(reply))) =
            (command, &applied.outcome)
            && applied.effects.iter().any(has_effect)
        {
            self.accept(command, reply.seat)?;
        }
        let matches = MatchesView::new(&state.records);
        self.0.retain(|key, _| matches.get(*key).is_some());
        for (key, expected) in &self.0 {
            let row = matches.get(*key).unwrap();
            let holders = (0..).zip(&row.seats).filter_map(|(at, it)| Some((at, it.credential?)));
            prop_assert_eq!(&holders.collect::<BTreeMap<u8, _>>(), &expected.holders);
            prop_assert!(matches.log(*key, 0, row.position().log_bytes) == expected.log);
            prop_assert!(PacksView::new(&state.records).is_complete(&row.pack), "its pack is gone");
        }
        let paid: u64 = self.0.keys().map(|key| matches.get(*key).unwrap().paid_bytes()).sum();
        prop_assert_eq!(MatchTotal::Cluster.read(&state.records), paid);
        prop_assert_eq!(count_records(&state.records, b';') == 0, paid == 0);
        let [chunks, due, listed] = b">?@".map(|tag| count_records(&state.records, tag));
        prop_assert_eq!([matches.count() as usize, due, listed], [self.0.len(); 3]);
        prop_assert_eq!(chunks == 0, self.0.is_empty());
        Ok(())
    }

    fn accept(&mut self, command: &ChangeMatch, joined: Option<u8>) -> CheckResult {
        let Expected { holders, moves, log: whole_log } = self.0.get_mut(&command.key).unwrap();
        if let MatchChange::Leave(by)
        | MatchChange::Update { by, .. }
        | MatchChange::PlayAgain(by, _)
        | MatchChange::Move { by, .. }
        | MatchChange::Chat(by, _) = &command.change
        {
            let is_holder = holders.get(&by.seat).is_some_and(|it| Some(*it) == by.credential);
            prop_assert!(is_holder || holders.is_empty(), "acted for another's seat");
        }
        match &command.change {
            MatchChange::Join { seat, credential, .. } => {
                prop_assert!(seat.is_none() || *seat == joined);
                prop_assert!(
                    holders.values().all(|it| it != credential),
                    "one join took two seats"
                );
                prop_assert!(
                    holders.insert(joined.unwrap(), *credential).is_none(),
                    "a seat for two"
                );
            }
            MatchChange::Leave(by) => _ = holders.remove(&by.seat),
            MatchChange::Move { after, log, .. } => {
                prop_assert_eq!(after.moves, *moves, "a move was lost");
                *moves += 1;
                whole_log.extend_from_slice(&log.0);
            }
            _ => {}
        }
        Ok(())
    }
}
