//! Message parts common to built-in and scripted rules: the event and its recipients.

use std::sync::Arc;

use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::{PerSeat, Seat};

use super::{Event, Message, WireMessage};
use crate::engine::delta::Delta;
use crate::engine::{ActualEnd, DISCONNECT, Viewer};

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
