//! Tells a battle in a terminal: who chose what, who was told what, what changed in what each player sees, and what went
//! wrong where.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde_json::Value as Json;
use unicode_width::UnicodeWidthStr as _;

use super::beside::kept_outside;
use super::difference::changes;
use super::output::IgnoreClosedPipe;
use super::screen::{Paint, WIDTH, cut, member, padded, short, short_value, wrapped};
use super::wrong::Wrong;
use crate::bundle::Bundle;
use crate::call::{Answer, End, Fault};
use crate::record::{Deed, Record, Step};
use crate::trace::Place;

/// Where what came of a step begins, and what it is about.
const INDENT: usize = 7;
const LABEL: usize = 15;
/// Lines of one kind below one step.
const LINES_MAX: usize = 12;
/// Lines of one message or one change, and columns of them together.
const WRAPPED_MAX: usize = 3;
const ROOM: usize = WIDTH - INDENT - LABEL;
/// Places of an exception, and lines of the console before it.
const PLACES_MAX: usize = 8;
const LOG_MAX: usize = 10;

/// What each viewer sees, by his name.
pub(super) type Views = BTreeMap<String, Json>;

/// Writes all this.
pub(super) struct Story<'a> {
    pub(super) out: &'a mut dyn Write,
    pub(super) paint: Paint,
}

