//! Checkpoints of scripted battles whose rules export `save` and `load`.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serverv2_raft::seldom;
use serverv2_rules::chance::seed_of;

use super::super::described;
use super::super::diary::Diary;
use super::calls::moment;
use super::{Status, StudioBattle};
use crate::clocks::Clocks;

/// Minimum CPU time that the rules use between two checkpoints. A rebuild repeats less work than this, because it
/// computes no views.
const INTERVAL: Duration = Duration::from_millis(50);
/// The interval is at least this multiple of the cost of the last `save`, so that saving adds at most 25 %.
const INTERVAL_PER_SAVE: u32 = 4;

/// All state of a running battle that inputs change.
#[derive(Serialize, Deserialize)]
struct Saved {
    rules: Box<RawValue>,
    clocks: Clocks,
    offers: [Vec<Arc<str>>; 2],
    chosen: [u32; 2],
    next_sequence: u64,
    unheard: [u64; 2],
    last: (u32, u64),
    diary: Diary,
}

impl StudioBattle {
    /// See [`Battle::save_if_due`](super::Battle::save_if_due).
    pub(super) fn saved(&mut self) -> Option<Box<RawValue>> {
        let runs = self.status == Status::On && self.fault.is_none();
        let desk = self.desk.get_mut();
        let before = desk.cpu();
        if !runs
            || !self.pool.about().saves
            || before < self.saved_at + INTERVAL.max(self.save_cost * INTERVAL_PER_SAVE)
        {
            return None;
        }
        let saved = desk.save(&moment(&seed_of(&self.seed, self.last.0), self.last.1, &[]));
        // `Ok(None)` means that the rules cannot save now. They are called again after the next input.
        let saved = saved.transpose()?;
        self.saved_at = desk.cpu();
        self.save_cost = self.saved_at.saturating_sub(before);
        let rules = saved.inspect_err(|fault| {
            let fault = described(fault, self.pool.bundle());
            seldom!(warn, ""; fault, "the rules' save() failed");
        });
        let saved = Saved {
            rules: rules.ok()?,
            clocks: self.clocks.clone(),
            offers: self.offers.clone(),
            chosen: self.chosen,
            next_sequence: self.next_sequence,
            unheard: self.unheard,
            last: self.last,
            diary: self.diary.clone(),
        };
        to_raw_value(&saved).ok()
    }

    /// See [`Battle::load`](super::Battle::load).
    pub(super) fn restore(&mut self, saved: &RawValue) -> Result<(), String> {
        let Saved { rules, clocks, offers, chosen, next_sequence, unheard, last, diary } =
            serde_json::from_str(saved.get()).map_err(|error| error.to_string())?;
        let limit = self.limit(0);
        let desk = self.desk.get_mut();
        desk.allow(limit);
        let loaded = desk.load(&rules, &moment(&seed_of(&self.seed, last.0), last.1, &[]));
        let answer = loaded.map_err(|fault| described(&fault, self.pool.bundle()))?;
        let offered = answer.choices.iter().map(|of_seat| of_seat.iter().map(|it| it.get()));
        if !offered.zip(&offers).all(|(now, before)| now.eq(before.iter().map(|it| &**it))) {
            return Err("the rules offer different choices after load() than before save()".to_owned());
        }
        self.saved_at = desk.cpu();
        self.status = Status::On;
        (self.clocks, self.offers, self.chosen) = (clocks, offers, chosen);
        (self.next_sequence, self.unheard) = (next_sequence, unheard);
        (self.last, self.diary) = (last, diary);
        Ok(())
    }
}
