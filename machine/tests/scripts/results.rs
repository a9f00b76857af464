//! Parses the script commands for results and epochs.
//!
//! `archive` marks everything as stored in the database. `backup` remembers the state, and `go-back` returns to it.
//! `adopt` then proposes the results and protections of the state that was left.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{AdoptArchived, BeginEpoch, Command, MarkArchived, Protection, ResultsView};

use crate::world::{ScriptError, World, number, positional};

impl World {
    pub(crate) fn epoch_command(
        &self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        Ok(match name {
            "epoch" => {
                let id = number::<u128>(positional(args)?)?.to_be_bytes();
                BeginEpoch::new(id, self.machine.level()).into()
            }
            "archive" => MarkArchived { results: u64::MAX, protections: u64::MAX }.into(),
            _ => self.archived.clone().into(),
        })
    }

    fn to_archive(&self) -> AdoptArchived {
        let view = ResultsView::new(&self.records);
        let protections = Protection::waiting(&self.records, 99).into_iter().map(|(_, it)| it);
        AdoptArchived {
            results: view.numbers().filter_map(|at| view.at(at)).collect(),
            protections: protections.collect(),
        }
    }

    pub(crate) fn travel(&mut self, name: &str) -> String {
        if name == "backup" {
            self.backup = (self.machine.clone(), self.records.clone());
        } else {
            self.archived = self.to_archive();
            (self.machine, self.records) = self.backup.clone();
        }
        String::new()
    }

    pub(crate) fn show_results(&self) -> Result<String, ScriptError> {
        let AdoptArchived { results, protections } = self.to_archive();
        let mut out =
            format!("results={} waiting protections={}\n", results.len(), protections.len());
        for result in results {
            let is_final = self.machine.is_result_final(&self.records, result.room);
            write!(out, "{} {} final={is_final}", result.room, result.reason)?;
            for seat in result.seats {
                write!(out, ", {} {}", seat.player, seat.status.map_or("unknown", |it| it.name()))?;
                if let Some((before, after)) = seat.rating {
                    write!(out, " {before}→{}", after.value)?;
                }
            }
            out.push('\n');
        }
        Ok(out)
    }
}
