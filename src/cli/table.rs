//! Table formatting for all commands. Columns fit their contents and are two spaces apart.
//!
//! Control characters are escaped before a cell is measured. Wide characters, such as Chinese, count as two columns.

use serverv2_base::system::output::escape_controls;
use unicode_width::UnicodeWidthStr as _;

/// Maximum cell width. Longer cells are truncated.
const CELL_MAX: usize = 60;

/// Formats a header and rows as a table, without a trailing newline.
pub(super) fn table<const N: usize>(headers: [&str; N], rows: Vec<[String; N]>) -> String {
    align(std::iter::once(headers.map(str::to_owned)).chain(rows).map(Vec::from))
}

/// Like [`table`], for rows that each belong to a game. If the games differ, they get a last column with the header `game`.
pub(super) fn table_of_games<const N: usize>(
    (headers, game): ([&str; N], &str),
    rows: Vec<([String; N], &str)>,
) -> String {
    let is_mixed = rows.iter().any(|(_, game)| *game != rows[0].1);
    let rows = std::iter::once((headers.map(str::to_owned), game)).chain(rows);
    align(
        rows.map(|(row, game)| row.into_iter().chain(is_mixed.then(|| game.to_owned())).collect()),
    )
}

fn align(rows: impl Iterator<Item = Vec<String>>) -> String {
    let rows: Vec<Vec<String>> =
        rows.map(|row| row.iter().map(|cell| fit_cell(cell)).collect()).collect();
    let width = |at: usize| rows.iter().map(|row| row[at].width()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
    let lines = rows.iter().map(|row| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| {
            let padding = width - cell.width();
            format!("{cell}{:padding$}", "")
        });
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Fills a cell whose value may be missing.
pub(super) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn fit_cell(cell: &str) -> String {
    let cell = escape_controls(cell, |_| false);
    if cell.width() <= CELL_MAX {
        return cell.into_owned();
    }
    let mut truncated = String::new();
    for character in cell.chars() {
        if truncated.width() >= CELL_MAX - 2 {
            break;
        }
        truncated.push(character);
    }
    truncated + "…"
}

/// Formats a duration in a human-readable unit.
pub(super) fn format_duration(ms: u64) -> String {
    match ms / 1_000 {
        0 => format!("{ms} ms"),
        s @ 1..=119 => format!("{s} s"),
        s @ 120..=7_199 => format!("{} min", s / 60),
        s => format!("{} h", s / 3_600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_align_with_wide_long_and_control_characters() {
        let rows = vec![
            ["阿卡迪亚".to_owned(), "1".to_owned()],
            ["a\u{1b}[31m\nb".to_owned(), "2".to_owned()],
            ["x".repeat(100), String::new()],
        ];
        let shown = table(["name", "n"], rows);
        let lines: Vec<&str> = shown.lines().collect();
        assert_eq!(lines.len(), 4, "{shown}");
        let column_of = |line: &str, mark: char| line[..line.rfind(mark).unwrap()].width();
        assert_eq!(column_of(lines[1], '1'), column_of(lines[0], 'n'));
        assert_eq!(column_of(lines[2], '2'), column_of(lines[0], 'n'));
        assert!(lines[3].width() <= CELL_MAX && lines[3].ends_with('…'));
        assert!(!shown.contains('\u{1b}'));
    }

    #[test]
    fn durations_use_a_suitable_unit() {
        let formatted = [999, 1_000, 119_999, 120_000, 7_200_000].map(format_duration);
        assert_eq!(formatted, ["999 ms", "1 s", "119 s", "2 min", "2 h"]);
    }
}
