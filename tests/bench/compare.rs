//! Compares this server with a typical hand-written Node.js server: three processes of each, under the same load, on
//! the same host, in one run.
//!
//! Run it with `make bench`, or select servers and loads with `cargo bench --bench compare -- ours lock choices`. The
//! servers are `ours`, and Node.js with Socket.IO, its Redis adapter and a Redis queue guarded by a `lock` or a `lua`
//! script (`tests/js/plain.mjs`). The loads are `matches` and `choices`. It prints a table of ratios, and writes
//! `compare.json` and `compare.html` to `target/bench`.
//!
//! Absolute results depend on the hardware, so the ratios within one run are more meaningful. This server does more
//! work per request: it keeps a durable log on three disks and runs whole battles, whereas the others only relay
//! messages.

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

use std::path::Path;

use sides::ComparedServer;
use table::Table;

const LOADS: [&str; 2] = ["matches", "choices"];

#[tokio::main]
async fn main() {
    harness::raise_open_files();
    let selected: Vec<String> =
        std::env::args().skip(1).filter(|it| !it.starts_with('-')).collect();
    // If no server or no load is named, run all of them.
    let is_selected = |name: &str, kind: &[&str]| {
        let none = !selected.iter().any(|selected| kind.contains(&selected.as_str()));
        none || selected.iter().any(|selected| selected == name)
    };
    let mut table = Table::default();
    for name in sides::NAMES.into_iter().filter(|name| is_selected(name, &sides::NAMES)) {
        for load in LOADS.into_iter().filter(|load| is_selected(load, &LOADS)) {
            eprintln!("{name}: {load}");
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
    println!("{table}");
    println!("{}", disk::limits());
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../bench");
    match page::write(&dir, &table) {
        Ok(path) => println!("\n{}", path.display()),
        Err(error) => eprintln!("cannot write the page: {error}"),
    }
}
