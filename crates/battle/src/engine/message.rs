//! Typed form of the protocol's `BattleMessage` (docs/protocol §5.6), which reports battle events to clients.
//!
//! `data` is the same for every viewer and contains only ids. Anything else that a viewer learns is in its own
//! `stateDelta`. The sequence id and battle id belong to the message, so all replicas and the report agree on them.
//! [`Event`] lists the types that the built-in engine sends. Scripted rules define their own ([`AnyEvent`]).

use std::sync::Arc;

use serde::ser::{Error as _, SerializeStruct};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::{NanoId, PerSeat, Seat};

use super::delta::Delta;
use super::{ActualEnd, DISCONNECT, Viewer};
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

/// Recipients of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipients {
    /// If set, the only player who receives the message.
    pub only: Option<Seat>,
    /// Number of earlier messages that each player did not receive.
    #[serde(rename = "unheard")]
    pub hidden_counts: PerSeat<u64>,
    /// Number of earlier messages for one player, which spectators did not receive. No stored message is for them.
    #[serde(skip)]
    pub private_count: u64,
}

/// An event of either kind of rules.
#[derive(Clone, Debug, PartialEq)]
pub enum AnyEvent {
    /// An event of the built-in rules.
    Pets(Event),
    /// An event of scripted rules.
    Scripted {
        /// The message's `type`.
        kind: Arc<str>,
        /// The message's `data`, as JSON.
        data: Arc<str>,
    },
}

impl AnyEvent {
    /// Returns the message's `type`.
    pub fn name(&self) -> &str {
        match self {
            Self::Pets(event) => event.name(),
            Self::Scripted { kind, .. } => kind,
        }
    }

    /// Whether the event prompts a player to choose.
    pub fn is_prompt(&self) -> bool {
        matches!(self.name(), "TURN_ACTION" | "FORCED_SWITCH" | "FAINT_SWITCH")
    }

    /// Whether the event is the battle's last.
    pub fn ends_battle(&self) -> bool {
        self.name() == "BATTLE_END"
    }

    /// Whether the event ends the execution of a skill. Newer clients buffer messages until they receive it.
    pub fn ends_skill(&self) -> bool {
        self.name() == "SKILL_USE_END"
    }
}

impl Message {
    /// Returns the serialisable form for a viewer, or `None` if the message is not for them. Spectators only get
    /// messages that all players get.
    pub fn for_viewer<'a>(
        &'a self,
        viewer: Viewer,
        delta: Option<&'a Delta<'a>>,
    ) -> Option<WireMessage<'a>> {
        match viewer {
            Viewer::Player(seat) => self.for_seat(seat, delta),
            Viewer::Unrestricted => Some(self.on_wire(delta)),
            Viewer::Spectator => {
                let Recipients { only, private_count, .. } = self.recipients;
                let sequence_id = self.sequence_id - private_count;
                only.is_none().then_some(WireMessage { message: self, delta, sequence_id })
            }
        }
    }

    /// Adds the actual reason to a `BATTLE_END` that gives a different one. If the clients accept that reason, it
    /// replaces the placeholder `surrender` instead.
    pub fn set_actual_end_reason(
        &mut self,
        ActualEnd { reason, protocol_reasons_only }: ActualEnd,
    ) {
        if !self.event.ends_battle() {
            return;
        }
        let mut event_data = serde_json::to_value(&self.event).unwrap_or(Json::Null);
        if event_data["reason"] == reason {
            return;
        }
        match &mut self.event {
            AnyEvent::Scripted { data, .. }
                if !(protocol_reasons_only && reason == DISCONNECT)
                    && event_data["reason"] == "surrender" =>
            {
                event_data["reason"] = reason.into();
                *data = event_data.to_string().into();
            }
            _ => self.end_reason = Some(reason),
        }
    }
}

impl Serialize for AnyEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Pets(event) => event.serialize(serializer),
            Self::Scripted { data, .. } => {
                let data: &RawValue = serde_json::from_str(data).map_err(S::Error::custom)?;
                data.serialize(serializer)
            }
        }
    }
}
