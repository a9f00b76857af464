//! A real PostgreSQL server for tests, from Debian's package, with a private directory and a port on 127.0.0.1.
//!
//! The server is killed and its directory removed when its handle is dropped, and also when the test process is killed
//! (a small guard process waits for its pipe to close). The shared server runs for as long as the tests do, and gives
//! each test its own database.
//!
//! Nodes connect as the role of `docs/database.md`, except in tests of the first start.
//!
//! PostgreSQL refuses to run as root. In that case it runs as the user `postgres`, which the package creates.

use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::OnceCell;

use super::ports::Port;
use super::process::{Options, signal};
use super::programs::program;
use super::{DEADLINE, eventually};

/// The password of both roles. Tests check that it does not appear in logs or responses.
pub(crate) const PASSWORD: &str = "nobody-may-read-this";
const OWNER: &str = "owner";
/// The role that the documentation creates.
const GAME: &str = "game";
/// The template of the databases that have had their first start.
const PREPARED: &str = "prepared";

fn documented_role_sql() -> String {
    let mut blocks = include_str!("../../../docs/database.md").split("```");
    let sql =
        blocks.find_map(|it| it.strip_prefix("sql\n").filter(|it| it.starts_with("create role")));
    sql.expect("the page creates a role").replace('…', PASSWORD)
}

/// A PostgreSQL server.
pub(crate) struct Postgres {
    dir: PathBuf,
    port: Port,
    server: Option<Child>,
    guard: Child,
    databases: AtomicUsize,
}

