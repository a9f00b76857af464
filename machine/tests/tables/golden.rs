//! The encodings of what a table adds to commands and snapshots. `UPDATE_GOLDENFILES=1` writes the file.

use std::io::Write as _;
use std::path::Path;

use goldenfile::Mint;
use serverv2_machine::*;

use crate::ends::erase;
use crate::hex::{hex, unhex};
use crate::rooms::{BY_CLOCK, play, table_in};
use crate::world::{LIVE, World, player, sides};

#[test]
fn commands_and_snapshot_of_a_table_match_golden_file() {
    let mut world = table_in(World::at_level(14), 4, sides(&[&[0, 1], &[2, 3]]));
    world.change(0, PrivateRoomChange::Sit { player: player(1), seat: Seat::A }).unwrap();
    play(&mut world, Clocks { grace: Added(Grace::Seconds(300)), ..LIVE });
    world.end(&[1, 1, 3, 3], Sides::default());
    play(&mut world, BY_CLOCK);
    erase(&mut world, player(3));
    world.ok(AdvanceErasure { step: ErasureStep::EndBattles(player(3)) });

    let entry = Entry { floors: Vec::new(), proposals: world.proposals };
    let commands = hex(&encode_entry(&entry).unwrap());
    let snapshot = hex(&Snapshot::take(&world.machine, &world.records).encode());
    let mut mint = Mint::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata"));
    writeln!(mint.new_goldenfile("table-level-14.txt").unwrap(), "{commands}\n{snapshot}").unwrap();
    assert_eq!(decode_entry(&unhex(&commands)).unwrap(), entry);
    assert_eq!(Snapshot::decode(&unhex(&snapshot)).unwrap().restore().0, world.machine);
}
