//! A real connection pooler for one test: `pgbouncer`, with default settings where possible.

use std::process::{Child, Command, Stdio};

use super::eventually;
use super::ports::Port;
use super::postgres::{Database, PASSWORD, as_unprivileged_user, chown_to_postgres};
use super::programs::program;

/// A running pooler. It is killed when this is dropped.
pub(crate) struct PgBouncer {
    child: Child,
    port: Port,
    _dir: tempfile::TempDir,
}

impl PgBouncer {
    /// Starts a pooler in front of this database, with `settings` appended to its configuration.
    pub(crate) async fn in_front_of(database: &Database, settings: &str) -> Self {
        let (dir, port) = (tempfile::tempdir().expect("create a directory"), Port::reserve());
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).expect("write the configuration");
            chown_to_postgres(&path);
        };
        chown_to_postgres(dir.path());
        write("users.txt", &format!("\"owner\" \"{PASSWORD}\"\n"));
        let (server, listen) = (database.port, port.number);
        let text = format!(
            "[databases]\n* = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {listen}\nunix_socket_dir =\nauth_type = scram-sha-256\n\
             auth_file = users.txt\n{settings}\n"
        );
        write("pgbouncer.ini", &text);
        let log = std::fs::File::create(dir.path().join("log")).expect("create the log file");
        let mut command = Command::new(program("pgbouncer"));
        let child = as_unprivileged_user(&mut command)
            .arg("pgbouncer.ini")
            .current_dir(dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("start PgBouncer");
        let this = Self { child, port, _dir: dir };
        let pooled = this.database(database);
        let is_up = || async { pooled.try_sql("select 1").is_ok() };
        eventually("a response through PgBouncer", is_up, |is_up| *is_up).await;
        this
    }

    /// Returns the database as accessed through the pooler.
    pub(crate) fn database(&self, database: &Database) -> Database {
        database.through(self.port.number)
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
