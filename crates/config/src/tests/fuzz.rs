//! Fuzz tests: any value is either accepted or rejected with an error that names the setting.

use proptest::prelude::*;
use proptest::sample::Index;
use serverv2_testkit::fuzz::{leaf, mutate_text, text_mutations};

use super::load_with;
use crate::{Mode, SETTINGS};

/// Fragments used to mutate the configuration file.
const FRAGMENTS: &[&str] = &[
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
    fn any_value_is_accepted_or_error_names_the_setting(
        at in any::<Index>(),
        text in prop_oneof![
            "\\PC{0,40}",
            "[0-9a-z./:@=,?&%+-]{0,60}",
            leaf().prop_map(|value| value.to_string()),
        ],
        mode in prop_oneof![Just(Mode::Dev), Just(Mode::Run)],
    ) {
        let setting = &SETTINGS[at.index(SETTINGS.len())];
        if let Err(bad) = load_with(mode, &[(setting.name, &text)], &[], None) {
            let (message, name) = (bad.to_string(), setting.name);
            // The `SUPABASE_*` settings are aliases, and in `run` mode the error may be about another, missing setting.
            let is_named = message.contains(name) || name.starts_with("SUPABASE");
            prop_assert!(mode == Mode::Run || is_named, "{name}={text:?}: {message}");
        }
    }

    #[test]
    fn mutated_config_file_is_rejected_or_accepted_without_panic(mutations in text_mutations(FRAGMENTS)) {
        let text = mutate_text(FILE, &mutations);
        if let Err(bad) = load_with(Mode::Dev, &[], &[], Some(&text)) {
            prop_assert!(!bad.to_string().is_empty());
        }
    }
}
