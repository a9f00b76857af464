//! Interactive replay: steps through a battle in the terminal, and can branch off at any choice.

use std::io::{self, BufRead, Read as _};
use std::path::Path;
use std::sync::Arc;

use serde_json::Value as Json;

use super::STEPS_MAX;
use super::file::Recorded;
use super::play::Failed;
use super::replay::{Replayed, beside_others};
use super::screen::{WIDTH, cut, short, whole};
use super::story::Story;
use super::wrong::{Wrong, judged};
use crate::pool::Pool;
use crate::record::{Deed, Record, Step};
use crate::table::{Refused, Stopped, Table};

const HELP: &str =
    "  Enter   next step       v 0      player 0's full view     c       list the choices
  b       previous step   v state  the full state           c 0 3   play player 0's third choice
  NUMBER  go to step      w FILE   save the battle          q       quit";
/// Maximum length of an input line, in bytes.
const LINE_MAX: u64 = 4_096;

/// State of an interactive replay.
struct Stepping<'a, 'b> {
    pool: &'a Arc<Pool>,
    story: &'a mut Story<'b>,
    table: Table,
    /// The step that could not be played, and the reason.
    stopped: Option<(Step, Refused)>,
    /// A failure that only the extra checks of `rules test` reveal.
    beside: Option<Failed>,
    at: usize,
}

/// Shows the start of the battle, then runs commands until the user quits or the input ends.
pub(super) fn step_through(
    pool: &Arc<Pool>,
    record: &Record,
    input: &mut dyn BufRead,
    story: &mut Story<'_>,
) -> io::Result<Replayed> {
    let (table, stopped) = match Table::replay(pool.clone(), record) {
        Ok(begun) => begun,
        Err(fault) => {
            story.step(0, None, true)?;
            let wrong = Wrong::Fault(fault);
            tell(&wrong, pool, story)?;
            return Ok(Replayed { wrong: Some(wrong), whole: true });
        }
    };
    let stopped = stopped.map(|Stopped { step, why }| (record.steps[step].clone(), why));
    let mut stepping = Stepping { pool, story, table, stopped, beside: None, at: 0 };
    if stepping.wrong().is_none() {
        stepping.beside = beside_others(pool, record);
    }
    let replayed = Replayed {
        wrong: stepping.wrong(),
        whole: !matches!(stepping.stopped, Some((_, Refused::NotOffered { .. }))),
    };
    writeln!(stepping.story.out, "{}\n", stepping.story.paint.dim_lines(HELP))?;
    stepping.show()?;
    loop {
        let place = format!("step {} of {} > ", stepping.at, stepping.last());
        write!(stepping.story.out, "{}", stepping.story.paint.bold(&place))?;
        stepping.story.out.flush()?;
        let mut line = Vec::new();
        if (&mut *input).take(LINE_MAX).read_until(b'\n', &mut line)? == 0 {
            writeln!(stepping.story.out)?;
            return Ok(replayed);
        }
        let line = String::from_utf8_lossy(&line);
        let (word, rest) = line.trim().split_once(' ').unwrap_or_else(|| (line.trim(), ""));
        if matches!(word, "q" | "quit" | "exit") {
            return Ok(replayed);
        }
        stepping.obey(word, rest.trim())?;
    }
}

fn tell(wrong: &Wrong, pool: &Arc<Pool>, story: &mut Story<'_>) -> io::Result<()> {
    writeln!(story.out)?;
    story.wrong(wrong, "", pool.bundle())?;
    writeln!(story.out)
}

impl Stepping<'_, '_> {
    /// Returns the last step that can be shown, including one that could not be played.
    fn last(&self) -> usize {
        self.taken() + usize::from(self.stopped.is_some())
    }

    fn taken(&self) -> usize {
        self.table.record().steps.len()
    }

    /// Returns the problem at this step, if any.
    fn wrong_at(&self, at: usize) -> Option<Wrong> {
        if let Some(Failed { record, wrong }) = &self.beside {
            return (record.steps.len() == at).then(|| wrong.clone());
        }
        let Some(answer) = self.table.answers().get(at) else {
            let Some((_, Refused::Fault(fault))) = &self.stopped else { return None };
            return Some(Wrong::Fault(fault.clone()));
        };
        let step = at.checked_sub(1).and_then(|place| self.table.record().steps.get(place));
        let has_left = step.is_some_and(|step| matches!(step.deed, Deed::Leave(_)));
        let is_endless = at >= STEPS_MAX && answer.end.is_none() && !has_left;
        judged(answer, &self.table.record().players, has_left)
            .or_else(|| is_endless.then_some(Wrong::Endless))
    }

    /// Returns the first problem in the battle.
    fn wrong(&self) -> Option<Wrong> {
        (0..=self.last()).find_map(|at| self.wrong_at(at))
    }

