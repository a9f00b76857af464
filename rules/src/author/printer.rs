//! Prints a battle in the terminal: choices, messages, changes to each player's view, and problems with their source
//! locations.

use std::io::{self, Write};

use serde_json::Value as Json;
use unicode_width::UnicodeWidthStr as _;

use super::diff::changes;
use super::isolation::global_state_lines;
use super::output::IgnoreClosedPipe;
use super::problem::BattleProblem;
use super::terminal::{
    Palette, WIDTH, abbreviate, abbreviate_value, member_path, padded, truncate, wrapped,
};
use crate::bundle::Bundle;
use crate::call::{BattleResult, RulesError, RulesReply, Viewer, Views};
use crate::lazy_json::LazyJson;
use crate::record::{Record, Step, StepAction};
use crate::trace::SourcePosition;

/// Indentation of a step's details, followed by the width of their label.
const INDENT: usize = 7;
const LABEL_WIDTH: usize = 15;
/// Maximum number of lines per label under one step.
const LINES_MAX: usize = 12;
/// Maximum number of lines for one message or change, followed by the width of each line.
const WRAPPED_MAX: usize = 3;
const TEXT_WIDTH: usize = WIDTH - INDENT - LABEL_WIDTH;
/// Maximum number of stack frames of an exception, and of console lines before it.
const FRAMES_MAX: usize = 8;
const CONSOLE_LINES_MAX: usize = 10;

/// Prints the parts of a battle.
pub(super) struct BattlePrinter<'a> {
    pub(super) out: &'a mut dyn Write,
    pub(super) palette: Palette,
}

