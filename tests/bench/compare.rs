//! Compares this server with hand-written Node.js servers: three processes of each, under the same load, on the same
//! host, in one run.
//!
//! Run it with `make bench`, or select servers and loads with `cargo bench --bench compare -- ours lock choices`.
//!
//! * The servers are `ours`, `lock` and `lua`. The last two keep nothing on disk and only relay messages
//!   (`tests/js/plain.mjs`); they guard their queue with a lock or a Lua script. `rivals.mjs` has durable ones.
//! * The loads are `matches` and `choices`.
//! * `once` runs one round instead of three.
//! * `SERVERV2_BIN` names another build of the server.
//!
//! It prints the medians of the rounds and the targets, and writes `compare.json` and `compare.html` to `target/bench`.
//! Absolute results depend on the hardware, so the targets are ratios within one run.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;
// Code shared by the benchmarks.
#[path = "parts/mod.rs"]
mod parts;

#[path = "compare/disk.rs"]
mod disk;
#[path = "compare/loads.rs"]
mod loads;
#[path = "compare/page.rs"]
mod page;
#[path = "compare/sides.rs"]
mod sides;
#[path = "compare/table.rs"]
mod table;
#[path = "compare/targets.rs"]
mod targets;
#[path = "compare/usage.rs"]
mod usage;

use std::path::Path;

use sides::ComparedServer;
use table::Table;

const LOADS: [&str; 2] = ["matches", "choices"];
const ROUNDS: usize = 3;

// One thread, so that the load takes as little CPU time from the servers as possible.
#[tokio::main(flavor = "current_thread")]
async fn main() {
    harness::raise_open_files();
    let selected: Vec<String> =
        std::env::args().skip(1).filter(|it| !it.starts_with('-')).collect();
    // If no server or no load is named, run all of them.
    let is_selected = |name: &str, kind: &[&str]| {
        let none = !selected.iter().any(|selected| kind.contains(&selected.as_str()));
        none || selected.iter().any(|selected| selected == name)
    };
    let rounds = if selected.iter().any(|it| it == "once") { 1 } else { ROUNDS };
    let mut table = Table::default();
    // The servers take turns, so that a change in the host's speed affects all of them.
    for round in 1..=rounds {
        for load in LOADS.into_iter().filter(|load| is_selected(load, &LOADS)) {
            for name in sides::NAMES.into_iter().filter(|name| is_selected(name, &sides::NAMES)) {
                // It relays choices with the same code as `lock`.
                if (name, load) == (sides::LUA, LOADS[1]) {
                    continue;
                }
                eprintln!("round {round} of {rounds}, {name}: {load}");
                // Start new servers for each load, because the matched players are still in their rooms.
                let side = ComparedServer::start(name).await;
                let values = if load == LOADS[0] {
                    loads::matches(&side).await
                } else {
                    loads::choices(&side).await
                };
                table.add(name, values);
            }
        }
    }
    println!("\nRounds: {rounds}. Values are medians.\n\n{table}");
    println!("{}", targets::report(&table));
    println!("{}", disk::limits());
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../bench");
    match page::write(&dir, &table) {
        Ok(path) => println!("\n{}", path.display()),
        Err(error) => eprintln!("cannot write the page: {error}"),
    }
}
