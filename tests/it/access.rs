//! Access control matrix. Every route, event and command is tried by every kind of caller, and the results are compared
//! with `docs/protocol/access.md`.
//!
//! The routes, events and commands are discovered rather than listed here, so a new one fails a test until it is
//! documented. To regenerate the tables, run `UPDATE_GOLDENFILES=1 cargo test --locked --workspace --test it --
//! access`.

mod events;
mod learn;
mod operators;
mod rest;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;

use crate::control::{run_cli, success_output};
use crate::email::register;
use crate::harness::jwt::{self, SECRET};
use crate::harness::process::Options;
use crate::harness::relay::SmtpRelay;
use crate::harness::{Http, Server, guest};

const ADMIN: &str = "admin@game.example";
const ANN: &str = "ann@game.example";
const LOGIN_SECRET: &str = "the-secret-of-the-studios-own-backend";
const PAGE: &str = "docs/protocol/access.md";

/// A kind of caller, and the player that its requests refer to.
struct Caller {
    /// The caller's column name in the document.
    name: &'static str,
    subject: String,
    credential: Credential,
}

enum Credential {
    None,
    /// An access token for this player.
    Token(String),
    /// A console token, as printed by `serverv2 console`.
    ConsoleToken(String),
}

impl Caller {
    /// Returns the caller's token. Access tokens are new each time, because some routes revoke the caller's token.
    fn token(&self) -> Option<String> {
        static NEXT_TOKEN: AtomicU32 = AtomicU32::new(0);
        let number = NEXT_TOKEN.fetch_add(1, Ordering::Relaxed);
        match &self.credential {
            Credential::None => None,
            Credential::Token(player) => Some(jwt::access(player, &format!("{number:_<21}"))),
            Credential::ConsoleToken(console_token) => Some(console_token.clone()),
        }
    }

    fn authorise(&self, request: Http) -> Http {
        match self.token() {
            Some(token) => request.header("authorization", &format!("Bearer {token}")),
            None => request,
        }
    }
}

/// A server and one caller of each kind.
struct AccessFixture {
    server: Server,
    callers: [Caller; 9],
    _relay: SmtpRelay,
}

impl AccessFixture {
    async fn start() -> Self {
        Self::start_with(Options::default()).await
    }

    async fn start_with(options: Options) -> Self {
        let relay = SmtpRelay::start().await;
        let options = relay.configure(options).env("JWT_SECRET", SECRET);
        let options = options.env("CLUSTER_ENABLED", "true").env("SOCKET_EVENTS_BURST", "10000");
        let options = options.env("EXTERNAL_LOGIN_SECRET", LOGIN_SECRET).env("PLAY_PAGE", "true");
        let options = options.env("BACKEND_SECRET", &LOGIN_SECRET.repeat(2));
        let server = options.env("ADMIN_EMAILS", ADMIN).start().await;
        let player = async |email| register(&server, &relay, email).await.0;
        let (ann, cat) = (player(ANN).await, player("cat@game.example").await);
        success_output(&run_cli(&server, &["ban", "player", &cat]).await);
        let console_token = async |command: &[&str]| {
            let output = success_output(&run_cli(&server, command).await);
            let console_token = output.lines().next().and_then(|url| url.rsplit(['#', '=']).next());
            Credential::ConsoleToken(
                console_token.expect("the output has a URL with a console token").to_owned(),
            )
        };
        let about_ann = |name, credential| Caller { name, subject: ann.clone(), credential };
        // Ann comes after all the callers that refer to Ann, because Ann's requests may delete the account.
        let callers = [
            about_ann("nobody", Credential::None),
            about_ann("other guest", Credential::Token(guest(&server).await)),
            about_ann("other player", Credential::Token(player("bob@game.example").await)),
            about_ann("admin", Credential::Token(player(ADMIN).await)),
            about_ann("read-only", console_token(&["console", "--read-only"]).await),
            about_ann("operator", console_token(&["console"]).await),
            Caller { name: "guest", subject: guest(&server).await, credential: Credential::None },
            about_ann("registered", Credential::Token(ann.clone())),
            Caller { name: "banned", subject: cat.clone(), credential: Credential::Token(cat) },
        ];
        Self { server, callers, _relay: relay }
    }
}

/// One table of the document, identified by its first column heading.
struct AccessTable {
    columns: Vec<&'static str>,
    rows: BTreeMap<(String, String), String>,
}

impl AccessTable {
    fn new(what: &'static str, callers: impl IntoIterator<Item = &'static str>) -> Self {
        Self { columns: [what].into_iter().chain(callers).collect(), rows: BTreeMap::new() }
    }

    /// Appends the next cell to a row.
    fn record(&mut self, name: &str, method: &str, allowed: bool) {
        let title = || format!("| {} |", format!("{method} `{name}`").trim());
        let row = self.rows.entry((name.to_owned(), method.to_owned())).or_insert_with(title);
        row.push_str(if allowed { " yes |" } else { " |" });
    }

    fn assert_matches_docs(self) {
        static WRITING: Mutex<()> = Mutex::new(());
        let _guard = WRITING.lock();
        let head =
            [format!("| {} |", self.columns.join(" | ")), "|---".repeat(self.columns.len()) + "|"];
        let actual: Vec<String> = head.into_iter().chain(self.rows.into_values()).collect();
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
        let page = std::fs::read_to_string(&file).expect("read the document");
        let start = format!("| {} |", self.columns[0]);
        let documented = page.split("\n\n").find(|part| part.starts_with(&start));
        let documented = documented.expect("the document has this table").trim_end();
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            return std::fs::write(&file, page.replace(documented, &actual.join("\n")))
                .expect("write the document");
        }
        for (actual, documented) in actual.iter().zip(documented.lines()) {
            assert_eq!(actual, documented, "{PAGE} is out of date");
        }
        assert_eq!(
            actual.len(),
            documented.lines().count(),
            "{PAGE} has a different number of rows"
        );
    }
}
