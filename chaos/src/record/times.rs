//! Parses server timestamps, and estimates when log lines were written from when they were read.

use super::Nanos;

/// One second in nanoseconds.
pub(crate) const SECOND: i64 = 1_000_000_000;

/// Parses a time such as `2026-11-29T08:00:00.000Z` into nanoseconds since the Unix epoch. Accepts any number of
/// fractional digits.
pub(crate) fn since_epoch(text: &str) -> Option<i64> {
    let number = |from: usize, to: usize| text.get(from..to)?.parse::<i64>().ok();
    let (year, month, day) = (number(0, 4)?, number(5, 7)?, number(8, 10)?);
    let (hour, minute, second) = (number(11, 13)?, number(14, 16)?, number(17, 19)?);
    // Count years from March, so that the leap day is the last day of the year.
    let (year, month) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year / 4 - year / 100 + year / 400;
    let days = 365 * year + leap_days + (153 * month + 2) / 5 + day - 1 - 719_468;
    let seconds = ((days * 24 + hour) * 60 + minute) * 60 + second;
    let digits = text.get(19..)?.strip_prefix('.').unwrap_or_default();
    let digits = digits.bytes().map_while(|it| it.is_ascii_digit().then_some(i64::from(it - b'0')));
    let (part, _) = digits.fold((0, SECOND / 10), |(sum, unit), it| (sum + it * unit, unit / 10));
    seconds.checked_mul(SECOND)?.checked_add(part)
}

/// Estimates when each line of one process was written, on this program's clock. Each input is the time at which the
/// line was read and, if present, its own timestamp (from [`since_epoch`]). The line with the smallest delay gives the
/// offset between the clocks, so no estimate is later than its read time. Assumes that the process's clock was not
/// changed.
pub(crate) fn times(lines: &[(Nanos, Option<i64>)]) -> Vec<Nanos> {
    let mut times: Vec<Nanos> = lines.iter().map(|(read, _)| *read).collect();
    let offsets: Vec<(usize, i64)> = lines
        .iter()
        .enumerate()
        .filter_map(|(index, (read, own))| Some((index, i64::try_from(*read).ok()? - (*own)?)))
        .collect();
    let fastest = offsets.iter().map(|(_, offset)| *offset).min().unwrap_or_default();
    for (index, offset) in offsets {
        let delay = u64::try_from(offset - fastest).unwrap_or_default();
        times[index] = times[index].saturating_sub(delay);
    }
    times
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_timestamps_are_parsed() {
        assert_eq!(since_epoch("1970-01-01T00:00:00Z"), Some(0));
        assert_eq!(since_epoch("2000-02-29T12:34:56.789Z"), Some(951_827_696_789_000_000));
        assert_eq!(since_epoch("2026-11-29T23:11:43.000001Z"), Some(1_795_993_903_000_001_000));
        assert_eq!(since_epoch("soon"), None);
    }

    #[test]
    fn line_read_late_is_dated_by_its_own_timestamp() {
        let line = |read: i64, own: i64| (u64::try_from(read).expect("after the start"), Some(own));
        let lines = [line(105, 1_000), line(170, 1_010), (180, None), line(190, 1_080)];
        assert_eq!(times(&lines), [105, 115, 180, 185]);
    }
}
