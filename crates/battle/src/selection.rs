//! A player's choice, with its form in the Raft log and the form in which it is offered to clients.

use std::sync::Arc;

use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;
use serverv2_machine::PlayerId;
use serverv2_machine::limits::SELECTION_BYTES_MAX;
use utoipa::ToSchema;

/// A player's choice (docs/protocol §5.2). The player is identified separately, by seat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Selection {
    /// Use a skill, given by its instance id. The skill's own target applies, regardless of the submitted one.
    UseSkill {
        /// Instance id.
        skill: String,
        /// `self` or `opponent`, as sent.
        target: Target,
    },
    /// Switch a pet in.
    SwitchPet {
        /// Pet id.
        pet: String,
    },
    /// Pass.
    DoNothing,
    /// Give up.
    Surrender,
    /// A choice under scripted rules, as the JSON that the rules offered.
    #[serde(skip)]
    Own(Arc<str>),
}

/// Target of a skill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// The user's own side.
    #[serde(rename = "self")]
    Own,
    /// The other side.
    Opponent,
}

/// Error returned for an invalid selection payload. Clients get `INVALID_SELECTION_DATA` for every variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// Not a JSON object.
    #[error("a selection must be an object")]
    NotAnObject,
    /// `type` is missing or unknown.
    #[error("unknown selection type")]
    UnknownType,
    /// A key is missing, or has an invalid type or value.
    #[error("`{0}` is missing or invalid")]
    BadField(&'static str),
    /// A key does not belong to this selection type.
    #[error("the selection has an unexpected key")]
    ExtraKey,
    /// `player` is a well-formed id, but not the socket's player.
    #[error("the selection is for another player")]
    ForeignPlayer,
    /// The selection exceeds the size limit of the Raft log.
    #[error("a selection must be at most {SELECTION_BYTES_MAX} bytes")]
    TooLong,
}

impl Selection {
    /// Returns the canonical text stored in the Raft log.
    pub fn to_log(&self) -> String {
        match self {
            Self::Own(text) => text.to_string(),
            builtin => serde_json::to_string(builtin).expect("a selection contains only strings"),
        }
    }

    /// Wraps a client's payload for a scripted battle. The rules decide later whether it is a valid choice.
    pub fn scripted(payload: &Value) -> Result<Self, SelectionError> {
        let text = payload.to_string();
        if text.len() > SELECTION_BYTES_MAX {
            return Err(SelectionError::TooLong);
        }
        Ok(Self::Own(text.into()))
    }

    /// Parses the choice in a Raft log entry. Returns `None` if this version does not recognise it, which makes it
    /// illegal.
    pub fn from_log(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// Returns the choice in the form listed by `getAvailableSelection`.
    pub fn on_wire(&self, player: PlayerId) -> WireSelection<'_> {
        WireSelection { selection: self, player }
    }
}

/// A choice with its player, in the form sent to clients. Choices of scripted rules are sent unchanged.
#[derive(Clone, Copy, Debug)]
pub struct WireSelection<'a> {
    selection: &'a Selection,
    player: PlayerId,
}

impl Serialize for WireSelection<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct BuiltinSelection<'a> {
            #[serde(flatten)]
            selection: &'a Selection,
            player: PlayerId,
        }
        match self.selection {
            Selection::Own(text) => serde_json::from_str::<&RawValue>(text)
                .map_err(S::Error::custom)?
                .serialize(serializer),
            selection => BuiltinSelection { selection, player: self.player }.serialize(serializer),
        }
    }
}
