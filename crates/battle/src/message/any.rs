//! What any rules may tell, and whom.

use std::sync::Arc;

use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use serverv2_machine::Seat;

use super::{Event, Message, OnWire};
use crate::delta::Delta;
use crate::engine::{TrueEnd, Viewer};

/// Who may know of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audience {
    /// Nobody but this player.
    pub only: Option<Seat>,
    /// How many messages before this one each player has not heard.
    pub unheard: [u64; 2],
}

/// What happened, by whichever rules.
#[derive(Clone, Debug, PartialEq)]
pub enum What {
    /// The built-in ones.
    Pets(Event),
    /// A studio's own.
    Own {
        /// The message's `type`.
        kind: Arc<str>,
        /// Its `data`: JSON.
        data: Arc<str>,
    },
}

impl What {
    /// The message's `type`.
    pub fn name(&self) -> &str {
        match self {
            Self::Pets(event) => event.name(),
            Self::Own { kind, .. } => kind,
        }
    }

    /// Whether somebody is asked to choose.
    pub fn asks(&self) -> bool {
        matches!(self.name(), "TURN_ACTION" | "FORCED_SWITCH" | "FAINT_SWITCH")
    }

    /// Whether the use of a skill is over: until they are told so, newer clients keep back what they hear.
    pub fn ends_skill(&self) -> bool {
        self.name() == "SKILL_USE_END"
    }
}

impl Message {
    /// The message as this viewer gets it; `None` if it is not for them. Spectators get only what both players get.
    pub fn for_viewer<'a>(
        &'a self,
        viewer: Viewer,
        delta: Option<&'a Delta<'a>>,
    ) -> Option<OnWire<'a>> {
        match viewer {
            Viewer::Player(seat) => self.for_seat(seat, delta),
            Viewer::Observer => Some(self.on_wire(delta)),
            Viewer::Spectator => {
                let Audience { only, unheard } = self.audience;
                let sequence_id = self.sequence_id - unheard.iter().sum::<u64>();
                only.is_none().then_some(OnWire { message: self, delta, sequence_id })
            }
        }
    }

    /// Adds the true reason to a `BATTLE_END` that names another one. Where clients accept any word, it also replaces the
    /// `surrender` that stands for it.
    pub fn name_true_end(&mut self, TrueEnd { reason, fixed_words }: TrueEnd) {
        if self.event.name() != "BATTLE_END" {
            return;
        }
        let mut named = serde_json::to_value(&self.event).unwrap_or(Json::Null);
        if named["reason"] == reason {
            return;
        }
        match &mut self.event {
            What::Own { data, .. } if !fixed_words && named["reason"] == "surrender" => {
                named["reason"] = reason.into();
                *data = named.to_string().into();
            }
            _ => self.end_reason = Some(reason),
        }
    }
}

impl Serialize for What {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Pets(event) => event.serialize(serializer),
            Self::Own { data, .. } => {
                let data: &RawValue = serde_json::from_str(data).map_err(S::Error::custom)?;
                data.serialize(serializer)
            }
        }
    }
}
