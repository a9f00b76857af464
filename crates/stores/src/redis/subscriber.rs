//! What others publish: a connection of its own that subscribes, and subscribes again when it was lost. What was
//! published meanwhile is lost: Redis keeps none of it.
//!
//! A connection that says nothing may be dead, so it is asked for a sign of life at intervals. It is also made anew
//! whenever that for commands was: there may be another server behind the address since a failover, and this one may hear
//! nothing more.

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use redis::aio::PubSub;
use redis::{Client, RedisResult, Value};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, info, warn};

use super::keeper::{GOOD_AFTER, PATIENCE, PAUSE_MAX, jittered};
use super::{Redis, sentinel};

/// How often it is asked for a sign of life.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// What is subscribed to.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// One channel by its name.
    pub channel: String,
    /// Channels that match.
    pub pattern: Option<String>,
}

/// Hands over whatever comes, with the name of its channel; must not block.
pub async fn keep(redis: Redis, wanted: Wanted, mut hear: impl FnMut(&str, Vec<u8>) + Send) {
    let first_pause = redis.0.first_pause;
    let mut pause = first_pause;
    let mut presence = redis.watch();
    let log = &redis.0.log.deaf;
    let mut is_first = true;
    loop {
        // The first one of all is found while this one subscribes.
        let of = redis.presence().connection.max(1);
        let ended = match timeout(redis.0.timeout * PATIENCE, subscribe(&redis, &wanted)).await {
            Ok(Ok(subscription)) => {
                if log.over() || is_first {
                    info!(redis = %redis.address(), "other nodes are heard through Redis");
                }
                is_first = false;
                let began = Instant::now();
                let anew = presence.wait_for(|now| now.up && now.connection > of);
                tokio::select! {
                    () = follow(subscription, redis.0.timeout, &mut hear) => {}
                    _ = anew => {
                        debug!(redis = %redis.address(), "subscribe where commands go");
                        continue;
                    }
                }
                if began.elapsed() >= GOOD_AFTER {
                    pause = first_pause;
                }
                "the connection has gone".to_owned()
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "nothing is subscribed in time".to_owned(),
        };
        if let Some(times) = log.met(&ended) {
            warn!(redis = %redis.address(), why = ended, times, "other nodes are not heard through Redis");
        }
        sleep(jittered(pause)).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// At the first server that answers: in a Redis Cluster all of them tell everything.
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
    Err(last.unwrap_or_else(|| (redis::ErrorKind::Io, "no server has answered").into()))
}

/// Until the connection has gone.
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
