//! Merges runs of tables, which keeps reads fast and frees the space of removed keys and replaced values.
//!
//! A merge combines the newest runs into one, and a *full* merge combines all. Only a full merge drops the markers of
//! removed keys, the *tombstones*. A merge moves through the keys in steps. Each step adds about one table to the output
//! run, which lies above the inputs, and drops the input tables that it has passed. The tree is valid after every step,
//! so a merge needs little free space, and a crash loses at most one step. A table whose key range contains no entry of
//! another input moves to the output without being copied.

use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use lsm_tree::{Slice, Table};

use super::tree::{self, RunWriter, TABLE_BYTES, Tree};
use super::version::{Run, Version, bytes_of};
use crate::error::StorageError;

/// Smaller runs count as this size when merges are chosen, which limits their number.
const RUN_BYTES_MIN: u64 = TABLE_BYTES / 32;
/// Smaller tables are always copied, so that they combine into larger ones.
const REUSED_BYTES_MIN: u64 = TABLE_BYTES / 4;
/// Number of bytes after which a step stops reading, even if most were dropped.
const STEP_BYTES_MAX: u64 = 4 * TABLE_BYTES;
/// Number of runs above which a writer has to merge.
const RUNS_MAX: usize = 32;

/// Returns whether merging has fallen so far behind that writes have to wait for it.
pub(super) fn is_overdue(version: &Version) -> bool {
    version.runs.len() > RUNS_MAX || version.bytes() > 2 * version.live_bytes + 3 * TABLE_BYTES
}

/// Returns whether removed and replaced values have to go before the usual time, because the disk is filling up.
pub(super) fn is_crowded(version: &Version, free_bytes: impl FnOnce() -> u64) -> bool {
    let garbage = version.bytes().saturating_sub(version.live_bytes);
    garbage > TABLE_BYTES / 2 && 4 * garbage > free_bytes()
}

/// The merges in progress in one tree.
#[derive(Default)]
pub(super) struct Merges {
    /// Each merge has only runs that are newer than those of the one before it, and finishes first.
    started: Vec<Merge>,
    /// Whether a full merge has been requested and has not started yet.
    is_full_requested: bool,
}

struct Merge {
    /// Position of the oldest input run.
    first: usize,
    /// Position of the output run, which follows the newest input.
    output: usize,
    /// The keys that have not been merged yet start here.
    rest: Bound<Slice>,
    /// The version's estimate when the merge started.
    live_bytes: u64,
}

/// The result of one step, which is not part of a version yet.
pub(super) struct Step {
    /// The input runs, without the tables that are no longer needed.
    inputs: Vec<Run>,
    added: Vec<Table>,
    /// `None` after the last step.
    rest: Option<Bound<Slice>>,
}

impl Merges {
    /// Requests a full merge of at least the runs that exist now.
    pub(super) fn request_full(&mut self) {
        self.is_full_requested = true;
    }

    /// Returns whether a full merge is requested or in progress.
    pub(super) fn is_full_pending(&self) -> bool {
        self.is_full_requested || self.started.first().is_some_and(|merge| merge.first == 0)
    }

    /// Starts a merge if one is due, and adds its output run to the version.
    pub(super) fn start(&mut self, version: &mut Version) {
        let Some(first) = self.first_input(version) else { return };
        self.is_full_requested &= first != 0;
        let (output, live_bytes) = (version.runs.len(), version.live_bytes);
        self.started.push(Merge { first, output, rest: Unbounded, live_bytes });
        version.runs.push(Run::default());
    }

    /// Returns the position of the oldest run of the merge that should start now, if any.
    pub(super) fn first_input(&self, version: &Version) -> Option<usize> {
        let free = self.started.last().map_or(0, |merge| merge.output + 1);
        let has_garbage = version.bytes() > version.live_bytes * 3 / 2 + TABLE_BYTES;
        if free == 0 && (self.is_full_requested || has_garbage) {
            return Some(0);
        }
        // A run is merged once the newer ones together are twice as large. Each copy of a record thus at least
        // triples the size of its run, so the numbers of copies and of runs are logarithmic.
        let (mut newer, mut first) = (0, None);
        for (at, run) in version.runs.iter().enumerate().skip(free).rev() {
            let bytes = bytes_of(run).max(RUN_BYTES_MIN);
            if newer >= 2 * bytes {
                first = Some(at);
            }
            newer += bytes;
        }
        first
    }

