//! A real Redis server for one test, from Debian's package, with a private directory and a port on 127.0.0.1.
//!
//! The server is killed when its handle is dropped, and also when the test process is killed (a small guard process
//! waits for its pipe to close).

use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;

use redis::{Client, Cmd, FromRedisValue, Value};

use super::ports::Port;
use super::process::{Options, signal};
use super::programs::program;
use super::{DEADLINE, eventually};

/// The password of servers that require one. Tests check that it does not appear in logs or responses.
pub(crate) const PASSWORD: &str = "nobody-may-read-that";

/// Gives a node a Redis timeout that does not expire on a busy host, for tests that assert that Redis stays reachable.
pub(crate) fn with_long_timeout(options: Options) -> Options {
    options.env("REDIS_TIMEOUT_MS", "10000")
}

/// A Redis server.
pub(crate) struct Redis {
    dir: tempfile::TempDir,
    port: Port,
    args: Vec<String>,
    /// The URL that the tests' own client uses.
    url: String,
    process: Option<(Child, Child)>,
}

impl Redis {
    /// Starts a server without persistence.
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Starts a server that requires [`PASSWORD`].
    pub(crate) async fn start_with_password() -> Self {
        let mut redis = Self::prepare(&["--requirepass", PASSWORD]);
        redis.url = format!("redis://:{PASSWORD}@127.0.0.1:{}", redis.port.number);
        redis.start_again().await;
        redis
    }

    /// Starts a server with these extra arguments.
    pub(crate) async fn start_with(args: &[&str]) -> Self {
        let mut redis = Self::prepare(args);
        redis.start_again().await;
        redis
    }

    fn prepare(args: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("create a temporary directory");
        let port = Port::reserve();
        let url = format!("redis://127.0.0.1:{}", port.number);
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        Self { dir, port, args, url, process: None }
    }

    /// Returns the port.
    pub(crate) fn port(&self) -> u16 {
        self.port.number
    }

    /// Returns the process id.
    #[allow(dead_code, reason = "only used by a benchmark")]
    pub(crate) fn pid(&self) -> u32 {
        self.process.as_ref().expect("the server is running").0.id()
    }

    /// Returns the value for a node's `REDIS_URL`.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Starts the server again. It is empty unless it has saved data.
    pub(crate) async fn start_again(&mut self) {
        self.launch();
        let is_up = || async { self.try_query::<String>(&redis::cmd("PING")).is_ok() };
        eventually("a response from Redis", is_up, |is_up| *is_up).await;
    }

    /// Starts the server without waiting for it to respond.
    pub(crate) fn launch(&mut self) {
        assert!(self.process.is_none(), "the server is already running");
        let log = std::fs::File::create(self.dir.path().join("log")).expect("create the log file");
        let mut command = Command::new(program("redis-server"));
        command
            .args(["--port", &self.port.number.to_string(), "--bind", "127.0.0.1", "--save", ""])
            .args(["--appendonly", "no", "--dir"])
            .arg(self.dir.path())
            .args(&self.args)
            .stdout(log);
        self.process = Some(spawn_guarded(&mut command));
    }

    /// Kills the server.
    pub(crate) fn kill(&mut self) {
        kill_guarded(self.process.take().expect("the server is running"));
    }

    /// Pauses the server. It still accepts connections, but never responds.
    pub(crate) fn pause(&self) {
        signal("STOP", self.process.as_ref().expect("the server is running").0.id());
    }

    /// Resumes the server after [`Self::pause`].
    pub(crate) fn unpause(&self) {
        signal("CONT", self.process.as_ref().expect("the server is running").0.id());
    }

    /// Sets `maxmemory`, above which the server rejects writes. 0 means no limit.
    pub(crate) fn limit_memory(&self, bytes: usize) {
        let () = self.query(redis::cmd("CONFIG").arg("SET").arg("maxmemory").arg(bytes));
    }

    /// Runs a command directly against this server, and returns the reply.
    #[track_caller]
    pub(crate) fn query<T: FromRedisValue>(&self, command: &Cmd) -> T {
        self.try_query(command).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Like [`Self::query`], but returns an error instead of panicking.
    pub(crate) fn try_query<T: FromRedisValue>(&self, command: &Cmd) -> redis::RedisResult<T> {
        // The socket has no timeout, because any signal (such as SIGCHLD) would then fail a read with EINTR, and the
        // client cannot resume that read. After a timeout, the thread ends when the server responds or is killed.
        let (client, command) = (Client::open(self.url.as_str())?, command.clone());
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            let reply = client
                .get_connection()
                .and_then(|mut connection| command.query::<Value>(&mut connection));
            let _ = sender.send(reply);
        });
        let reply = receiver.recv_timeout(DEADLINE).map_err(std::io::Error::other)??;
        Ok(redis::from_redis_value(reply)?)
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        if self.process.is_some() {
            self.kill();
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
            eprintln!("--- Redis's log\n{log}");
        }
    }
}

