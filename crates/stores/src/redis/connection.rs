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
use serverv2_config::addresses::redis::RedisAddress;
use serverv2_raft::log_limited;

use super::error_class::RedisErrorClass;
use super::sentinel;

/// Maximum number of retries after a Redis Cluster redirect or `TRYAGAIN`. The keys of a migrating slot are split
/// between two servers.
const CLUSTER_RETRIES_MAX: u32 = 6;
/// The delay before a retry is at most the call timeout divided by this. The library's default delays exceed the whole
/// timeout.
const RETRY_DELAY_DIVISOR: u32 = 10;

/// A connection that can be used concurrently.
#[derive(Clone)]
pub(super) struct RedisConnection {
    /// Sequence number of this connection, starting at 1.
    pub(super) number: u64,
    /// Address of the server or, in a Redis Cluster, of the first server that responded.
    pub(super) server: Arc<ConnectionAddr>,
    transport: RedisTransport,
}

#[derive(Clone)]
enum RedisTransport {
    Single(MultiplexedConnection),
    Cluster(ClusterConnection),
}

/// The mode and role of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ServerRole {
    is_cluster: bool,
    is_replica: bool,
    is_sentinel: bool,
}

impl RedisConnection {
    /// Connects to the first server that responds, or to its whole cluster if it belongs to one. Uses a replica only if
    /// no other server is reachable. `is_cluster` is set if the servers are already known to be a cluster.
    pub(super) async fn open(
        address: &RedisAddress,
        number: u64,
        timeout: Duration,
        is_cluster: bool,
    ) -> RedisResult<Self> {
        let (mut replica, mut last_error) = (None, None);
        let servers = sentinel::servers(address, timeout).await?;
        for server in &servers {
            let connected =
                |transport| Self { number, transport, server: Arc::new(server.addr().clone()) };
            match Self::transport(&servers, server, timeout, is_cluster).await {
                Ok((transport, ServerRole { is_replica: true, .. })) => {
                    replica.get_or_insert_with(|| connected(transport));
                }
                Ok((transport, _)) => return Ok(connected(transport)),
                Err(error) => last_error = Some(error),
            }
        }
        match (replica, last_error) {
            (Some(connection), _) => Ok(connection),
            (None, Some(error)) => Err(error),
            (None, None) => Err((ErrorKind::InvalidClientConfig, "no address").into()),
        }
    }

    async fn transport(
        servers: &[ConnectionInfo],
        server: &ConnectionInfo,
        timeout: Duration,
        is_cluster: bool,
    ) -> RedisResult<(RedisTransport, ServerRole)> {
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(timeout))
            .set_response_timeout(Some(timeout));
        let client = Client::open(server.clone())?;
        let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
        let role = ServerRole::detect(&mut connection).await?;
        if role.is_sentinel {
            let message = "this server is a Sentinel and holds no data: set REDIS_SENTINEL_MASTER to the name of the master \
             that it monitors";
            return Err((ErrorKind::InvalidClientConfig, message).into());
        }
        if !role.is_cluster && !is_cluster {
            return Ok((RedisTransport::Single(connection), role));
        }
        let pause = u64::try_from((timeout / RETRY_DELAY_DIVISOR).as_millis()).unwrap_or(u64::MAX);
        let client = ClusterClient::builder(servers.iter().cloned())
            .connection_timeout(timeout)
            .response_timeout(timeout)
            .retries(CLUSTER_RETRIES_MAX)
            .min_retry_wait(pause / 2)
            .max_retry_wait(pause)
            .build()?;
        let connection = client.get_async_connection().await?;
        Ok((
            RedisTransport::Cluster(connection),
            ServerRole { is_cluster: true, ..ServerRole::default() },
        ))
    }

    /// Returns the primaries of a cluster, or `None` for a standalone server. Uses the addresses known to the
    /// connection rather than those that the servers report, because a server without peers does not know its own
    /// address.
    pub(super) async fn masters(&mut self) -> RedisResult<Option<Vec<(String, u16)>>> {
        let RedisTransport::Cluster(connection) = &mut self.transport else { return Ok(None) };
        let all = RoutingInfo::MultiNode((MultipleNodeRoutingInfo::AllMasters, None));
        let replies = connection.route_command(cmd("PING"), all).await?;
        let masters: HashMap<String, Value> = redis::from_redis_value(replies)?;
        let address = |name: String| {
            let (host, port) = name.rsplit_once(':')?;
            Some((host.to_owned(), port.parse().ok()?))
        };
        Ok(Some(masters.into_keys().filter_map(address).collect()))
    }

    /// Sends a command to the given primary, regardless of its keys.
    pub(super) async fn send_to(
        &mut self,
        master: Option<(String, u16)>,
        command: Cmd,
    ) -> RedisResult<Value> {
        match (&mut self.transport, master) {
            (RedisTransport::Cluster(connection), Some((host, port))) => {
                let route = SingleNodeRoutingInfo::ByAddress { host, port };
                connection.route_command(command, RoutingInfo::SingleNode(route)).await
            }
            (RedisTransport::Cluster(connection), None) => {
                connection.req_packed_command(&command).await
            }
            (RedisTransport::Single(connection), _) => {
                connection.req_packed_command(&command).await
            }
        }
    }

    /// Returns whether this is a Redis Cluster connection.
    pub(super) fn is_cluster(&self) -> bool {
        matches!(self.transport, RedisTransport::Cluster(_))
    }
}

