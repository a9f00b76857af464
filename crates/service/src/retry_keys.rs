//! Decides which `Idempotency-Key` may fetch an answer that has a secret: credentials, tokens or the id of a match.
//!
//! Whoever repeats the key gets that answer, so it must be as hard to guess as the secret. No test can show that a text is
//! random, so only what looks like the output of a usual generator counts. A request with any other key runs as if it had
//! none.

/// Number of hexadecimal digits in a UUID.
const HEX_DIGITS_MIN: usize = 32;
/// Minimum length of any other key. A Nano ID has 21 characters.
const CHARS_MIN: usize = 20;
/// Minimum number of characters that neither repeat the one before nor count on from it.
const JUMPS_MIN: usize = 15;
/// Minimum number of changes between digits, small letters and capitals. Words, times and counters have few.
const CHANGES_MIN: usize = 4;

/// Returns whether a key, without its quotes, looks random.
pub fn looks_random(key: &str) -> bool {
    let count = |bytes: &[u8], counts: fn(u8, u8) -> bool| {
        bytes.array_windows().filter(|[a, b]| counts(*a, *b)).count()
    };
    let is_jump = |a: u8, b: u8| b.wrapping_sub(a) > 1;
    let digits: Vec<u8> = key.bytes().filter(|it| *it != b'-').collect();
    if digits.len() >= HEX_DIGITS_MIN && digits.iter().all(u8::is_ascii_hexdigit) {
        return count(&digits, is_jump) >= JUMPS_MIN && digits.iter().any(u8::is_ascii_alphabetic);
    }
    let is_change = |a: u8, b: u8| {
        let class = |it: u8| (it.is_ascii_digit(), it.is_ascii_uppercase());
        a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric() && class(a) != class(b)
    };
    key.len() >= CHARS_MIN
        && count(key.as_bytes(), is_jump) >= JUMPS_MIN
        && count(key.as_bytes(), is_change) >= CHANGES_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_keys_look_random_and_counters_times_and_words_do_not() {
        for key in [
            "8e03978e-40d5-43e8-bc93-6894a57f9324",
            "444535f9378a3dfa1b8604bc9e05a303",
            "V1StGXR8_Z5jdHi6B-myT",
            "01ARZ3NDEKTSV4RRFFQ69G5FAV",
            "q1Z+3wJx0Lk9/Tb2mYp7cA==",
            "join:8e03978e-40d5-43e8-bc93-6894a57f9324",
        ] {
            assert!(looks_random(key), "{key}");
        }
        for key in [
            "1",
            "first-try",
            "1736488609123",
            "request-1736488609123-17",
            "2027-01-10T05:58:03.123Z",
            "player-ann-joins-the-table-at-seat-0",
            "00000000-0000-4000-8000-0000001a2b3c",
            "0123456789abcdef0123456789abcdef",
            "17364886091231736488609123173648860",
            &"x".repeat(64),
        ] {
            assert!(!looks_random(key), "{key}");
        }
    }
}
