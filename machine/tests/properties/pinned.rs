//! Replays the logs that released versions have generated, and compares the results with theirs.
//!
//! `testdata/pinned/VERSION.zst` holds the encoded entries, so no change of the generator affects them. `VERSION.txt` has
//! a line for each log, with hashes of the replies, the effects and the snapshot in each part of it.
//!
//! **Never change these files.** A difference means that this build and that version would diverge in one cluster. Put
//! the new behaviour behind a new feature level.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;

use serverv2_machine::{Effect, Entry, Records, Snapshot, decode_entry, encode_entry};
use sha2::{Digest as _, Sha256};

use crate::log::{Log, State};

const DIRECTORY: &str = "testdata/pinned";
const VERSIONS: [&str; 3] = ["0.5.0", "0.6.0", "0.7.0"];
const LOGS: u64 = 200;
/// Number of entries in a part of a log.
const PART: usize = 32;

/// Describes an effect as the pinned versions did, with the fields that `Display` omits and no snapshot holds. If only
/// the wording of `Display` changes, keep the former text here.
fn describe(effect: &Effect) -> String {
    let list = |keys: &[_]| keys.iter().map(ToString::to_string).collect::<String>();
    let rest = match effect {
        Effect::MatchFound { opponent_name, .. } => opponent_name.to_string(),
        Effect::SeatLost { player, others, grace_ms, .. } => {
            format!("{player} {} {grace_ms}", list(others))
        }
        Effect::SeatReconnected { player, others, .. } => format!("{player} {}", list(others)),
        Effect::BattleEnded { sessions, digest, .. } => {
            format!("{} {digest:?}", list(sessions.as_slice()))
        }
        Effect::TicketRechecked { rejection: Some(text), .. } => text.to_string(),
        Effect::DigestReported { digest, .. } => digest.to_string(),
        Effect::TokensRevoked { player: Some(player), .. } => player.to_string(),
        Effect::PrivateRoomChanged(changed) => list(changed.former_member.as_slice()),
        _ => String::new(),
    };
    format!("{effect} {rest}")
}

/// Applies one part of a log. Returns the hashes of its replies, of its effects, and of the snapshot with the records.
fn hashes(state: &mut State, part: usize, entries: &[Entry]) -> [String; 3] {
    let (mut replies, mut effects) = (String::new(), String::new());
    for (index, entry) in (1 + (part * PART) as u64..).zip(entries) {
        for applied in state.apply(index, entry) {
            match applied.outcome {
                Ok(reply) => writeln!(replies, "{reply}").unwrap(),
                Err(rejection) => writeln!(replies, "{}", rejection.code()).unwrap(),
            }
            effects.extend(applied.effects.iter().map(describe));
            effects.push('\n');
        }
    }
    let mut stored = Snapshot::without_records(&state.machine).encode();
    for (key, value) in state.records.all() {
        push_frame(&mut stored, &key);
        push_frame(&mut stored, &value);
    }
    let hash = |bytes| Sha256::digest(bytes)[..3].iter().map(|it| format!("{it:02x}")).collect();
    [replies.into_bytes(), effects.into_bytes(), stored].map(hash)
}

fn push_frame(to: &mut Vec<u8>, bytes: &[u8]) {
    to.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    to.extend_from_slice(bytes);
}

fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = u32::from_le_bytes(bytes.split_off(..4)?.try_into().unwrap());
        bytes.split_off(..length as usize)
    })
}

fn assert_behaves_like(version: &str, numbers: RangeInclusive<u64>) {
    let packed = fs::read(format!("{DIRECTORY}/{version}.zst")).unwrap();
    let size = zstd_safe::get_frame_content_size(&packed).unwrap().unwrap();
    let mut logs = Vec::with_capacity(size as usize);
    zstd_safe::decompress(&mut logs, &packed).unwrap();
    let lines = fs::read_to_string(format!("{DIRECTORY}/{version}.txt")).unwrap();
    assert_eq!([frames(&logs).count(), lines.lines().count()], [LOGS as usize; 2]);
    let all = (1..).zip(frames(&logs).zip(lines.lines()));
    for (number, (log, line)) in all.filter(|it| numbers.contains(&it.0)) {
        let decode = |it| decode_entry(it).unwrap_or_else(|error| panic!("log {number}: {error}"));
        let entries: Vec<_> = frames(log).map(decode).collect();
        let (mut state, mut pinned) = (State::default(), line.split([' ', ':']));
        for (part, entries) in entries.chunks(PART).enumerate() {
            let found = ["replies", "effects", "stored bytes"]
                .into_iter()
                .zip(hashes(&mut state, part, entries));
            let differing: Vec<_> =
                found.filter(|it| pinned.next() != Some(&it.1)).map(|it| it.0).collect();
            let commands =
                entries.iter().flat_map(|it| &it.proposals).map(|it| format!("\n{}", it.command));
            assert!(
                differing.is_empty(),
                "log {number} differs from {version} in its {} at entries {} to {} (level {}). Put new behaviour \
                 behind a new feature level. The commands there:{}",
                differing.join(" and "),
                part * PART + 1,
                part * PART + entries.len(),
                state.machine.level(),
                commands.collect::<String>(),
            );
        }
    }
}

#[test]
fn first_logs_give_the_same_results() {
    VERSIONS.iter().for_each(|version| assert_behaves_like(version, 1..=20));
}

#[test]
fn other_logs_give_the_same_results() {
    VERSIONS.iter().for_each(|version| assert_behaves_like(version, 21..=LOGS));
}

#[test]
#[ignore = "make pin, once at a release; it names the files after this version, and replaces none"]
fn pin_this_version() {
    let generate = |seed| {
        let mut log = Log::default();
        log.generate(seed, &crate::standard_steps(seed)).unwrap();
        log.entries
    };
    let logs: Vec<_> = (0..LOGS).map(generate).collect();
    crate::assert_complete(&logs);
    let (mut all, mut lines) = (Vec::new(), String::new());
    for log in logs {
        let (mut bytes, mut state) = (Vec::new(), State::default());
        log.iter().for_each(|entry| push_frame(&mut bytes, &encode_entry(entry).unwrap()));
        push_frame(&mut all, &bytes);
        let parts =
            log.chunks(PART).enumerate().map(|(at, it)| hashes(&mut state, at, it).join(":"));
        writeln!(lines, "{}", parts.collect::<Vec<_>>().join(" ")).unwrap();
    }
    let mut packed = Vec::with_capacity(all.len());
    zstd_safe::compress(&mut packed, &all, 19).unwrap();
    for (extension, bytes) in [("zst", packed), ("txt", lines.into_bytes())] {
        let path = Path::new(DIRECTORY).join(format!("{}.{extension}", env!("CARGO_PKG_VERSION")));
        File::create_new(path).unwrap().write_all(&bytes).unwrap();
    }
}
