//! Files that operators and authors bring.

use serverv2_base::certificates;
use serverv2_battle::pack;
use serverv2_battle::rulesets::folder;
use serverv2_config::addresses::postgres::passfile;
use serverv2_config::{file, secret_files};
use serverv2_machine::limits::{
    PACK_BYTES_MAX, PACK_PART_BYTES_MAX, PACKS_PER_NODE_MAX, PACKS_STORED_MAX,
};
use serverv2_rules::BUNDLE_BYTES_MAX;

use super::{Limit, bytes, characters, count};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    const NO_START: &str = "the server does not start, and names the file";
    const REFUSED: &str = "the pack is refused with file and reason";
    vec![
        ("File of settings", bytes(file::FILE_BYTES_MAX), "the packaged one has 3 KB", NO_START),
        ("File of a secret", bytes(secret_files::SECRET_BYTES_MAX), "less than 100 bytes", NO_START),
        ("Certificates, keys and authorities", bytes(certificates::FILE_BYTES_MAX), "a chain has 4 KB, all authorities of a system 200 KB", NO_START),
        ("PostgreSQL's file of passwords", bytes(passfile::BYTES_MAX), "a line for each database", "it is ignored with a warning"),
        ("Data file of a pack", bytes(pack::FILE_BYTES_MAX), "700 bytes for each species", REFUSED),
        ("Data files of a pack", count(pack::FILES_MAX), "a list of each kind: 3 to 10", REFUSED),
        ("Species of a pack", count(pack::SPECIES_MAX), "some hundred", REFUSED),
        ("Skills of a pack", count(pack::PACK_SKILLS_MAX), "a few thousand", REFUSED),
        ("Id in a pack", characters(pack::ID_CHARS_MAX), "10 to 30", REFUSED),
        ("Rule sets of a pack", count(folder::RULE_SETS_MAX), "2 to 5", REFUSED),
        ("File of a rule set", bytes(folder::FILE_BYTES_MAX), "1 KB", REFUSED),
        ("Rules of a studio, as they are written", bytes(BUNDLE_BYTES_MAX), "Pokémon Showdown has 8 MB", REFUSED),
        ("The same, packed", bytes(PACK_BYTES_MAX), "a third of it", "nobody can play by them, and the log says so"),
        ("One part of them on its way into the log", bytes(PACK_PART_BYTES_MAX), "all but the last one are full", "no node makes one"),
        ("Packs that a cluster keeps", count(PACKS_STORED_MAX), "the present one and the one before",
            "the oldest that no battle needs makes place; `PACKS_FULL` if there is none"),
        ("Packs that a node knows", count(PACKS_PER_NODE_MAX), "1 to 3", "the node is refused"),
    ]
}
