//! Access control matrix. Every route, event and command is tried by every kind of caller, and the results are compared
//! with `docs/protocol/access.md`.
//!
//! The routes, events and commands are discovered rather than listed here, so a new one fails a test until it is
//! documented. To regenerate the tables, run `UPDATE_GOLDENFILES=1 cargo test --locked --workspace --test it --
//! access`.

mod events;
mod operators;
mod rest;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;

use crate::control::{operate, said};
use crate::email::registered;
use crate::harness::jwt::{self, SECRET};
use crate::harness::process::Options;
use crate::harness::relay::Relay;
use crate::harness::{Http, Server, guest};

const ADMIN: &str = "admin@game.example";
const PAGE: &str = "docs/protocol/access.md";

/// A kind of caller, and the player that its requests refer to.
struct Caller {
    /// The caller's column name in the document.
    name: &'static str,
    about: String,
    proof: Proof,
}

enum Proof {
    None,
    /// An access token for this player.
    Token(String),
    /// A console token, as printed by `serverv2 console`.
    Pass(String),
}

impl Caller {
    /// Returns the caller's token. Access tokens are new each time, because some routes revoke the caller's token.
    fn token(&self) -> Option<String> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        match &self.proof {
            Proof::None => None,
            Proof::Token(player) => Some(jwt::access(player, &format!("{number:_<21}"))),
            Proof::Pass(pass) => Some(pass.clone()),
        }
    }

    fn signs(&self, request: Http) -> Http {
        match self.token() {
            Some(token) => request.header("authorization", &format!("Bearer {token}")),
            None => request,
        }
    }
}

/// A server and one caller of each kind.
struct Cast {
    server: Server,
    callers: [Caller; 9],
    _relay: Relay,
}

impl Cast {
    async fn start() -> Self {
        let relay = Relay::start().await;
        let options = relay.used_by(Options::default()).env("JWT_SECRET", SECRET);
        let options = options.env("CLUSTER_ENABLED", "true").env("SOCKET_EVENTS_BURST", "10000");
        let server = options.env("ADMIN_EMAILS", ADMIN).start().await;
        let player = async |email| registered(&server, &relay, email).await.0;
        let (ann, cat) = (player("ann@game.example").await, player("cat@game.example").await);
        said(&operate(&server, &["ban", "player", &cat]).await);
        let pass = async |command: &[&str]| {
            let told = said(&operate(&server, command).await);
            let pass = told.lines().next().and_then(|url| url.rsplit(['#', '=']).next());
            Proof::Pass(pass.expect("the output has a URL with a console token").to_owned())
        };
        let about_ann = |name, proof| Caller { name, about: ann.clone(), proof };
        // Ann comes after all the callers that refer to Ann, because Ann's requests may delete the account.
        let callers = [
            about_ann("nobody", Proof::None),
            about_ann("other guest", Proof::Token(guest(&server).await)),
            about_ann("other player", Proof::Token(player("bob@game.example").await)),
            about_ann("admin", Proof::Token(player(ADMIN).await)),
            about_ann("read-only", pass(&["console", "--read-only"]).await),
            about_ann("operator", pass(&["console"]).await),
            Caller { name: "guest", about: guest(&server).await, proof: Proof::None },
            about_ann("registered", Proof::Token(ann.clone())),
            Caller { name: "banned", about: cat.clone(), proof: Proof::Token(cat) },
        ];
        Self { server, callers, _relay: relay }
    }
}

/// One table of the document, identified by its first column heading.
struct Table {
    columns: Vec<&'static str>,
    rows: BTreeMap<(String, String), String>,
}

impl Table {
    fn of(what: &'static str, who: impl IntoIterator<Item = &'static str>) -> Self {
        Self { columns: [what].into_iter().chain(who).collect(), rows: BTreeMap::new() }
    }

    /// Appends the next cell to a row.
    fn note(&mut self, name: &str, method: &str, may: bool) {
        let title = || format!("| {} |", format!("{method} `{name}`").trim());
        let row = self.rows.entry((name.to_owned(), method.to_owned())).or_insert_with(title);
        row.push_str(if may { " yes |" } else { " |" });
    }

    fn assert_on_page(self) {
        static WRITING: Mutex<()> = Mutex::new(());
        let _alone = WRITING.lock();
        let head =
            [format!("| {} |", self.columns.join(" | ")), "|---".repeat(self.columns.len()) + "|"];
        let tried: Vec<String> = head.into_iter().chain(self.rows.into_values()).collect();
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
        let page = std::fs::read_to_string(&file).expect("read the document");
        let start = format!("| {} |", self.columns[0]);
        let written = page.split("\n\n").find(|part| part.starts_with(&start));
        let written = written.expect("the document has this table").trim_end();
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            return std::fs::write(&file, page.replace(written, &tried.join("\n")))
                .expect("write the document");
        }
        for (tried, written) in tried.iter().zip(written.lines()) {
            assert_eq!(tried, written, "{PAGE} is out of date");
        }
        assert_eq!(tried.len(), written.lines().count(), "{PAGE} has a different number of rows");
    }
}
