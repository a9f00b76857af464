//! Real Redis Sentinels for one test. They monitor a primary and its replicas, and fail over when the primary is down.

use std::process::{Child, Command, Stdio};

use redis::{Client, Cmd, FromRedisValue};

use super::eventually;
use super::ports::Port;
use super::redis::{Redis, end, guarded};

/// The name of the monitored master.
pub(crate) const NAME: &str = "mymaster";

/// A group of Sentinels. They stop when this is dropped or the test process exits.
pub(crate) struct Sentinels {
    all: Vec<Sentinel>,
    _folder: tempfile::TempDir,
    /// The credentials that precede the host in their URLs.
    who: String,
}

struct Sentinel {
    port: Port,
    process: Option<(Child, Child)>,
}

impl Sentinels {
    /// Starts `count` Sentinels and waits until they have discovered each other and `replicas` replicas. `lines` is
    /// appended to their configuration.
    pub(crate) async fn watch(
        primary: &Redis,
        count: usize,
        replicas: usize,
        lines: &str,
        who: &str,
    ) -> Self {
        let folder = tempfile::tempdir().expect("create a temporary directory");
        let port = primary.port();
        let start = |_| {
            let own = Port::take();
            let path = folder.path().join(format!("{}.conf", own.number));
            let settings = format!(
                "port {}\nbind 127.0.0.1\nsentinel monitor {NAME} 127.0.0.1 {port} {}\n\
                 sentinel down-after-milliseconds {NAME} 500\nsentinel failover-timeout {NAME} 3000\n{lines}\n",
                own.number,
                count / 2 + 1,
            );
            std::fs::write(&path, settings).expect("write the configuration");
            let mut command = Command::new("redis-server");
            command.arg(&path).arg("--sentinel").stdout(Stdio::null());
            Sentinel { port: own, process: Some(guarded(&mut command)) }
        };
        let all = (0..count).map(start).collect();
        let sentinels = Self { all, _folder: folder, who: who.to_owned() };
        let mut about = redis::cmd("SENTINEL");
        about.arg("MASTER").arg(NAME);
        for at in 0..count {
            let told = || async {
                let told: Vec<String> = sentinels.ask(at, &about).unwrap_or_default();
                let number = |name: &str| {
                    let at = told.iter().position(|it| it == name)?;
                    told.get(at + 1)?.parse::<usize>().ok()
                };
                (number("num-other-sentinels"), number("num-slaves"))
            };
            let all = (Some(count - 1), Some(replicas));
            eventually("Sentinel discovery", told, |told| *told == all).await;
        }
        sentinels
    }

    /// Runs a command against one Sentinel.
    pub(crate) fn ask<T: FromRedisValue>(&self, at: usize, command: &Cmd) -> redis::RedisResult<T> {
        let url = format!("redis://{}127.0.0.1:{}", self.who, self.all[at].port.number);
        command.query(&mut Client::open(url)?.get_connection()?)
    }

    /// Kills one Sentinel.
    pub(crate) fn kill(&mut self, at: usize) {
        end(self.all[at].process.take().expect("the Sentinel is running"));
    }

    /// Returns the Sentinels' hosts, as they follow the credentials in `REDIS_URL`.
    pub(crate) fn hosts(&self) -> String {
        let host = |it: &Sentinel| format!("127.0.0.1:{}", it.port.number);
        self.all.iter().map(host).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Sentinels {
    fn drop(&mut self) {
        self.all.iter_mut().filter_map(|it| it.process.take()).for_each(end);
    }
}
