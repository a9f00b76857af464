//! The statistics of `rules test`, and its summary.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use super::coverage::Coverage;
use super::isolation::global_state_lines;
use super::matchups::Matchups;
use super::play::CheckedBattle;
use super::terminal::{Palette, WIDTH, count, escaped, pluralise, truncate, wrapped};
use crate::call::BattleResult;
use crate::pool::Pool;

/// Maximum number of distinct end reasons to count.
const REASONS_MAX: usize = 100;
/// Maximum number of end reasons to print.
const REASONS_SHOWN: usize = 6;
/// Maximum number of lines for the kinds of choice that were never made.
const NEVER_CHOSEN_LINES_MAX: usize = 12;

/// Mean CPU time of a step from which Node.js is worth its memory.
const HEAVY_STEP: Duration = Duration::from_millis(5);
/// Mean CPU time of a battle from which it needs checkpoints, even if its steps are light.
const HEAVY_BATTLE: Duration = Duration::from_secs(1);

/// Statistics of the passing battles.
#[derive(Default)]
pub(super) struct TestStats {
    pub(super) battles: u64,
    pub(super) steps: u64,
    calls: u64,
    total_time: Duration,
    longest: Duration,
    /// The CPU time and the steps of the battles that have ended.
    cpu: (Duration, usize),
    /// The wins of each seat.
    wins: Vec<u64>,
    draws: u64,
    reasons: BTreeMap<String, u64>,
    has_hidden: bool,
    pub(super) uses_globals: bool,
    spectator_secret: Option<String>,
    pub(super) coverage: Coverage,
}

impl TestStats {
    pub(super) fn record_call(&mut self, battle: &CheckedBattle) {
        self.calls += 1;
        self.coverage.add_offers(battle.local().offers());
        self.total_time += battle.call_duration;
        self.longest = self.longest.max(battle.call_duration);
        let broken = battle.local().last().broken.as_ref();
        self.uses_globals |= broken.is_some_and(|broken| broken.uses_globals);
        if self.spectator_secret.is_none() {
            self.spectator_secret = broken.and_then(|broken| broken.spectator_secret.clone());
        }
        self.has_hidden |=
            broken.is_some_and(|broken| broken.hidden.iter().any(|it| !it.is_empty()));
    }

    pub(super) fn record_end(&mut self, battle: &CheckedBattle) {
        self.battles += 1;
        self.cpu.0 += battle.local().cpu();
        self.cpu.1 += battle.local().record().steps.len();
        self.coverage.add(&battle.local().record().steps);
        self.coverage.add_moves(&battle.local().record().steps, battle.local().end());
        let (winners, reason) = match (battle.remaining(), battle.local().end()) {
            (Some(remaining), end) => {
                (end.map_or(Some(remaining), BattleResult::winning_seats), "left")
            }
            (None, Some(end)) => (end.winning_seats(), &*end.reason),
            (None, None) => return,
        };
        self.wins.resize(self.wins.len().max(battle.local().record().players.len()), 0);
        self.draws += u64::from(winners.is_none());
        winners.into_iter().flatten().for_each(|seat| self.wins[seat] += 1);
        if self.reasons.len() < REASONS_MAX || self.reasons.contains_key(reason) {
            *self.reasons.entry(reason.to_owned()).or_default() += 1;
        }
    }
}