    fn say(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.story.out, "{}", self.story.paint.odd(text))
    }

    /// Prints the current step.
    fn show(&mut self) -> io::Result<()> {
        let wrong = self.wrong_at(self.at);
        let step = match self.at.checked_sub(1) {
            None => None,
            Some(place) => {
                let refused = self.stopped.as_ref().map(|(step, _)| step);
                self.table.record().steps.get(place).or(refused)
            }
        };
        self.story.step(self.at, step, wrong.is_some())?;
        if let Some(answer) = self.table.answers().get(self.at) {
            let before = self.at.checked_sub(1).map(|before| &self.table.answers()[before].views);
            self.story.told(answer)?;
            self.story.seen(before, &answer.views)?;
            let left =
                step.filter(|step| matches!(step.deed, Deed::Leave(_))).map(|step| step.seat);
            if answer.end.is_some() || left.is_some() {
                self.story.end(answer.end.as_ref(), left)?;
            }
        } else if let Some((_, Refused::NotOffered { .. })) = &self.stopped {
            self.say("       This action is not offered: the battle cannot continue as recorded.")?;
        }
        match wrong {
            Some(wrong) => tell(&wrong, self.pool, self.story),
            None => Ok(()),
        }
    }

    fn obey(&mut self, word: &str, rest: &str) -> io::Result<()> {
        match word {
            "" | "n" if self.at < self.last() => self.go(self.at + 1),
            "" | "n" => self.say("This is the last step. c lists the choices, q quits."),
            "b" if self.at > 0 => self.go(self.at - 1),
            "b" => self.say("This is the start."),
            "v" => self.view(rest),
            "c" => self.choices(rest),
            "w" => self.write(rest),
            "?" | "h" | "help" => writeln!(self.story.out, "{}", self.story.paint.dim_lines(HELP)),
            _ => match word.parse::<usize>() {
                Ok(step) if step <= self.last() => self.go(step),
                Ok(_) => self.say(&format!("The last step is {}.", self.last())),
                Err(_) => self.say(&format!("Unknown command '{}'. ? lists the commands.", cut(word, 20))),
            },
        }
    }

    fn go(&mut self, at: usize) -> io::Result<()> {
        self.at = at;
        self.show()
    }

    /// Prints a full view, or the state.
    fn view(&mut self, of: &str) -> io::Result<()> {
        let Some(answer) = self.table.answers().get(self.at) else {
            return self.say("There are no views after this step.");
        };
        let state = || serde_json::from_str::<Json>(answer.state.as_ref()?.get()).ok();
        let seen = match of {
            "state" => state(),
            "" => answer.views.get("0").cloned(),
            name => answer.views.get(name).cloned(),
        };
        match seen {
            Some(seen) => writeln!(self.story.out, "  {}", whole(&seen, 2)),
            None => self.say("Usage: v 0, v 1, v spectator, v report, or v state."),
        }
    }

    /// Lists the choices, or plays one.
    fn choices(&mut self, rest: &str) -> io::Result<()> {
        let words: Vec<Option<usize>> =
            rest.split_whitespace().map(|word| word.parse().ok()).collect();
        let Some(answer) = self.table.answers().get(self.at) else {
            return self.say("There are no choices after this step.");
        };
        match words[..] {
            [] | [Some(0 | 1)] => {
                let seats =
                    words.first().copied().flatten().map_or_else(|| vec![0, 1], |seat| vec![seat]);
                if seats.iter().all(|seat| answer.choices[*seat].is_empty()) {
                    return self.say("There is nothing to choose.");
                }
                for seat in seats {
                    for (place, choice) in answer.choices[seat].iter().enumerate() {
                        let command =
                            self.story.paint.seat(seat, &format!("c {seat} {:<3}", place + 1));
                        writeln!(
                            self.story.out,
                            "  {command} {}",
                            short(choice.get(), WIDTH - 12)
                        )?;
                    }
                }
                Ok(())
            }
            [Some(seat @ (0 | 1)), Some(number)] => {
                let offer = number.checked_sub(1).and_then(|place| answer.choices[seat].get(place));
                let choice = offer.and_then(|offer| serde_json::from_str(offer.get()).ok());
                match choice {
                    Some(choice) => self.play(seat, choice),
                    None => self
                        .say(&format!("Player {seat} has no choice {number} here. c lists the choices.")),
                }
            }
            _ => self.say("c lists the choices; c 0 3 plays player 0's third choice."),
        }
    }

    /// Plays a choice, discarding the steps after the current one.
    fn play(&mut self, seat: usize, choice: Json) -> io::Result<()> {
        let mut record = self.table.record().clone();
        record.steps.truncate(self.at);
        let again =
            |record: &Record| Table::replay(self.pool.clone(), record).map(|(table, _)| table);
        let last = record.steps.last().map_or(record.start, |step| step.moment);
        let played = again(&record).and_then(|mut table| {
            match table.play(seat, Deed::Choose(choice.clone()), last.at.saturating_add(1_000)) {
                Ok(()) => Ok((table, None)),
                // A battle cannot be used after a failure, so rebuild it.
                Err(why) => again(&record).map(|table| (table, Some(why))),
            }
        });
        let (table, refused) = match played {
            Ok(played) => played,
            Err(fault) => return self.say(&format!("Cannot replay the battle: {fault}")),
        };
        let moment = crate::record::Moment {
            draw: last.draw.wrapping_add(1),
            at: last.at.saturating_add(1_000),
        };
        self.stopped = refused
            .map(|why| (Step { moment, seat, deed: Deed::Choose(choice), reason: None }, why));
        (self.table, self.beside) = (table, None);
        self.go(self.at + 1)
    }

    /// Saves the battle as played in this session.
    fn write(&mut self, file: &str) -> io::Result<()> {
        if file.is_empty() {
            return self.say("Usage: w FILE");
        }
        let file = Path::new(file);
        if file.exists() && Recorded::read(file).is_err() {
            return self.say("That file exists and is not a recorded battle. Choose another name.");
        }
        let mut record = self.table.record().clone();
        if let Some((step, Refused::Fault(_))) = &self.stopped {
            record.steps.push(step.clone());
        }
        record.fault = self.wrong().map(|wrong| wrong.text(self.pool.bundle()));
        let written = Recorded::played(self.pool, record).map_err(io::Error::other);
        match written.and_then(|recorded| recorded.write(file)) {
            Ok(()) => self.say(&format!("Saved to {}.", file.display())),
            Err(error) => self.say(&format!("Cannot write the file: {error}")),
        }
    }
}
