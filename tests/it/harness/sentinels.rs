//! Real Redis Sentinels for one test. They monitor a primary and its replicas, and fail over when the primary is down.

use std::process::{Child, Command, Stdio};

use redis::{Client, Cmd, FromRedisValue};

use super::eventually;
use super::ports::Port;
use super::programs::program;
use super::redis::{Redis, kill_guarded, spawn_guarded};

/// The name of the monitored master.
pub(crate) const NAME: &str = "mymaster";

/// A group of Sentinels. They stop when this is dropped or the test process exits.
pub(crate) struct Sentinels {
    all: Vec<Sentinel>,
    _dir: tempfile::TempDir,
    /// The credentials that precede the host in their URLs.
    credentials: String,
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
        credentials: &str,
    ) -> Self {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let port = primary.port();
        let start = |_| {
            let sentinel_port = Port::reserve();
            let path = dir.path().join(format!("{}.conf", sentinel_port.number));
            let settings = format!(
                "port {}\nbind 127.0.0.1\nsentinel monitor {NAME} 127.0.0.1 {port} {}\n\
                 sentinel down-after-milliseconds {NAME} 500\nsentinel failover-timeout {NAME} 3000\n{lines}\n",
                sentinel_port.number,
                count / 2 + 1,
            );
            std::fs::write(&path, settings).expect("write the configuration");
            let mut command = Command::new(program("redis-server"));
            command.arg(&path).arg("--sentinel").stdout(Stdio::null());
            Sentinel { port: sentinel_port, process: Some(spawn_guarded(&mut command)) }
        };
        let all = (0..count).map(start).collect();
        let sentinels = Self { all, _dir: dir, credentials: credentials.to_owned() };
        let mut master_info = redis::cmd("SENTINEL");
        master_info.arg("MASTER").arg(NAME);
        for index in 0..count {
            let reply = || async {
                let reply: Vec<String> = sentinels.query(index, &master_info).unwrap_or_default();
                let number = |name: &str| {
                    let position = reply.iter().position(|it| it == name)?;
                    reply.get(position + 1)?.parse::<usize>().ok()
                };
                (number("num-other-sentinels"), number("num-slaves"))
            };
            let all = (Some(count - 1), Some(replicas));
            eventually("Sentinel discovery", reply, |reply| *reply == all).await;
        }
        sentinels
    }

    /// Runs a command against one Sentinel.
    pub(crate) fn query<T: FromRedisValue>(
        &self,
        index: usize,
        command: &Cmd,
    ) -> redis::RedisResult<T> {
        let url = format!("redis://{}127.0.0.1:{}", self.credentials, self.all[index].port.number);
        command.query(&mut Client::open(url)?.get_connection()?)
    }

    /// Kills one Sentinel.
    pub(crate) fn kill(&mut self, index: usize) {
        kill_guarded(self.all[index].process.take().expect("the Sentinel is running"));
    }

    /// Returns the Sentinels' hosts, as they follow the credentials in `REDIS_URL`.
    pub(crate) fn hosts(&self) -> String {
        let host = |it: &Sentinel| format!("127.0.0.1:{}", it.port.number);
        self.all.iter().map(host).collect::<Vec<_>>().join(",")
    }
}

impl Drop for Sentinels {
    fn drop(&mut self) {
        self.all.iter_mut().filter_map(|it| it.process.take()).for_each(kill_guarded);
    }
}
