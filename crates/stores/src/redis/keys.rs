//! Names of all Redis keys and channels. None is defined elsewhere.

use serverv2_machine::{FamilyId, PlayerId, RoomId};

/// Set of all instance IDs.
pub fn instances(prefix: &str) -> String {
    format!("{prefix}service:instances")
}

/// Hash that describes one instance.
pub fn instance(prefix: &str, id: &str) -> String {
    format!("{prefix}service:instance:{id}")
}

/// Hash for a revoked token. Expires with the token.
pub(crate) fn revoked(prefix: &str, jti: &str) -> String {
    format!("{prefix}auth:blacklist:{jti}")
}

/// Private channel on which the nodes of one cluster exchange socket notices.
pub fn notices(prefix: &str, cluster: u128) -> String {
    format!("{prefix}serverv2:{cluster:032x}:notices")
}

/// The ID by which Node servers know this cluster.
pub fn node_uid(cluster: u128) -> String {
    format!("serverv2-{cluster:032x}")
}

/// Pattern of all channels on which Node servers broadcast in the namespace `/`.
pub fn node_broadcasts(key: &str) -> String {
    format!("{key}#/#*")
}

/// Broadcast channel for all sockets, or for one room.
pub fn node_channel(key: &str, room: Option<&str>) -> String {
    room.map_or_else(|| format!("{key}#/#"), |room| format!("{key}#/#{room}#"))
}

/// Hash for a room.
pub(crate) fn room(prefix: &str, room: &RoomId) -> String {
    format!("{prefix}room:{room}")
}

/// Hash for a player's connection.
pub(crate) fn connection(prefix: &str, player: &PlayerId) -> String {
    format!("{prefix}player:connections:{player}")
}

/// Set of the IDs of all players in the matchmaking queue.
pub(crate) fn queue(prefix: &str) -> String {
    format!("{prefix}matchmaking:queue")
}

/// Fence for the queue set, in the same Redis Cluster slot as the set.
pub(crate) fn queue_fence(prefix: &str) -> String {
    format!("{prefix}{{{prefix}matchmaking:queue}}:fence")
}

/// Hash for a player in the matchmaking queue.
pub(crate) fn queued(prefix: &str, player: &PlayerId) -> String {
    format!("{prefix}matchmaking:player:{player}")
}

/// Hash for a player's newest login. Expires with the login.
pub(crate) fn newest_login(prefix: &str, player: &PlayerId) -> String {
    format!("{prefix}session:{player}")
}

/// Hash for one of a player's logins. Expires with the login.
pub(crate) fn login(prefix: &str, player: &PlayerId, login: &FamilyId) -> String {
    format!("{prefix}session:{player}:{login}")
}

/// Hash with the mirror's applied index and the cluster that owns it.
pub fn mirror(prefix: &str) -> String {
    format!("{prefix}mirror:applied")
}

/// A parsed mirror key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MirrorKey {
    /// A room.
    Room(RoomId),
    /// A player's connection.
    Connection(PlayerId),
    /// A player in the queue.
    Queued(PlayerId),
    /// A player's newest login.
    NewestLogin(PlayerId),
    /// One of a player's logins. The login ID is not validated.
    Login(PlayerId, String),
    /// Not a valid mirror key.
    Invalid,
}

/// Returns one pattern for each kind of key that only the mirror writes. That of logins is last.
pub(crate) fn mirror_patterns(prefix: &str) -> [String; 4] {
    ["room:*", "player:connections:*", "matchmaking:player:*", "session:*"]
        .map(|kind| format!("{prefix}{kind}"))
}

/// Parses a mirror key.
pub(super) fn parse_mirror_key(prefix: &str, key: &str) -> MirrorKey {
    let key = key.strip_prefix(prefix).unwrap_or_default();
    let strip = |kind: &str| key.strip_prefix(kind);
    let room = strip("room:").and_then(|id| id.parse().ok()).map(MirrorKey::Room);
    let connection =
        || strip("player:connections:").and_then(|id| id.parse().ok()).map(MirrorKey::Connection);
    let queued =
        || strip("matchmaking:player:").and_then(|id| id.parse().ok()).map(MirrorKey::Queued);
    let login = || {
        let (player, login) = strip("session:")?.split_once(':')?;
        Some(MirrorKey::Login(player.parse().ok()?, login.to_owned()))
    };
    let newest = || strip("session:").and_then(|id| id.parse().ok()).map(MirrorKey::NewestLogin);
    let parsed = room.or_else(connection).or_else(queued);
    parsed.or_else(newest).or_else(login).unwrap_or(MirrorKey::Invalid)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_key_round_trips_or_is_invalid(
            kind in prop::sample::select(vec!["room:", "player:connections:", "matchmaking:player:", "session:", ""]),
            rest in prop_oneof!["[A-Za-z0-9_-]{21}", "[A-Za-z0-9_-]{21}:[A-Za-z0-9_-]{14}", "\\PC{0,40}"],
        ) {
            let key = format!("game:{kind}{rest}");
            // A parsed key must format back to the same key.
            match parse_mirror_key("game:", &key) {
                MirrorKey::Room(id) => prop_assert_eq!(room("game:", &id), key),
                MirrorKey::Connection(id) => prop_assert_eq!(connection("game:", &id), key),
                MirrorKey::Queued(id) => prop_assert_eq!(queued("game:", &id), key),
                MirrorKey::NewestLogin(id) => prop_assert_eq!(newest_login("game:", &id), key),
                MirrorKey::Login(id, login) => {
                    prop_assert_eq!(format!("{}:{login}", newest_login("game:", &id)), key);
                }
                MirrorKey::Invalid => {}
            }
        }
    }
}
