//! Tests for secrets that are read from files.

use std::ffi::OsString;
use std::fs;

use super::with;
use crate::{Mode, SECRET_FILES, SETTINGS, Secret, Settings, Sources, load, shown};

fn jwt(settings: &Settings) -> Option<&str> {
    settings.jwt_secret.as_ref().map(Secret::reveal)
}

#[test]
fn every_secret_may_stand_in_a_file_named_like_it() {
    let secrets: Vec<_> =
        SETTINGS.iter().filter(|setting| setting.secret).map(|it| it.name).collect();
    for name in &secrets {
        let file = SECRET_FILES.iter().find(|file| file.of == *name);
        let file = file.unwrap_or_else(|| panic!("{name} has no _FILE variant"));
        assert_eq!(file.name, format!("{name}_FILE"));
        assert_eq!(file.flag, file.name.to_ascii_lowercase().replace('_', "-"));
    }
    assert_eq!(secrets.len(), SECRET_FILES.len());
}

#[test]
fn a_file_gives_its_secret_however_it_was_saved_and_by_whichever_source() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("jwt");
    let named = path.to_str().unwrap();
    for saved in ["tell nobody", "tell nobody\n", "tell nobody\r\n", "\u{feff}tell nobody\n"] {
        fs::write(&path, saved).unwrap();
        let key = format!("jwt_secret_file = '{named}'");
        for settings in [
            with(Mode::Dev, &[("JWT_SECRET_FILE", named)], &[], None),
            with(Mode::Dev, &[], &[("JWT_SECRET_FILE", named)], None),
            with(Mode::Dev, &[], &[], Some(&key)),
        ] {
            let settings = settings.unwrap();
            assert_eq!((jwt(&settings), settings.remarks.len()), (Some("tell nobody"), 0));
        }
    }
    let env = [("JWT_SECRET_FILE", named), ("JWT_SECRET", "the value itself")];
    let settings = with(Mode::Dev, &[], &env, None).unwrap();
    assert_eq!(jwt(&settings), Some("the value itself"));
    assert!(settings.remarks[0].contains("JWT_SECRET_FILE is ignored"), "{:?}", settings.remarks);
    let nothing = with(Mode::Dev, &[], &[("JWT_SECRET_FILE", " ")], None).unwrap();
    assert_eq!(jwt(&nothing), None, "an empty path is treated as unset");
}

#[test]
fn what_systemd_has_put_there_is_found_by_the_settings_name() {
    for name in ["JWT_SECRET", "jwt_secret", "jwt-secret"] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(name), "tell nobody\n").unwrap();
        let env = [("CREDENTIALS_DIRECTORY", folder.path().to_str().unwrap())];
        assert_eq!(jwt(&with(Mode::Dev, &[], &env, None).unwrap()), Some("tell nobody"));
    }
}

#[test]
fn a_file_that_is_missing_or_empty_is_refused_by_its_name_and_never_shown() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("secret");
    let named = path.to_str().unwrap();
    let refused =
        |name: &'static str| with(Mode::Dev, &[], &[(name, named)], None).unwrap_err().to_string();
    let text = refused("SMTP_PASS_FILE");
    assert!(text.contains("SMTP_PASS_FILE is ") && text.contains("cannot read the file"), "{text}");
    fs::write(&path, "\n").unwrap();
    assert!(refused("REDIS_PASSWORD_FILE").contains("the file is empty"));
    fs::write(&path, "too short").unwrap();
    let text = refused("CLUSTER_SECRET_FILE");
    assert!(text.contains("CLUSTER_SECRET is (hidden) (from a secret file"), "{text}");
    assert!(!text.contains("too short"), "{text}");
}

#[test]
fn settings_are_shown_with_their_sources_and_without_their_secrets() {
    let env = |name: &str| {
        let value = match name {
            "JWT_SECRET" => "tell nobody",
            "PORT" => "\"9000\"",
            _ => return None,
        };
        Some(OsString::from(value))
    };
    let sources = Sources { flags: [("NODE_ID", "2".to_owned())].into(), env: &env, file: None };
    assert!(load(Mode::Dev, &sources).is_ok());
    let all = shown(Mode::Dev, &sources);
    let row = |name: &str| {
        let row = all.iter().find(|it| it.name == name).unwrap();
        (row.value.as_deref(), &*row.origin, row.is_given)
    };
    assert_eq!(row("PORT"), (Some("9000"), "from the environment", true));
    assert_eq!(row("NODE_ID"), (Some("2"), "from the command line", true));
    assert_eq!(row("JWT_SECRET"), (Some("(hidden)"), "from the environment", true));
    assert_eq!(row("BIND_HOST"), (Some("127.0.0.1"), "the default", false));
    assert_eq!(row("PEERS"), (None, "not set", false));
}
