//! Discovers the primary through Sentinels. All are queried concurrently and the most common reply is preferred,
//! because a partitioned Sentinel may still report the old primary.

use std::cmp::Reverse;
use std::time::Duration;

use futures::future::join_all;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, RedisConnectionInfo,
    RedisResult, cmd,
};
use serverv2_config::addresses::redis::{RedisAddress, SentinelSettings};

/// Returns the servers to connect to, best first: those in the address or, if those are Sentinels, the primaries that
/// they report.
pub(super) async fn servers(
    address: &RedisAddress,
    timeout: Duration,
) -> RedisResult<Vec<ConnectionInfo>> {
    let Some(settings) = address.sentinel() else { return Ok(address.servers().to_vec()) };
    let queries = address.servers().iter().map(|sentinel| async move {
        let result =
            tokio::time::timeout(timeout, query_primary(sentinel, settings, timeout)).await;
        result.unwrap_or_else(|_| Err((ErrorKind::Io, "no Sentinel responded in time").into()))
    });
    let (mut votes, mut last_error) = (Vec::<(usize, ConnectionInfo)>::new(), None);
    for reply in join_all(queries).await {
        match reply {
            Ok(server) => match votes.iter_mut().find(|(_, it)| it.addr() == server.addr()) {
                Some((count, _)) => *count += 1,
                None => votes.push((1, server)),
            },
            Err(error) => last_error = Some(error),
        }
    }
    votes.sort_by_key(|(count, _)| Reverse(*count));
    match last_error {
        Some(error) if votes.is_empty() => Err(error),
        _ => Ok(votes.into_iter().map(|(_, server)| server).collect()),
    }
}

/// Asks one Sentinel for the primary. The result has the user, password, database and TLS settings of the configured
/// address.
async fn query_primary(
    sentinel: &ConnectionInfo,
    settings: &SentinelSettings,
    timeout: Duration,
) -> RedisResult<ConnectionInfo> {
    let mut connection_info = RedisConnectionInfo::default().set_skip_set_lib_name();
    if let Some(user) = &settings.user {
        connection_info = connection_info.set_username(user);
    }
    if let Some(password) = &settings.password {
        connection_info = connection_info.set_password(password.reveal());
    }
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(timeout))
        .set_response_timeout(Some(timeout));
    let client = Client::open(sentinel.clone().set_redis_settings(connection_info))?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
    let mut command = cmd("SENTINEL");
    command.arg("GET-MASTER-ADDR-BY-NAME").arg(&settings.name);
    let reported: Option<(String, u16)> = command.query_async(&mut connection).await?;
    let Some((host, port)) = reported else {
        let message =
            "the Sentinels do not monitor a master with the name in REDIS_SENTINEL_MASTER";
        return Err((ErrorKind::InvalidClientConfig, message).into());
    };
    let primary = match sentinel.addr() {
        ConnectionAddr::TcpTls { insecure, tls_params, .. } => ConnectionAddr::TcpTls {
            host,
            port,
            insecure: *insecure,
            tls_params: tls_params.clone(),
        },
        _ => ConnectionAddr::Tcp(host, port),
    };
    Ok(sentinel.clone().set_addr(primary))
}

/// Returns whether the Sentinels now report a primary other than `server`.
pub(super) async fn primary_changed(
    address: &RedisAddress,
    server: &ConnectionAddr,
    timeout: Duration,
) -> bool {
    let reported = servers(address, timeout).await;
    reported.is_ok_and(|reported| reported.first().is_some_and(|first| first.addr() != server))
}
