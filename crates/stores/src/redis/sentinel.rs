//! Discovers the primary through Sentinels. All are queried concurrently and the most common reply is preferred,
//! because a partitioned Sentinel may still report the old primary.

use std::cmp::Reverse;
use std::time::Duration;

use futures::future::join_all;
use redis::{
    AsyncConnectionConfig, Client, ConnectionAddr, ConnectionInfo, ErrorKind, RedisConnectionInfo,
    RedisResult, cmd,
};
use serverv2_config::addresses::redis::{Address, Watched};

/// Returns the servers to connect to, best first: those in the address or, if those are Sentinels, the primaries that
/// they report.
pub(super) async fn servers(
    address: &Address,
    timeout: Duration,
) -> RedisResult<Vec<ConnectionInfo>> {
    let Some(watched) = address.watched() else { return Ok(address.servers().to_vec()) };
    let asking = address.servers().iter().map(|sentinel| async move {
        let asked = tokio::time::timeout(timeout, ask(sentinel, watched, timeout)).await;
        asked.unwrap_or_else(|_| Err((ErrorKind::Io, "no Sentinel responded in time").into()))
    });
    let (mut named, mut last) = (Vec::<(usize, ConnectionInfo)>::new(), None);
    for told in join_all(asking).await {
        match told {
            Ok(server) => match named.iter_mut().find(|(_, it)| it.addr() == server.addr()) {
                Some((count, _)) => *count += 1,
                None => named.push((1, server)),
            },
            Err(error) => last = Some(error),
        }
    }
    named.sort_by_key(|(count, _)| Reverse(*count));
    match last {
        Some(error) if named.is_empty() => Err(error),
        _ => Ok(named.into_iter().map(|(_, server)| server).collect()),
    }
}

/// Asks one Sentinel for the primary. The result has the user, password, database and TLS settings of the configured
/// address.
async fn ask(
    sentinel: &ConnectionInfo,
    watched: &Watched,
    timeout: Duration,
) -> RedisResult<ConnectionInfo> {
    let mut own = RedisConnectionInfo::default().set_skip_set_lib_name();
    if let Some(user) = &watched.user {
        own = own.set_username(user);
    }
    if let Some(password) = &watched.password {
        own = own.set_password(password.reveal());
    }
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(timeout))
        .set_response_timeout(Some(timeout));
    let client = Client::open(sentinel.clone().set_redis_settings(own))?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
    let mut question = cmd("SENTINEL");
    question.arg("GET-MASTER-ADDR-BY-NAME").arg(&watched.name);
    let named: Option<(String, u16)> = question.query_async(&mut connection).await?;
    let Some((host, port)) = named else {
        let what = "the Sentinels do not monitor a master with the name in REDIS_SENTINEL_MASTER";
        return Err((ErrorKind::InvalidClientConfig, what).into());
    };
    let place = match sentinel.addr() {
        ConnectionAddr::TcpTls { insecure, tls_params, .. } => ConnectionAddr::TcpTls {
            host,
            port,
            insecure: *insecure,
            tls_params: tls_params.clone(),
        },
        _ => ConnectionAddr::Tcp(host, port),
    };
    Ok(sentinel.clone().set_addr(place))
}

/// Returns whether the Sentinels now report a primary other than `server`.
pub(super) async fn name_another(
    address: &Address,
    server: &ConnectionAddr,
    timeout: Duration,
) -> bool {
    let named = servers(address, timeout).await;
    named.is_ok_and(|named| named.first().is_some_and(|first| first.addr() != server))
}
