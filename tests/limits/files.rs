//! Limits on files supplied by operators and pack authors.

use serverv2_base::certificates;
use serverv2_battle::arcadia::pack;
use serverv2_battle::rulesets::dir;
use serverv2_battle::scripted::assets;
use serverv2_config::addresses::postgres::passfile;
use serverv2_config::{file, secret_files};
use serverv2_machine::limits::{
    GAME_ID_LEN_MAX, GAMES_MAX, PACK_PART_BYTES_MAX, PACKS_PER_NODE_MAX, PACKS_RETAINED_MAX,
    PACKS_STORED_MAX,
};
use serverv2_rules::BUNDLE_BYTES_MAX;

use super::{LimitRow, bytes, characters, count};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    const NO_START: &str = "the server refuses to start and names the file";
    const REJECTED: &str = "the pack is rejected, with the file and the reason";
    vec![
        ("Settings file", bytes(file::FILE_BYTES_MAX), "the packaged one is 3 KB", NO_START),
        ("Secret file", bytes(secret_files::SECRET_BYTES_MAX), "less than 100 bytes", NO_START),
        ("Certificate, key or CA file", bytes(certificates::FILE_BYTES_MAX), "a chain is 4 KB, a system's CA bundle 200 KB", NO_START),
        ("PostgreSQL password file", bytes(passfile::BYTES_MAX), "one line per database", "it is ignored with a warning"),
        ("Data file of a pack", bytes(serverv2_battle::manifest::FILE_BYTES_MAX), "700 bytes per species", REJECTED),
        ("Data files of a pack", count(pack::FILES_MAX), "3 to 10, one list per kind", REJECTED),
        ("Species of a pack", count(pack::SPECIES_MAX), "a few hundred", REJECTED),
        ("Skills of a pack", count(pack::PACK_SKILLS_MAX), "a few thousand", REJECTED),
        ("ID in a pack", characters(pack::ID_CHARS_MAX), "10 to 30", REJECTED),
        ("Rule sets of a pack", count(dir::RULE_SETS_MAX), "2 to 5", REJECTED),
        ("Rule set file", bytes(dir::FILE_BYTES_MAX), "1 KB", REJECTED),
        ("Scripted rules, uncompressed", bytes(BUNDLE_BYTES_MAX), "Pokémon Showdown is 8 MB", REJECTED),
        ("Look of a pack", bytes(serverv2_battle::scripted::pack::LOOK_BYTES_MAX), "10 KB", REJECTED),
        ("Assets of a pack", bytes(assets::ASSETS_BYTES_MAX), "a few MB of pictures and sounds", REJECTED),
        ("Asset files of a pack", count(assets::ASSET_FILES_MAX), "one per card or piece", REJECTED),
        ("One part of scripted rules in the Raft log", bytes(PACK_PART_BYTES_MAX), "all parts but the last are full", "no node creates a larger one"),
        ("ID of a game", characters(GAME_ID_LEN_MAX), "5 to 20", "it is shortened, and gets a hash"),
        ("Games of a cluster", count(GAMES_MAX), "1 to 10", "a retired game is forgotten; `TOO_MANY_GAMES` if there is none"),
        ("Packs stored by a cluster", count(PACKS_STORED_MAX), "older versions; each game's last two do not count",
            "the oldest that no battle uses is evicted; `PACKS_FULL` if there is none"),
        ("Further packs stored for deferred reports", count(PACKS_RETAINED_MAX), "the versions of the last week",
            "the reports of newer packs are recorded during the battle"),
        ("Packs loaded by a node", count(PACKS_PER_NODE_MAX), "1 to 3", "the node is rejected"),
    ]
}
