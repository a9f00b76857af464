//! Logins in Redis, as another service reads them: up to five per player, with or without tokens, and restored after
//! data loss.

use std::collections::BTreeMap;

use hyper::Method;

use super::redis_cluster::RedisDeployment;
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::{Server, eventually, jwt};
use crate::tokens::{GuestTokens, refresh, request_with_token, require_tokens, verify};

type Fields = BTreeMap<String, String>;

/// Maximum number of mirrored logins per player (docs/protocol §1.8).
const MIRRORED_MAX: usize = 5;

/// A player's mirrored logins by session id, and the newest one.
#[derive(Debug, Clone, PartialEq)]
struct MirroredLogins {
    newest: Fields,
    logins: BTreeMap<String, Fields>,
}

impl MirroredLogins {
    fn read(redis: &impl RedisDeployment, player: &str) -> Self {
        let read = |key: &str| {
            let mut fields: Fields = redis.run_for_key(key, redis::cmd("HGETALL").arg(key));
            fields.remove("fence");
            fields
        };
        let newest = format!("arcadia:session:{player}");
        let keys = redis.keys(&format!("{newest}:*"));
        let logins = keys.iter().map(|key| (key[newest.len() + 1..].to_owned(), read(key)));
        Self { newest: read(&newest), logins: logins.filter(|(_, it)| !it.is_empty()).collect() }
    }

    /// Whether the newest login equals its entry in the list. The two keys are written separately.
    fn is_consistent(&self) -> bool {
        let name = self.newest.get("sessionId");
        name.and_then(|name| self.logins.get(name)) == Some(&self.newest)
    }

    fn names(&self) -> Vec<&str> {
        self.logins.keys().map(String::as_str).collect()
    }
}

async fn wait_for_logins(
    redis: &Redis,
    player: &str,
    what: &str,
    wanted: impl Fn(&MirroredLogins) -> bool,
) -> MirroredLogins {
    let mirrored = || async { MirroredLogins::read(redis, player) };
    eventually(what, mirrored, |mirrored| {
        wanted(mirrored) && (mirrored.is_consistent() || mirrored.newest.is_empty())
    })
    .await
}

fn options(redis: &Redis) -> Options {
    require_tokens(Options::default()).env("REDIS_URL", redis.url())
}

/// Creates another login for this player, by using a Node server refresh token from an unknown family.
async fn login(player: &str, number: usize, server: &Server) -> (String, String) {
    let old = jwt::refresh(player, &format!("family-{number}-of-many-logins")[..21]);
    let (status, pair) = refresh(&old, server).await;
    assert_eq!(status, 200, "{pair}");
    let text = |name: &str| pair[name].as_str().unwrap().to_owned();
    (text("accessToken"), text("refreshToken"))
}

#[tokio::test]
async fn sixth_login_evicts_oldest_and_refresh_restores_it() {
    let redis = Redis::start().await;
    let server = options(&redis).start().await;
    let ann = GuestTokens::create(&server).await;
    let first =
        wait_for_logins(&redis, &ann.id, "the first login", |mirrored| mirrored.logins.len() == 1)
            .await;
    let first = first.names()[0].to_owned();
    let mut names = vec![first.clone()];
    for number in 1..MIRRORED_MAX {
        login(&ann.id, number, &server).await;
        let mirrored = |mirrored: &MirroredLogins| mirrored.logins.len() == number + 1;
        let mirrored = wait_for_logins(&redis, &ann.id, "one more login", mirrored).await;
        assert!(
            names.iter().all(|name| mirrored.logins.contains_key(name)),
            "{mirrored:?} {names:?}"
        );
        names = mirrored.names().into_iter().map(str::to_owned).collect();
    }
    login(&ann.id, MIRRORED_MAX, &server).await;
    // The oldest login is removed before the new one is added.
    let without_first = |mirrored: &MirroredLogins| {
        !mirrored.logins.contains_key(&first) && mirrored.logins.len() == MIRRORED_MAX
    };
    let mirrored =
        wait_for_logins(&redis, &ann.id, "the first login to be evicted", without_first).await;
    assert!(mirrored.newest["sessionId"].starts_with("family-5"), "{mirrored:?}");
    let left: Fields =
        redis.query(redis::cmd("HGETALL").arg(format!("arcadia:session:{}:{first}", ann.id)));
    assert_eq!(left.keys().collect::<Vec<_>>(), ["fence"], "only the fence remains");
    assert_eq!(verify(&ann.access, &server).await, 200, "an evicted login is still valid");

    let (status, _) = refresh(&ann.refresh, &server).await;
    assert_eq!(status, 200);
    let with_first = |mirrored: &MirroredLogins| {
        mirrored.newest.get("sessionId") == Some(&first) && mirrored.logins.len() == MIRRORED_MAX
    };
    let mirrored =
        wait_for_logins(&redis, &ann.id, "the first login to be the newest of five", with_first)
            .await;
    assert!(
        !mirrored.names().iter().any(|name| name.starts_with("family-1")),
        "the next oldest login is evicted"
    );
}

