//! Invariants for the steps of scripted battles: each result follows from the one before it, and what is stored about an
//! input never changes, even while its battle is in the records.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::Arc;

use proptest::prelude::*;
use serverv2_machine::{
    AppendStep, Applied, Command, CommitStep, ConfirmStep, Effect, Input, Machine, NumberedInput,
    Rejection, Reply, RoomId, StepRecord,
};

use crate::CheckResult;

/// The inputs of all battles, built from the effects and the accepted fingerprints.
#[derive(Default)]
pub(crate) struct StepModel(BTreeMap<RoomId, Vec<NumberedInput>>);

impl StepModel {
    pub(crate) fn check(
        &mut self,
        command: &Command,
        applied: &Applied,
        machine: &Machine,
    ) -> CheckResult {
        for effect in &applied.effects {
            if let Effect::InputAppended { room, input } = effect {
                self.0.entry(*room).or_default().push(input.clone());
            }
        }
        match (command, &applied.outcome) {
            (Command::AppendStep(step), Ok(Reply::Numbered(it))) => self.append(step, it.number)?,
            (Command::CommitStep(step), Ok(Reply::Numbered(it))) => {
                prop_assert_eq!(
                    machine.room(step.room).map(|it| it.coordinator),
                    Some(applied.request.node)
                );
                self.commit(step, it.number)?;
            }
            (Command::ConfirmStep(step), outcome @ (Ok(_) | Err(Rejection::StaleInput))) => {
                self.confirm(step, outcome.is_ok())?;
            }
            _ => {}
        }
        for room in machine.rooms() {
            prop_assert_eq!(room.inputs, &self.0.entry(room.id).or_default()[..]);
            prop_assert!(
                room.setup.pack.is_scripted() || room.inputs.iter().all(|it| it.step.is_none())
            );
        }
        Ok(())
    }

    fn append(&self, step: &AppendStep, number: u32) -> CheckResult {
        let since = &self.0[&step.room][step.after as usize..number as usize];
        let (own, unseen) = since.split_last().unwrap();
        prop_assert!(
            unseen.iter().all(|it| step.session.is_some() && it.result().is_none()),
            "a step was computed from an outdated state"
        );
        // After a restore, a timeout extends the clocks instead.
        let is_extended =
            step.input == Input::Tick && matches!(own.input, Input::ExtendClocks { .. });
        prop_assert!(
            is_extended || own.input == step.input && own.result() == Some(&step.result.0)
        );
        Ok(())
    }

    fn commit(&self, step: &CommitStep, number: u32) -> CheckResult {
        let (own, unseen) =
            self.0[&step.room][step.after as usize..number as usize].split_last().unwrap();
        let is_harmless = |it: &NumberedInput| {
            step.input != Input::Tick
                && it.result().is_none()
                && !matches!(
                    it.input,
                    Input::Select(..) | Input::Tick | Input::Leave(..) | Input::Surrender(_)
                )
        };
        prop_assert!(
            unseen.iter().all(is_harmless),
            "a step counts although the battle has moved on"
        );
        prop_assert!(
            matches!(own.input, Input::ExtendClocks { .. })
                || own.input == step.input && own.owned_step() == Some(&step.step),
            "the step is stored as it was sent"
        );
        Ok(())
    }

    fn confirm(&mut self, step: &ConfirmStep, is_accepted: bool) -> CheckResult {
        let input = &mut self.0.get_mut(&step.room).unwrap()[step.number as usize - 1];
        prop_assert!(input.result().is_none(), "a fingerprint replaces a result");
        let (mut merged, new) = (input.fingerprint(), step.fingerprint);
        let parts = once(&mut merged.events).chain(merged.views.iter_mut());
        let mut parts = parts.zip(once(&new.events).chain(new.views.iter()));
        let agrees = parts.all(|(old, new)| new.is_none_or(|new| *old.get_or_insert(new) == new));
        prop_assert_eq!(is_accepted, agrees, "the first value of each part must stay");
        if is_accepted {
            *input.step = Some(Arc::new(StepRecord::Fingerprint(merged)));
        }
        Ok(())
    }
}