impl BattlePrinter<'_> {
    /// Prints the players, their teams and the rule set.
    pub(super) fn players(&mut self, record: &Record) -> io::Result<()> {
        for (seat, player) in record.players.iter().enumerate() {
            let with = match &player.team {
                Json::Null => String::new(),
                team => format!(" with {}", abbreviate_value(team, WIDTH - 40)),
            };
            let name = truncate(&player.name, 20);
            writeln!(
                self.out,
                "  {} is {name}{with}",
                self.palette.seat(seat, &format!("player {seat}"))
            )?;
        }
        let id = record.rule_set.as_ref().and_then(|rule_set| rule_set["id"].as_str());
        if let Some(id) = id {
            writeln!(self.out, "  the rule set is {}", truncate(id, WIDTH - 20))?;
        }
        writeln!(self.out)
    }

    /// Prints a step's action. `None` is the start of the battle.
    pub(super) fn step(
        &mut self,
        number: usize,
        step: Option<&Step>,
        has_problem: bool,
    ) -> io::Result<()> {
        let number = match has_problem {
            true => self.palette.error(&format!("✗{number:>4}")),
            false => self.palette.dim(&format!("{number:>5}")),
        };
        let Some(step) = step else { return writeln!(self.out, "{number}  the battle starts") };
        let player = self.palette.seat(step.seat, &format!("player {}", step.seat));
        writeln!(
            self.out,
            "{number}  {player} {}",
            self.palette.bold(&describe_action(step, WIDTH - 24))
        )
    }

    fn line(&mut self, label: &str, seat: Option<usize>, text: &str) -> io::Result<()> {
        let label = padded(label, LABEL_WIDTH);
        let label = match seat {
            Some(seat) => self.palette.seat(seat, &label),
            None => self.palette.dim(&label),
        };
        writeln!(self.out, "{:INDENT$}{label}{text}", "")
    }

    /// Prints lines under one label, followed by the number of lines omitted.
    fn lines(&mut self, label: &str, seat: Option<usize>, lines: &[String]) -> io::Result<()> {
        for (index, text) in lines.iter().take(LINES_MAX).enumerate() {
            for (part, line) in wrapped(text, TEXT_WIDTH, WRAPPED_MAX).iter().enumerate() {
                self.line(if index + part == 0 { label } else { "" }, seat, line)?;
            }
        }
        match lines.len().checked_sub(LINES_MAX) {
            None | Some(0) => Ok(()),
            Some(more) => self.line("", seat, &format!("… and {more} more")),
        }
    }

    /// Prints the messages of a step, and the console output of the rules.
    pub(super) fn messages(&mut self, reply: &RulesReply) -> io::Result<()> {
        let mut groups: Vec<(Option<usize>, Vec<String>)> = Vec::new();
        for message in &reply.messages {
            let kind = truncate(&message.kind, TEXT_WIDTH / 2);
            let data = abbreviate(message.data.get(), WRAPPED_MAX * TEXT_WIDTH);
            let line = if data == "{}" { kind } else { format!("{kind} {data}") };
            match groups.last_mut().filter(|(to, _)| *to == message.recipient()) {
                Some((_, lines)) => lines.push(line),
                None => groups.push((message.recipient(), vec![line])),
            }
        }
        for (to, lines) in groups {
            let label = to.map_or_else(
                || format!("to {}", everyone(reply.choices.len())),
                |seat| format!("to player {seat}"),
            );
            self.lines(&label, to, &lines)?;
        }
        self.console(&reply.log)
    }

    /// Prints the console output of the rules.
    fn console(&mut self, log: &[String]) -> io::Result<()> {
        let lines: Vec<String> =
            log.iter().flat_map(|text| text.lines()).map(|it| truncate(it, WIDTH - 20)).collect();
        self.lines("console", None, &lines[lines.len().saturating_sub(CONSOLE_LINES_MAX)..])
    }

    /// Prints the changes to each player's view. If `before` is `None`, prints the full views.
    pub(super) fn view_changes(&mut self, before: Option<&Views>, now: &Views) -> io::Result<()> {
        let view = |views: &Views, name| views.get(name).map_or(Json::Null, LazyJson::to_value);
        let seats = (0..crate::SEATS_MAX)
            .map(|seat| Viewer::Seat(seat).name())
            .filter(|it| now.contains_key(*it));
        let seen = seats.map(|name| match before {
            Some(before) => {
                let changes = changes(&view(before, name), &view(now, name));
                changes.iter().map(|change| change.render(TEXT_WIDTH)).collect::<Vec<String>>()
            }
            None => {
                let (view, mut lines) = (view(now, name), Vec::new());
                split_value(&mut lines, "", &view);
                match view {
                    // For a large view, the start of every member is more useful than all of the first member.
                    Json::Object(members) if lines.len() > 2 * LINES_MAX => members
                        .iter()
                        .map(|(key, value)| {
                            truncate(
                                &format!(
                                    "{}: {}",
                                    member_path("", key),
                                    abbreviate_value(value, TEXT_WIDTH)
                                ),
                                TEXT_WIDTH,
                            )
                        })
                        .collect(),
                    _ => lines,
                }
            }
        });
        let seen: Vec<Vec<String>> = seen.collect();
        let is_common =
            |line: &String| seen.len() > 1 && seen.iter().all(|lines| lines.contains(line));
        let common: Vec<String> =
            seen.iter().take(1).flatten().filter(|it| is_common(it)).cloned().collect();
        self.lines(&format!("{} see", everyone(seen.len())), None, &common)?;
        seen.iter().enumerate().try_for_each(|(seat, lines)| {
            let own: Vec<String> = lines.iter().filter(|it| !is_common(it)).cloned().collect();
            self.lines(&format!("{seat} sees"), Some(seat), &own)
        })
    }

    /// Prints the battle's outcome, or that it is unfinished.
    pub(super) fn end(
        &mut self,
        end: Option<&BattleResult>,
        remaining: Option<Vec<usize>>,
    ) -> io::Result<()> {
        let text = format!("{:INDENT$}{}", "", describe_outcome(end, remaining));
        writeln!(self.out, "{}", self.palette.success(&text))
    }

    /// Prints a problem with an excerpt of the author's source. `location` is appended to the title.
    pub(super) fn problem(
        &mut self,
        problem: &BattleProblem,
        location: &str,
        bundle: &Bundle,
    ) -> io::Result<()> {
        let title = self.palette.bold(&problem.title());
        writeln!(self.out, "{} {title}{location}\n", self.palette.error("✗"))?;
        self.reason(problem, bundle)
    }

    fn reason(&mut self, problem: &BattleProblem, bundle: &Bundle) -> io::Result<()> {
        for line in problem.details().iter().flat_map(|text| text.lines()).take(LINES_MAX) {
            for part in wrapped(line, WIDTH - 2, LINES_MAX) {
                writeln!(self.out, "  {part}")?;
            }
        }
        self.source(problem, bundle)?;
        match problem {
            BattleProblem::RulesFailed(RulesError::Thrown { log, .. }) => self.console(log),
            BattleProblem::NotIsolated { .. } => self.global_state_hint(bundle),
            _ => Ok(()),
        }
    }

    /// Prints a problem's stack trace, and the author's source around its position.
    fn source(&mut self, problem: &BattleProblem, bundle: &Bundle) -> io::Result<()> {
        let trace = bundle.trace();
        let Some(position) = problem.position(&trace) else { return Ok(()) };
        let frames = trace.frames(problem.stack());
        for frame in frames.iter().take(FRAMES_MAX) {
            writeln!(self.out, "    at {}", truncate(&frame.to_string(), WIDTH - 7))?;
        }
        if frames.is_empty() {
            writeln!(self.out, "    see {}", truncate(&position.to_string(), WIDTH - 8))?;
        }
        self.excerpt(&position, &trace.excerpt(&position))
    }

    /// Prints lines of source code, and marks the position in them.
    pub(super) fn excerpt(
        &mut self,
        position: &SourcePosition,
        lines: &[(u32, String)],
    ) -> io::Result<()> {
        let column = usize::try_from(position.column).unwrap_or(usize::MAX);
        let contains_column = |(number, line): &(u32, String)| {
            *number == position.line && column <= line.chars().count() + 1
        };
        // Skip the excerpt if the column is beyond the available text, as on a very long line.
        if !lines.iter().any(contains_column) {
            return Ok(());
        }
        writeln!(self.out)?;
        for (number, line) in lines {
            let text = truncate(line, WIDTH - 12);
            if *number != position.line {
                writeln!(
                    self.out,
                    "  {}",
                    self.palette.dim(format!("  {number:>5} │ {text}").trim_end())
                )?;
                continue;
            }
            let before: String = line.chars().take(column.saturating_sub(1)).collect();
            let spaces = truncate(&before, WIDTH - 12).width();
            writeln!(self.out, "  {} {number:>5} │ {text}", self.palette.error("▸"))?;
            writeln!(
                self.out,
                "  {} {}",
                self.palette.dim("        │"),
                self.palette.error(&format!("{:spaces$}^", ""))
            )?;
        }
        Ok(())
    }

    /// Prints the usual cause of a battle depending on other battles.
    fn global_state_hint(&mut self, bundle: &Bundle) -> io::Result<()> {
        writeln!(self.out)?;
        writeln!(
            self.out,
            "  The usual cause is data kept outside the state: a top-level variable is shared by all"
        )?;
        writeln!(
            self.out,
            "  battles. Keep the data in the state that start() returns. A counter for ids may stay\n  outside with `replicate: 'state'`."
        )?;
        let suspects = global_state_lines(bundle);
        if !suspects.is_empty() {
            writeln!(self.out, "  Possible causes:")?;
        }
        for (position, line) in suspects {
            writeln!(self.out, "    {}  {}", self.palette.dim(&position), truncate(&line, 60))?;
        }
        Ok(())
    }
}

