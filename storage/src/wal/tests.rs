//! Tests of truncating segment files at any offset, and of reusing them.

use super::*;

fn folder(dir: &tempfile::TempDir) -> Folder {
    Folder::open(dir.path(), 1).unwrap()
}

#[test]
fn each_beginning_of_what_was_written_is_a_state_in_which_the_log_was() {
    let dir = tempfile::tempdir().unwrap();
    let folder = folder(&dir);
    let mut wal = Wal::create(&folder, State::default(), Places::default()).unwrap();
    let mut states = Vec::new();
    let mut note = |wal: &Wal| {
        let end = wal.at + wal.waiting.len() as u64;
        states.push((end as usize, wal.state.clone(), wal.reader.range()));
    };
    note(&wal);
    for step in 0..16 {
        match step {
            0 => wal.opened(1),
            5 => wal.truncate_from(2),
            6 | 12 => wal.vote(&[step; 9]),
            9 => wal.committed(b"committed"),
            11 => wal.purge(&Purged { index: 3, about: b"about".to_vec() }),
            _ => wal.append(wal.reader.range().end, &[step; 20]),
        }
        .unwrap();
        note(&wal);
    }
    wal.sync().unwrap();
    let segments = &wal.reader.segments;
    let whole = fs::read(segments.path(1)).unwrap();
    let end = wal.at as usize;
    for cut in 0..end + 20 {
        fs::write(segments.path(1), &whole[..cut]).unwrap();
        let found = Found::read(segments, folder.id());
        let found = found.ok().map(|found| (found.end as usize, found.state, found.places.range()));
        let last = states.iter().rfind(|(end, ..)| *end <= cut);
        assert_eq!(found.as_ref(), last, "truncated to {cut} of {end}");
    }
}

#[test]
fn files_are_used_again_and_their_former_bytes_are_nobodys() {
    let dir = tempfile::tempdir().unwrap();
    let mut ready = folder(&dir);
    let mut wal = Wal::create(&ready, State::default(), Places::default()).unwrap();
    wal.sync().unwrap();
    ready.set_ready().unwrap();
    let (mut next, entry) = (0u64, |index: u64| vec![index as u8; 20_000]);
    for life in 0..12 {
        for _ in 0..30 {
            wal.append(next, &entry(next)).unwrap();
            next += 1;
            if next.is_multiple_of(4) {
                wal.sync().unwrap();
            }
        }
        if next > 45 {
            wal.purge(&Purged { index: next - 45, about: Vec::new() }).unwrap();
        }
        wal.sync().unwrap();
        wal.drop_purged().unwrap();
        drop(wal);
        wal = Wal::open(&ready).unwrap();
        let kept = wal.reader.range();
        assert_eq!(kept, next.saturating_sub(44)..next, "run {life}");
        assert!(kept.clone().all(|index| wal.reader.entry(index).unwrap() == entry(index)));
    }
    let files = fs::read_dir(wal.reader.segments.folder()).unwrap().count();
    assert!(files <= 7, "{files} files for 900 kB, at 256 kB per file");
    assert!(wal.reader.segments.folder().join("spare").exists());
}
