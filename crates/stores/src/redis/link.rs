//! A connection to a standalone Redis or a Redis Cluster. The kind is detected when connecting.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::cluster::ClusterClient;
use redis::cluster_async::ClusterConnection;
use redis::cluster_routing::{MultipleNodeRoutingInfo, RoutingInfo, SingleNodeRoutingInfo};
use redis::{
    AsyncConnectionConfig, Client, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind, Pipeline,
    RedisFuture, RedisResult, Value, cmd,
};
use serverv2_config::addresses::redis::Address;
use serverv2_raft::seldom;

use super::meaning::Meaning;
use super::sentinel;

/// Maximum number of retries after a Redis Cluster redirect or `TRYAGAIN`. The keys of a migrating slot are split
/// between two servers.
const AGAIN_MAX: u32 = 6;
/// The delay before a retry is at most the call timeout divided by this. The library's default delays exceed the whole
/// timeout.
const PAUSE_PART: u32 = 10;

/// A connection that can be used concurrently.
#[derive(Clone)]
pub(super) struct Link {
    /// Sequence number of this connection, starting at 1.
    pub(super) number: u64,
    /// Address of the server or, in a Redis Cluster, of the first server that responded.
    pub(super) server: Arc<ConnectionAddr>,
    to: To,
}

#[derive(Clone)]
enum To {
    Single(MultiplexedConnection),
    Cluster(ClusterConnection),
}

/// The mode and role of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Nature {
    of_cluster: bool,
    is_replica: bool,
    is_sentinel: bool,
}

impl Link {
    /// Connects to the first server that responds, or to its whole cluster if it belongs to one. Uses a replica only if
    /// no other server is reachable. `of_cluster` is set if the servers are already known to be a cluster.
    pub(super) async fn open(
        address: &Address,
        number: u64,
        timeout: Duration,
        of_cluster: bool,
    ) -> RedisResult<Self> {
        let (mut replica, mut last) = (None, None);
        let servers = sentinel::servers(address, timeout).await?;
        for server in &servers {
            let link = |to| Self { number, to, server: Arc::new(server.addr().clone()) };
            match Self::to(&servers, server, timeout, of_cluster).await {
                Ok((to, Nature { is_replica: true, .. })) => {
                    replica.get_or_insert_with(|| link(to));
                }
                Ok((to, _)) => return Ok(link(to)),
                Err(error) => last = Some(error),
            }
        }
        match (replica, last) {
            (Some(link), _) => Ok(link),
            (None, Some(error)) => Err(error),
            (None, None) => Err((ErrorKind::InvalidClientConfig, "no address").into()),
        }
    }