impl ServerRole {
    /// Detects the role with `INFO`, or with `HELLO` if the user may not run `INFO`. A server that supports neither is
    /// treated as standalone until it redirects a key.
    async fn detect(connection: &mut MultiplexedConnection) -> RedisResult<Self> {
        let info: RedisResult<String> = cmd("INFO").query_async(connection).await;
        match info {
            Ok(text) => return Ok(Self::from_info(&text)),
            Err(error) if RedisErrorClass::classify(&error).connection_lost => return Err(error),
            Err(_) => {}
        }
        let hello: RedisResult<HashMap<String, Value>> = cmd("HELLO").query_async(connection).await;
        match hello {
            Ok(hello) => Ok(Self::from_hello(hello)),
            Err(error) if RedisErrorClass::classify(&error).connection_lost => Err(error),
            Err(error) => {
                let message = "Redis did not report its mode; assuming a standalone server until it redirects a command";
                log_limited!(warn, error; %error, "{message}");
                Ok(Self::default())
            }
        }
    }

    fn from_info(text: &str) -> Self {
        let has_line = |line: &str| text.lines().any(|actual| actual.trim_end() == line);
        Self {
            is_cluster: has_line("cluster_enabled:1"),
            is_replica: has_line("role:slave") || has_line("role:replica"),
            // Valkey 8 renamed the field.
            is_sentinel: has_line("redis_mode:sentinel") || has_line("server_mode:sentinel"),
        }
    }

    fn from_hello(mut reply: HashMap<String, Value>) -> Self {
        let mut field = |name| {
            let value = reply.remove(name)?;
            redis::from_redis_value::<String>(value).ok()
        };
        let (mode, role) = (field("mode"), field("role"));
        Self {
            is_cluster: mode.as_deref() == Some("cluster"),
            is_replica: matches!(role.as_deref(), Some("slave" | "replica")),
            is_sentinel: mode.as_deref() == Some("sentinel"),
        }
    }
}

impl ConnectionLike for RedisConnection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        match &mut self.transport {
            RedisTransport::Single(connection) => connection.req_packed_command(command),
            RedisTransport::Cluster(connection) => connection.req_packed_command(command),
        }
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        match &mut self.transport {
            RedisTransport::Single(connection) => {
                connection.req_packed_commands(pipeline, offset, count)
            }
            RedisTransport::Cluster(connection) => {
                connection.req_packed_commands(pipeline, offset, count)
            }
        }
    }

    fn get_db(&self) -> i64 {
        match &self.transport {
            RedisTransport::Single(connection) => connection.get_db(),
            RedisTransport::Cluster(connection) => connection.get_db(),
        }
    }
}
