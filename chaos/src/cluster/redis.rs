//! A real Redis server for one run, on a local port and without persistence.

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{Client, Cmd, FromRedisValue};
use rustix::process::Signal;

use super::host::Host;
use super::ports::ReservedPort;
use super::process::Process;
use crate::error::{ErrorContext as _, HarnessError};

/// Timeout for a Redis command.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for Redis to start.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const PROGRAM: &str = "redis-server";
/// Without a password, Redis would reject non-local clients.
pub(crate) const PASSWORD: &str = "letters4AND5digits";
/// Port of Redis inside a container.
const CONTAINER_PORT: u16 = 6379;

/// Whether `redis-server` is installed.
pub(crate) fn is_installed() -> bool {
    let status = Command::new(PROGRAM).arg("--version").stdout(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}

pub(crate) struct Redis {
    host: Host,
    port: ReservedPort,
    log: std::path::PathBuf,
    process: Option<Process>,
}

impl Redis {
    /// Starts Redis with its log file in the given directory.
    pub(crate) async fn start(
        dir: &Path,
        port: ReservedPort,
        host: Host,
    ) -> Result<Self, HarnessError> {
        let log = dir.join("redis.log");
        let mut redis = Self { host, port, log, process: None };
        redis.launch().await?;
        Ok(redis)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        let port = self.host.as_container().map_or(self.port.number, |_| CONTAINER_PORT);
        SocketAddr::from((self.host.address, port))
    }

    /// Starts an empty Redis and waits until it responds.
    pub(crate) async fn launch(&mut self) -> Result<(), HarnessError> {
        let log = File::options().create(true).append(true).open(&self.log);
        let mut command = Command::new(PROGRAM);
        command
            .args(["--port", &self.port.number.to_string(), "--bind"])
            .args([&self.host.address.to_string(), "--requirepass", PASSWORD, "--save", ""])
            .args(["--appendonly", "no", "--maxmemory-policy", "noeviction"]);
        let mut command = self.host.wrap_command(command);
        command.stdout(log.context("create the Redis log file")?).stderr(Stdio::null());
        let process = Process::start(command).context("start redis-server")?.0;
        self.process = Some(process.in_container(self.host.as_container()));
        let responds = async {
            while self.query::<String>(&redis::cmd("PING")).await.is_err() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(START_TIMEOUT, responds).await.context("wait for Redis")
    }

    /// Kills Redis. Returns false if it was not running.
    pub(crate) fn kill(&mut self) -> bool {
        self.process.take().is_some_and(|mut process| process.kill().is_ok())
    }

    /// Pauses Redis with SIGSTOP. Connections are still accepted, but get no response.
    pub(crate) fn pause(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.signal(Signal::STOP).is_ok())
    }

    pub(crate) fn unpause(&mut self) -> bool {
        self.process.as_mut().is_some_and(|process| process.signal(Signal::CONT).is_ok())
    }

    /// Runs a command directly, bypassing the cluster's links.
    pub(crate) async fn query<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, HarnessError> {
        query(self.address(), command).await
    }
}

/// Runs a command on the Redis at this address.
pub(crate) async fn query<T: FromRedisValue>(
    address: SocketAddr,
    command: &Cmd,
) -> Result<T, HarnessError> {
    let request = async {
        let client = Client::open(format!("redis://:{PASSWORD}@{address}"))?;
        let mut connection: MultiplexedConnection =
            client.get_multiplexed_async_connection().await?;
        command.query_async(&mut connection).await
    };
    let reply: redis::RedisResult<T> =
        tokio::time::timeout(TIMEOUT, request).await.context("query Redis")?;
    reply.context("query Redis")
}