#[tokio::test]
async fn logins_and_their_ttls_are_restored_after_flush() {
    let redis = Redis::start().await;
    let server = options(&redis).start().await;
    let ann = GuestTokens::create(&server).await;
    for number in 1..=MIRRORED_MAX {
        login(&ann.id, number, &server).await;
    }
    let is_complete = |mirrored: &MirroredLogins| {
        mirrored.logins.len() == MIRRORED_MAX
            && mirrored.newest.get("sessionId").is_some_and(|it| it.starts_with("family-5"))
    };
    let before = wait_for_logins(&redis, &ann.id, "five logins", is_complete).await;
    let expires = |mirrored: &MirroredLogins| -> Vec<i64> {
        let ttl = |name: &String| {
            redis.query(redis::cmd("PTTL").arg(format!("arcadia:session:{}:{name}", ann.id)))
        };
        mirrored.logins.keys().map(ttl).collect()
    };
    let ttls = expires(&before);
    let () = redis.query(&redis::cmd("FLUSHALL"));
    let after = wait_for_logins(&redis, &ann.id, "the same logins", is_complete).await;
    // These logins were never refreshed, so their creation times can be restored too.
    assert_eq!(after, before);
    for (ttl_ms, before) in expires(&after).into_iter().zip(ttls) {
        assert!(ttl_ms > 0 && ttl_ms.abs_diff(before) < 60_000, "{ttl_ms} after, {before} before");
    }
}

#[tokio::test]
async fn login_has_creation_time_and_players_instance() {
    let redis = Redis::start().await;
    let server = options(&redis).start().await;
    let ann = GuestTokens::create(&server).await;
    let one = |mirrored: &MirroredLogins| {
        mirrored.logins.len() == 1 && mirrored.newest.contains_key("createdAt")
    };
    let mirrored = wait_for_logins(&redis, &ann.id, "a login", one).await;
    let login = mirrored.newest.clone();
    assert_eq!(login["instanceId"], "", "the player is not connected");
    assert_eq!((&login["createdAt"], &*login["metadata"]), (&login["lastAccessed"], "{}"));
    let token: Vec<&str> = ["accessToken", "refreshToken"]
        .into_iter()
        .filter(|name| login.contains_key(*name))
        .collect();
    assert!(token.is_empty(), "tokens are only mirrored if the setting is enabled");

    let client = ann.builder(&server).open().await;
    let has_instance = |mirrored: &MirroredLogins| {
        mirrored.newest.get("instanceId").is_some_and(|it| it == "node-1")
    };
    wait_for_logins(&redis, &ann.id, "the player's instance id", has_instance).await;
    drop(client);
    let gone =
        |mirrored: &MirroredLogins| mirrored.newest.get("instanceId").is_some_and(String::is_empty);
    wait_for_logins(&redis, &ann.id, "the instance id to be cleared", gone).await;

    // Wait until the timestamp, which has a resolution of one second, changes.
    tokio::time::sleep(std::time::Duration::from_millis(1_100)).await;
    assert_eq!(refresh(&ann.refresh, &server).await.0, 200);
    let refreshed =
        |mirrored: &MirroredLogins| mirrored.newest.get("accessJti") != login.get("accessJti");
    let mirrored = wait_for_logins(&redis, &ann.id, "the next tokens", refreshed).await;
    assert_eq!(mirrored.newest["createdAt"], login["createdAt"], "the login is the same");
    assert!(mirrored.newest["lastAccessed"] > login["lastAccessed"], "{mirrored:?}");
    self::login(&ann.id, 7, &server).await;
    let other =
        |mirrored: &MirroredLogins| mirrored.newest.get("sessionId") != login.get("sessionId");
    let mirrored = wait_for_logins(&redis, &ann.id, "another login", other).await;
    assert!(
        mirrored.newest["createdAt"] > login["createdAt"],
        "the new login was created later: {mirrored:?}"
    );

    let guest = Options::default().env("REDIS_URL", redis.url()).env("REDIS_KEY_PREFIX", "b:");
    let guests = guest.start().await;
    let (id, client) = crate::harness::connected_guest(&guests).await;
    let connection = format!("b:player:connections:{id}");
    let key_count = || async { redis.keys(&connection).len() };
    eventually("a connection", key_count, |key_count| *key_count == 1).await;
    drop(client);
    let left = || async { redis.query::<Fields>(redis::cmd("HGETALL").arg(&connection)) };
    eventually("the connection to be removed", left, |left| left.len() == 1).await;
    assert_eq!(
        redis.keys("b:session:*"),
        [""; 0],
        "a player without a login leaves no session key"
    );
}

