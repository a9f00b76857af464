//! Hashes of what the rules show players, by which a replay is compared with the battle that was played.
//!
//! The hashes are stored in the Raft log, so they must never change. They detect mistakes, not attacks.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::json_scanner::string_end;

/// Returns the hash of a sequence, given that of its earlier items.
pub fn chain(earlier: u64, item: u64) -> u64 {
    xxh3_64_with_seed(&item.to_le_bytes(), earlier)
}

/// Returns the hash of a text.
pub fn of_text(text: &str) -> u64 {
    xxh3_64(text.as_bytes())
}

/// Returns the hash of any bytes.
pub fn of_bytes(bytes: &[u8]) -> u64 {
    xxh3_64(bytes)
}

/// An array or object that has not been read to its end.
struct Open {
    is_object: bool,
    hash: u64,
    /// The hash of the key whose value comes next.
    key: Option<u64>,
}

/// Returns the hash of valid JSON. It does not depend on the order of an object's members, which a checkpoint may change.
pub(crate) fn of_json(text: &str) -> u64 {
    let (bytes, mut at) = (text.as_bytes(), 0);
    let mut open: Vec<Open> = Vec::new();
    while let Some(&byte) = bytes.get(at) {
        let start = at;
        at += 1;
        let value = match byte {
            b',' | b':' | b' ' | b'\t' | b'\r' | b'\n' => continue,
            b'[' | b'{' => {
                open.push(Open { is_object: byte == b'{', hash: 0, key: None });
                continue;
            }
            b']' | b'}' => chain(open.pop().map_or(0, |closed| closed.hash), byte.into()),
            _ => {
                let is_end = |byte: &&u8| b",]} \t\r\n".contains(byte);
                at = match byte {
                    b'"' => string_end(bytes, at),
                    _ => at + bytes[at..].iter().take_while(|byte| !is_end(byte)).count(),
                };
                xxh3_64(&bytes[start..at])
            }
        };
        let Some(parent) = open.last_mut() else { return value };
        match parent.key.take() {
            Some(key) => parent.hash = parent.hash.wrapping_add(chain(key, value)),
            None if parent.is_object => parent.key = Some(value),
            None => parent.hash = chain(parent.hash, value),
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_the_order_of_members_is_ignored() {
        let hash = of_json(r#"{"a":[1,{"b":"\"}","c":null}],"d":2}"#);
        assert_eq!(of_json(r#"{"d": 2, "a": [1, {"c": null, "b": "\"}"}]}"#), hash);
        assert_eq!(hash, 1_319_242_861_666_160_650, "stored hashes must keep their value");
        let distinct = [
            "[1,2]",
            "[2,1]",
            "[12]",
            "[[1],2]",
            "[1,[2]]",
            r#"["1",2]"#,
            r#"{"a":1,"b":2}"#,
            r#"{"a":2,"b":1}"#,
            r#"{"a":"b"}"#,
            r#"{"b":"a"}"#,
            "[]",
            "{}",
        ];
        assert_eq!(BTreeSet::from(distinct.map(of_json)).len(), distinct.len());
    }
}
