//! Tests for values as environment files, shells and platforms pass them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use super::{load_error, load_with};
use crate::{Mode, Secret, Sources, load};

#[test]
fn whitespace_or_empty_quotes_are_treated_as_unset() {
    for empty in ["", " ", "\r", "\t\r\n", "\"\"", "''", "\u{feff}"] {
        let names = [
            "PORT",
            "REDIS_URL",
            "REDIS_HOST",
            "DATABASE_URL",
            "PEERS",
            "SUPABASE_URL",
            "SMTP_SECURE",
        ];
        let env = names.map(|name| (name, empty));
        let file =
            names.map(|name| format!("{} = {empty:?}\n", name.to_ascii_lowercase())).concat();
        let file = file.replace("\\u{feff}", "\\uFEFF");
        for settings in [
            load_with(Mode::Dev, &[], &env, None),
            load_with(Mode::Dev, &env, &[], None),
            load_with(Mode::Dev, &[], &[], Some(&file)),
        ] {
            let settings = settings.unwrap_or_else(|refused| panic!("{empty:?}: {refused}"));
            assert_eq!((settings.port, settings.redis.address.is_none()), (8102, true));
        }
    }
    // An empty value falls through to the next source.
    assert_eq!(
        load_with(Mode::Dev, &[("PORT", "")], &[("PORT", "\r")], Some("port = 3")).unwrap().port,
        3
    );
}

#[test]
fn empty_flag_or_file_value_clears_a_setting_that_may_be_empty() {
    let empty =
        load_with(Mode::Dev, &[("CORS_ORIGIN", "")], &[("REDIS_KEY_PREFIX", "")], None).unwrap();
    assert_eq!((empty.cors_origins.len(), &*empty.redis.key_prefix), (0, "arcadia:"));
    let empty =
        load_with(Mode::Dev, &[], &[], Some("cors_origin = []\nredis_key_prefix = ''")).unwrap();
    assert_eq!((empty.cors_origins.len(), &*empty.redis.key_prefix), (0, ""));
}

#[test]
fn surrounding_whitespace_and_quotes_are_stripped() {
    let env = [
        ("PORT", "\"8200\"\r"),
        ("REDIS_URL", "'redis://cache:6379'"),
        ("SMTP_SECURE", "\"True\""),
        ("DATA_DIR", "\"/data\""),
        ("EMAIL_FROM_NAME", "\"Ann's game\""),
    ];
    let settings = load_with(Mode::Dev, &[], &env, None).unwrap();
    assert_eq!((settings.port, settings.mail.smtp_secure), (8200, Some(true)));
    assert_eq!(settings.redis.address.unwrap().to_string(), "cache:6379");
    assert_eq!(
        (settings.data_dir.to_str(), settings.mail.from_name.as_deref()),
        (Some("/data"), Some("Ann's game"))
    );
}

#[test]
fn error_for_a_secret_describes_quotes_and_whitespace() {
    for (value, expected) in [
        ("\"short\"", "(from the environment, in quotes)"),
        ("'short", "with a quotation mark at one end"),
        ("short\r", "with a trailing carriage return"),
    ] {
        let text = load_error(Mode::Dev, &[], &[("CLUSTER_SECRET", value)], None);
        assert!(text.contains("CLUSTER_SECRET is (hidden)") && text.contains(expected), "{text}");
        assert!(!text.contains("short"), "{text}");
    }
    let text = load_error(Mode::Dev, &[], &[("REDIS_URL", "\"cache\"")], None);
    assert!(text.contains("in quotes") && !text.contains("cache"), "{text}");
}

#[test]
fn secret_keeps_quotes_and_line_ending_causes_a_warning() {
    let jwt = |value| load_with(Mode::Dev, &[], &[("JWT_SECRET", value)], None).unwrap();
    let quoted = jwt("\"tell nobody\"");
    assert_eq!(quoted.jwt_secret.unwrap().reveal(), "\"tell nobody\"");
    assert!(quoted.warnings[0].starts_with("JWT_SECRET is quoted"), "{:?}", quoted.warnings);

    let trimmed = jwt("tell nobody\r");
    assert_eq!(trimmed.jwt_secret.as_ref().unwrap().reveal(), "tell nobody");
    let others: Vec<&str> = trimmed.auth.verification_secrets().map(Secret::reveal).collect();
    assert_eq!(others, ["tell nobody\r"], "other services may have signed with it");
    assert!(
        trimmed.warnings[0].contains("carriage return") && !trimmed.warnings[0].contains("nobody")
    );
    assert_eq!(jwt("tell nobody").warnings, Vec::<String>::new());
}

#[test]
fn byte_order_mark_is_stripped_except_from_cluster_secret() {
    let with_bom = "\u{feff}tell nobody at all\r\n";
    let env = ["JWT_SECRET", "CLUSTER_SECRET"].map(|name| (name, with_bom));
    let settings = load_with(Mode::Dev, &[], &env, None).unwrap();
    assert_eq!(settings.jwt_secret.as_ref().map(Secret::reveal), Some("tell nobody at all"));
    // Earlier versions keep the mark, and nodes of both versions must authenticate each other.
    let cluster_secret = settings.cluster_secret.as_ref().map(Secret::reveal);
    assert_eq!(cluster_secret, Some("\u{feff}tell nobody at all"));
    let others: Vec<&str> = settings.auth.verification_secrets().map(Secret::reveal).collect();
    assert_eq!(others, [with_bom], "other services may have signed with it");
    let warnings =
        settings.warnings.iter().filter(|it| it.contains("has a leading byte order mark"));
    assert_eq!(warnings.count(), 2, "{:?}", settings.warnings);
}

