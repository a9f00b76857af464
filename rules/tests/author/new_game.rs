//! Tests of creating a new game from the template.

use std::{fs, io};

use serverv2_rules::author::{CreateError, Packages, Template, create};

use super::{pool, tested};

fn no_packages() -> io::Result<Packages> {
    Ok(Packages::default())
}

#[test]
fn new_game_is_named_after_its_dir_and_passes_test() {
    let dir = tempfile::tempdir().unwrap();
    let game = dir.path().join("games/Tide Pool");
    fs::create_dir_all(game.join(".git")).unwrap();
    let mut out = Vec::new();
    create(&game, Template::Harbour, no_packages, false, &mut out).unwrap();
    let read = |name: &str| fs::read_to_string(game.join(name)).unwrap();
    assert!(read("pack.json").contains("\"id\": \"tide-pool\""));
    assert!(read("package.json").contains("\"name\": \"tide-pool\""));
    assert!(read("README.md").starts_with("# Tide Pool\n"));
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains(&format!("cd '{}' && npm install", game.display())), "{out}");
    let (tested, out) = tested(&pool(&read("rules.js")), dir.path(), 20);
    assert_eq!((tested.problem, tested.battles), (None, 20), "{out}");

    let refused =
        create(&game, Template::Harbour, no_packages, false, &mut Vec::new()).unwrap_err();
    assert!(matches!(refused, CreateError::NotEmpty(..)), "{refused}");
    assert!(refused.to_string().contains("Tide Pool is not empty: it contains "), "{refused}");
}

#[test]
fn failed_create_leaves_no_files() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    for path in [file.join("game"), dir.path().join("a/b").join("x".repeat(300))] {
        let refused =
            create(&path, Template::Harbour, no_packages, false, &mut Vec::new()).unwrap_err();
        assert!(matches!(refused, CreateError::Unwritable(..)), "{refused}");
    }
    let failing = || Err(io::ErrorKind::NotFound.into());
    let refused = create(&dir.path().join("c"), Template::Harbour, failing, false, &mut Vec::new());
    assert!(matches!(refused, Err(CreateError::Packages(_))), "{refused:?}");
    let left: Vec<_> =
        fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["file"]);
}
