//! Broadcast format of the npm packages `@socket.io/redis-adapter` (8.3) and `@socket.io/redis-emitter` (5.1):
//! `MessagePack` of `[uid, {type: 2, data: [event, ...arguments], nsp}, {rooms, except, flags}]`.
//!
//! Input is untrusted, because any client of the Redis server can publish. Anything in another format is ignored. The
//! channel names are defined in `redis/keys.rs`.

use rmpv::Value;
use rmpv::decode::read_value_with_max_depth;
use serverv2_machine::NanoId;

use super::notice::{Announcement, To};
use super::plain::for_client_or_null;

/// Socket.IO packet type of an event.
const EVENT: u64 = 2;
/// The only namespace that this server has.
const NAMESPACE: &str = "/";
/// Maximum nesting depth of arrays and maps.
pub const NESTED_MAX: usize = 31;
/// `NESTED_MAX` in the decoder's units, which count each level twice, plus the innermost value.
const DEPTH_MAX: usize = 2 * NESTED_MAX + 2;

/// A broadcast from a Node.js process.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NodeJsBroadcast {
    /// Sender id: a server's own id, or `emitter`.
    pub(super) uid: String,
    pub(super) event: String,
    pub(super) arguments: Vec<Value>,
    /// Target rooms. An empty list means all sockets.
    pub(super) rooms: Vec<Room>,
    /// Rooms to exclude, even if their sockets are also in a target room.
    pub(super) except: Vec<Room>,
}

/// A Socket.IO room name, mapped to the players and rooms of this server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "a Socket.IO room may refer to a battle room")]
pub(super) enum Room {
    /// `player:<id>`
    Player(NanoId),
    /// `room:<id>`
    Room(NanoId),
    /// An id without a prefix, which may refer to a player or a room.
    Either(NanoId),
    /// Any other name. It matches no sockets.
    Unknown,
}

impl Room {
    fn from_value(value: &Value) -> Self {
        let text = value.as_str().unwrap_or_default();
        let (make, id): (fn(NanoId) -> Self, &str) = match text.split_once(':') {
            Some(("player", id)) => (Self::Player, id),
            Some(("room", id)) => (Self::Room, id),
            Some(_) => return Self::Unknown,
            None => (Self::Either, text),
        };
        id.parse().map_or(Self::Unknown, make)
    }
}

impl NodeJsBroadcast {
    /// Decodes a broadcast published by a Node.js process. Returns `None` unless it is a well-formed event for this
    /// server's namespace.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let value = read_value_with_max_depth(&mut bytes, DEPTH_MAX).ok()?;
        let Value::Array(parts) = value else { return None };
        let [uid, packet, options] = <[Value; 3]>::try_from(parts).ok()?;
        let uid = uid.as_str()?.to_owned();
        if field(&packet, "type")?.as_u64()? != EVENT {
            return None;
        }
        if field(&packet, "nsp").is_some_and(|nsp| nsp.as_str() != Some(NAMESPACE)) {
            return None;
        }
        let data = field(&packet, "data")?.as_array()?;
        let (event, arguments) = data.split_first()?;
        let rooms = |name| match field(&options, name) {
            None | Some(Value::Nil) => Some(Vec::new()),
            Some(rooms) => Some(rooms.as_array()?.iter().map(Room::from_value).collect()),
        };
        Some(Self {
            uid,
            event: event.as_str()?.to_owned(),
            arguments: arguments.iter().map(for_client_or_null).collect(),
            rooms: rooms("rooms")?,
            except: rooms("except")?,
        })
    }
}

/// Encodes an announcement as a Node.js broadcast. Returns the room to use in the channel name, and the payload.
pub(super) fn encode(uid: &str, announcement: &Announcement) -> Option<(Option<String>, Vec<u8>)> {
    let room = match announcement.to {
        To::All => None,
        To::Player(id) => Some(format!("player:{id}")),
        To::Room(id) => Some(format!("room:{id}")),
    };
    let data = vec![
        Value::from(announcement.event.as_str()),
        rmpv::ext::to_value(&announcement.data).ok()?,
    ];
    let map = |fields: Vec<(&str, Value)>| {
        Value::Map(fields.into_iter().map(|(name, value)| (name.into(), value)).collect())
    };
    let packet =
        map(vec![("type", EVENT.into()), ("data", Value::Array(data)), ("nsp", NAMESPACE.into())]);
    let rooms = room.iter().map(|room| Value::from(room.as_str())).collect();
    let options = map(vec![
        ("rooms", Value::Array(rooms)),
        ("except", Value::Array(Vec::new())),
        ("flags", Value::Map(Vec::new())),
    ]);
    let mut bytes = Vec::new();
    let value = Value::Array(vec![uid.into(), packet, options]);
    rmpv::encode::write_value(&mut bytes, &value).ok()?;
    Some((room, bytes))
}

fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.as_map()?.iter().find(|(key, _)| key.as_str() == Some(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    /// A message captured from redis-adapter 8.3.0.
    const CAPTURED: &str = "93a6574b6f55567683a47479706502a46461746192a4726f6f6d01a36e7370a12f\
        83a5726f6f6d7391a8626174746c653a31a665786365707490a5666c61677380";

    fn captured() -> Vec<u8> {
        let digits: Vec<u8> = CAPTURED.bytes().collect();
        let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16);
        digits.chunks(2).map(|pair| byte(pair).unwrap()).collect()
    }

    #[test]
    fn decodes_captured_node_broadcast() {
        let read = NodeJsBroadcast::decode(&captured()).unwrap();
        assert_eq!((read.uid.as_str(), read.event.as_str()), ("WKoUVv", "room"));
        assert_eq!(read.arguments, [Value::from(1)]);
        assert_eq!((read.rooms, read.except), (vec![Room::Unknown], vec![]));
    }

    #[test]
    fn encoded_announcement_round_trips() {
        let id: NanoId = "AAAAAAAAAAAAAAAAAAAAA".parse().unwrap();
        let to = To::Player(serverv2_machine::PlayerId(id));
        let it = Announcement { to, event: "news".into(), data: json!({"n": [1, "x", null]}) };
        let (room, bytes) = encode("me", &it).unwrap();
        assert_eq!(room, Some(format!("player:{id}")));
        let read = NodeJsBroadcast::decode(&bytes).unwrap();
        assert_eq!(read.rooms, [Room::Player(id)]);
        assert_eq!(read.arguments, [rmpv::ext::to_value(&it.data).unwrap()]);
    }

    #[test]
    fn room_names_parse_with_or_without_prefix() {
        let id = "AAAAAAAAAAAAAAAAAAAAA";
        let parse_room = |text: &str| Room::from_value(&Value::from(text));
        let parsed = id.parse().unwrap();
        assert_eq!(parse_room(id), Room::Either(parsed));
        assert_eq!(parse_room(&format!("player:{id}")), Room::Player(parsed));
        assert_eq!(parse_room(&format!("room:{id}")), Room::Room(parsed));
        for unknown in ["", "x", "player:x", "battle:1", &format!("x:{id}")] {
            assert_eq!(parse_room(unknown), Room::Unknown, "{unknown}");
        }
        assert_eq!(Room::from_value(&Value::from(7)), Room::Unknown);
    }

    #[test]
    fn broadcast_nested_too_deeply_is_rejected() {
        let decode_with = |lists: usize| {
            let mut value = rmpv::decode::read_value(&mut &captured()[..]).unwrap();
            let Value::Array(parts) = &mut value else { panic!("expected an array") };
            let deep = (0..lists).fold(Value::Nil, |inner, _| Value::Array(vec![inner]));
            parts[2] = Value::Map(vec![("flags".into(), deep)]);
            let mut bytes = Vec::new();
            rmpv::encode::write_value(&mut bytes, &value).unwrap();
            NodeJsBroadcast::decode(&bytes).is_some()
        };
        // The outer array and the options map add two levels.
        assert_eq!([decode_with(NESTED_MAX - 2), decode_with(NESTED_MAX - 1)], [true, false]);
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = NodeJsBroadcast::decode(&bytes);
        }

        #[test]
        fn decoding_corrupted_broadcast_does_not_panic(at in 0..60_usize, byte in any::<u8>(), truncated_len in 0..80_usize) {
            let mut bytes = captured();
            let length = bytes.len();
            bytes[at % length] = byte;
            bytes.truncate(truncated_len);
            let _ = NodeJsBroadcast::decode(&bytes);
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_stack() {
        assert_eq!(NodeJsBroadcast::decode(&[0x91; 60_000]), None);
    }
}
