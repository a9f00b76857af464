//! Computes a step of rules that set `replicate: 'state'`. The battle stays as it was until the new state is passed to
//! [`BattleHandle::set_state`].

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::attachments::Attached;
use crate::battle_handle::{BattleHandle, RulesContext};
use crate::call::{CaughtException, Reply, RulesCommand, RulesError, RulesReply, Viewer};
use crate::form::Forms;
use crate::pool::round::{PendingCall, Round};

#[derive(Serialize)]
struct StepRequest<'a> {
    #[serde(flatten)]
    command: &'a RulesCommand<'a>,
    /// The forms that the choice has to match, unless it is listed.
    forms: Option<&'a RawValue>,
    tentative: bool,
    viewers: &'a [Viewer],
}

impl<'a> StepRequest<'a> {
    fn new(command: &'a RulesCommand<'a>, forms: Option<&'a Forms>, viewers: &'a [Viewer]) -> Self {
        Self { command, forms: forms.map(|it| &*it.list), tentative: true, viewers }
    }
}

/// The rules' reply to [`BattleHandle::compute`].
#[derive(Debug, Deserialize)]
pub struct ComputedStep {
    /// The result. `None` if the value is refused.
    pub result: Option<StepResult>,
    /// The views after the step, without any that has failed. If set, the runner has loaded the result's state.
    pub restored: Option<RulesReply>,
    /// The reason for the refusal, for the player.
    pub refused: Option<String>,
    /// The data that JSON would lose of the state or of a choice. The step then has no result.
    pub lost: Option<String>,
    /// The console output of the rules.
    pub log: Vec<String>,
    /// The exceptions that have not failed the call.
    #[serde(default)]
    pub caught: Vec<CaughtException>,
    /// Probable mistakes in what the rules returned.
    pub warnings: Vec<String>,
}

impl Reply for ComputedStep {
    fn attach(&mut self, Attached { state, views }: Attached) {
        if let Some((result, (state, patch))) = self.result.as_mut().zip(state) {
            (result.state, result.patch) = (state, patch);
        }
        if let Some(restored) = &mut self.restored {
            restored.views.extend(views);
        }
    }
}

/// All that other nodes need to know of a step.
#[derive(Debug, Deserialize)]
pub struct StepResult {
    /// A [`RulesReply`](crate::RulesReply) with the messages, the choices and the battle's result.
    pub reply: Box<RawValue>,
    /// The JSON of the state after the step.
    #[serde(deserialize_with = "text")]
    pub state: Arc<String>,
    /// A patch that makes it from an earlier state, usually the one before.
    #[serde(skip)]
    pub patch: Option<String>,
}

fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<String>, D::Error> {
    <&RawValue>::deserialize(from).map(|it| it.get().to_owned().into())
}

impl BattleHandle {
    /// Computes a step without taking it. With `forms`, the command's choice is a value that the rules may refuse. The
    /// battle can continue after an error. With `viewers`, the same call loads the new state from its JSON, and computes
    /// their views of it.
    pub fn compute(
        &mut self,
        command: &RulesCommand<'_>,
        forms: Option<&Forms>,
        viewers: &[Viewer],
        context: &RulesContext<'_>,
    ) -> Result<ComputedStep, RulesError> {
        self.decide_on_spectators(viewers);
        let request = StepRequest::new(command, forms, viewers);
        self.send_tentatively(&request, command.may_load(), context)
    }

    /// Like [`Self::begin`], for [`Self::compute`].
    pub fn begin_compute(
        &mut self,
        command: &RulesCommand<'_>,
        forms: Option<&Forms>,
        viewers: &[Viewer],
        context: &RulesContext<'_>,
        round: &mut Round,
    ) -> Option<PendingCall> {
        self.decide_on_spectators(viewers);
        self.begin(&StepRequest::new(command, forms, viewers), context, round)
    }
}
