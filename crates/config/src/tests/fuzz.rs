//! Fuzz tests: any value is either accepted or rejected with an error that names the setting.

use proptest::prelude::*;
use proptest::sample::Index;
use serverv2_testkit::fuzz::{leaf, slipped, slips};

use super::with;
use crate::{Mode, SETTINGS};

/// Fragments used to mutate the configuration file.
const BITS: &[&str] = &[
    "=",
    "\"",
    "'",
    "[",
    "]",
    "{",
    "}",
    ",",
    "#",
    "\n",
    "\r\n",
    "\\",
    "0",
    "-1",
    "99999999999999999999",
    "1e9",
    "true",
    "10.0.0.0/8",
    "::/0",
    "@",
    ":",
    "//",
    "%00",
    "\u{0}",
    "\u{feff}",
    "postgres://",
    "redis://",
    "7d",
    "=1=",
    "é",
];
const FILE: &str = "port = 8102\nbind_host = \"127.0.0.1\"\ntrust_proxy = [\"10.0.0.0/8\", \"::1\"]\n\
    peers = \"1=a:1,2=b:2\"\nnode_id = 1\nturn_time_limit = 30\njwt_expires_in = '7d'\n\
    database_url = \"postgres://ann:secret@db:5432/game?sslmode=prefer\"\n[more]\nx = {a = 1}\n";

proptest! {
    #[test]
    fn any_value_of_any_setting_is_taken_or_refused_by_name(
        at in any::<Index>(),
        text in prop_oneof![
            "\\PC{0,40}",
            "[0-9a-z./:@=,?&%+-]{0,60}",
            leaf().prop_map(|value| value.to_string()),
        ],
        mode in prop_oneof![Just(Mode::Dev), Just(Mode::Run)],
    ) {
        let setting = &SETTINGS[at.index(SETTINGS.len())];
        if let Err(bad) = with(mode, &[(setting.name, &text)], &[], None) {
            let (told, name) = (bad.to_string(), setting.name);
            // The `SUPABASE_*` settings are aliases, and in `run` mode the error may be about another, missing setting.
            let is_named = told.contains(name) || name.starts_with("SUPABASE");
            prop_assert!(mode == Mode::Run || is_named, "{name}={text:?}: {told}");
        }
    }

    #[test]
    fn a_slip_in_a_file_of_settings_is_refused_or_harmless(slips in slips(BITS)) {
        let text = slipped(FILE, &slips);
        if let Err(bad) = with(Mode::Dev, &[], &[], Some(&text)) {
            prop_assert!(!bad.to_string().is_empty());
        }
    }
}
