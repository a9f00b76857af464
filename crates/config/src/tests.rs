//! Tests for the precedence of sources, validation and error messages.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Write;

use super::{InvalidSettings, LogFormat, MailProvider, Mode, SETTINGS, Settings, Sources, load};

mod forms;
mod fuzz;
mod page;
mod ranges;
mod raw_values;
mod secrets;
mod traces;

/// Loads settings from the given flags, environment and file contents.
fn load_with(
    mode: Mode,
    flags: &[(&'static str, &str)],
    env: &[(&str, &str)],
    file: Option<&str>,
) -> Result<Settings, InvalidSettings> {
    let env: BTreeMap<String, OsString> =
        env.iter().map(|(name, value)| ((*name).to_owned(), OsString::from(value))).collect();
    let file = file.map(|text| {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    });
    load(
        mode,
        &Sources {
            flags: flags.iter().map(|(name, value)| (*name, (*value).to_owned())).collect(),
            env: &|name| env.get(name).cloned(),
            file: file.as_ref().map(|file| file.path().to_owned()),
        },
    )
}

fn load_error(
    mode: Mode,
    flags: &[(&'static str, &str)],
    env: &[(&str, &str)],
    file: Option<&str>,
) -> String {
    load_with(mode, flags, env, file).expect_err("the settings are rejected").to_string()
}

const SECRETS: [(&str, &str); 2] =
    [("JWT_SECRET", "tell nobody at all"), ("CLUSTER_SECRET", "a shared secret of nodes")];

#[test]
fn precedence_is_flag_then_environment_then_file_then_default() {
    let port = |flags: &[(&'static str, &str)], env: &[(&str, &str)], file| {
        load_with(Mode::Dev, flags, env, file).unwrap().port
    };
    let (flag, env, file) = ([("PORT", "1")], [("PORT", "2")], Some("port = 3"));
    assert_eq!(port(&flag, &env, file), 1);
    assert_eq!(port(&[], &env, file), 2);
    assert_eq!(port(&[], &[], file), 3);
    assert_eq!(port(&[], &[], None), 8102);
}

#[test]
fn dev_needs_no_configuration_and_binds_to_loopback() {
    let settings = load_with(Mode::Dev, &[], &[], None).unwrap();
    assert_eq!(settings.bind_host.to_string(), "127.0.0.1");
    assert_eq!(settings.data_dir.to_str(), Some("./data/single"));
    assert!(settings.jwt_secret.is_none() && settings.cluster_secret.is_none());
    assert_eq!(settings.instance_id, "node-1");
    assert_eq!(settings.log_format, LogFormat::Pretty);
}

#[test]
fn empty_variable_is_treated_as_unset() {
    assert_eq!(load_with(Mode::Dev, &[], &[("PORT", "")], None).unwrap().port, 8102);
}

#[test]
fn list_can_be_a_toml_array() {
    let settings =
        load_with(Mode::Dev, &[], &[], Some("cors_origin = ['https://a.example', 'http://b:1/']"))
            .unwrap();
    assert_eq!(settings.cors_origins, ["https://a.example", "http://b:1"]);
}

#[test]
fn error_shows_name_value_source_and_allowed_values() {
    let rows: &[(&'static str, &str, &str)] = &[
        ("PORT", "70000", "an integer from 0 to 65535"),
        ("PORT", "80x", "an integer from 0 to 65535"),
        ("PORT", "-1", "an integer from 0 to 65535"),
        ("BIND_HOST", "example.org", "an IP address"),
        ("CORS_ORIGIN", "*", "a list of origins"),
        ("CORS_ORIGIN", "http://a/path", "a list of origins"),
        ("NODE_ID", "0", "an integer from 1 to 4294967295"),
        ("CLUSTER_ENABLED", "maybe", "true or false"),
        ("CLUSTER_NAME", "with space", "1 to 64 characters"),
        ("AGENT_BIND", "9102", "an IP address and a port"),
        ("RAFT_HEARTBEAT_MS", "0", "(milliseconds)"),
        ("TURN_TIME_LIMIT", "0", "(seconds)"),
        ("EMAIL_PROVIDER", "sendgrid", "Amazon SES have SMTP relays"),
        ("EMAIL_PROVIDER", "ses", "console or smtp"),
        ("EMAIL_FROM", "nobody", "an email address"),
        ("EMAIL_FROM_NAME", "x".repeat(65).leak(), "1 to 64 characters"),
        ("SMTP_PORT", "0", "an integer from 1 to 65535"),
        ("SMTP_SECURE", "yes", "true or false"),
        ("EMAIL_CODES_PER_ADDRESS", "-1", "0 means no limit"),
        ("LOG_FORMAT", "xml", "pretty or json"),
        ("LOG_LEVEL", "verbose", "off, error, warn, info, debug, trace"),
    ];
    for (name, value, allowed) in rows {
        for (text, origin) in [
            (load_error(Mode::Dev, &[(name, value)], &[], None), "from the command line"),
            (load_error(Mode::Dev, &[], &[(name, value)], None), "from the environment"),
            (
                load_error(
                    Mode::Dev,
                    &[],
                    &[],
                    Some(&format!("{} = '{value}'", name.to_ascii_lowercase())),
                ),
                "from the file",
            ),
        ] {
            assert!(text.contains(&format!("{name} is \"{value}\" ({origin})")), "{text}");
            assert!(text.contains(allowed), "{text}");
        }
    }
}

#[test]
fn all_invalid_settings_are_reported_together() {
    let text = load_error(Mode::Dev, &[("PORT", "x")], &[("NODE_ID", "y")], Some("no_such = 1"));
    for part in ["PORT is", "NODE_ID is", "\"no_such\" in"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn missing_or_malformed_config_file_is_rejected() {
    assert!(load_error(Mode::Dev, &[], &[], Some("port = = 1")).contains("invalid TOML"));
    assert!(load_error(Mode::Dev, &[], &[], Some("[port]\nx = 1")).contains("PORT is a table"));
    let missing = Sources {
        flags: BTreeMap::new(),
        env: &|_| None,
        file: Some("/nonexistent/serverv2.toml".into()),
    };
    let text = load(Mode::Dev, &missing).unwrap_err().to_string();
    assert!(text.contains("cannot read the file"), "{text}");
}

#[test]
fn toml_error_shows_line_number_but_not_contents() {
    let text = load_error(Mode::Run, &[], &[], Some("port = 1\njwt_secret = \"tell nobody\nx = 1"));
    assert!(text.contains("invalid TOML: line 2: "), "{text}");
    assert!(!text.contains("nobody"), "{text}");
}

#[test]
fn cluster_mode_requires_secrets() {
    let text = load_error(Mode::Run, &[], &[], None);
    assert!(text.contains("JWT_SECRET is not set"), "{text}");
    assert!(text.contains("CLUSTER_SECRET is not set"), "{text}");

    let text = load_error(Mode::Run, &[], &SECRETS[..1], None);
    assert!(!text.contains("JWT_SECRET is not set"), "{text}");
    assert!(text.contains("CLUSTER_SECRET is not set"), "{text}");

    assert!(load_with(Mode::Run, &[], &SECRETS, None).is_ok());
    assert!(load_with(Mode::Run, &[("BIND_HOST", "127.0.0.1")], &SECRETS[..1], None).is_ok());
    assert!(load_with(Mode::Run, &[("CLUSTER_ENABLED", "false")], &[], None).is_ok());
}

#[test]
fn guessable_secret_opens_nothing() {
    let weak = "your-super-secret-jwt-key-here";
    let text = load_error(Mode::Run, &[("JWT_SECRET", weak)], &SECRETS, None);
    assert!(text.contains("set JWT_SECRET_PREVIOUS to the old") && !text.contains(weak), "{text}");
    assert!(load_with(Mode::Dev, &[("JWT_SECRET", weak)], &[], None).is_ok());
    for name in ["JWT_SECRET_PREVIOUS", "CLUSTER_SECRET", "BACKEND_SECRET", "DEPLOY_SECRET"] {
        let flags = [(name, &*weak.repeat(2))];
        let warnings = load_with(Mode::Run, &flags, &SECRETS, None).unwrap().warnings;
        assert!(warnings[0].starts_with(&format!("{name} can be guessed")), "{warnings:?}");
    }
    let long = weak.repeat(2);
    let flags = [
        "EXTERNAL_LOGIN_SECRET",
        "EXTERNAL_LOGIN_SECRET_PREVIOUS",
        "BACKEND_SECRET",
        "BACKEND_SECRET_PREVIOUS",
        "DEPLOY_SECRET",
        "DEPLOY_SECRET_PREVIOUS",
    ];
    let auth = load_with(Mode::Run, &flags.map(|it| (it, &*long)), &SECRETS, None).unwrap().auth;
    let secrets = [auth.external_login_secrets, auth.backend_secrets, auth.deploy_secrets];
    assert!(secrets.iter().flatten().all(Option::is_none));
    let text = load_error(Mode::Run, &[("API_SECRET", "sesame")], &SECRETS, None);
    assert!(text.contains("API_SECRET can be guessed"), "{text}");
    let flags = [("BIND_HOST", "127.0.0.1"), ("PEERS", "1=127.0.0.1:1,2=127.0.0.1:2")];
    let warnings = load_with(Mode::Run, &flags, &SECRETS[..1], None).unwrap().warnings;
    assert!(warnings[0].starts_with("CLUSTER_SECRET is not set"), "{warnings:?}");
}

#[test]
fn peers_must_include_own_node_and_have_a_listen_address() {
    let peers = ("PEERS", "1=10.0.0.1:18102,2=10.0.0.2:18102,3=10.0.0.3:18102");
    let settings = load_with(Mode::Run, &[peers, ("NODE_ID", "2")], &SECRETS, None).unwrap();
    assert_eq!(settings.peers.len(), 3);
    assert_eq!(settings.peer_address().to_string(), "0.0.0.0:18102");
    for (flags, expected) in [
        (vec![peers, ("NODE_ID", "4")], "it must also list this node's NODE_ID"),
        (vec![peers, ("PORT", "0")], "PEER_BIND must be set"),
        (vec![("PEERS", "1=a:1,1=b:2")], "distinct ids"),
        (vec![("PEERS", "1=nowhere")], "1=host:port"),
        (vec![peers, ("CLUSTER_ENABLED", "false")], "CLUSTER_ENABLED must not be"),
    ] {
        let text = load_error(Mode::Run, &flags, &SECRETS, None);
        assert!(text.contains(expected), "{flags:?}: {text}");
    }
    assert!(load_with(Mode::Dev, &[peers], &SECRETS, None).is_ok());
    let text = load_error(Mode::Dev, &[peers], &[], None);
    assert!(text.contains("JWT_SECRET must be set"), "{text}");
}

#[test]
fn per_node_settings_are_rejected_for_a_dev_cluster() {
    let check = |flags: &[(&'static str, &str)]| {
        load_with(Mode::Dev, flags, &SECRETS, None).unwrap().check_for_dev_cluster(3)
    };
    assert!(check(&[]).is_ok());
    assert!(check(&[("PORT", "0")]).is_ok());
    assert!(check(&[("PORT", "55533")]).is_ok());
    for (flag, expected) in [
        (("PORT", "55534"), "PORT is \"55534\": expected at most 55533"),
        (("NODE_ID", "2"), "NODE_ID must not be set"),
        (("PEER_BIND", "127.0.0.1:1"), "PEER_BIND must not be set"),
        (("AGENT_BIND", "127.0.0.1:1"), "AGENT_BIND must not be set"),
        (("PEERS", "1=127.0.0.1:1"), "PEERS must not be set"),
        (("CLUSTER_INSTANCE_ID", "mine"), "CLUSTER_INSTANCE_ID must not be set"),
        (("CLUSTER_ENABLED", "false"), "CLUSTER_ENABLED must not be"),
    ] {
        let text = check(&[flag]).unwrap_err().to_string();
        assert!(text.contains(expected), "{flag:?}: {text}");
    }
}

#[test]
fn dev_rejects_non_loopback_addresses() {
    let text = load_error(Mode::Dev, &[("BIND_HOST", "0.0.0.0")], &SECRETS, None);
    assert!(text.contains("BIND_HOST is \"0.0.0.0\""), "{text}");
    let text = load_error(Mode::Dev, &[("AGENT_BIND", "0.0.0.0:9102")], &SECRETS, None);
    assert!(text.contains("AGENT_BIND is \"0.0.0.0:9102\""), "{text}");
    assert!(load_with(Mode::Dev, &[("AGENT_BIND", "[::1]:9102")], &[], None).is_ok());
    assert!(load_with(Mode::Dev, &[("BIND_HOST", "::1")], &[], None).is_ok());
}

#[test]
fn conflicting_settings_are_rejected() {
    for (flags, part) in [
        (
            [("RAFT_ELECTION_MIN_MS", "400"), ("RAFT_ELECTION_MAX_MS", "400")],
            "less than RAFT_ELECTION_MAX_MS",
        ),
        (
            [("RAFT_HEARTBEAT_MS", "150"), ("RAFT_ELECTION_MIN_MS", "200")],
            "half of RAFT_ELECTION_MIN_MS",
        ),
        ([("TURN_TIME_LIMIT", "60"), ("TOTAL_TIME_LIMIT", "30")], "at most TOTAL_TIME_LIMIT"),
    ] {
        let text = load_error(Mode::Dev, &flags, &[], None);
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn smtp_requires_a_host_and_complete_credentials() {
    let smtp = ("EMAIL_PROVIDER", "smtp");
    let (user, password) = (("SMTP_USER", "ann"), ("SMTP_PASS", "tell nobody"));
    let text = load_error(Mode::Dev, &[], &[smtp], None);
    assert!(text.contains("SMTP_HOST is not set"), "{text}");
    for credential in [user, password] {
        let text = load_error(Mode::Dev, &[], &[smtp, ("SMTP_HOST", "mail"), credential], None);
        assert!(text.contains("SMTP_USER and SMTP_PASS go together"), "{text}");
        assert!(!text.contains("nobody"), "{text}");
    }
    let env = [smtp, ("SMTP_HOST", "mail"), user, password, ("SMTP_SECURE", "true")];
    let mail = load_with(Mode::Dev, &[], &env, None).unwrap().mail;
    assert_eq!((mail.provider, mail.smtp_port), (MailProvider::Smtp, 587));
    assert_eq!(mail.smtp_secure, Some(true), "also from the environment");
    assert_eq!((&*mail.from, mail.from_name.as_deref()), ("noreply@yuuinih.com", None));
}

#[test]
fn run_logs_codes_only_if_told_to() {
    let (relay, console) = (("SMTP_HOST", "mail"), ("EMAIL_PROVIDER", "console"));
    let rehearsal = ("REHEARSAL", "true");
    for (mode, flags, expected) in [
        (Mode::Run, &[][..], MailProvider::None),
        (Mode::Run, &[relay], MailProvider::Smtp),
        (Mode::Run, &[relay, console], MailProvider::Console),
        (Mode::Run, &[relay, rehearsal], MailProvider::None),
        (Mode::Run, &[console, rehearsal], MailProvider::Console),
        (Mode::Dev, &[relay], MailProvider::Console),
    ] {
        let provider = load_with(mode, flags, &SECRETS, None).unwrap().mail.provider;
        assert_eq!(provider, expected, "{mode:?} {flags:?}");
    }
}

#[test]
fn secrets_are_redacted_in_errors_and_debug_output() {
    let text = load_error(Mode::Run, &[], &[("CLUSTER_SECRET", "short one")], None);
    assert!(text.contains("CLUSTER_SECRET is (hidden)"), "{text}");
    assert!(!text.contains("short one"), "{text}");
    let settings = load_with(Mode::Run, &[], &SECRETS, None).unwrap();
    let shown = format!("{settings:?}");
    for (_, secret) in SECRETS {
        assert!(!shown.contains(secret));
    }
}

#[test]
fn defaults_are_valid_and_flags_are_kebab_case_names() {
    for setting in SETTINGS {
        assert_eq!(setting.flag, setting.name.to_ascii_lowercase().replace('_', "-"));
        assert!(setting.help.ends_with('.'), "{}", setting.name);
        for mode in [Mode::Dev, Mode::Run] {
            if let Some(default) = setting.default.for_mode(mode) {
                let set = setting.set(&mut Settings::blank(mode), default);
                assert_eq!(set, Ok(()), "{}", setting.name);
            }
        }
    }
}

#[test]
fn shared_settings_are_compared_by_their_meaning() {
    let shared = |env: &[(&str, &str)]| {
        load_with(Mode::Dev, &[], env, None).unwrap().shared().collect::<BTreeMap<_, _>>()
    };
    for (name, one, same, other) in [
        ("JWT_EXPIRES_IN", "1d", "24h", "25h"),
        ("JWT_SECRET", "a", "a\r", "A"),
        ("GUEST_AUTH", "", "Secret", "open"),
        ("ADMIN_EMAILS", "a@b.example,c@d.example", "C@d.example a@b.example", "a@b.example"),
        ("REDIS_URL", "redis://a", "redis://ann:secret@a:6379/0", "redis://a/1"),
    ] {
        let [one, same, other] = [one, same, other].map(|value| shared(&[(name, value)]));
        assert!(one == same && one[name] != other[name], "{name}");
    }
}
