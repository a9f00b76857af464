//! Timeouts of several players in the same instant. The rules get them one by one, and their order must decide nothing.

use serde::{Deserialize, Serialize};
use serverv2_machine::{EndReason, Outcome, Seat};
use serverv2_rules::BattleResult;

use super::ScriptedBattle;
use super::places::Ranking;

/// The players who have run out of time together.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Ties {
    /// Those of the last timeout's instant, and those of them whose timeout has yet to be played.
    last: Vec<Seat>,
    waiting: Vec<Seat>,
    /// The groups that such timeouts have eliminated.
    eliminated: Vec<Vec<Seat>>,
}

impl Ties {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// What becomes of an end that the rules have declared.
pub(super) enum Verdict {
    Stands,
    Replaced(Outcome),
    Aborted,
}

impl ScriptedBattle {
    /// Notes a call of the rules. `late` is the seat for which it was a timeout.
    pub(super) fn note_tie(&mut self, late: Option<Seat>) {
        let late = late.filter(|it| self.version.ties_timeouts() && !self.clocks.has_left(*it));
        let (ties, out) = (&mut self.departures.ties, &self.departures.out);
        let Some(seat) = late else {
            (ties.last, ties.waiting) = Default::default();
            return;
        };
        let is_late = |it: &Seat| {
            *it != seat
                && self.clocks.is_turn_over(*it)
                && !self.clocks.has_left(*it)
                && !out.contains(it)
        };
        let others: Vec<_> = self.players.seats().filter(is_late).collect();
        if !std::mem::replace(&mut ties.waiting, others).contains(&seat) {
            ties.last = ties.waiting.iter().copied().chain([seat]).collect();
        }
        let eliminated: Vec<_> = ties.last.iter().copied().filter(|it| out.contains(it)).collect();
        if eliminated.len() > 1 && !ties.eliminated.contains(&eliminated) {
            ties.eliminated.push(eliminated);
        }
    }

    /// Reads the rules' result. Players who were eliminated together share the worst of their ranks.
    pub(super) fn ranking(&self, end: &BattleResult) -> Ranking {
        let mut ranking = Ranking::declared(&self.players, end);
        for group in &self.departures.ties.eliminated {
            let worst = group.iter().map(|it| ranking.ranks[*it]).max().unwrap_or_default();
            group.iter().for_each(|it| ranking.ranks[*it] = worst);
        }
        ranking
    }

    /// Judges an end by the timeout of `seat`, while those of others wait. If it loses to one of them, they all lose on
    /// time, with one place.
    pub(super) fn judge_tie(&mut self, seat: Seat, end: &BattleResult) -> Verdict {
        let (departures, ranking) = (&self.departures, self.ranking(end));
        let Ties { last, waiting, .. } = &departures.ties;
        let is_tied =
            |it: &Seat| *it == seat || waiting.contains(it) || departures.out.contains(it);
        let tied: Vec<_> = last.iter().copied().filter(is_tied).collect();
        let standings = ranking.standings(&departures.leavers, &departures.tied);
        if waiting.is_empty()
            || end.undecided
            || tied.iter().all(|it| standings[*it] == standings[seat])
        {
            return Verdict::Stands;
        }
        let is_last = tied.iter().all(|it| standings[*it].place <= standings[seat].place);
        if !is_last || !self.has_contender_without(&tied) {
            return Verdict::Aborted;
        }
        self.departures.out.retain(|it| !tied.contains(it));
        self.place_last_together(&tied);
        // Places say something about the other players. Winners only say who was not late.
        let ranks_others = end.places.is_some() && end.sides.is_none() && self.sides.0.is_empty();
        Verdict::Replaced(match ranks_others {
            true => Outcome::with_standings(
                &ranking.standings(&self.departures.leavers, &self.departures.tied),
                EndReason::Rules,
            ),
            false => self.outcome_by_forfeit(EndReason::Rules),
        })
    }
}
