//! Golden script tests of the state machine, in `testscripts/<area>/<behaviour>`.
//!
//! A script's commands become proposals. Below each block are the state machine's replies and effects.
//! `UPDATE_GOLDENFILES=1` regenerates them; review the diff.
//!
//! A script runs at the latest feature level. Those in `replay` begin at the first level instead, and raise it with
//! `raise N` or `(start level=N)`. There, `join` and `queue` give the command of that level.
//!
//! Naming conventions:
//!
//! * `ann/1` is session 1 of player ann, connected by socket `ann-1` unless specified otherwise.
//! * Rooms are r1, r2, … in creation order, and private rooms are p1, p2, ….
//! * Tokens are t1, t2, … in order of issue, with the access token of a pair first.
//! * Packs are named by a word. Names of scripted packs start with `own-`.
//! * `go/ranked` is the rule set `ranked` of the game `go`. Those of the first game have no prefix.
//! * The output of a join or a start omits the default queue and the pack `starter`.
//! * A prefix such as `n2:` names the proposing node; the default is n1.
//! * `(start ann bob)` starts n1 and n2 with the pack `starter` and connects these players to n1,
//!   with tokens if `auth=token` is given.
//!
//! Words in scripts and in their expected output:
//!
//! | Word | Meaning |
//! |---|---|
//! | `place` | a ticket's position in the queue |
//! | `outside`, `elsewhere` | in the external database |
//! | `keep-ratings`, `unkept` | marks ratings as written to that database; ratings that are not written yet |
//! | `create-holder` | creates a guest with tokens |
//! | `expires=MS` | the time that the token of `open` has left |
//! | `made-up` | the server generated the session id |
//! | `forge` | sends an input that players may not send |
//! | `board` | leaderboard |
//! | `fault` | the error message of a failed battle |
//!
//! After every proposal, the state is also encoded, decoded and restored. The result must be identical, including
//! indexes and deadlines.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod codes;
mod commands;
mod correspondence;
mod external;
mod games;
mod matches;
mod matchmaking;
mod packs;
mod reports;
mod results;
mod show;
mod steps;
mod world;

use std::path::Path;

use world::World;

macro_rules! areas {
    ($($area:ident)*) => {$(
        #[test]
        fn $area() {
            run_area(stringify!($area));
        }
    )*};
}

areas! { absences bans checks codes correspondence erasing queues nodes external games matches packs private_rooms players ratings rematches replay reports results seats sessions matchmaking rooms battles dedup snapshot tokens witnesses }

fn run_area(area: &str) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("testscripts").join(area);
    let mut paths: Vec<_> =
        std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {}", dir.display());
    for path in paths {
        println!("{}", path.display());
        let mut world = if area == "replay" { World::default() } else { World::at_latest_level() };
        goldenscript::run(&mut world, path).unwrap();
    }
}
