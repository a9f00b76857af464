//! Gives every setting its values in each form that docs/settings.md allows, from each source, and checks that they all
//! mean the same.

use std::fs;
use std::path::Path;

use super::load_with;
use super::ranges::{allowed, prerequisites};
use crate::setting::SettingKind;
use crate::{InvalidSettings, Mode, SETTINGS, Secret, Setting, Settings};

/// Settings that only produce a warning, or nothing at all.
const WITHOUT_EFFECT: [&str; 1] = ["OTEL_PROPAGATORS"];

/// Returns the secrets that keep their quotes, according to the manual.
fn keeps_quotes(name: &str) -> bool {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/settings.md"));
    let page = page.unwrap();
    let (_, rest) = page.split_once("Plain-text secrets (").unwrap();
    rest.split_once("are stripped").unwrap().0.contains(&format!("[`{name}`]"))
}

/// Returns the spellings of a value. Only a setting's last value, which is its longest list, gets all of them.
fn spellings(setting: &Setting, value: &str) -> Vec<String> {
    let mut all = vec![value.to_owned()];
    if setting.allowed().contains("or a number of milliseconds") && value == "1w" {
        all.extend(["604800000", "604800s", "10080m", "168h", "7d"].map(String::from));
    }
    if allowed(setting).last().is_some_and(|last| last != value) {
        return all;
    }
    all.extend([format!(" {value}\t"), format!("{value}\r\n")]);
    if !keeps_quotes(setting.name) {
        all.extend([format!("\"{value}\""), format!(" '{value}'\r")]);
    }
    if setting.name != "CLUSTER_SECRET" {
        all.push(format!("\u{feff}{value}"));
    }
    if is_list(setting) {
        all.extend([", ", ";", " ", "\n"].map(|separator| value.replace(',', separator)));
    }
    if ["REDIS_PORT", "SMTP_PORT"].contains(&setting.name) {
        all.push(format!("tcp://10.0.0.1:{value}"));
    }
    all
}

fn is_list(setting: &Setting) -> bool {
    matches!(setting.kind, SettingKind::List { .. }) || setting.name == "OTEL_RESOURCE_ATTRIBUTES"
}

/// Returns a value as each TOML type that can hold it.
fn toml_values(setting: &Setting, value: &str) -> Vec<String> {
    let mut all = vec![toml::Value::from(value).to_string()];
    if value.parse::<f64>().is_ok() && !setting.secret || value.parse::<bool>().is_ok() {
        all.push(value.to_owned());
    }
    if is_list(setting) || setting.name.ends_with("_HEADERS") {
        all.push(toml::Value::from(Vec::from_iter(value.split(','))).to_string());
    }
    all
}

/// Loads a value in every form. Each result comes with a description of its form.
fn load_all(
    setting: &Setting,
    value: &str,
    env: &[(&'static str, &str)],
    dir: &Path,
) -> Vec<(String, Result<Settings, InvalidSettings>)> {
    let mut all = Vec::new();
    let mut load = |name: &'static str, texts: Vec<String>, in_file: Vec<String>| {
        for text in &texts {
            let with_text = [env, &[(name, text)]].concat();
            all.push((
                format!("--{name}={text:?}"),
                load_with(Mode::Run, &[(name, text)], env, None),
            ));
            all.push((format!("{name}={text:?}"), load_with(Mode::Run, &[], &with_text, None)));
        }
        let quoted = texts.iter().map(|text| toml::Value::from(&**text).to_string());
        for text in quoted.chain(in_file) {
            let file = format!("{} = {text}", name.to_ascii_lowercase());
            all.push((file.clone(), load_with(Mode::Run, &[], env, Some(&file))));
        }
    };
    load(setting.name, spellings(setting, value), toml_values(setting, value));
    if let Some(file) = setting.secret_file() {
        let credential = dir.join(setting.flag);
        for text in spellings(setting, value).iter().filter(|it| !it.starts_with('\u{feff}')) {
            fs::write(&credential, format!("{text}\n")).unwrap();
            load(file.name, vec![credential.to_str().unwrap().to_owned()], Vec::new());
        }
        let env = [env, &[("CREDENTIALS_DIRECTORY", dir.to_str().unwrap())]].concat();
        all.push(("a credential".into(), load_with(Mode::Run, &[], &env, None)));
        fs::remove_file(credential).unwrap();
    }
    all
}

/// Describes settings completely, including the secrets that their `Debug` output hides.
fn meaning(mut settings: Settings) -> String {
    settings.warnings.clear();
    settings.auth.untrimmed_secrets.clear();
    // As on the Node server, the lifetime that clients are told depends on the unit.
    (settings.auth.access_lifetime.reported_s, settings.auth.refresh_lifetime.reported_s) = (0, 0);
    let Settings { auth, webhooks, redis, .. } = &settings;
    let secrets = [
        &settings.cluster_secret,
        &settings.jwt_secret,
        &auth.previous_secret,
        &auth.external_login_secrets[0],
        &auth.external_login_secrets[1],
        &auth.backend_secrets[0],
        &auth.backend_secrets[1],
        &auth.deploy_secrets[0],
        &auth.deploy_secrets[1],
        &auth.api_secret,
        &webhooks.url,
        &webhooks.secret,
        &webhooks.previous_secret,
        &settings.database.url,
        &redis.password,
        &redis.sentinel_password,
        &settings.mail.smtp_pass,
        &settings.traces.headers,
    ];
    let secrets = secrets.map(|secret| secret.as_ref().map(Secret::reveal));
    let servers = redis.address.iter().flat_map(|address| address.servers());
    let passwords: Vec<_> = servers.map(|server| server.redis_settings().password()).collect();
    format!("{settings:?} {secrets:?} {passwords:?}")
}

#[test]
fn every_setting_means_the_same_in_every_form() {
    let dir = tempfile::tempdir().unwrap();
    for setting in SETTINGS {
        let env = prerequisites(setting);
        let unset = load_with(Mode::Run, &[], &env, None).ok().map(meaning);
        let mut has_effect = WITHOUT_EFFECT.contains(&setting.name);
        for value in allowed(setting) {
            let mut expected = None;
            for (form, loaded) in load_all(setting, &value, &env, dir.path()) {
                let loaded = loaded.unwrap_or_else(|error| panic!("{form}: {error}"));
                let ignored = loaded.warnings.iter().find(|it| it.contains("): expected "));
                assert_eq!(ignored, None, "{form}");
                let loaded = meaning(loaded);
                let plain = expected.get_or_insert_with(|| loaded.clone());
                let difference = plain.split(", ").zip(loaded.split(", ")).find(|(a, b)| a != b);
                assert_eq!(difference, None, "{form}");
            }
            has_effect |= expected != unset;
        }
        assert!(has_effect, "no value of {} changes anything", setting.name);
        for empty in ["", " \r", "\"\""] {
            let loaded =
                load_with(Mode::Run, &[], &[&env[..], &[(setting.name, empty)]].concat(), None);
            assert_eq!(loaded.ok().map(meaning), unset, "{}={empty:?}", setting.name);
        }
    }
}
