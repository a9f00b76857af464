//! Socket-related messages between nodes, and their encoding: one type byte followed by JSON.
//!
//! Each notice has an id, so that a node executes it once even if it arrives by several paths.

use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::{NanoId, NodeId, PlayerId, RoomId};
use serverv2_raft::NOTICE_BYTES_MAX;
use utoipa::ToSchema;

use crate::health::checks;

/// Bytes reserved for the fields of a notice other than the announcement's data.
const ENVELOPE_BYTES_MAX: usize = 1_024;
/// Maximum size of an announcement's data, in bytes of JSON.
pub const DATA_BYTES_MAX: usize = NOTICE_BYTES_MAX - ENVELOPE_BYTES_MAX;

/// Type byte of a notice.
const NOTICE: u8 = b'n';
/// Type byte of a request for the socket count.
const COUNT: u8 = b'c';
/// Type byte of a request for the node's condition.
const CONDITION: u8 = b'l';

/// Recipients of an announcement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = AnnouncementAudience)]
pub enum To {
    /// All players with an open session.
    All,
    /// All sockets of this player.
    #[schema(value_type = NanoIdText)]
    Player(PlayerId),
    /// Both players in this room, while the room exists.
    #[schema(value_type = NanoIdText)]
    Room(RoomId),
}

/// An event to emit to a set of sockets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Announcement {
    /// Recipients.
    pub to: To,
    /// Event name.
    pub event: String,
    /// The event's only argument.
    pub data: serde_json::Value,
}

/// Command that each node executes on receiving a notice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum NoticeCommand {
    /// Emit an event.
    Announce(Announcement),
    /// Disconnect a player's sockets.
    Disconnect(PlayerId),
    /// Drain and stop the given node. Builds without this variant ignore it.
    Drain(NodeId),
}

/// A command with a unique id.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Notice {
    pub(super) id: NanoId,
    #[serde(rename = "order")]
    pub(super) command: NoticeCommand,
}

/// Type of a request from a peer.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PeerRequestKind {
    /// The bytes after the type byte are a notice.
    Notice,
    /// Request for this node's socket count.
    Count,
    /// Request for this node's condition.
    Condition,
    /// Request for this node's disk space and the fingerprints of its settings.
    Checks,
}

/// Encodes a request for a node's socket count.
pub(super) fn count_request() -> Vec<u8> {
    vec![COUNT]
}

/// Encodes a request for a node's condition. The `balance` module parses the reply.
pub fn condition_request() -> Vec<u8> {
    vec![CONDITION]
}

/// Returns the type of a peer's request, or `None` if it is unknown.
pub(super) fn request_kind(bytes: &[u8]) -> Option<PeerRequestKind> {
    match bytes {
        [NOTICE, ..] => Some(PeerRequestKind::Notice),
        [COUNT] => Some(PeerRequestKind::Count),
        [CONDITION] => Some(PeerRequestKind::Condition),
        [checks::REQUEST] => Some(PeerRequestKind::Checks),
        _ => None,
    }
}

impl Notice {
    /// Creates a notice with a random id.
    pub(super) fn new(command: NoticeCommand) -> Self {
        Self { id: random::nano_id(), command }
    }

    /// Encodes the notice. Returns `None` if it is too large.
    pub(super) fn encode(&self) -> Option<Vec<u8>> {
        let mut bytes = vec![NOTICE];
        serde_json::to_writer(&mut bytes, self).ok()?;
        (bytes.len() <= NOTICE_BYTES_MAX).then_some(bytes)
    }

    /// Decodes a notice. Returns `None` if the bytes are not a valid notice.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [NOTICE, json @ ..] if bytes.len() <= NOTICE_BYTES_MAX => {
                serde_json::from_slice(json).ok()
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn notice(to: To) -> Notice {
        let data = json!({"text": "x", "list": [1, null, true]});
        Notice::new(NoticeCommand::Announce(Announcement { to, event: "news".into(), data }))
    }

    #[test]
    fn notice_round_trips() {
        let id: NanoId = "AAAAAAAAAAAAAAAAAAAAA".parse().unwrap();
        for to in [To::All, To::Player(PlayerId(id)), To::Room(RoomId(id))] {
            let notice = notice(to);
            let bytes = notice.encode().unwrap();
            assert_eq!(request_kind(&bytes), Some(PeerRequestKind::Notice));
            assert_eq!(Notice::decode(&bytes), Some(notice));
            assert_eq!(Notice::decode(&bytes[..bytes.len() - 1]), None);
        }
        assert_eq!(request_kind(&count_request()), Some(PeerRequestKind::Count));
        assert_eq!(request_kind(&condition_request()), Some(PeerRequestKind::Condition));
    }

    #[test]
    fn oversized_notice_is_not_encoded() {
        let encode_with_size = |bytes: usize| {
            let data = json!("x".repeat(bytes));
            let command =
                NoticeCommand::Announce(Announcement { to: To::All, event: "e".repeat(64), data });
            Notice::new(command).encode()
        };
        assert!(encode_with_size(DATA_BYTES_MAX - 2).is_some(), "the largest data fits");
        assert!(encode_with_size(NOTICE_BYTES_MAX).is_none());
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = (request_kind(&bytes), Notice::decode(&bytes));
            let _ = Notice::decode(&[&[NOTICE], &bytes[..]].concat());
        }
    }
}
