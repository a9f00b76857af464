//! Writes the results as an HTML page with latency distributions, and as JSON.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::sides::{NAMES, OURS};
use crate::table::{Row, Table, short};
use crate::targets::TARGETS;

const STYLE: &str = include_str!("page.css");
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
        let rounds = NAMES.map(|side| table.rounds(side, row));
        json!({"what": row.name(), "sides": NAMES, "values": values, "rounds": rounds})
    });
    let targets = TARGETS.map(|target| {
        let ratio = target.ratio(table);
        json!({
            "what": target.row.name(), "peer": target.peer, "ratio": ratio, "wanted": target.wanted(),
            "met": ratio.map(|ratio| target.is_met(ratio)),
        })
    });
    json!({"machine": describe_host(), "rows": rows, "targets": targets, "costs": table.costs(OURS)})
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
         side</h1><p>Three processes of each server, under the same load, in one run, on {}. Values are medians of \
         the rounds.<table><tr><th><th>{}<th>peer<th>ratio<th>wanted",
        describe_host().replace('<', "&lt;"),
        NAMES.join("<th>")
    );
    for row in Row::ALL {
        let target = TARGETS.into_iter().find(|target| target.row == row);
        let judged = target.and_then(|target| Some((target, target.ratio(table)?)));
        let class = judged
            .map_or("", |(target, ratio)| if target.is_met(ratio) { "met" } else { "missed" });
        let _ = write!(html, "<tr class='{class}'><th>{}", row.name());
        for side in NAMES {
            let value = table.value(side, row).map(short).unwrap_or_default();
            let _ = write!(html, "<td>{value}");
        }
        if let Some((target, ratio)) = judged {
            let (peer, wanted) = (target.peer, target.wanted());
            let _ = write!(html, "<td>{peer}<td class=ratio>{ratio:.2}<td>{wanted}");
        }
    }
    html += "</table><h2>Latency distributions</h2><p class=key>";
    for side in NAMES {
        let _ = write!(html, "<span class='{side}'>{side}</span> ");
    }
    html += "<div class=plots>";
    for row in Row::ALL {
        html += &plot(table, row);
    }
    html + "</div></main></html>\n"
}

/// Plots each server's cumulative latency distribution.
fn plot(table: &Table, row: Row) -> String {
    let curves = NAMES.map(|side| (side, table.times(side, row)));
    let p99s = curves.iter().filter_map(|(_, times)| times.get(times.len() * 99 / 100).copied());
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
    for (side, times) in curves.iter().filter(|(_, times)| !times.is_empty()) {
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