    /// Writes the tables of the newest merge's next step. An error leaves no file.
    pub(super) fn step(
        &self,
        tree: &Tree,
        version: &Version,
    ) -> Result<Option<Step>, StorageError> {
        let Some(merge) = self.started.last() else { return Ok(None) };
        let (inputs, is_full) = (&version.runs[merge.first..merge.output], merge.first == 0);
        let mut writer = RunWriter::new(tree);
        tree::guarded(&tree.path, "merge", || {
            let rest = copy(inputs, merge.rest.clone(), is_full, &mut writer)?;
            let inputs = match &rest {
                Some(rest) => remaining(inputs, rest.as_ref(), is_full)?,
                None => Vec::new(),
            };
            Ok(Some(Step { inputs, added: writer.finish().map_err(wrap)?, rest }))
        })
    }

    /// Applies the newest merge's step to a version.
    pub(super) fn apply(&mut self, step: Step, version: &mut Version) {
        let Some(mut merge) = self.started.pop() else { return };
        let output: Run = version.runs[merge.output].iter().cloned().chain(step.added).collect();
        if step.rest.is_none() && merge.first == 0 {
            // The output is exactly what was live when the merge started.
            let live_bytes = version.live_bytes + bytes_of(&output);
            version.live_bytes = live_bytes.saturating_sub(merge.live_bytes);
            version.is_guess = false;
        }
        let is_needed = step.rest.is_some() || !output.is_empty();
        let runs = step.inputs.into_iter().chain(is_needed.then_some(output));
        version.runs.splice(merge.first..=merge.output, runs);
        if let Some(rest) = step.rest {
            merge.rest = rest;
            self.started.push(merge);
        }
    }
}

/// Passes the newest entry of each key to the writer, for one step. Returns where the next step starts.
fn copy(
    inputs: &[Run],
    mut rest: Bound<Slice>,
    is_full: bool,
    writer: &mut RunWriter<'_>,
) -> lsm_tree::Result<Option<Bound<Slice>>> {
    let mut reusable: Vec<(usize, &Table)> = (inputs.iter().enumerate())
        .flat_map(|(at, run)| run.iter().map(move |table| (at, table)))
        .filter(|(_, table)| table.metadata.file_size >= REUSED_BYTES_MIN)
        .filter(|(_, table)| !is_full || table.tombstone_count() == 0)
        .collect();
    reusable.sort_by_key(|(_, table)| table.metadata.key_range.min());
    let mut reusable = reusable.into_iter().peekable();
    let (mut entries, mut read) = (tree::entries(inputs, rest.as_ref(), Unbounded), 0);
    while let Some(entry) = entries.next().transpose()? {
        let key = &entry.key.user_key;
        let is_enough = writer.has_ended_table() || read > STEP_BYTES_MAX;
        read += tree::entry_bytes(key, &entry.value);
        if matches!(&rest, Excluded(last) if last == key) {
            continue;
        }
        if is_enough {
            return Ok(Some(rest));
        }
        while reusable.next_if(|(_, it)| it.metadata.key_range.min() < key).is_some() {}
        if let Some((at, table)) = reusable.next_if(|(_, it)| it.metadata.key_range.min() == key)
            && !overlaps(table, &inputs[..at])?
            && !overlaps(table, &inputs[at + 1..])?
        {
            writer.reuse(table).map_err(wrap)?;
            rest = Excluded(table.metadata.key_range.max().clone());
            entries = tree::entries(inputs, rest.as_ref(), Unbounded);
            continue;
        }
        rest = Excluded(key.clone());
        if !(is_full && entry.key.is_tombstone()) {
            writer.write(entry).map_err(wrap)?;
        }
    }
    Ok(None)
}

/// Returns the inputs without the tables that end before `rest`. A full merge keeps tombstones for as long as an older
/// input may have their keys, because its output does not hide those.
fn remaining(inputs: &[Run], rest: Bound<&Slice>, is_full: bool) -> lsm_tree::Result<Vec<Run>> {
    let mut runs: Vec<Run> = Vec::new();
    for run in inputs {
        let (passed, ahead) = run.split_at(tree::overlapping(run, rest, Unbounded).start);
        let mut kept = Vec::new();
        for table in passed {
            if is_full && table.tombstone_count() > 0 && overlaps(table, &runs)? {
                kept.push(table.clone());
            }
        }
        kept.extend_from_slice(ahead);
        runs.push(Arc::from(kept));
    }
    Ok(runs)
}

/// Returns whether any of these runs has an entry in a table's key range.
fn overlaps(table: &Table, runs: &[Run]) -> lsm_tree::Result<bool> {
    let range = &table.metadata.key_range;
    let first = tree::entries(runs, Included(range.min()), Included(range.max())).next();
    Ok(first.transpose()?.is_some())
}

/// Wraps an error so that it passes through [`tree::guarded`] unchanged.
fn wrap(error: StorageError) -> lsm_tree::Error {
    std::io::Error::from(error).into()
}