    async fn to(
        servers: &[ConnectionInfo],
        server: &ConnectionInfo,
        timeout: Duration,
        of_cluster: bool,
    ) -> RedisResult<(To, Nature)> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(timeout))
            .set_response_timeout(Some(timeout));
        let client = Client::open(server.clone())?;
        let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
        let nature = Nature::of(&mut connection).await?;
        if nature.is_sentinel {
            let what = "this server is a Sentinel and holds no data: set REDIS_SENTINEL_MASTER to the name of the master \
             that it monitors";
            return Err((ErrorKind::InvalidClientConfig, what).into());
        }
        if !nature.of_cluster && !of_cluster {
            return Ok((To::Single(connection), nature));
        }
        let pause = u64::try_from((timeout / PAUSE_PART).as_millis()).unwrap_or(u64::MAX);
        let client = ClusterClient::builder(servers.iter().cloned())
            .connection_timeout(timeout)
            .response_timeout(timeout)
            .retries(AGAIN_MAX)
            .min_retry_wait(pause / 2)
            .max_retry_wait(pause)
            .build()?;
        let connection = client.get_async_connection().await?;
        Ok((To::Cluster(connection), Nature { of_cluster: true, ..Nature::default() }))
    }

    /// Returns the primaries of a cluster, or `None` for a standalone server. Uses the addresses known to the
    /// connection rather than those that the servers report, because a server without peers does not know its own
    /// address.
    pub(super) async fn masters(&mut self) -> RedisResult<Option<Vec<(String, u16)>>> {
        let To::Cluster(connection) = &mut self.to else { return Ok(None) };
        let all = RoutingInfo::MultiNode((MultipleNodeRoutingInfo::AllMasters, None));
        let told = connection.route_command(cmd("PING"), all).await?;
        let masters: HashMap<String, Value> = redis::from_redis_value(told)?;
        let address = |name: String| {
            let (host, port) = name.rsplit_once(':')?;
            Some((host.to_owned(), port.parse().ok()?))
        };
        Ok(Some(masters.into_keys().filter_map(address).collect()))
    }

    /// Sends a command to the given primary, regardless of its keys.
    pub(super) async fn ask(
        &mut self,
        master: Option<(String, u16)>,
        command: Cmd,
    ) -> RedisResult<Value> {
        match (&mut self.to, master) {
            (To::Cluster(connection), Some((host, port))) => {
                let there = SingleNodeRoutingInfo::ByAddress { host, port };
                connection.route_command(command, RoutingInfo::SingleNode(there)).await
            }
            (To::Cluster(connection), None) => connection.req_packed_command(&command).await,
            (To::Single(connection), _) => connection.req_packed_command(&command).await,
        }
    }

    /// Returns whether this is a Redis Cluster connection.
    pub(super) fn is_cluster(&self) -> bool {
        matches!(self.to, To::Cluster(_))
    }
}

impl Nature {
    /// Detects the role with `INFO`, or with `HELLO` if the user may not run `INFO`. A server that supports neither is
    /// treated as standalone until it redirects a key.
    async fn of(connection: &mut MultiplexedConnection) -> RedisResult<Self> {
        let info: RedisResult<String> = cmd("INFO").query_async(connection).await;
        match info {
            Ok(text) => return Ok(Self::of_info(&text)),
            Err(error) if Meaning::of(&error).gone => return Err(error),
            Err(_) => {}
        }
        let hello: RedisResult<HashMap<String, Value>> = cmd("HELLO").query_async(connection).await;
        match hello {
            Ok(told) => Ok(Self::of_hello(told)),
            Err(error) if Meaning::of(&error).gone => Err(error),
            Err(error) => {
                let taken = "Redis did not report its mode; assuming a standalone server until it redirects a command";
                seldom!(warn, error; %error, "{taken}");
                Ok(Self::default())
            }
        }
    }

    fn of_info(text: &str) -> Self {
        let says = |line: &str| text.lines().any(|said| said.trim_end() == line);
        Self {
            of_cluster: says("cluster_enabled:1"),
            is_replica: says("role:slave"),
            is_sentinel: says("redis_mode:sentinel"),
        }
    }

    fn of_hello(mut told: HashMap<String, Value>) -> Self {
        let mut word = |name| {
            let value = told.remove(name)?;
            redis::from_redis_value::<String>(value).ok()
        };
        let (mode, role) = (word("mode"), word("role"));
        Self {
            of_cluster: mode.as_deref() == Some("cluster"),
            is_replica: matches!(role.as_deref(), Some("slave" | "replica")),
            is_sentinel: mode.as_deref() == Some("sentinel"),
        }
    }
}

impl ConnectionLike for Link {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        match &mut self.to {
            To::Single(connection) => connection.req_packed_command(command),
            To::Cluster(connection) => connection.req_packed_command(command),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match &mut self.to {
            To::Single(connection) => connection.req_packed_commands(pipeline, offset, count),
            To::Cluster(connection) => connection.req_packed_commands(pipeline, offset, count),
        }
    }

    fn get_db(&self) -> i64 {
        match &self.to {
            To::Single(connection) => connection.get_db(),
            To::Cluster(connection) => connection.get_db(),
        }
    }
}