impl Story<'_> {
    /// Who plays, with what.
    pub(super) fn players(&mut self, record: &Record) -> io::Result<()> {
        for (seat, player) in record.players.iter().enumerate() {
            let with = match &player.team {
                Json::Null => String::new(),
                team => format!(" with {}", short_value(team, WIDTH - 40)),
            };
            let name = cut(&player.name, 20);
            writeln!(
                self.out,
                "  {} is {name}{with}",
                self.paint.seat(seat, &format!("player {seat}"))
            )?;
        }
        let id = record.rule_set.as_ref().and_then(|rule_set| rule_set["id"].as_str());
        if let Some(id) = id {
            writeln!(self.out, "  the rule set is {}", cut(id, WIDTH - 20))?;
        }
        writeln!(self.out)
    }

    /// What was done; `None`: the battle began.
    pub(super) fn step(
        &mut self,
        number: usize,
        step: Option<&Step>,
        is_wrong: bool,
    ) -> io::Result<()> {
        let number = match is_wrong {
            true => self.paint.bad(&format!("✗{number:>4}")),
            false => self.paint.dim(&format!("{number:>5}")),
        };
        let Some(step) = step else { return writeln!(self.out, "{number}  the battle begins") };
        let player = self.paint.seat(step.seat, &format!("player {}", step.seat));
        writeln!(self.out, "{number}  {player} {}", self.paint.bold(&deed(step, WIDTH - 24)))
    }

    fn line(&mut self, label: &str, seat: Option<usize>, text: &str) -> io::Result<()> {
        let label = padded(label, LABEL);
        let label = match seat {
            Some(seat) => self.paint.seat(seat, &label),
            None => self.paint.dim(&label),
        };
        writeln!(self.out, "{:INDENT$}{label}{text}", "")
    }

    /// Lines behind one label, and how many there would be more.
    fn lines(&mut self, label: &str, seat: Option<usize>, lines: &[String]) -> io::Result<()> {
        for (place, text) in lines.iter().take(LINES_MAX).enumerate() {
            for (part, line) in wrapped(text, ROOM, WRAPPED_MAX).iter().enumerate() {
                self.line(if place + part == 0 { label } else { "" }, seat, line)?;
            }
        }
        match lines.len().checked_sub(LINES_MAX) {
            None | Some(0) => Ok(()),
            Some(more) => self.line("", seat, &format!("… and {more} more")),
        }
    }

    /// The messages of a step, and what the rules wrote to the console.
    pub(super) fn told(&mut self, answer: &Answer) -> io::Result<()> {
        let mut groups: Vec<(Option<usize>, Vec<String>)> = Vec::new();
        for told in &answer.messages {
            let kind = cut(&told.kind, ROOM / 2);
            let data = short(told.data.get(), WRAPPED_MAX * ROOM);
            let line = if data == "{}" { kind } else { format!("{kind} {data}") };
            match groups.last_mut().filter(|(to, _)| *to == told.only_for()) {
                Some((_, lines)) => lines.push(line),
                None => groups.push((told.only_for(), vec![line])),
            }
        }
        for (to, lines) in groups {
            let label =
                to.map_or_else(|| "both are told".to_owned(), |seat| format!("{seat} is told"));
            self.lines(&label, to, &lines)?;
        }
        self.logged(&answer.log)
    }

    /// What the rules wrote to the console.
    fn logged(&mut self, log: &[String]) -> io::Result<()> {
        let lines: Vec<String> =
            log.iter().flat_map(|text| text.lines()).map(|it| cut(it, WIDTH - 20)).collect();
        self.lines("console", None, &lines[lines.len().saturating_sub(LOG_MAX)..])
    }

    /// What changed in what each player sees; `None`: everything is new.
    pub(super) fn seen(&mut self, before: Option<&Views>, now: &Views) -> io::Result<()> {
        let view = |views: &Views, name| views.get(name).cloned().unwrap_or_default();
        let [first, second] = ["0", "1"].map(|name| match before {
            Some(before) => {
                let changes = changes(&view(before, name), &view(now, name));
                changes.iter().map(|change| change.shown(ROOM)).collect::<Vec<String>>()
            }
            None => {
                let (view, mut lines) = (view(now, name), Vec::new());
                parts(&mut lines, "", &view);
                match view {
                    // Of a large one the beginning of each member says more than the first member alone.
                    Json::Object(members) if lines.len() > 2 * LINES_MAX => members
                        .iter()
                        .map(|(key, value)| {
                            cut(&format!("{}: {}", member("", key), short_value(value, ROOM)), ROOM)
                        })
                        .collect(),
                    _ => lines,
                }
            }
        });
        let only = |ours: &[String], theirs: &[String]| {
            ours.iter().filter(|line| !theirs.contains(line)).cloned().collect::<Vec<String>>()
        };
        let both: Vec<String> =
            first.iter().filter(|line| second.contains(line)).cloned().collect();
        self.lines("both see", None, &both)?;
        self.lines("0 sees", Some(0), &only(&first, &second))?;
        self.lines("1 sees", Some(1), &only(&second, &first))
    }

    /// How the battle ended, or that it did not.
    pub(super) fn end(&mut self, end: Option<&End>, left: Option<usize>) -> io::Result<()> {
        let text = format!("{:INDENT$}{}", "", ended(end, left));
        writeln!(self.out, "{}", self.paint.good(&text))
    }

    /// What is wrong, with the author's lines. `place`: where it is, behind the title.
    pub(super) fn wrong(&mut self, wrong: &Wrong, place: &str, bundle: &Bundle) -> io::Result<()> {
        let title = self.paint.bold(&wrong.title());
        writeln!(self.out, "{} {title}{place}\n", self.paint.bad("✗"))?;
        self.reason(wrong, bundle)
    }

    fn reason(&mut self, wrong: &Wrong, bundle: &Bundle) -> io::Result<()> {
        for line in wrong.details().iter().flat_map(|text| text.lines()).take(LINES_MAX) {
            for part in wrapped(line, WIDTH - 2, LINES_MAX) {
                writeln!(self.out, "  {part}")?;
            }
        }
        self.places(wrong.stack(), bundle)?;
        match wrong {
            Wrong::Fault(Fault::Thrown { log, .. }) => self.logged(log),
            Wrong::Unsteady { .. } => self.outside(bundle),
            _ => Ok(()),
        }
    }

    /// Where an exception came from, and the lines around the innermost place that the author wrote himself.
    fn places(&mut self, stack: &str, bundle: &Bundle) -> io::Result<()> {
        if stack.is_empty() {
            return Ok(());
        }
        let trace = bundle.trace();
        let places = trace.places(stack);
        for place in places.iter().take(PLACES_MAX) {
            writeln!(self.out, "    at {}", cut(&place.to_string(), WIDTH - 7))?;
        }
        let own = places
            .iter()
            .find(|place| !place.file.contains("node_modules"))
            .or_else(|| places.first());
        let Some(place) = own else { return Ok(()) };
        self.excerpt(place, &trace.excerpt(place))
    }

    fn excerpt(&mut self, place: &Place, lines: &[(u32, String)]) -> io::Result<()> {
        let column = usize::try_from(place.column).unwrap_or(usize::MAX);
        let is_there = |(number, line): &(u32, String)| {
            *number == place.line && column <= line.chars().count() + 1
        };
        // Of a line that is very long the beginning says nothing.
        if !lines.iter().any(is_there) {
            return Ok(());
        }
        writeln!(self.out)?;
        for (number, line) in lines {
            let text = cut(line, WIDTH - 12);
            if *number != place.line {
                writeln!(
                    self.out,
                    "  {}",
                    self.paint.dim(format!("  {number:>5} │ {text}").trim_end())
                )?;
                continue;
            }
            let before: String = line.chars().take(column.saturating_sub(1)).collect();
            let blanks = cut(&before, WIDTH - 12).width();
            writeln!(self.out, "  {} {number:>5} │ {text}", self.paint.bad("▸"))?;
            writeln!(
                self.out,
                "  {} {}",
                self.paint.dim("        │"),
                self.paint.bad(&format!("{:blanks$}^", ""))
            )?;
        }
        Ok(())
    }

    /// What usually lets a battle depend on others.
    fn outside(&mut self, bundle: &Bundle) -> io::Result<()> {
        writeln!(self.out)?;
        writeln!(
            self.out,
            "  Usually something is kept outside the state: a variable at the top of a file belongs to all"
        )?;
        writeln!(self.out, "  battles. Keep it in what start() gives.")?;
        let kept = kept_outside(bundle);
        if !kept.is_empty() {
            writeln!(self.out, "  It may be one of these:")?;
        }
        for (place, line) in kept {
            writeln!(self.out, "    {}  {}", self.paint.dim(&place), cut(&line, 60))?;
        }
        Ok(())
    }
}

