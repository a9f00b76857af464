//! Durations and timestamps as text. The server needs calendar dates only in its responses.

use std::time::{SystemTime, UNIX_EPOCH};

use serverv2_machine::WallTime;
use time::{Duration, UtcDateTime};

/// Formats a time for `timestamp` fields: `2025-06-20T08:00:00.000Z`.
pub fn iso_timestamp(time: WallTime) -> String {
    format!("{}Z", date_and_time(time))
}

/// Formats a time as the Node server's database does in `createdAt`: `2025-06-20T08:00:00.000+00:00`.
pub fn with_offset(time: WallTime) -> String {
    format!("{}+00:00", date_and_time(time))
}

/// Formats a time as the Node server's database does in rows: the fraction has no trailing zeros and is omitted if
/// zero.
pub fn as_stored(time: WallTime) -> String {
    let text = date_and_time(time);
    format!("{}+00:00", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Converts a system time to milliseconds since the Unix epoch. Times before 1970 are clamped to the epoch.
pub fn wall(time: SystemTime) -> WallTime {
    let ms = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    WallTime(u64::try_from(ms).unwrap_or(u64::MAX))
}

/// Reason why text is not a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDuration {
    /// It is not a sequence of numbers with units.
    #[error("write a number and a unit, such as 30s, 5m, 1.5h, 3 days or 2w")]
    Malformed,
    /// It has a unit that may mean months.
    #[error("`M` could mean minutes or months: write `min` for minutes, or give months in days")]
    Ambiguous,
    /// It has months or years.
    #[error("months and years differ in length: give them in days")]
    Calendar,
    /// It has a fraction of a second.
    #[error("a duration must be a whole number of seconds")]
    Fraction,
}

/// Parses a duration as people write it, such as `90s`, `1.5h`, `3 days` or `1h 30m`, into seconds.
pub fn parse_seconds(text: &str) -> Result<u64, InvalidDuration> {
    let (mut rest, mut thousandths) = (text.trim(), 0u64);
    loop {
        let number_len = rest.find(|it| !matches!(it, '0'..='9' | '.' | ',')).unwrap_or(rest.len());
        let (number, after) = rest.split_at(number_len);
        let after = after.trim_start();
        let (unit, after) =
            after.split_at(after.find(|it: char| !it.is_alphabetic()).unwrap_or(after.len()));
        let part = parse_thousandths(number).ok_or(InvalidDuration::Malformed)?;
        let sum = part.checked_mul(unit_seconds(unit)?).and_then(|it| it.checked_add(thousandths));
        thousandths = sum.ok_or(InvalidDuration::Malformed)?;
        rest = after.trim_start();
        if rest.is_empty() {
            let is_whole = thousandths.is_multiple_of(1_000);
            return is_whole.then_some(thousandths / 1_000).ok_or(InvalidDuration::Fraction);
        }
    }
}

/// Parses a number with up to two decimals after a point or a comma. Three digits could be a group of thousands.
fn parse_thousandths(number: &str) -> Option<u64> {
    let (whole, decimals) = number.split_once(['.', ',']).unwrap_or((number, "0"));
    let decimals: u64 =
        (1..=2).contains(&decimals.len()).then(|| format!("{decimals:0<3}"))?.parse().ok()?;
    whole.parse::<u64>().ok()?.checked_mul(1_000)?.checked_add(decimals)
}

fn unit_seconds(unit: &str) -> Result<u64, InvalidDuration> {
    match &*unit.to_ascii_lowercase() {
        "m" if unit == "M" => Err(InvalidDuration::Ambiguous),
        "s" | "sec" | "secs" | "second" | "seconds" => Ok(1),
        "m" | "min" | "mins" | "minute" | "minutes" => Ok(60),
        "h" | "hr" | "hrs" | "hour" | "hours" => Ok(3_600),
        "d" | "day" | "days" => Ok(86_400),
        "w" | "wk" | "week" | "weeks" => Ok(604_800),
        "mo" | "month" | "months" | "y" | "yr" | "year" | "years" => Err(InvalidDuration::Calendar),
        "ms" => Err(InvalidDuration::Fraction),
        _ => Err(InvalidDuration::Malformed),
    }
}

/// Times after the year 9999 are clamped to its end.
fn date_and_time(WallTime(ms): WallTime) -> String {
    let since_epoch = Duration::milliseconds(ms.try_into().unwrap_or(i64::MAX));
    let time = UtcDateTime::UNIX_EPOCH.saturating_add(since_epoch);
    let (hour, minute, second, milli) = time.as_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{milli:03}", time.date())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_people_write_them() {
        for (text, seconds) in [
            ("90s", 90),
            (" 5 Min ", 300),
            ("3 days", 259_200),
            ("3D", 259_200),
            ("1.5h", 5_400),
            ("1,25\u{a0}hours", 4_500),
            ("1h30m", 5_400),
            ("1 day 12 hours", 129_600),
            ("0s", 0),
        ] {
            assert_eq!(parse_seconds(text), Ok(seconds), "{text}");
        }
        for text in ["", "5", "h", "-1h", "1h30", "1,500s", "1.2.3h", "1e3s", "99999999999999999w"]
        {
            assert_eq!(parse_seconds(text), Err(InvalidDuration::Malformed), "{text}");
        }
        assert_eq!(parse_seconds("3M"), Err(InvalidDuration::Ambiguous));
        assert_eq!(parse_seconds("3 months"), Err(InvalidDuration::Calendar));
        assert_eq!(parse_seconds("0.5s"), Err(InvalidDuration::Fraction));
    }

    #[test]
    fn timestamps_match_known_dates() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000"),
            (951_782_399_999, "2000-02-28T23:59:59.999"),
            (951_782_400_000, "2000-02-29T00:00:00.000"),
            (951_868_800_000, "2000-03-01T00:00:00.000"),
            (1_750_406_400_000, "2025-06-20T08:00:00.000"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000"),
            (253_402_300_799_999, "9999-12-31T23:59:59.999"),
        ] {
            assert_eq!(iso_timestamp(WallTime(ms)), format!("{text}Z"));
            assert_eq!(with_offset(WallTime(ms)), format!("{text}+00:00"));
        }
        for (ms, text) in [
            (1_750_406_400_000, "2025-06-20T08:00:00+00:00"),
            (1_750_406_400_100, "2025-06-20T08:00:00.1+00:00"),
            (1_750_406_400_123, "2025-06-20T08:00:00.123+00:00"),
        ] {
            assert_eq!(as_stored(WallTime(ms)), text);
        }
        assert_eq!(iso_timestamp(WallTime(u64::MAX)), "9999-12-31T23:59:59.999Z");
    }
}
