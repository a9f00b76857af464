//! Typed form of the protocol's `BattleMessage` (docs/protocol §5.6), which reports battle events to clients.
//!
//! `data` is the same for every viewer and contains only ids. Anything else that a viewer learns is in its own
//! `stateDelta`. The sequence id and battle id belong to the message, so all replicas and the report agree on them.
//! [`Event`] lists the types that the built-in engine sends. Scripted rules define their own ([`AnyEvent`]).

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};
use serverv2_machine::{NanoId, Seat};

mod any;

pub use self::any::{AnyEvent, Recipients};
use super::delta::Delta;
use crate::arcadia::event::Event;

/// A battle message, before it is rendered for a viewer.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// Sequence id within the battle, consecutive from 0.
    pub sequence_id: u64,
    /// The battle's id, which differs from the room id.
    pub battle_id: NanoId,
    /// The event.
    pub event: AnyEvent,
    /// Recipients of the message.
    pub recipients: Recipients,
    /// The actual reason of a `BATTLE_END` whose data gives a different one. Not part of the digest.
    pub end_reason: Option<&'static str>,
}

impl Message {
    /// Creates a message for all viewers, as the built-in rules always do.
    pub fn to_all(sequence_id: u64, battle_id: NanoId, event: Event) -> Self {
        let (event, recipients) = (AnyEvent::Pets(event), Recipients::default());
        Self { sequence_id, battle_id, event, recipients, end_reason: None }
    }

    /// Returns the serialisable form for a viewer that receives every message.
    pub fn on_wire<'a>(&'a self, delta: Option<&'a Delta<'a>>) -> WireMessage<'a> {
        WireMessage { message: self, delta, sequence_id: self.sequence_id }
    }

    /// Returns the serialisable form for a player, or `None` if the message is not for them.
    pub fn for_seat<'a>(
        &'a self,
        seat: Seat,
        delta: Option<&'a Delta<'a>>,
    ) -> Option<WireMessage<'a>> {
        let Recipients { only, hidden_counts, .. } = self.recipients;
        // Each client gets consecutive ids, because a gap would reveal that a private message was sent.
        let sequence_id = self.sequence_id - hidden_counts[seat];
        only.is_none_or(|only| only == seat).then_some(WireMessage {
            message: self,
            delta,
            sequence_id,
        })
    }
}

/// A message with a viewer's delta, ready to be serialised.
#[derive(Clone, Copy, Debug)]
pub struct WireMessage<'a> {
    message: &'a Message,
    delta: Option<&'a Delta<'a>>,
    sequence_id: u64,
}

impl WireMessage<'_> {
    /// Returns the sequence id that this viewer sees.
    pub fn sequence_id(&self) -> u64 {
        self.sequence_id
    }

    /// Returns this viewer's delta, unless their view is unchanged.
    pub fn delta(&self) -> Option<&Delta<'_>> {
        self.delta
    }
}

impl Serialize for WireMessage<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_struct("Message", 4)?;
        object.serialize_field("type", self.message.event.name())?;
        object.serialize_field("sequenceId", &self.sequence_id)?;
        object.serialize_field("battleId", &self.message.battle_id)?;
        object.serialize_field("data", &self.message.event)?;
        if let Some(reason) = self.message.end_reason {
            object.serialize_field("endReason", reason)?;
        }
        if let Some(delta) = self.delta {
            object.serialize_field("stateDelta", delta)?;
        }
        object.end()
    }
}
