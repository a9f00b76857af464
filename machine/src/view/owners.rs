//! What a room's inputs say about the owners of its battle.

use super::RoomView;
use crate::input::NumberedInput;
use crate::state::owners::{failures, is_suspended};

impl RoomView<'_> {
    /// Returns whether the clocks wait for the battle's owner.
    pub fn is_suspended(&self) -> bool {
        is_suspended(self.inputs)
    }

    /// Returns the inputs since the last step that say that an owner could not run the rules, newest first.
    pub fn owner_failures(&self) -> impl Iterator<Item = &NumberedInput> {
        failures(self.inputs).map(|(input, _)| input)
    }
}