/// Prints why rules failed to load, with an excerpt of the author's source.
pub fn print_load_error(
    bundle: &Bundle,
    error: &RulesError,
    colours: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let out = &mut IgnoreClosedPipe(out);
    let palette = Palette { colours };
    let title = palette.bold(&format!("{} {} failed to load", bundle.id, bundle.version));
    writeln!(out, "{} {title}\n", palette.error("✗"))?;
    BattlePrinter { out, palette }.reason(&BattleProblem::RulesFailed(error.clone()), bundle)
}

/// Describes a player's action. The choice is truncated to `width` columns.
fn describe_action(step: &Step, width: usize) -> String {
    match &step.action {
        StepAction::Choose(choice) => format!("chooses {}", abbreviate_value(choice, width)),
        StepAction::Timeout(_) => "runs out of time".into(),
        StepAction::Leave(_) => "leaves the battle and loses".into(),
    }
}

/// Describes a step: the player and their action.
pub(super) fn describe_step(step: &Step, width: usize) -> String {
    format!("player {} {}", step.seat, describe_action(step, width))
}

fn everyone(seats: usize) -> &'static str {
    if seats == 2 { "both" } else { "all" }
}

/// Describes a battle's outcome briefly. `remaining` are the players who have not left, if they are too few to go on.
pub(super) fn describe_outcome(
    end: Option<&BattleResult>,
    remaining: Option<Vec<usize>>,
) -> String {
    let listed =
        |numbers: &[usize]| numbers.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
    let (winners, reason) = match (end, remaining) {
        (Some(BattleResult { undecided: true, .. }), _) => return "undecided".into(),
        (Some(BattleResult { places: Some(places), reason, .. }), _) => {
            return format!("places {}: {reason}", listed(places));
        }
        (Some(end), _) => (end.winning_seats(), &*end.reason),
        (None, Some(remaining)) if remaining.is_empty() => (Some(remaining), "the player left"),
        (None, Some(remaining)) => (Some(remaining), "the opponent left"),
        (None, None) => return "unfinished".into(),
    };
    match winners.as_deref() {
        None => format!("a draw: {reason}"),
        Some([]) => format!("nobody wins: {reason}"),
        Some([winner]) => format!("player {winner} wins: {reason}"),
        Some(winners) => format!("players {} win: {reason}", listed(winners)),
    }
}

/// Splits a value into parts that each fit on one line.
fn split_value(lines: &mut Vec<String>, path: &str, value: &Json) {
    let text = abbreviate_value(value, usize::MAX / 8);
    if path.width() + 2 + text.width() <= TEXT_WIDTH && !path.is_empty() {
        return lines.push(format!("{path}: {text}"));
    }
    match value {
        Json::Object(members) if !members.is_empty() => {
            members
                .iter()
                .for_each(|(key, value)| split_value(lines, &member_path(path, key), value));
        }
        Json::Array(items) if !items.is_empty() => {
            let items = items.iter().enumerate();
            items.for_each(|(at, item)| split_value(lines, &format!("{path}[{at}]"), item));
        }
        _ if path.is_empty() => lines.push(text),
        _ => lines.push(format!("{path}: {text}")),
    }
}
