//! Interactive replay: steps through a battle in the terminal, and can branch off at any choice.

use std::io::{self, BufRead, Read as _};
use std::path::Path;
use std::sync::Arc;

use serde_json::Value as Json;

use super::file::BattleFile;
use super::play::FailedBattle;
use super::printer::BattlePrinter;
use super::problem::{BattleProblem, check_reply};
use super::replay::{ReplayResult, run_extra_checks};
use super::steps_max;
use super::terminal::{WIDTH, abbreviate, pretty, truncate};
use crate::form::is_form;
use crate::lazy_json::LazyJson;
use crate::local_battle::{LocalBattle, ReplayStop, StepRejection};
use crate::pool::Pool;
use crate::record::{Record, Step, StepAction};

const HELP: &str =
    "  Enter   next step       v 0      player 0's full view     c       list the choices
  b       previous step   v state  the full state           c 0 3   play player 0's third choice
  NUMBER  go to step      w FILE   save the battle          q       quit";
/// Maximum length of an input line, in bytes.
const LINE_MAX: u64 = 4_096;

/// State of an interactive replay.
struct InteractiveReplay<'a, 'b> {
    pool: &'a Arc<Pool>,
    printer: &'a mut BattlePrinter<'b>,
    battle: LocalBattle,
    /// The step that could not be played, and the reason.
    stopped: Option<(Step, StepRejection)>,
    /// A failure that only the extra checks of `rules test` reveal.
    extra_failure: Option<FailedBattle>,
    at: usize,
}