for_each_account_storage! {
    tokens_are_mirrored_only_while_the_setting_is_enabled
}

async fn tokens_are_mirrored_only_while_the_setting_is_enabled(store: AccountStorage) {
    let redis = Redis::start().await;
    let with_tokens = store.configure(options(&redis)).env("REDIS_SESSION_TOKENS", "true");
    let mut server = with_tokens.start().await;
    server.wait_for_log("REDIS_SESSION_TOKENS is true: anyone").await;
    let ann = GuestTokens::create(&server).await;
    let mirrored = |access: String| {
        move |mirrored: &MirroredLogins| mirrored.newest.get("accessToken") == Some(&access)
    };
    let login = wait_for_logins(&redis, &ann.id, "the tokens", mirrored(ann.access.clone())).await;
    assert_eq!(
        login.newest["refreshToken"], ann.refresh,
        "the same token that the player received"
    );

    let (_, pair) = refresh(&ann.refresh, &server).await;
    let access = pair["accessToken"].as_str().unwrap().to_owned();
    let next = wait_for_logins(&redis, &ann.id, "the next tokens", mirrored(access.clone())).await;
    assert_eq!(next.newest["refreshToken"], pair["refreshToken"].as_str().unwrap());
    assert_eq!(verify(&next.newest["accessToken"], &server).await, 200);
    let () = redis.query(&redis::cmd("FLUSHALL"));
    let again =
        wait_for_logins(&redis, &ann.id, "the same after a flush", mirrored(access.clone())).await;
    assert_eq!(again.newest["refreshToken"], next.newest["refreshToken"]);
    assert!(
        !server.has_logged(&access) && !server.has_logged(&ann.refresh),
        "no token appears in the logs"
    );

    server.kill9();
    server.set_env("REDIS_SESSION_TOKENS", "false");
    server.restart().await;
    let without = |mirrored: &MirroredLogins| {
        mirrored.newest.contains_key("accessJti") && !mirrored.newest.contains_key("accessToken")
    };
    let mirrored = wait_for_logins(&redis, &ann.id, "a login without tokens", without).await;
    assert!(
        mirrored.logins.values().all(|login| !login.contains_key("refreshToken")),
        "{mirrored:?}"
    );
    let logout =
        request_with_token(&access, &server, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200);
    wait_for_logins(&redis, &ann.id, "no login", |mirrored| {
        mirrored.newest.is_empty() && mirrored.logins.is_empty()
    })
    .await;
}
