//! The interface to the offers that only scripted rules have: forms, which describe a choice instead of listing it, and
//! optional choices, which a player need not make.

use serde_json::Value as Json;
use serverv2_machine::Seat;
pub use serverv2_rules::form::{VALUE_BYTES_MAX, too_long};

use crate::engine::Selection;

/// Queries about the forms that a battle offers. None of them changes the battle.
pub trait BattleForms {
    /// Whether this player may fill in a form now.
    fn is_offered(&self, seat: Seat) -> bool;

    /// Returns the size that the rules allow a value, in bytes of JSON.
    fn value_bytes_max(&self) -> usize;

    /// Checks a choice before it is proposed. Returns `None` if the choice is listed or the player has no form, unless
    /// they have reached a limit. The error is a text for the player.
    fn check_value(&self, seat: Seat, selection: &Selection) -> Option<Result<(), String>>;

    /// Searches for a random value that this player may choose now.
    fn random_value(&self, seat: Seat, draw: u32) -> Option<Json>;

    /// Returns the size of all choices and forms that this player is offered, in bytes of JSON.
    fn offered_bytes(&self, seat: Seat) -> usize;

    /// Returns this player's optional choices and forms, or `None` if the rules never offer any.
    fn optional(&self, seat: Seat) -> Option<Vec<Json>>;

    /// Checks an optional choice before it is proposed, and returns it in the form for the Raft log. Returns `None` for
    /// any other choice. The error is a text for the player.
    fn check_optional(
        &self,
        seat: Seat,
        selection: &Selection,
    ) -> Option<Result<Selection, String>>;

    /// Returns the reason why the last submitted choice was refused, if it was a value for a form.
    fn last_refusal(&self) -> Option<&str>;
}
