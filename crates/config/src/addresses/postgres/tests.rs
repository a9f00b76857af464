//! Tests for connection string parsing.

use super::*;

fn parse(text: &str) -> PostgresTarget {
    parse_with_env(text, &|_| None).unwrap_or_else(|problem| panic!("{text}: {problem}"))
}

fn host(name: &str, port: u16) -> PostgresHost {
    PostgresHost { name: name.into(), address: None, port, password: None }
}

#[test]
fn parses_host_credentials_database_and_sslmode() {
    let target = parse("postgresql://ann:p%40ss@db.example:6432/game?sslmode=verify-full");
    assert_eq!(
        target.hosts,
        [PostgresHost { password: Some("p@ss".into()), ..host("db.example", 6432) }]
    );
    assert_eq!(target.user.as_deref(), Some("ann"));
    assert_eq!(target.database.as_deref(), Some("game"));
    assert_eq!(target.tls.mode, SslMode::VerifyFull);
    assert_eq!(target.warnings, <[String; 0]>::default());
}

#[test]
fn password_need_not_be_percent_encoded() {
    for (written, password) in [
        ("secret", "secret"),
        ("p@ss", "p@ss"),
        ("p@ss:w/o?r#d", "p@ss:w/o?r#d"),
        ("a/b@c/d", "a/b@c/d"),
        ("100%sure", "100%sure"),
        ("50%25", "50%"),
        ("[x]", "[x]"),
        ("%C3%A4", "ä"),
        ("ä", "ä"),
        ("a+b", "a+b"),
    ] {
        let target =
            parse(&format!("postgres://ann:{written}@db.example:5433/game?sslmode=disable"));
        let expected = PostgresHost { password: Some(password.into()), ..host("db.example", 5433) };
        assert_eq!(target.hosts, [expected], "{written}");
        assert_eq!(target.user.as_deref(), Some("ann"), "{written}");
    }
}

#[test]
fn parses_multiple_hosts_and_unix_sockets() {
    let two = [host("one", 5432), host("two", 5433)];
    assert_eq!(parse("postgres://ann@one,two:5433/game").hosts, two);
    assert_eq!(parse("postgres:///game?host=one,two&port=5432,5433").hosts, two);
    assert_eq!(parse("postgres://ann@[::1]:5433/game").hosts, [host("::1", 5433)]);
    let socket = [host("/run/postgresql", 5432)];
    assert_eq!(parse("postgres://%2Frun%2Fpostgresql/game").hosts, socket);
    assert_eq!(parse("postgres:///game?host=/run/postgresql&user=ann@home").hosts, socket);
    let named = parse("postgres://db.example/game?hostaddr=10.0.0.1");
    assert_eq!(
        named.hosts,
        [PostgresHost { address: "10.0.0.1".parse().ok(), ..host("db.example", 5432) }]
    );
    assert!(parse("postgres://one,two/game?target_session_attrs=primary").must_write);
}

#[test]
fn environment_variables_fill_in_missing_parameters() {
    let env_var = |name: &str| {
        let value = match name {
            "PGHOST" => "elsewhere",
            "PGHOSTADDR" => "10.0.0.1",
            "PGPASSWORD" => "secret",
            "PGUSER" => "bob",
            "PGSSLMODE" => "require",
            _ => return None,
        };
        Some(value.to_owned())
    };
    let target = parse_with_env("postgres://ann@db.example/game", &env_var).unwrap();
    assert_eq!(
        target.hosts,
        [PostgresHost { password: Some("secret".into()), ..host("db.example", 5432) }]
    );
    assert_eq!((target.user.as_deref(), target.tls.mode), (Some("ann"), SslMode::Require));
    let target = parse_with_env("postgres:///game", &env_var).unwrap();
    assert_eq!((&*target.hosts[0].name, target.user.as_deref()), ("elsewhere", Some("bob")));
}

#[test]
fn other_clients_parameters_are_ignored_and_unknown_ones_warn() {
    let target =
        parse("postgres://ann@db.example/game?pgbouncer=true&connection_limit=1&schema=public");
    assert!(target.warnings.is_empty(), "{:?}", target.warnings);
    let target = parse("postgres://ann@db.example/game?sslcrl=secret&schema=other&sslmode=require");
    assert_eq!(target.warnings, ["ignoring unsupported parameters: schema, sslcrl"]);
    let unescaped = parse("postgres://ann:12?secret=x@db.example/game");
    assert!(unescaped.warnings[0].ends_with("as %3F"), "{:?}", unescaped.warnings);
    assert_eq!(parse("postgres://ann@db.example/game?ssl=true").tls.mode, SslMode::Require);
}

#[test]
fn system_root_certificates_require_verify_full() {
    let target = parse("postgres://ann@db.example/game?sslrootcert=system");
    assert_eq!(target.tls.mode, SslMode::VerifyFull);
    let weak = "postgres://ann@db.example/game?sslrootcert=system&sslmode=require";
    assert!(parse_with_env(weak, &|_| None).unwrap_err().contains("verify-full"));
}

#[test]
fn invalid_connection_string_is_rejected_with_advice() {
    for (text, advice) in [
        ("", "postgres://USER"),
        ("https://project.supabase.co", "postgres://USER"),
        ("mysql://ann@db.example/game", "postgres://USER"),
        ("postgres://ann@db.example:port/game", "postgres://USER"),
        ("postgres://ann@db.example:70000/game", "1 to 65535"),
        ("postgres://ann@db.example/game?sslmode=sometimes", "verify-ca"),
        ("postgres://ann@db.example/game?sslmode", "postgres://USER"),
        ("postgres://ann:[YOUR-PASSWORD]@db.example/game", "[YOUR-PASSWORD]"),
        ("postgres://ann@a,b/game?port=1,2,3", "same number"),
        ("postgres://ann@a,b/game?target_session_attrs=standby", "read-write"),
        ("postgres://ann@db.example/game?sslcert=a.pem", "sslkey"),
    ] {
        let problem = parse_with_env(text, &|_| None).unwrap_err();
        assert!(problem.contains(advice), "{text}: {problem}");
    }
}

#[test]
fn connect_timeout_has_a_default_and_a_maximum() {
    let seconds = |query: &str| {
        let target =
            parse_with_env(&format!("postgres://db/game?connect_timeout={query}"), &|_| None);
        target.ok().map(|it| it.connect_timeout.as_secs())
    };
    let expected = [Some(5), Some(10), Some(60), Some(60), Some(60), None];
    assert_eq!(["", "10", "0", "-1", "3600", "10s"].map(seconds), expected);
}
