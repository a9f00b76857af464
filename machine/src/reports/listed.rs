//! The lists of reports that strangers get, which skip the unlisted ones.

use super::rows::ReportRow;
use super::view::ReportsView;
use crate::ids::PlayerId;
use crate::seats::{PerSeat, Seats};

impl ReportsView<'_> {
    /// Returns a page of the listed reports of a player or of all, newest first, and their total number.
    pub fn listed(self, of: Option<PlayerId>, offset: u64, limit: usize) -> (Vec<ReportRow>, u64) {
        let count = of.map_or_else(|| self.count(), |player| self.count_of(player));
        let newest_total = self.unlisted_total(of);
        // The number of listed reports from the newest one up to and including that at an offset.
        let rank = |at: u64| {
            let Some(row) = self.at(of, at) else { return 0 };
            let unlisted =
                newest_total.saturating_sub(row.unlisted_total(of)) + u64::from(*row.is_unlisted);
            (at + 1).saturating_sub(unlisted)
        };
        let total = count.checked_sub(1).map_or(0, rank);
        let (mut rows, mut at) = (Vec::new(), offset);
        for skipped in (offset..total).take(limit) {
            let mut last = if rank(at) > skipped { at } else { count - 1 };
            while at < last {
                let middle = at.midpoint(last);
                if rank(middle) > skipped { last = middle } else { at = middle + 1 }
            }
            rows.extend(self.at(of, at).filter(|row| !*row.is_unlisted));
            at += 1;
        }
        (rows, total)
    }

    /// Returns [`ReportRow::unlisted_before`] for the next report.
    pub(crate) fn unlisted_totals(self, players: &Seats<PlayerId>) -> (u64, PerSeat<u64>) {
        match self.unlisted_total(None) {
            0 => (0, PerSeat::default()),
            all => (all, players.iter().map(|it| self.unlisted_total(Some(*it))).collect()),
        }
    }

    fn unlisted_total(self, of: Option<PlayerId>) -> u64 {
        self.at(of, 0).map_or(0, |row| row.unlisted_total(of))
    }

    fn at(self, of: Option<PlayerId>, offset: u64) -> Option<ReportRow> {
        of.map_or_else(|| self.newest(offset, 1), |player| self.newest_of(player, offset, 1)).pop()
    }
}