/// Shows the start of the battle, then runs commands until the user quits or the input ends.
pub(super) fn step_through(
    pool: &Arc<Pool>,
    record: &Record,
    input: &mut dyn BufRead,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<ReplayResult> {
    let (battle, stopped) = match LocalBattle::replay(pool.clone(), record) {
        Ok(started) => started,
        Err(error) => {
            printer.step(0, None, true)?;
            let problem = BattleProblem::RulesFailed(error);
            print_problem(&problem, pool, printer)?;
            return Ok(ReplayResult { problem: Some(problem), is_complete: true });
        }
    };
    let stopped = stopped.map(|ReplayStop { step, reason }| (record.steps[step].clone(), reason));
    let mut session =
        InteractiveReplay { pool, printer, battle, stopped, extra_failure: None, at: 0 };
    if session.problem().is_none() {
        session.extra_failure = run_extra_checks(pool, record);
    }
    let replayed = ReplayResult {
        problem: session.problem(),
        is_complete: matches!(session.stopped, None | Some((_, StepRejection::RulesFailed(_)))),
    };
    writeln!(session.printer.out, "{}\n", session.printer.palette.dim_lines(HELP))?;
    session.show()?;
    loop {
        let prompt = format!("step {} of {} > ", session.at, session.last());
        write!(session.printer.out, "{}", session.printer.palette.bold(&prompt))?;
        session.printer.out.flush()?;
        let mut line = Vec::new();
        if (&mut *input).take(LINE_MAX).read_until(b'\n', &mut line)? == 0 {
            writeln!(session.printer.out)?;
            return Ok(replayed);
        }
        let line = String::from_utf8_lossy(&line);
        let (word, rest) = line.trim().split_once(' ').unwrap_or_else(|| (line.trim(), ""));
        if matches!(word, "q" | "quit" | "exit") {
            return Ok(replayed);
        }
        session.run_command(word, rest.trim())?;
    }
}

fn print_problem(
    problem: &BattleProblem,
    pool: &Arc<Pool>,
    printer: &mut BattlePrinter<'_>,
) -> io::Result<()> {
    writeln!(printer.out)?;
    printer.problem(problem, "", pool.bundle())?;
    writeln!(printer.out)
}

impl InteractiveReplay<'_, '_> {
    /// Returns the last step that can be shown, including one that could not be played.
    fn last(&self) -> usize {
        self.taken() + usize::from(self.stopped.is_some())
    }

    fn taken(&self) -> usize {
        self.battle.record().steps.len()
    }

    /// Returns the problem at this step, if any.
    fn problem_at(&self, at: usize) -> Option<BattleProblem> {
        if let Some(FailedBattle { record, problem }) = &self.extra_failure {
            return (record.steps.len() == at).then(|| problem.clone());
        }
        let Some(reply) = self.battle.replies().get(at) else {
            let Some((_, StepRejection::RulesFailed(error))) = &self.stopped else { return None };
            return Some(BattleProblem::RulesFailed(error.clone()));
        };
        let has_left = self.battle.record().remaining(at).is_some();
        let is_endless = at >= steps_max(reply.choices.len()) && reply.end.is_none() && !has_left;
        check_reply(reply, &self.battle.record().players, has_left)
            .or_else(|| is_endless.then_some(BattleProblem::Endless))
    }

    /// Returns the first problem in the battle.
    fn problem(&self) -> Option<BattleProblem> {
        (0..=self.last()).find_map(|at| self.problem_at(at))
    }

    fn print_notice(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.printer.out, "{}", self.printer.palette.warning(text))
    }

    /// Prints the current step.
    fn show(&mut self) -> io::Result<()> {
        let problem = self.problem_at(self.at);
        let step = match self.at.checked_sub(1) {
            None => None,
            Some(index) => {
                let refused = self.stopped.as_ref().map(|(step, _)| step);
                self.battle.record().steps.get(index).or(refused)
            }
        };
        self.printer.step(self.at, step, problem.is_some())?;
        if let Some(reply) = self.battle.replies().get(self.at) {
            let before = self.at.checked_sub(1).map(|before| &self.battle.replies()[before].views);
            self.printer.messages(reply)?;
            self.printer.view_changes(before, &reply.views)?;
            let left = self.battle.record().remaining(self.at);
            if reply.end.is_some() || left.is_some() {
                self.printer.end(reply.end.as_ref(), left)?;
            }
        } else if let Some((_, StepRejection::NotOffered { .. })) = &self.stopped {
            self.print_notice(
                "       This action is not offered: the battle cannot continue as recorded.",
            )?;
        } else if let Some((_, StepRejection::Refused(reason))) = &self.stopped {
            let notice = format!("       This value is refused: {reason}");
            self.print_notice(&notice)?;
        }
        match problem {
            Some(problem) => print_problem(&problem, self.pool, self.printer),
            None => Ok(()),
        }
    }

    fn run_command(&mut self, word: &str, rest: &str) -> io::Result<()> {
        match word {
            "" | "n" if self.at < self.last() => self.go_to(self.at + 1),
            "" | "n" => self.print_notice("This is the last step. c lists the choices, q quits."),
            "b" if self.at > 0 => self.go_to(self.at - 1),
            "b" => self.print_notice("This is the start."),
            "v" => self.view(rest),
            "c" => self.choices(rest),
            "f" => self.fill_in(rest),
            "w" => self.write(rest),
            "?" | "h" | "help" => {
                writeln!(self.printer.out, "{}", self.printer.palette.dim_lines(HELP))
            }
            _ => match word.parse::<usize>() {
                Ok(step) if step <= self.last() => self.go_to(step),
                Ok(_) => self.print_notice(&format!("The last step is {}.", self.last())),
                Err(_) => self.print_notice(&format!(
                    "Unknown command '{}'. ? lists the commands.",
                    truncate(word, 20)
                )),
            },
        }
    }

    fn go_to(&mut self, at: usize) -> io::Result<()> {
        self.at = at;
        self.show()
    }

    /// Prints a full view, or the state.
    fn view(&mut self, name: &str) -> io::Result<()> {
        let Some(reply) = self.battle.replies().get(self.at) else {
            return self.print_notice("There are no views after this step.");
        };
        let state = || serde_json::from_str::<Json>(reply.state.as_ref()?.get()).ok();
        let value = match name {
            "state" => state(),
            "" => reply.views.get("0").map(LazyJson::to_value),
            name => reply.views.get(name).map(LazyJson::to_value),
        };
        match value {
            Some(value) => writeln!(self.printer.out, "  {}", pretty(&value, 2)),
            None => self.print_notice("Usage: v 0, v 1, v spectator, v report, or v state."),
        }
    }

    /// Lists the choices, or plays one.
    fn choices(&mut self, rest: &str) -> io::Result<()> {
        let words: Vec<Option<usize>> =
            rest.split_whitespace().map(|word| word.parse().ok()).collect();
        let Some(reply) = self.battle.replies().get(self.at) else {
            return self.print_notice("There are no choices after this step.");
        };
        let count = reply.choices.len();
        match words[..] {
            [] | [Some(_)] if words.iter().flatten().all(|seat| *seat < count) => {
                let seats = words
                    .first()
                    .copied()
                    .flatten()
                    .map_or_else(|| (0..count).collect(), |seat| vec![seat]);
                if seats.iter().all(|seat| reply.choices[*seat].is_empty()) {
                    return self.print_notice("There is nothing to choose.");
                }
                for seat in seats {
                    for (index, choice) in reply.choices[seat].iter().enumerate() {
                        let command =
                            self.printer.palette.seat(seat, &format!("c {seat} {:<3}", index + 1));
                        writeln!(
                            self.printer.out,
                            "  {command} {}",
                            abbreviate(choice.get(), WIDTH - 12)
                        )?;
                    }
                }
                Ok(())
            }
            [Some(seat), Some(number)] if seat < count => {
                let offer = number.checked_sub(1).and_then(|index| reply.choices[seat].get(index));
                if offer.is_some_and(|offer| is_form(offer.get())) {
                    return self.fill_in("");
                }
                let choice = offer.and_then(|offer| serde_json::from_str(offer.get()).ok());
                match choice {
                    Some(choice) => self.play(seat, choice),
                    None => self.print_notice(&format!(
                        "Player {seat} has no choice {number} here. c lists the choices."
                    )),
                }
            }
            _ => self.print_notice("c lists the choices; c 0 3 plays player 0's third choice."),
        }
    }

    /// Plays a value for a form.
    fn fill_in(&mut self, rest: &str) -> io::Result<()> {
        let (seat, value) = rest.split_once(' ').unwrap_or_default();
        match (seat.parse::<usize>(), serde_json::from_str::<Json>(value)) {
            (Ok(seat), Ok(value))
                if seat < self.battle.offers().len() && self.at <= self.taken() =>
            {
                self.play(seat, value)
            }
            _ => self.print_notice("Fill in a form with f, the player and JSON: f 0 \"word\""),
        }
    }

    /// Plays a choice, discarding the steps after the current one.
    fn play(&mut self, seat: usize, choice: Json) -> io::Result<()> {
        let mut record = self.battle.record().clone();
        record.steps.truncate(self.at);
        let rebuild = |record: &Record| {
            LocalBattle::replay(self.pool.clone(), record).map(|(battle, _)| battle)
        };
        let last = record.steps.last().map_or(record.start, |step| step.moment);
        let played = rebuild(&record).and_then(|mut battle| {
            match battle.play(
                seat,
                StepAction::Choose(choice.clone()),
                last.at.saturating_add(1_000),
            ) {
                Ok(()) => Ok((battle, None)),
                // A battle cannot be used after a failure, so rebuild it.
                Err(reason) => rebuild(&record).map(|battle| (battle, Some(reason))),
            }
        });
        let (battle, refused) = match played {
            Ok(played) => played,
            Err(error) => return self.print_notice(&format!("Cannot replay the battle: {error}")),
        };
        let moment = crate::record::StepTime {
            draw: last.draw.wrapping_add(1),
            at: last.at.saturating_add(1_000),
        };
        self.stopped = refused.map(|reason| {
            (Step { moment, seat, action: StepAction::Choose(choice), reason: None }, reason)
        });
        (self.battle, self.extra_failure) = (battle, None);
        self.go_to(self.at + 1)
    }

    /// Saves the battle as played in this session.
    fn write(&mut self, file: &str) -> io::Result<()> {
        if file.is_empty() {
            return self.print_notice("Usage: w FILE");
        }
        let file = Path::new(file);
        if file.exists() && BattleFile::read(file).is_err() {
            return self.print_notice(
                "That file exists and is not a recorded battle. Choose another name.",
            );
        }
        let mut record = self.battle.record().clone();
        if let Some((step, StepRejection::RulesFailed(_))) = &self.stopped {
            record.steps.push(step.clone());
        }
        record.error = self.problem().map(|problem| problem.text(self.pool.bundle()));
        let written = BattleFile::with_outcome(self.pool, record).map_err(io::Error::other);
        match written.and_then(|recorded| recorded.write(file)) {
            Ok(()) => self.print_notice(&format!("Saved to {}.", file.display())),
            Err(error) => self.print_notice(&format!("Cannot write the file: {error}")),
        }
    }
}
