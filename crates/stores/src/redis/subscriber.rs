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

use super::keeper::{GOOD_AFTER, PATIENCE, PAUSE_MAX, jittered};
use super::{Redis, sentinel};

/// Interval between pings.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// The channels to subscribe to.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// A channel name.
    pub channel: String,
    /// A channel pattern.
    pub pattern: Option<String>,
}

/// Subscribes and passes each message, with its channel name, to the callback, which must not block.
pub async fn keep(redis: Redis, wanted: Wanted, mut hear: impl FnMut(&str, Vec<u8>) + Send) {
    let first_pause = redis.0.first_pause;
    let mut pause = first_pause;
    let mut presence = redis.watch();
    let log = &redis.0.log.deaf;
    let mut is_first = true;
    loop {
        // The first command connection is established concurrently with this subscription.
        let of = redis.presence().connection.max(1);
        let ended = match timeout(redis.0.timeout * PATIENCE, subscribe(&redis, &wanted)).await {
            Ok(Ok(subscription)) => {
                if log.over() || is_first {
                    info!(redis = %redis.address(), "subscribed to other nodes' messages through Redis");
                }
                is_first = false;
                let began = Instant::now();
                let anew = presence.wait_for(|now| now.up && now.connection > of);
                tokio::select! {
                    () = follow(subscription, redis.0.timeout, &mut hear) => {}
                    _ = anew => {
                        debug!(redis = %redis.address(), "resubscribing because the command connection changed");
                        continue;
                    }
                }
                if began.elapsed() >= GOOD_AFTER {
                    pause = first_pause;
                }
                "the connection was lost".to_owned()
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "subscribing timed out".to_owned(),
        };
        if let Some(times) = log.met(&ended) {
            warn!(redis = %redis.address(), why = ended, times, "cannot receive other nodes' messages through Redis");
        }
        sleep(jittered(pause)).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Subscribes on the first server that responds. In a Redis Cluster, every server delivers all messages.
async fn subscribe(redis: &Redis, wanted: &Wanted) -> RedisResult<PubSub> {
    let mut last = None;
    for server in sentinel::servers(redis.address(), redis.0.timeout).await? {
        let client = Client::open(server)?;
        match timeout(redis.0.timeout, client.get_async_pubsub()).await {
            Ok(Ok(mut subscription)) => {
                subscription.subscribe(&wanted.channel).await?;
                if let Some(pattern) = &wanted.pattern {
                    subscription.psubscribe(pattern).await?;
                }
                return Ok(subscription);
            }
            Ok(Err(error)) => last = Some(error),
            Err(_) => {}
        }
    }
    Err(last.unwrap_or_else(|| (redis::ErrorKind::Io, "no server responded").into()))
}

/// Receives messages until the connection is lost.
async fn follow(
    subscription: PubSub,
    patience: Duration,
    hear: &mut (impl FnMut(&str, Vec<u8>) + Send),
) {
    let (mut sink, mut messages) = subscription.split();
    let mut heartbeat = interval(HEARTBEAT);
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            message = messages.next() => {
                let Some(message) = message else { return };
                hear(message.get_channel_name(), message.get_payload_bytes().to_vec());
            }
            _ = heartbeat.tick() => {
                if !matches!(timeout(patience, sink.ping::<Value>()).await, Ok(Ok(_))) {
                    return;
                }
            }
        }
    }
}
