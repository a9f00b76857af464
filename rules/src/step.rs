//! Computes a step of rules that set `replicate: 'state'`. The battle stays as it was until the new state is passed to
//! [`BattleHandle::set_state`].

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::battle_handle::{BattleHandle, RulesContext};
use crate::call::{Reply, RulesCommand, RulesError, RulesReply, Viewer};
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
    /// Probable mistakes in what the rules returned.
    pub warnings: Vec<String>,
}

impl Reply for ComputedStep {}

/// All that other nodes need to know of a step.
#[derive(Debug, Deserialize)]
pub struct StepResult {
    /// A [`RulesReply`](crate::RulesReply) with the messages, the choices and the battle's result.
    pub reply: Box<RawValue>,
    /// The state after the step.
    pub state: Box<RawValue>,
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
        self.begin(&StepRequest::new(command, forms, viewers), context, round)
    }
}
