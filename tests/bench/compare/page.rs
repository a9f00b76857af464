//! Writes the results as an HTML page with latency distributions, and as JSON.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::sides::NAMES;
use crate::table::{Row, Table, short};

const STYLE: &str = include_str!("page.css");
/// CSS class and label of each server.
const SIDES: [(&str, &str); 3] = [("ours", "ours"), ("lock", "Node + lock"), ("lua", "Node + Lua")];
/// Size of a plot.
const WIDTH: f64 = 440.0;
const HEIGHT: f64 = 150.0;
/// Number of points per curve.
const POINTS: usize = 100;

/// Writes both files and returns the path of the page.
pub(crate) fn write(dir: &Path, table: &Table) -> io::Result<PathBuf> {
    std::fs::create_dir_all(dir)?;
    let path = dir.canonicalize()?.join("compare.html");
    std::fs::write(path.with_extension("json"), format!("{:#}\n", document(table)))?;
    std::fs::write(&path, page(table))?;
    Ok(path)
}

fn document(table: &Table) -> Value {
    let rows = Row::ALL.map(|row| {
        let values: Value = NAMES.map(|side| table.value(side, row)).to_vec().into();
        let ratio = table.ratio(row);
        json!({
            "what": row.name(), "sides": NAMES, "values": values, "ratio": ratio, "goal": row.goal(),
            "met": ratio.map(|ratio| row.is_met(ratio)),
        })
    });
    json!({"machine": describe_host(), "rows": rows.to_vec()})
}

fn describe_host() -> String {
    let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpuinfo.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    format!("{cores} × {}", model.map_or("unknown CPU", |(_, model)| model.trim()))
}

fn page(table: &Table) -> String {
    let mut html = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport \
         content='width=device-width'><title>Side by side</title><style>{STYLE}</style><main><h1>Side by \
         side</h1><p>Three processes of each server, under the same load, in one run, on {}. The ratio compares \
         ours with Node + lock. <table><tr><th><th>ours<th>Node + lock<th>Node + Lua<th>ratio<th>goal",
        describe_host().replace('<', "&lt;")
    );
    for row in Row::ALL {
        let ratio = table.ratio(row);
        let class = ratio.map_or("", |ratio| if row.is_met(ratio) { "met" } else { "missed" });
        let sign = if row == Row::Matches { "≥" } else { "≤" };
        let _ = write!(html, "<tr class='{class}'><th>{}", row.name());
        for side in NAMES {
            let value = table.value(side, row).map(short).unwrap_or_default();
            let _ = write!(html, "<td>{value}");
        }
        let ratio = ratio.map(short).unwrap_or_default();
        let _ = write!(html, "<td class=ratio>{ratio}<td>{sign} {}", row.goal());
    }
    html += "</table><h2>Latency distributions</h2><p class=key>";
    for (side, name) in SIDES {
        let _ = write!(html, "<span class='{side}'>{name}</span> ");
    }
    html += "<div class=plots>";
    for row in Row::ALL {
        html += &plot(table, row);
    }
    html + "</div></main></html>\n"
}

/// Plots each server's cumulative latency distribution.
fn plot(table: &Table, row: Row) -> String {
    let times_of = |side: &str| table.0.get(side).and_then(|values| values.times.get(&row));
    let p99s = SIDES.iter().filter_map(|(side, _)| {
        let times = times_of(side)?;
        times.get(times.len() * 99 / 100).copied()
    });
    let longest = p99s.fold(0.0, f64::max);
    if longest == 0.0 {
        return String::new();
    }
    let name = row.name().trim_end_matches(", p50, ms");
    let mut svg = format!(
        "<figure><figcaption>{name}</figcaption><svg viewBox='-34 -8 {} {}'>\
         <path class=axis d='M0 0V{HEIGHT}H{WIDTH}'/>",
        WIDTH + 64.0,
        HEIGHT + 30.0
    );
    for (share, label) in [(0.5, "50 %"), (0.9, "90 %"), (1.0, "all")] {
        let y = HEIGHT * (1.0 - share);
        let _ = write!(
            svg,
            "<path class=grid d='M0 {y}H{WIDTH}'/><text class=share x=-4 y={}>{label}</text>",
            y + 4.0
        );
    }
    for part in 0..=4 {
        let x = WIDTH * f64::from(part) / 4.0;
        let ms = short(longest * f64::from(part) / 4.0);
        let _ = write!(svg, "<text x={x} y={}>{ms} ms</text>", HEIGHT + 16.0);
    }
    for (side, _) in SIDES {
        let Some(times) = times_of(side).filter(|times| !times.is_empty()) else { continue };
        let mut line = String::new();
        for point in 0..=POINTS {
            let time = times[(times.len() - 1) * point / POINTS];
            let x = WIDTH * (time / longest).min(1.0);
            let y = HEIGHT * (1.0 - point as f64 / POINTS as f64);
            let _ = write!(line, "{}{x:.1} {y:.1}", if point == 0 { 'M' } else { 'L' });
        }
        let _ = write!(svg, "<path class='{side}' d='{line}'/>");
    }
    svg + "</svg></figure>"
}
