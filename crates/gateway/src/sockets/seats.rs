//! What depends on a battle's number of seats: which clients can show it, and the form of its result.

use serde_json::json;
use serverv2_base::events::Push;
use serverv2_battle::engine::reason_on_wire;
use serverv2_battle::places::Place;
use serverv2_machine::{Outcome, PlayerId, SeatRange, Seats};

use super::socket::LocalSocket;

impl LocalSocket {
    /// Checks that the client can show a battle with any of these numbers of seats. The error is the text for its player.
    pub(crate) fn check_range(&self, seats: SeatRange) -> Result<(), String> {
        if seats == SeatRange::default() || seats.max() <= self.seats_shown {
            return Ok(());
        }
        let players = if seats.max() == 1 { "player" } else { "players" };
        Err(format!(
            "This game is for {seats} {players}, which this version of the client cannot show. Update it."
        ))
    }

    /// Like [`Self::check_range`], for one battle.
    pub(crate) fn check_seats(&self, seats: usize) -> Result<(), String> {
        self.check_range(SeatRange::new(seats, seats).unwrap_or_default())
    }

    /// Sends a spectator a `BATTLE_END` with only the result. Without an outcome, the battle was aborted.
    /// `rules_reason` is the reason that scripted rules gave, if it is known.
    pub(crate) fn send_result(
        &self,
        players: &Seats<PlayerId>,
        outcome: Option<Outcome>,
        rules_reason: Option<&str>,
    ) {
        self.push(Push::BattleEvent, &Self::bare_end(players, outcome, rules_reason));
    }

    pub(super) fn bare_end(
        players: &Seats<PlayerId>,
        outcome: Option<Outcome>,
        rules_reason: Option<&str>,
    ) -> serde_json::Value {
        let winner = outcome.and_then(Outcome::sole_winner).map(|seat| players[seat]);
        let reason = outcome.map_or("abandoned", |outcome| reason_on_wire(outcome.reason));
        let mut data = json!({"winner": winner, "reason": rules_reason.unwrap_or(reason)});
        if let Some(outcome) = outcome.filter(|it| it.is_decided() && !it.is_duel()) {
            data["places"] = json!(Place::all(players, outcome));
        }
        json!({"type": "BATTLE_END", "data": data})
    }
}
