//! The keys of a rule set that say who plays: `seats`, `sides`, `cooperative` and `fill_after`.

use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{Seat, SeatRange, Seating, Sides};

use super::clocks::FillAfter;
use super::numbers::{BoundedInt, BoundedRange};

/// Time that a queue waits for a full battle by default, in seconds.
const FILL_AFTER_S: u32 = 20;

const _: () = assert!(SEATS_MAX == 8 && SEATS_MAX == serverv2_rules::SEATS_MAX);

/// The keys as the file has them.
#[derive(Clone, Default)]
pub(super) struct RawSeating {
    pub(super) seats: Option<BoundedRange<1, 8>>,
    pub(super) sides: Option<Vec<Vec<BoundedInt<0, 7>>>>,
    pub(super) cooperative: Option<bool>,
    pub(super) fill_after: Option<FillAfter>,
}

impl RawSeating {
    /// Returns the first key that the file has.
    pub(super) fn first_key(&self) -> Option<&'static str> {
        let keys = [
            ("seats", self.seats.is_some()),
            ("sides", self.sides.is_some()),
            ("cooperative", self.cooperative.is_some()),
            ("fill_after", self.fill_after.is_some()),
        ];
        keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key))
    }

    /// Applies the keys to what the pack declares. The error has the key and the reason.
    pub(super) fn within(
        &self,
        pack: Option<SeatRange>,
    ) -> Result<Seating, (&'static str, String)> {
        let Some(pack) = pack else {
            let needs = |key| {
                format!(
                    r#"`{key}` needs rules in JavaScript, and "seats": {{"min": …, "max": …}} in pack.json"#
                )
            };
            return self
                .first_key()
                .map_or_else(|| Ok(Seating::default()), |key| Err((key, needs(key))));
        };
        let own = self
            .seats
            .as_ref()
            .and_then(|it| SeatRange::new(*it.0.start() as usize, *it.0.end() as usize));
        let (key, range, sides) = match (&self.sides, self.cooperative == Some(true)) {
            (None, false) => ("seats", own.unwrap_or(pack), Sides::default()),
            (None, true) => ("seats", own.unwrap_or(pack), Sides(vec![Seat::ALL.to_vec()])),
            (Some(_), true) => {
                return Err((
                    "sides",
                    "a cooperative rule set has only one side: remove `sides`".into(),
                ));
            }
            (Some(sides), false) => {
                let (range, sides) = read_sides(sides).ok_or_else(|| {
                    ("sides", "`sides` must be two or more lists that name each seat once, from 0, such as [[0, 2], [1, 3]]".into())
                })?;
                if own.is_some_and(|own| own != range) {
                    return Err((
                        "seats",
                        format!(
                            "`sides` names {range} seats: remove `seats`, or set it to {range}"
                        ),
                    ));
                }
                ("sides", range, sides)
            }
        };
        if !(pack.contains(range.min()) && pack.contains(range.max())) {
            return Err((
                key,
                format!("the rule set has {range} seats, but pack.json allows {pack}"),
            ));
        }
        let waits = range.queue_min() < range.max();
        let fill_after_s = if waits { self.fill_after.map_or(FILL_AFTER_S, |it| it.0) } else { 0 };
        Ok(Seating { range, fill_after_s, sides })
    }
}

fn read_sides(lists: &[Vec<BoundedInt<0, 7>>]) -> Option<(SeatRange, Sides)> {
    let seats =
        |list: &Vec<BoundedInt<0, 7>>| list.iter().map(|it| Seat::ALL[it.0 as usize]).collect();
    let sides: Vec<Vec<Seat>> = lists.iter().map(seats).collect();
    let mut all = sides.concat();
    all.sort();
    let is_valid =
        sides.len() > 1 && sides.iter().all(|it| !it.is_empty()) && Seat::ALL.starts_with(&all);
    SeatRange::new(all.len(), all.len()).filter(|_| is_valid).map(|range| (range, Sides(sides)))
}
