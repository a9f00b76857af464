//! Prints a battle in the terminal: choices, messages, changes to each player's view, and problems with their source
//! locations.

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

/// Indentation of a step's details, followed by the width of their label.
const INDENT: usize = 7;
const LABEL: usize = 15;
/// Maximum number of lines per label under one step.
const LINES_MAX: usize = 12;
/// Maximum number of lines for one message or change, followed by the width of each line.
const WRAPPED_MAX: usize = 3;
const ROOM: usize = WIDTH - INDENT - LABEL;
/// Maximum number of stack frames of an exception, and of console lines before it.
const PLACES_MAX: usize = 8;
const LOG_MAX: usize = 10;

/// Each viewer's view, by viewer name.
pub(super) type Views = BTreeMap<String, Json>;

/// Prints the parts of a battle.
pub(super) struct Story<'a> {
    pub(super) out: &'a mut dyn Write,
    pub(super) paint: Paint,
}

impl Story<'_> {
    /// Prints the players, their teams and the rule set.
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

    /// Prints a step's action. `None` is the start of the battle.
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
        let Some(step) = step else { return writeln!(self.out, "{number}  the battle starts") };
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

    /// Prints lines under one label, followed by the number of lines omitted.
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

    /// Prints the messages of a step, and the console output of the rules.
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
                to.map_or_else(|| "to both".to_owned(), |seat| format!("to player {seat}"));
            self.lines(&label, to, &lines)?;
        }
        self.logged(&answer.log)
    }

    /// Prints the console output of the rules.
    fn logged(&mut self, log: &[String]) -> io::Result<()> {
        let lines: Vec<String> =
            log.iter().flat_map(|text| text.lines()).map(|it| cut(it, WIDTH - 20)).collect();
        self.lines("console", None, &lines[lines.len().saturating_sub(LOG_MAX)..])
    }

    /// Prints the changes to each player's view. If `before` is `None`, prints the full views.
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
                    // For a large view, the start of every member is more useful than all of the first member.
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

    /// Prints the battle's outcome, or that it is unfinished.
    pub(super) fn end(&mut self, end: Option<&End>, left: Option<usize>) -> io::Result<()> {
        let text = format!("{:INDENT$}{}", "", ended(end, left));
        writeln!(self.out, "{}", self.paint.good(&text))
    }

    /// Prints a problem with an excerpt of the author's source. `place` is appended to the title.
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

    /// Prints an exception's stack trace, and the source around the innermost frame in the author's own code.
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
        // Skip the excerpt if the column is beyond the available text, as on a very long line.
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

    /// Prints the usual cause of a battle depending on other battles.
    fn outside(&mut self, bundle: &Bundle) -> io::Result<()> {
        writeln!(self.out)?;
        writeln!(
            self.out,
            "  The usual cause is data kept outside the state: a top-level variable is shared by all"
        )?;
        writeln!(self.out, "  battles. Keep the data in the state that start() returns.")?;
        let kept = kept_outside(bundle);
        if !kept.is_empty() {
            writeln!(self.out, "  Possible causes:")?;
        }
        for (place, line) in kept {
            writeln!(self.out, "    {}  {}", self.paint.dim(&place), cut(&line, 60))?;
        }
        Ok(())
    }
}

/// Prints why rules failed to load, with an excerpt of the author's source.
pub fn unloadable(
    bundle: &Bundle,
    fault: &Fault,
    colours: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let out = &mut IgnoreClosedPipe(out);
    let paint = Paint { colours };
    let title = paint.bold(&format!("{} {} failed to load", bundle.id, bundle.version));
    writeln!(out, "{} {title}\n", paint.bad("✗"))?;
    Story { out, paint }.reason(&Wrong::Fault(fault.clone()), bundle)
}

/// Describes a player's action. The choice is truncated to `width` columns.
fn deed(step: &Step, width: usize) -> String {
    match &step.deed {
        Deed::Choose(choice) => format!("chooses {}", short_value(choice, width)),
        Deed::Timeout(_) => "runs out of time".into(),
        Deed::Leave(_) => "leaves the battle and loses".into(),
    }
}

/// Describes a step: the player and their action.
pub(super) fn action(step: &Step, width: usize) -> String {
    format!("player {} {}", step.seat, deed(step, width))
}

/// Describes a battle's outcome briefly. `left` is the seat of the player who left, if any.
pub(super) fn ended(end: Option<&End>, left: Option<usize>) -> String {
    match (end, left) {
        (Some(End { winner: Some(winner), reason }), _) => {
            format!("player {winner} wins: {reason}")
        }
        (Some(End { winner: None, reason }), _) => format!("a draw: {reason}"),
        (None, Some(left)) => format!("player {} wins: the opponent left", 1 - left.min(1)),
        (None, None) => "unfinished".into(),
    }
}

/// Splits a value into parts that each fit on one line.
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