/// Prints the summary of a passing test.
pub(super) fn print_summary(
    pool: &Arc<Pool>,
    stats: &TestStats,
    matchups: &Matchups,
    palette: Palette,
    out: &mut dyn Write,
) -> io::Result<()> {
    let TestStats {
        battles,
        steps,
        calls,
        total_time,
        longest,
        cpu,
        wins,
        draws,
        reasons,
        has_hidden,
        uses_globals,
        spectator_secret,
        coverage,
    } = stats;
    let all = if coverage.has_random_move {
        let (battles, steps) = (pluralise(*battles, "battle"), pluralise(*steps, "step"));
        format!("No problems found in {battles} with {steps}")
    } else {
        "No problems found in the recorded battles. Random players made no move".to_owned()
    };
    writeln!(out, "{} {}\n", palette.success("✓"), palette.bold(&all))?;
    let ms = |time: Duration| {
        let ms = time.as_secs_f64() * 1_000.0;
        if ms < 10.0 { format!("{ms:.2} ms") } else { format!("{ms:.0} ms") }
    };
    let mean = *total_time / u32::try_from(*calls).unwrap_or(u32::MAX).max(1);
    let speed = Duration::from_secs(1).as_nanos() / mean.as_nanos().max(1);
    let line = |out: &mut dyn Write, label: &str, text: &str| {
        writeln!(out, "  {}{}", palette.dim(&format!("{label:<10}")), truncate(text, WIDTH - 12))
    };
    let percentage = |number: u64| {
        let percent = (100 * number + battles / 2) / (*battles).max(1);
        if percent == 0 && number > 0 { "below 1 %".into() } else { format!("{percent} %") }
    };
    line(
        out,
        "speed",
        &format!(
            "{} steps per second; mean {}, slowest {}",
            count(u64::try_from(speed).unwrap_or(u64::MAX)),
            ms(mean),
            ms(*longest)
        ),
    )?;
    let shares =
        wins.iter().enumerate().map(|(seat, wins)| format!("player {seat} {}", percentage(*wins)));
    let shares: Vec<String> = shares.chain([format!("draws {}", percentage(*draws))]).collect();
    for (at, shares) in shares.chunks(5).enumerate().filter(|_| coverage.has_random_move) {
        line(out, if at == 0 { "winners" } else { "" }, &shares.join(", "))?;
    }
    let mut reasons: Vec<(&String, &u64)> = reasons.iter().collect();
    reasons.sort_by_key(|(_, number)| std::cmp::Reverse(**number));
    let ends: Vec<String> = reasons
        .iter()
        .take(REASONS_SHOWN)
        .map(|(reason, number)| format!("{reason} {}", percentage(**number)))
        .collect();
    let others = if reasons.len() > REASONS_SHOWN { ", …" } else { "" };
    line(out, "ends", &format!("{}{others}", ends.join(", ")))?;
    if let Some(bytes) = pool.memory() {
        line(out, "memory", &format!("{} MB peak", bytes / 1_000_000))?;
    }
    let gaps = coverage.gaps(pool.info(), matchups);
    if !gaps.is_empty() {
        writeln!(out, "\n  {}", palette.warning("This test left gaps in its coverage:"))?;
    }
    for gap in gaps {
        writeln!(out, "    {}", truncate(&gap, WIDTH - 4))?;
    }
    let never_chosen = coverage.never_chosen().join(", ");
    if !never_chosen.is_empty() {
        writeln!(out, "\n  {}", palette.warning("These were offered, but never chosen:"))?;
        for line in wrapped(&never_chosen, WIDTH - 4, NEVER_CHOSEN_LINES_MAX) {
            writeln!(out, "    {line}")?;
        }
    }
    if let Some(path) = spectator_secret {
        let title = "Spectators get no view while it shows something that a player does not see:";
        writeln!(out, "\n  {}", palette.warning(title))?;
        writeln!(out, "    {}", truncate(&escaped(path), WIDTH - 4))?;
        writeln!(out, "    Hide it from the viewer 'spectator', or set `spectators: true`.")?;
    }
    if *uses_globals {
        let title = "A move depends on a variable outside the state, such as a counter for ids.";
        writeln!(out, "\n  {}", palette.warning(title))?;
        writeln!(
            out,
            "    Each rules process has its own, so a battle can get the same id twice."
        )?;
        for (place, text) in global_state_lines(pool.bundle()) {
            writeln!(out, "    {}", truncate(&format!("{place}: {text}"), WIDTH - 4))?;
        }
    }
    let has_heavy_steps = cpu.0 > HEAVY_STEP * u32::try_from(cpu.1 + 1).unwrap_or(u32::MAX);
    let battle_cpu = cpu.0 / u32::try_from(*battles).unwrap_or(u32::MAX).max(1);
    let is_replayed = !pool.info().saves && !pool.info().replicates_state;
    if is_replayed && (has_heavy_steps || battle_cpu > HEAVY_BATTLE) {
        let title =
            "The rules have no save(), so a failover replays each battle while its players wait.";
        writeln!(out, "\n  {}", palette.warning(title))?;
        writeln!(out, "    A battle took {} of CPU time in this test.", ms(battle_cpu))?;
        writeln!(out, "    Define save() and load(), or set `replicate: 'state'`.")?;
    }
    if pool.bundle().nodejs.is_none() && has_heavy_steps {
        writeln!(
            out,
            "\n  These rules are heavy, and probably run several times faster in Node.js. To try that,"
        )?;
        writeln!(
            out,
            "  add \"engine\": \"node-26\" to pack.json, with your major version. See docs/engines.md."
        )?;
    }
    let may_have_roles = *has_hidden && pool.bundle().seats.is_some_and(|it| it.max > 2);
    if may_have_roles && pool.info().hides_turns.is_none() {
        writeln!(
            out,
            "\n  Every player and spectator sees whose turn it is, which gives a hidden role away."
        )?;
        writeln!(
            out,
            "  Set `turns: 'hidden'` in the rules, or `turns: 'public'` if turns are no secret."
        )?;
    }
    if !has_hidden {
        let cause = match pool.info().lists_hidden {
            true => "`hidden` has never listed anything",
            false => "The rules have no `hidden`",
        };
        writeln!(out, "\n  {cause}, so views were not checked for leaked information.")?;
    }
    Ok(())
}
