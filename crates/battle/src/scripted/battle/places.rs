//! Turns the rules' result and the players' departures into places.

use serverv2_machine::{Score, Seat, Seats, Standing};
use serverv2_rules::BattleResult;

/// Each seat's rank, of which a lower one is better, and the winners if they do not follow from it.
pub(super) struct Ranking {
    pub(super) ranks: Seats<usize>,
    pub(super) winners: Option<Vec<Seat>>,
}

impl Ranking {
    /// Reads the rules' result, whose contract has checked it.
    pub(super) fn declared<T>(seats: &Seats<T>, result: &BattleResult) -> Self {
        let winners = result.winning_seats().unwrap_or_default();
        let has_won = |seat: &Seat| winners.contains(&seat.index());
        let place = |seat: Seat| result.places.as_ref()?.get(seat.index()).copied();
        let is_named = result.winners.is_some() || result.winner.is_some();
        Self {
            ranks: seats
                .map_seats(|seat| place(seat).unwrap_or_else(|| usize::from(!has_won(&seat)))),
            winners: is_named.then(|| seats.seats().filter(has_won).collect()),
        }
    }

    /// Returns the standings. Those who have left lose, and the first of them is last. One who is `tied` shares the
    /// place of the leaver before them. If all winners have left, the best of the others win.
    pub(super) fn standings(&self, leavers: &[Seat], tied: &[Seat]) -> Seats<Standing> {
        let key = |seat: Seat| match leavers.iter().position(|it| *it == seat) {
            Some(at) => (1 + leavers[at + 1..].iter().filter(|it| !tied.contains(it)).count(), 0),
            None => (0, self.ranks[seat]),
        };
        let winners = self.winners.as_ref();
        let winners =
            winners.filter(|all| all.is_empty() || all.iter().any(|it| !leavers.contains(it)));
        self.ranks.map_seats(|seat| {
            let others = || self.ranks.others(seat).map(key);
            let place = others().filter(|other| *other < key(seat)).fold(1, |place, _| place + 1);
            let score = match winners {
                _ if leavers.contains(&seat) => Score::Lost,
                Some(winners) if winners.contains(&seat) => Score::Won,
                None if others().all(|other| other == key(seat)) => Score::Drew,
                None if place == 1 => Score::Won,
                _ => Score::Lost,
            };
            Standing { place, score }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn results_become_places_with_leavers_last() {
        for (seats, result, leavers, expected) in [
            (2, json!({"winner": 1}), &[][..], "2 lost, 1 won"),
            (2, json!({}), &[], "1 drew, 1 drew"),
            (3, json!({"winner": 1}), &[], "2 lost, 1 won, 2 lost"),
            (4, json!({"places": [2, 1, 1, 7]}), &[], "3 lost, 1 won, 1 won, 4 lost"),
            (3, json!({"places": [3, 3, 3]}), &[], "1 drew, 1 drew, 1 drew"),
            (3, json!({"winners": [0, 1, 2]}), &[], "1 won, 1 won, 1 won"),
            (2, json!({"winners": []}), &[], "1 lost, 1 lost"),
            (1, json!({"winner": 0}), &[], "1 won"),
            (1, json!({}), &[], "1 drew"),
            (1, json!({"winner": 0}), &[0], "1 lost"),
            (4, json!({"places": [1, 2, 3, 4]}), &[0, 2], "4 lost, 1 won, 3 lost, 2 lost"),
            (4, json!({"winners": [0, 2]}), &[0], "4 lost, 2 lost, 1 won, 2 lost"),
            (3, json!({"winner": 0}), &[0], "3 lost, 1 won, 1 won"),
            (3, json!({"winners": []}), &[1], "1 lost, 3 lost, 1 lost"),
        ] {
            let mut result = result;
            result["reason"] = "finished".into();
            let declared = serde_json::from_value(result.clone()).unwrap();
            let leavers: Vec<_> = leavers.iter().map(|at: &usize| Seat::ALL[*at]).collect();
            let ranking = Ranking::declared(&Seats::new(vec![(); seats]).unwrap(), &declared);
            let texts = ranking
                .standings(&leavers, &[])
                .map(|it| format!("{} {}", it.place, it.score.name()));
            assert_eq!(texts.as_slice().join(", "), expected, "{result} {leavers:?}");
        }
    }
}
