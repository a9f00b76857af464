//! The result of a battle: a place and a score for each seat.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec;
use crate::levels::SEATS_LEVEL;
use crate::seats::{PerSeat, Seat, Seats};

/// End reason of a battle that was aborted, unless there is a more specific one.
pub const ABORTED: &str = "aborted";

/// End reason of a battle that has lasted too long, or has had no move for too long.
pub const EXPIRED: &str = "expired";

/// The name of [`EndReason::Undecided`].
pub const UNDECIDED: &str = "undecided";

/// Result of a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// `Some` for the seats that the battle has.
    standings: PerSeat<Option<Standing>>,
    /// Reason for the end.
    pub reason: EndReason,
}

/// One seat's part of an [`Outcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// The rank, from 1. Seats that tie share it.
    pub place: u8,
    /// How the battle counts in the player's statistics.
    pub score: Score,
}

impl Standing {
    /// Returns this seat's result against one other seat.
    pub(crate) fn against(self, other: Self) -> Score {
        match self.place.cmp(&other.place) {
            Ordering::Less => Score::Won,
            Ordering::Equal => Score::Drew,
            Ordering::Greater => Score::Lost,
        }
    }
}

/// Result of a battle for one player.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Score {
    /// The player won.
    Won,
    /// The player lost.
    Lost,
    /// The battle was a draw.
    Drew,
}

impl Score {
    /// Returns the word that clients, webhooks and databases get.
    pub fn name(self) -> &'static str {
        match self {
            Self::Won => "won",
            Self::Lost => "lost",
            Self::Drew => "drew",
        }
    }
}

impl Outcome {
    /// Creates the outcome of a battle with this many seats. A winner is first and all others are second. `None` is a
    /// draw.
    pub fn new(seats: usize, winner: Option<Seat>, reason: EndReason) -> Self {
        Self::from_fn(seats, reason, |seat| match winner {
            None => Standing { place: 1, score: Score::Drew },
            Some(winner) if winner == seat => Standing { place: 1, score: Score::Won },
            Some(_) => Standing { place: 2, score: Score::Lost },
        })
    }

    /// Creates an outcome in which one seat is last, and all others win.
    pub fn lost_by(seats: usize, loser: Seat, reason: EndReason) -> Self {
        Self::from_fn(seats, reason, |seat| match seat == loser {
            true => Standing { place: u8::try_from(seats).unwrap_or(u8::MAX), score: Score::Lost },
            false => Standing { place: 1, score: Score::Won },
        })
    }

    /// Creates an outcome with any places and scores.
    pub fn with_standings(standings: &Seats<Standing>, reason: EndReason) -> Self {
        Self::from_fn(standings.count(), reason, |seat| standings[seat])
    }

    fn from_fn(seats: usize, reason: EndReason, standing: impl Fn(Seat) -> Standing) -> Self {
        let seats = Seat::ALL.into_iter().take(seats.max(1));
        Self { standings: seats.map(|seat| Some(standing(seat))).collect(), reason }
    }

    /// Returns the battle's seats with their standings.
    pub fn standings(&self) -> impl Iterator<Item = (Seat, Standing)> {
        self.standings.entries().filter_map(|(seat, standing)| Some((seat, (*standing)?)))
    }

    /// Returns whether the standings count.
    pub fn is_decided(&self) -> bool {
        self.reason != EndReason::Undecided
    }

    /// Returns a seat's score, if the battle has that seat.
    pub fn score(self, seat: Seat) -> Option<Score> {
        self.standings[seat].map(|standing| standing.score)
    }

    /// Returns the winner if there is exactly one, for the fields that name one.
    pub fn sole_winner(self) -> Option<Seat> {
        let mut winners = self.standings().filter(|(_, standing)| standing.score == Score::Won);
        winners.next().filter(|_| winners.next().is_none()).map(|(seat, _)| seat)
    }

    /// Returns whether the released fields, which name a winner of two players or none, say all of it.
    pub fn is_duel(self) -> bool {
        self == Self::new(2, self.sole_winner(), self.reason)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.sole_winner().filter(|_| self.is_duel()) {
            Some(seat) => write!(f, "{seat} wins")?,
            None if self.standings().all(|(_, it)| it.score == Score::Drew) => {
                f.write_str("draw")?;
            }
            None => {
                f.write_str("places")?;
                self.standings()
                    .try_for_each(|(_, it)| write!(f, " {} {}", it.place, it.score.name()))?;
            }
        }
        write!(f, ": {:?}", self.reason)
    }
}

/// Released builds store the winner of two seats, or `None` for a draw.
impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let winner = self.sole_winner();
        if codec::writes_form_of::<S::Error>(SEATS_LEVEL, self.is_duel())? {
            let standings: Vec<_> = self.standings().map(|(_, standing)| standing).collect();
            return (standings, self.reason).serialize(serializer);
        }
        (winner, self.reason).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Outcome {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if codec::reads_form_of(SEATS_LEVEL) {
            let (standings, reason) = <(Seats<Standing>, EndReason)>::deserialize(deserializer)?;
            return Ok(Self::with_standings(&standings, reason));
        }
        let (winner, reason) = <(Option<Seat>, EndReason)>::deserialize(deserializer)?;
        let outcome = Some(Self::new(2, winner, reason)).filter(|it| it.sole_winner() == winner);
        outcome.ok_or_else(|| D::Error::custom("the winner has no seat"))
    }
}

/// How a battle has ended, as players are told later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BattleResult {
    /// `None` if the battle was aborted.
    pub outcome: Option<Outcome>,
    /// The reason, if the outcome does not have it: the rules' own, `disconnect`, `expired` or `rules_failed`.
    pub reason: Option<Arc<str>>,
}

/// Reason for which a battle ended (docs/protocol §5.6 `BATTLE_END`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndReason {
    /// All pets of one side have fainted, in the built-in game.
    AllPetFainted,
    /// A player surrendered or left.
    Surrender,
    /// A player's total clock ran out.
    TotalTimeTimeout,
    /// The scripted rules ended the battle. Requires feature level 4.
    Rules,
    /// The scripted rules ended the battle without saying who has won. It has the standings of a draw, but counts for
    /// no rating or statistics. Requires feature level 13.
    Undecided,
}

impl EndReason {
    /// Returns the protocol's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::AllPetFainted => "all_pet_fainted",
            Self::Surrender => "surrender",
            Self::TotalTimeTimeout => "total_time_timeout",
            Self::Rules => "finished",
            Self::Undecided => UNDECIDED,
        }
    }
}