/// Spawns a process, and a guard that kills it when the test process exits.
pub(super) fn spawn_guarded(command: &mut Command) -> (Child, Child) {
    let started = command.stdin(Stdio::null()).stderr(Stdio::null()).process_group(0).spawn();
    let child = started.expect("run redis-server");
    let guard = Command::new("/bin/sh")
        .args(["-c", "read -r _; kill -s KILL -- \"-$0\"", &child.id().to_string()])
        .stdin(Stdio::piped())
        .process_group(0)
        .spawn()
        .expect("start the guard");
    (child, guard)
}

/// Kills a process and its guard.
pub(super) fn kill_guarded((mut child, mut guard): (Child, Child)) {
    // Kill the guard first, so that it cannot signal a reused process id.
    let _ = guard.kill();
    let _ = guard.wait();
    let _ = child.kill();
    let _ = child.wait();
}

/// Starts a server that can join a Redis Cluster, and returns it with its cluster bus port.
async fn start_cluster_node() -> (Redis, Port) {
    let bus = Port::reserve();
    let args = ["--cluster-enabled", "yes", "--cluster-port", &bus.number.to_string()];
    (Redis::start_with(&args).await, bus)
}

/// A Redis Cluster of three masters, without replicas.
pub(crate) struct RedisCluster {
    pub(crate) masters: Vec<Redis>,
    buses: Vec<Port>,
}

impl RedisCluster {
    /// Starts the servers and forms the cluster.
    pub(crate) async fn start() -> Self {
        let mut masters = Vec::new();
        for _ in 0..3 {
            masters.push(start_cluster_node().await);
        }
        let output = Command::new(program("redis-cli"))
            .args(["--cluster", "create"])
            .args(
                masters
                    .iter()
                    .map(|(master, bus)| format!("127.0.0.1:{}@{}", master.port(), bus.number)),
            )
            .args(["--cluster-replicas", "0", "--cluster-yes"])
            .output()
            .expect("run redis-cli");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
        let (masters, buses) = masters.into_iter().unzip();
        let cluster = Self { masters, buses };
        cluster.wait_for_all("INFO", |reply| reply.contains("cluster_state:ok")).await;
        cluster
    }

    /// Adds a server, which has no keys yet.
    pub(crate) async fn grow(&mut self) {
        let (server, bus) = start_cluster_node().await;
        let mut meet = redis::cmd("CLUSTER");
        meet.arg("MEET").arg("127.0.0.1").arg(server.port()).arg(bus.number);
        let () = self.masters[0].query(&meet);
        self.masters.push(server);
        self.buses.push(bus);
        let count = self.masters.len();
        self.wait_for_all("NODES", |reply| reply.matches(" connected").count() == count).await;
        self.wait_for_all("INFO", |reply| reply.contains("cluster_state:ok")).await;
    }

    /// Waits until every master's reply to `CLUSTER <subcommand>` satisfies the predicate.
    async fn wait_for_all(&self, subcommand: &str, predicate: impl Fn(&str) -> bool) {
        for master in &self.masters {
            let reply = || async { master.query::<String>(redis::cmd("CLUSTER").arg(subcommand)) };
            eventually("a complete cluster", reply, |reply| predicate(reply)).await;
        }
    }

    /// Returns the value for a node's `REDIS_URL`.
    pub(crate) fn url(&self) -> String {
        self.url_from(0)
    }

    /// Like [`Self::url`], with this master listed first.
    pub(crate) fn url_from(&self, first: usize) -> String {
        let masters = self.masters.iter().cycle().skip(first).take(self.masters.len());
        let hosts: Vec<_> = masters.map(|master| format!("127.0.0.1:{}", master.port())).collect();
        format!("redis://{}", hosts.join(","))
    }

    /// Returns the master that owns this key's slot.
    pub(crate) fn master_for(&self, key: &str) -> &Redis {
        let exists = redis::cmd("EXISTS").arg(key).to_owned();
        let mut masters = self.masters.iter();
        masters
            .find(|master| master.try_query::<u64>(&exists).is_ok())
            .expect("a master has its slot")
    }
}