/// Tells why rules can't be loaded, with the author's lines.
pub fn unloadable(
    bundle: &Bundle,
    fault: &Fault,
    colours: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let out = &mut IgnoreClosedPipe(out);
    let paint = Paint { colours };
    let title = paint.bold(&format!("{} {} can't be loaded", bundle.id, bundle.version));
    writeln!(out, "{} {title}\n", paint.bad("✗"))?;
    Story { out, paint }.reason(&Wrong::Fault(fault.clone()), bundle)
}

/// What a player did. The choice has so many columns.
fn deed(step: &Step, width: usize) -> String {
    match &step.deed {
        Deed::Choose(choice) => format!("chooses {}", short_value(choice, width)),
        Deed::Timeout(_) => "does not choose: his time is up".into(),
        Deed::Leave(_) => "leaves for good, and has lost".into(),
    }
}

/// Who did what.
pub(super) fn action(step: &Step, width: usize) -> String {
    format!("player {} {}", step.seat, deed(step, width))
}

/// How a battle ended, in a few words. `left`: who left it.
pub(super) fn ended(end: Option<&End>, left: Option<usize>) -> String {
    match (end, left) {
        (Some(End { winner: Some(winner), reason }), _) => {
            format!("player {winner} wins: {reason}")
        }
        (Some(End { winner: None, reason }), _) => format!("a draw: {reason}"),
        (None, Some(left)) => format!("player {} wins: the other one has left", 1 - left.min(1)),
        (None, None) => "it goes on".into(),
    }
}

/// Each part of a value that fits into a line.
fn parts(lines: &mut Vec<String>, path: &str, value: &Json) {
    let text = short_value(value, usize::MAX / 8);
    if path.width() + 2 + text.width() <= ROOM && !path.is_empty() {
        return lines.push(format!("{path}: {text}"));
    }
    match value {
        Json::Object(members) if !members.is_empty() => {
            members.iter().for_each(|(key, value)| parts(lines, &member(path, key), value));
        }
        Json::Array(items) if !items.is_empty() => {
            let items = items.iter().enumerate();
            items.for_each(|(at, item)| parts(lines, &format!("{path}[{at}]"), item));
        }
        _ if path.is_empty() => lines.push(text),
        _ => lines.push(format!("{path}: {text}")),
    }
}
