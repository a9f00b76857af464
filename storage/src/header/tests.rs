//! Tests of the data directory's header and lock.

use std::os::unix::fs::PermissionsExt as _;

use super::*;

fn create_ready_dir(path: &Path) -> DataDirId {
    let mut dir = DataDir::open(path, 1).unwrap();
    dir.set_ready().unwrap();
    dir.id()
}

#[test]
fn data_dir_keeps_its_id() {
    let dir = tempfile::tempdir().unwrap();
    let id = create_ready_dir(dir.path());
    assert_eq!(DataDir::open(dir.path(), 1).unwrap().id(), id);
}

#[test]
fn data_dir_can_be_opened_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let first = DataDir::open(dir.path(), 1).unwrap();
    assert!(matches!(DataDir::open(dir.path(), 1), Err(StorageError::InUse { .. })));
    drop(first);
    DataDir::open(dir.path(), 1).unwrap();
}

#[test]
fn data_dir_of_another_node_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    create_ready_dir(dir.path());
    let error = DataDir::open(dir.path(), 2).unwrap_err();
    assert!(error.to_string().contains("belongs to node 1, not to node 2"), "{error}");
}

#[test]
fn data_dir_with_newer_format_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(HEADER), "serverv2-data\nformat=7\nanything").unwrap();
    let error = DataDir::open(dir.path(), 1).unwrap_err();
    assert!(error.to_string().contains("has format 7"), "{error}");
}

#[test]
fn unfinished_offline_operation_blocks_opening() {
    let dir = tempfile::tempdir().unwrap();
    create_ready_dir(dir.path());
    let interrupted = DataDir::begin_operation(dir.path(), 1, OfflineOperation::Recovery).unwrap();
    drop(interrupted);
    let unfinished = |result: Result<DataDir, StorageError>, what: OfflineOperation| matches!(result, Err(StorageError::Unfinished { what: found, .. }) if found == what);
    assert!(unfinished(DataDir::open(dir.path(), 1), OfflineOperation::Recovery));
    let restore = DataDir::begin_operation(dir.path(), 1, OfflineOperation::Restore);
    assert!(unfinished(restore, OfflineOperation::Recovery));
    DataDir::begin_operation(dir.path(), 1, OfflineOperation::Recovery).unwrap().finish().unwrap();
    DataDir::open(dir.path(), 1).unwrap();

    let restore = DataDir::begin_operation(dir.path(), 1, OfflineOperation::Restore);
    assert!(matches!(restore, Err(StorageError::NotEmpty { .. })));
    let dir = tempfile::tempdir().unwrap();
    DataDir::begin_operation(dir.path(), 7, OfflineOperation::Restore).unwrap();
    for what in [OfflineOperation::Restore, OfflineOperation::Recovery] {
        assert!(unfinished(
            DataDir::begin_operation(dir.path(), 7, what),
            OfflineOperation::Restore
        ));
    }
    assert!(unfinished(DataDir::open(dir.path(), 7), OfflineOperation::Restore));
    assert_eq!(DataDir::owner(dir.path()).unwrap(), Some(7));
}

#[test]
fn foreign_dir_is_rejected_and_left_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("letters.txt"), "unrelated").unwrap();
    let error = DataDir::open(dir.path(), 1).unwrap_err();
    assert!(error.to_string().contains("letters.txt"), "{error}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn system_files_of_new_volume_are_ignored() {
    for what in [None, Some(OfflineOperation::Restore)] {
        let dir = tempfile::tempdir().unwrap();
        let system_names = ["lost+found", ".snapshot", "..data", "$Recycle.Bin", ".DS_Store"];
        system_names.iter().for_each(|name| fs::create_dir(dir.path().join(name)).unwrap());
        DataDir::open_for(dir.path(), 1, what).unwrap();
        assert!(system_names.iter().all(|name| dir.path().join(name).is_dir()));
    }
    // The remains of a data directory without its header are not treated as a new one.
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("lost+found")).unwrap();
    fs::create_dir(dir.path().join(LOG)).unwrap();
    assert!(matches!(DataDir::open(dir.path(), 1), Err(StorageError::Foreign { .. })));
}

#[test]
fn header_is_rejected_unless_only_one_bit_is_wrong() {
    let dir = tempfile::tempdir().unwrap();
    create_ready_dir(dir.path());
    let path = dir.path().join(HEADER);
    let whole = fs::read(&path).unwrap();
    for length in 0..whole.len() {
        fs::write(&path, &whole[..length]).unwrap();
        assert!(DataDir::open(dir.path(), 1).is_err(), "truncated to {length}");
    }
    for at in 0..whole.len() {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        assert_eq!(encode(&parse(dir.path(), &changed).unwrap()).as_bytes(), whole);
        changed[at] ^= 2;
        assert!(parse(dir.path(), &changed).is_err(), "changed at {at}");
    }
    fs::write(&path, [b"r", &whole[1..]].concat()).unwrap();
    DataDir::open(dir.path(), 1).unwrap();
    assert_eq!(fs::read(&path).unwrap(), whole);
}

#[test]
fn only_the_owner_has_access_to_a_new_or_an_existing_data_dir() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("data");
    let mode = |name: &str| fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o777;
    create_ready_dir(&dir);
    assert_eq!(mode(""), 0o700);

    for name in ["", WAL, "lost+found"] {
        fs::create_dir_all(dir.join(name)).unwrap();
        fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o775)).unwrap();
    }
    assert!(DataDir::is_shared(&dir));
    assert!(DataDir::open(&dir, 2).is_err());
    assert_eq!(mode(""), 0o775, "a directory that is rejected stays as it is");
    DataDir::open(&dir, 1).unwrap();
    assert_eq!(["", WAL, "lost+found"].map(mode), [0o700, 0o700, 0o775]);
    assert!(!DataDir::is_shared(&dir));
}