#[test]
fn toml_error_points_out_lookalike_characters() {
    for (file, hint) in [
        ("port = 1\nnode_id =\u{a0}2", "the line contains U+00A0, which looks like a space"),
        ("port = 1\ncluster_name = “game”", "the line contains U+201C, which looks like `\"`"),
    ] {
        let text = load_error(Mode::Dev, &[], &[], Some(file));
        assert!(text.contains("invalid TOML: line 2: ") && text.ends_with(hint), "{text}");
    }
}

#[test]
fn non_utf8_value_is_rejected_as_such() {
    for (name, expected) in [("JWT_SECRET", "(hidden)"), ("EMAIL_FROM_NAME", "\"Zo\u{fffd}\"")] {
        let env = |key: &str| (key == name).then(|| OsString::from_vec(b"Zo\xeb".to_vec()));
        let sources = Sources { flags: BTreeMap::new(), env: &env, file: None };
        let text = load(Mode::Dev, &sources).unwrap_err().to_string();
        let expected = format!("{name} is {expected} (from the environment, not valid UTF-8)");
        assert!(text.contains(&expected), "{text}");
    }
}

#[test]
fn lists_accept_any_separator() {
    let env = [
        ("ADMIN_EMAILS", "Ann@Game.example; bob@game.example"),
        ("CORS_ORIGIN", "https://a.example https://b.example"),
        ("TRUST_PROXY", "10.0.0.1;\n10.1.0.0/16"),
        ("ANNOUNCE_EVENTS", "news;shop"),
        ("PEERS", "1 = a:1; 2 = b:2"),
        ("JWT_SECRET", "tell nobody"),
        ("PEER_BIND", "127.0.0.1:1"),
    ];
    let settings = load_with(Mode::Dev, &[], &env, None).unwrap();
    assert_eq!(settings.auth.admin_emails, ["ann@game.example", "bob@game.example"]);
    assert_eq!(settings.cors_origins, ["https://a.example", "https://b.example"]);
    assert_eq!(settings.auth.trusted_proxies.networks.len(), 2);
    assert_eq!(settings.announce.events, ["news", "shop"]);
    assert_eq!(settings.peers[&2], "b:2");
}

#[test]
fn error_names_the_invalid_list_item() {
    for (name, value, part) in [
        ("ADMIN_EMAILS", "ann@game.example, bob", "not \"bob\""),
        ("CORS_ORIGIN", "https://a.example,b.example", "not \"b.example\""),
        ("TRUST_PROXY", "10.0.0.1,10.0.0.0/33", "not \"10.0.0.0/33\""),
        ("ANNOUNCE_EVENTS", "news,connect", "not \"connect\""),
        ("PEERS", "1=a:1,2=b", "not \"2=b\""),
        ("PEERS", "1=a:1,1=b:2", "not \"1=b:2\""),
    ] {
        let text = load_error(Mode::Dev, &[], &[(name, value)], None);
        assert!(text.contains(name) && text.contains(part), "{text}");
    }
}

#[test]
fn service_links_alone_do_not_enable_services() {
    let links = [
        ("REDIS_PORT", "tcp://10.0.0.1:6380"),
        ("REDIS_SERVICE_HOST", "10.0.0.1"),
        ("SMTP_PORT", "tcp://10.0.0.2:25"),
        ("GRPC_PORT", "tcp://10.0.0.3:1"),
    ];
    let settings = load_with(Mode::Dev, &[], &links, None).unwrap();
    assert_eq!((settings.redis.address.is_none(), settings.mail.smtp_port), (true, 587));
    assert_eq!(settings.warnings.len(), 2, "{:?}", settings.warnings);
    let named = [
        &links[..],
        &[
            ("REDIS_HOST", "redis"),
            ("SMTP_HOST", "smtp"),
            ("EMAIL_PROVIDER", "smtp"),
            ("EMAIL_FROM", "a@example.com"),
        ],
    ]
    .concat();
    let settings = load_with(Mode::Dev, &[], &named, None).unwrap();
    assert_eq!(settings.redis.address.unwrap().to_string(), "redis:6380");
    assert_eq!((settings.mail.smtp_port, settings.warnings.len()), (25, 0));
}

#[test]
fn arcadia_packs_dir_is_an_alias_for_packs_dir() {
    let packs = |env: &[(&str, &str)]| load_with(Mode::Dev, &[], env, None).unwrap();
    let (old, new) = (("ARCADIA_PACKS_DIR", "/old"), ("PACKS_DIR", "/new"));
    assert_eq!(packs(&[old]).packs_dir.unwrap().to_str(), Some("/old"));
    let both = packs(&[old, new]);
    assert_eq!(both.packs_dir.unwrap().to_str(), Some("/new"));
    assert!(both.warnings[0].starts_with("ARCADIA_PACKS_DIR is ignored"), "{:?}", both.warnings);
}
