//! Tests for secrets that are read from files.

use std::ffi::OsString;
use std::fs;

use super::{load_error, load_with};
use crate::{Mode, SECRET_FILES, SETTINGS, Secret, Settings, Sources, load, shown};

fn jwt(settings: &Settings) -> Option<&str> {
    settings.jwt_secret.as_ref().map(Secret::reveal)
}

#[test]
fn every_secret_has_a_file_variant() {
    let secrets: Vec<_> =
        SETTINGS.iter().filter(|setting| setting.secret).map(|it| it.name).collect();
    for name in &secrets {
        let file = SECRET_FILES.iter().find(|file| file.setting == *name);
        let file = file.unwrap_or_else(|| panic!("{name} has no _FILE variant"));
        assert_eq!(file.name, format!("{name}_FILE"));
        assert_eq!(file.flag, file.name.to_ascii_lowercase().replace('_', "-"));
    }
    assert_eq!(secrets.len(), SECRET_FILES.len());
}

#[test]
fn secret_file_works_with_any_line_ending_and_source() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("jwt");
    let path_text = path.to_str().unwrap();
    for saved in ["tell nobody", "tell nobody\n", "tell nobody\r\n", "\u{feff}tell nobody\n"] {
        fs::write(&path, saved).unwrap();
        let key = format!("jwt_secret_file = '{path_text}'");
        for settings in [
            load_with(Mode::Dev, &[("JWT_SECRET_FILE", path_text)], &[], None),
            load_with(Mode::Dev, &[], &[("JWT_SECRET_FILE", path_text)], None),
            load_with(Mode::Dev, &[], &[], Some(&key)),
        ] {
            let settings = settings.unwrap();
            assert_eq!((jwt(&settings), settings.warnings.len()), (Some("tell nobody"), 0));
        }
    }
    let env = [("JWT_SECRET_FILE", path_text), ("JWT_SECRET", "the value itself")];
    let settings = load_with(Mode::Dev, &[], &env, None).unwrap();
    assert_eq!(jwt(&settings), Some("the value itself"));
    assert!(settings.warnings[0].contains("JWT_SECRET_FILE is ignored"), "{:?}", settings.warnings);
    let nothing = load_with(Mode::Dev, &[], &[("JWT_SECRET_FILE", " ")], None).unwrap();
    assert_eq!(jwt(&nothing), None, "an empty path is treated as unset");
}

#[test]
fn systemd_credential_is_found_by_setting_name() {
    for name in ["JWT_SECRET", "jwt_secret", "jwt-secret"] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(name), "tell nobody\n").unwrap();
        let env = [("CREDENTIALS_DIRECTORY", dir.path().to_str().unwrap())];
        assert_eq!(jwt(&load_with(Mode::Dev, &[], &env, None).unwrap()), Some("tell nobody"));
    }
}

#[test]
fn bad_secret_file_is_rejected_without_revealing_contents() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let path_text = path.to_str().unwrap();
    let error_for = |name: &'static str| {
        load_with(Mode::Dev, &[], &[(name, path_text)], None).unwrap_err().to_string()
    };
    let text = error_for("SMTP_PASS_FILE");
    assert!(text.contains(path_text) && text.contains("cannot read the file"), "{text}");
    for misplaced in ["tell nobody", "/tell/nobody", "https://game.example/tell nobody"] {
        let text = load_error(Mode::Dev, &[], &[("JWT_SECRET_FILE", misplaced)], None);
        assert!(text.contains("set JWT_SECRET instead") && !text.contains("nobody"), "{text}");
    }
    fs::write(&path, "\n").unwrap();
    assert!(error_for("REDIS_PASSWORD_FILE").contains("the file is empty"));
    fs::write(&path, "too short").unwrap();
    let text = error_for("CLUSTER_SECRET_FILE");
    assert!(text.contains("CLUSTER_SECRET is (hidden) (from a secret file"), "{text}");
    assert!(!text.contains("too short"), "{text}");
}

#[test]
fn effective_settings_show_sources_and_redact_secrets() {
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

#[test]
fn secret_that_has_strayed_into_another_setting_is_not_quoted() {
    for (name, value) in [
        ("DATA_DIR", "data\rJWT_SECRET=nobody"),
        ("PACKS_DIR", "packs JWT_SECRET=nobody"),
        ("REDIS_HOST", ":nobody@cache.example:6380"),
        ("PORT", "http://game.example/?key=nobody"),
    ] {
        let text = load_error(Mode::Dev, &[], &[(name, value)], None);
        assert!(text.contains(name) && !text.contains("nobody"), "{text}");
    }
    let text = load_error(Mode::Dev, &[], &[], Some("smtp_pass = 8181818181818181818181"));
    assert!(text.contains("in quotes") && !text.contains("8181"), "{text}");
}
