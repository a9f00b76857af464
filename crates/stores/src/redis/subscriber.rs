//! Pub/sub subscriber. Uses its own connection and resubscribes when that is lost. Redis does not store messages, so
//! those published in between are lost.
//!
//! A silent connection may be dead, so it is pinged periodically. It is also replaced whenever the command connection
//! is: after a failover the address may lead to another server, and the old one may receive no more messages.

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use redis::aio::PubSub;
use redis::{Client, RedisResult, Value};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, info, warn};

use super::reconnect::{BACKOFF_MAX, CONNECT_TIMEOUT_FACTOR, STABLE_AFTER, jittered};
use super::{Redis, sentinel};

/// Interval between pings.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The channels to subscribe to.
#[derive(Clone, Debug)]
pub struct SubscribedChannels {
    /// A channel name.
    pub channel: String,
    /// A channel pattern.
    pub pattern: Option<String>,
}

/// Subscribes and passes each message, with its channel name, to the callback, which must not block.
pub async fn run(
    redis: Redis,
    channels: SubscribedChannels,
    mut on_message: impl FnMut(&str, Vec<u8>) + Send,
) {
    let initial_backoff = redis.0.initial_backoff;
    let mut backoff = initial_backoff;
    let mut status = redis.watch();
    let log = &redis.0.log.unsubscribed;
    let mut is_first = true;
    loop {
        // The first command connection is established concurrently with this subscription.
        let connection = redis.status().connection.max(1);
        let ended = match timeout(
            redis.0.timeout * CONNECT_TIMEOUT_FACTOR,
            subscribe(&redis, &channels),
        )
        .await
        {
            Ok(Ok(subscription)) => {
                if log.resolve() || is_first {
                    info!(redis = %redis.address(), "subscribed to other nodes' messages through Redis");
                }
                is_first = false;
                let started = Instant::now();
                let reconnected = status.wait_for(|now| now.up && now.connection > connection);
                tokio::select! {
                    () = receive(subscription, redis.0.timeout, &mut on_message) => {}
                    _ = reconnected => {
                        debug!(redis = %redis.address(), "resubscribing because the command connection changed");
                        continue;
                    }
                }
                if started.elapsed() >= STABLE_AFTER {
                    backoff = initial_backoff;
                }
                "the connection was lost".to_owned()
            }
            Ok(Err(error)) => redis.address().describe(&error),
            Err(_) => "subscribing timed out".to_owned(),
        };
        if let Some(times) = log.occurred(&ended) {
            warn!(redis = %redis.address(), why = ended, times, "cannot receive other nodes' messages through Redis");
        }
        sleep(jittered(backoff)).await;
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

/// Subscribes on the first server that responds. In a Redis Cluster, every server delivers all messages.
async fn subscribe(redis: &Redis, channels: &SubscribedChannels) -> RedisResult<PubSub> {
    let mut last_error = None;
    for server in sentinel::servers(redis.address(), redis.0.timeout).await? {
        let client = Client::open(server)?;
        match timeout(redis.0.timeout, client.get_async_pubsub()).await {
            Ok(Ok(mut subscription)) => {
                subscription.subscribe(&channels.channel).await?;
                if let Some(pattern) = &channels.pattern {
                    subscription.psubscribe(pattern).await?;
                }
                return Ok(subscription);
            }
            Ok(Err(error)) => last_error = Some(error),
            Err(_) => {}
        }
    }
    Err(last_error.unwrap_or_else(|| (redis::ErrorKind::Io, "no server responded").into()))
}

/// Receives messages until the connection is lost.
async fn receive(
    subscription: PubSub,
    ping_timeout: Duration,
    on_message: &mut (impl FnMut(&str, Vec<u8>) + Send),
) {
    let (mut sink, mut messages) = subscription.split();
    let mut heartbeat = interval(HEARTBEAT_INTERVAL);
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            message = messages.next() => {
                let Some(message) = message else { return };
                on_message(message.get_channel_name(), message.get_payload_bytes().to_vec());
            }
            _ = heartbeat.tick() => {
                if !matches!(timeout(ping_timeout, sink.ping::<Value>()).await, Ok(Ok(_))) {
                    return;
                }
            }
        }
    }
}
