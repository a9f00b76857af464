//! The commands of a battle without an owner. Below feature level 14, the node that proposes a step of rules that
//! replicate their state computes its result.

use serverv2_machine::{
    AppendInput, AppendStep, Command, Input, LogTime, SessionKey, TickBattle, WallTime,
};

use super::Replica;
use crate::engine::CallContext;

impl Replica {
    /// Returns the command that appends a player's input. If the battle stores results, this runs a choice, and the error
    /// is the rules' refusal.
    pub fn command_for(
        &mut self,
        session: SessionKey,
        input: Input,
        (now, wall): (LogTime, WallTime),
    ) -> Result<Command, String> {
        let (room, after) = (self.room, self.last_input());
        let stores_results = self.battle.stores_results();
        match (&input, self.battle.steps().filter(|_| stores_results)) {
            (Input::Select(seat, choice), Some(steps)) => {
                let call = CallContext { now, wall, input: after + 1 };
                let result = steps.compute_choice(*seat, choice, call)?;
                Ok(AppendStep { session: Some(session), room, after, input, result }.into())
            }
            _ => Ok(AppendInput { session, room, input }.into()),
        }
    }

    /// Returns the command for the deadline of a battle that stores results. This may run its start or a timeout.
    pub(crate) fn command_for_deadline(&mut self, now: LogTime, wall: WallTime) -> Command {
        let (room, after) = (self.room, self.last_input());
        let call = CallContext { now, wall, input: after + 1 };
        match self.battle.steps().and_then(|steps| steps.compute_due(call)) {
            Some((input, result)) => {
                AppendStep { session: None, room, after, input, result }.into()
            }
            None => TickBattle { room, after }.into(),
        }
    }
}