impl Postgres {
    /// Starts a dedicated server, which the caller may kill.
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Creates the directory, reserves a port, and starts the cleanup guard.
    fn prepare() -> Self {
        // Without PostgreSQL, its user is missing too, which would hide the cause.
        program("initdb");
        let dir = create_temp_dir();
        // The guard cleans up once its pipe closes, which happens when this process exits.
        let script = "read -r _; test -f \"$0/data/postmaster.pid\" && \
            kill -s QUIT \"$(head -n 1 \"$0/data/postmaster.pid\")\"; sleep 1; rm -rf -- \"$0\"";
        let guard = Command::new("/bin/sh")
            .args(["-c", script])
            .arg(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("start the guard");
        let databases = AtomicUsize::new(0);
        Self { dir, port: Port::reserve(), server: None, guard, databases }
    }

    /// Creates the data of a stopped server that has [`PREPARED`].
    async fn initialise() -> Self {
        let mut this = Self::prepare();
        let password = this.dir.join("password");
        std::fs::write(&password, PASSWORD).expect("write the password");
        chown_to_postgres(&password);
        let output = postgres_command("initdb")
            .args(["--no-sync", "--encoding=UTF8", "--locale=C", "--auth=scram-sha-256"])
            .args(["--username", OWNER, "--pwfile"])
            .arg(&password)
            .arg("--pgdata")
            .arg(this.data())
            .current_dir(&this.dir)
            .output()
            .expect("run initdb");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        this.start_again().await;
        let prepared = this.create(PREPARED.to_owned(), "template1", OWNER);
        drop(prepared.configure(Options::default()).start().await);
        prepared.sql(&documented_role_sql());
        // The next cluster finds the database unused.
        prepared.sql("delete from serverv2.requests where scope = 'epoch'");
        this.stop();
        this
    }

    /// Starts a dedicated server with these `postgresql.conf` settings.
    pub(crate) async fn start_with(settings: &[&str]) -> Self {
        // Copying a data directory is much cheaper than running `initdb`.
        static TEMPLATE: OnceCell<Postgres> = OnceCell::const_new();
        let mut this = TEMPLATE.get_or_init(|| Box::pin(Self::initialise())).await.stopped_copy();
        for setting in settings {
            let path = this.data().join("postgresql.conf");
            let text = std::fs::read_to_string(&path).expect("initdb created postgresql.conf");
            std::fs::write(&path, format!("{text}\n{setting}\n")).expect("write postgresql.conf");
        }
        this.start_again().await;
        this
    }

    /// Returns the data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Returns the port.
    pub(crate) fn port(&self) -> u16 {
        self.port.number
    }

    /// Starts the server, for example after [`Self::kill`].
    pub(crate) async fn start_again(&mut self) {
        assert!(self.server.is_none(), "the server is already running");
        let log = std::fs::File::create(self.dir.join("log")).expect("create the log file");
        let server = postgres_command("postgres")
            .arg("-D")
            .arg(self.data())
            .args([
                "-p",
                &self.port.number.to_string(),
                "-k",
                "",
                "-c",
                "listen_addresses=127.0.0.1",
            ])
            .args(["-c", "fsync=off", "-c", "max_connections=200", "-c", "shared_buffers=16MB"])
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .process_group(0)
            .spawn()
            .expect("start postgres");
        self.server = Some(server);
        let is_up = || async { self.psql("postgres", "select 1").is_ok() };
        eventually("a response from PostgreSQL", is_up, |is_up| *is_up).await;
    }

    /// Stops the server immediately, dropping its client connections.
    pub(crate) fn kill(&mut self) {
        self.stop_with("QUIT");
    }

    fn stop_with(&mut self, signal_name: &str) {
        let mut server = self.server.take().expect("the server is running");
        signal(signal_name, server.id());
        server.wait().expect("wait for the child process");
    }

    /// Shuts the server down cleanly, notifying its clients.
    pub(crate) fn stop(&mut self) {
        self.stop_with("INT");
    }

    /// Starts the server as a read-only standby, after [`Self::stop`].
    pub(crate) async fn start_as_standby(&mut self) {
        std::fs::write(self.data().join("standby.signal"), "").expect("write standby.signal");
        self.start_again().await;
    }

    /// Starts another server with a copy of this one's data. This one must be stopped.
    pub(crate) async fn copy(&self) -> Self {
        let mut copy = self.stopped_copy();
        copy.start_again().await;
        copy
    }

    fn stopped_copy(&self) -> Self {
        assert!(self.server.is_none(), "the server is still running");
        let copy = Self::prepare();
        let mut command = Command::new("cp");
        let data = copy.data();
        let copied =
            as_unprivileged_user(&mut command).arg("-a").args([self.data(), data]).status();
        assert!(copied.expect("run cp").success(), "the data can be copied");
        copy
    }

    /// Creates a database with empty tables, for the documented role.
    pub(crate) fn database(&self) -> Database {
        let database = self.create(self.next_name(), PREPARED, GAME);
        database.sql("update serverv2.identity set id = default");
        database
    }

    fn next_name(&self) -> String {
        format!("game{}", self.databases.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the server that all tests share.
    async fn shared() -> &'static Self {
        static SHARED: OnceCell<Postgres> = OnceCell::const_new();
        SHARED.get_or_init(Self::start).await
    }

    fn create(&self, name: String, template: &str, user: &str) -> Database {
        let sql = format!("create database {name} template {template}");
        self.psql("postgres", &sql).expect("create the database");
        let url = format!("postgres://{user}:{PASSWORD}@127.0.0.1:{}/{name}", self.port.number);
        Database { url, name, port: self.port.number }
    }

    fn psql(&self, database: &str, sql: &str) -> Result<String, String> {
        psql(self.port.number, database, sql)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if let Some(server) = &mut self.server {
            signal("QUIT", server.id());
            let _ = server.wait();
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.dir.join("log")).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = &lines[lines.len().saturating_sub(20)..];
            eprintln!("--- end of PostgreSQL's log\n{}", end.join("\n"));
        }
        let _ = self.guard.kill();
        let _ = self.guard.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// A database for one test.
#[derive(Clone)]
pub(crate) struct Database {
    /// The connection string, including the password.
    pub(crate) url: String,
    name: String,
    pub(crate) port: u16,
}

impl Database {
    /// Creates a database on the server that all tests share.
    pub(crate) async fn fresh() -> Self {
        Postgres::shared().await.database()
    }

    /// Like [`Self::fresh`], for a first start: it has no tables, and nodes connect as its owner.
    pub(crate) async fn empty() -> Self {
        let server = Postgres::shared().await;
        server.create(server.next_name(), "template1", OWNER)
    }

    /// Configures a server to store its accounts in this database.
    pub(crate) fn configure(&self, options: Options) -> Options {
        options.env("DATABASE_URL", &self.url)
    }

    /// Lets a new cluster replace the one that holds this database, if any.
    pub(crate) fn take_over(&self, options: Options) -> Options {
        let holder = self.sql("select kind from serverv2.requests where key = 'holder'");
        options.env("DATABASE_TAKEOVER", &holder)
    }

    /// Returns the same database, accessed through another port.
    pub(crate) fn through(&self, port: u16) -> Self {
        let url = self.url.replace(&format!(":{}/", self.port), &format!(":{port}/"));
        Self { url, name: self.name.clone(), port }
    }

    /// Runs a statement and returns its output or its error.
    pub(crate) fn try_sql(&self, sql: &str) -> Result<String, String> {
        psql(self.port, &self.name, sql)
    }

    /// Runs a statement and returns its output, with columns separated by `|` and rows by newlines.
    #[track_caller]
    pub(crate) fn sql(&self, sql: &str) -> String {
        psql(self.port, &self.name, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }
}

fn psql(port: u16, database: &str, sql: &str) -> Result<String, String> {
    let output = Command::new(program("psql"))
        .args(["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-U", OWNER])
        .args(["-p", &port.to_string(), "-d", database, "-c", sql])
        .env("PGPASSWORD", PASSWORD)
        .env("PGCONNECT_TIMEOUT", DEADLINE.as_secs().to_string())
        .output()
        .expect("run psql");
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// Returns a command for a program of PostgreSQL, which runs as a non-root user.
fn postgres_command(name: &str) -> Command {
    let mut command = Command::new(program("initdb").with_file_name(name));
    as_unprivileged_user(&mut command).env_clear().env("PATH", "/usr/bin:/bin").env("LC_ALL", "C");
    command
}

/// Makes a command run as the `postgres` user if the tests run as root.
pub(crate) fn as_unprivileged_user(command: &mut Command) -> &mut Command {
    match unprivileged_user() {
        Some((uid, gid)) => command.uid(uid).gid(gid),
        None => command,
    }
}

/// Returns the uid and gid of the `postgres` user, if the tests run as root.
fn unprivileged_user() -> Option<(u32, u32)> {
    let id = |args: &[&str]| -> u32 {
        let output = Command::new("id").args(args).output().expect("run id");
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        text.parse().unwrap_or_else(|_| panic!("id {args:?}: {text}"))
    };
    (id(&["-u"]) == 0).then(|| (id(&["-u", "postgres"]), id(&["-g", "postgres"])))
}

fn create_temp_dir() -> PathBuf {
    let dir = tempfile::Builder::new().prefix("serverv2-postgres-").tempdir();
    let dir = dir.expect("create a temporary directory").keep();
    chown_to_postgres(&dir);
    dir
}

/// Changes a path's owner to the user that PostgreSQL runs as.
pub(crate) fn chown_to_postgres(path: &Path) {
    if let Some((uid, gid)) = unprivileged_user() {
        chown(path, Some(uid), Some(gid)).expect("change the owner");
    }
}
