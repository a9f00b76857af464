//! One viewer's view of a battle. Engines have removed what is hidden from that viewer, so it is safe to send.

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serverv2_rules::{JsonParts, LazyJson};

use crate::arcadia::view::BattleView;

/// One viewer's view of a battle, under either kind of rules.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
#[expect(clippy::large_enum_variant, reason = "nearly all views use the large variant")]
pub enum View {
    /// A view in the format that the built-in game's clients expect.
    Pets(BattleView),
    /// A view defined by scripted rules.
    Own(ScriptedView),
}

impl View {
    /// Returns the sequence id of the first message that this view does not reflect.
    pub(crate) fn next_sequence_id(&self) -> u64 {
        let (Self::Pets(BattleView { sequence_id, .. })
        | Self::Own(ScriptedView { sequence_id, .. })) = self;
        sequence_id.map_or(0, |last| last + 1)
    }

    /// Lowers the sequence id by one, so that a client that is sent this view still plays the last message.
    pub fn before_last_message(mut self) -> Self {
        let (Self::Pets(BattleView { sequence_id, .. })
        | Self::Own(ScriptedView { sequence_id, .. })) = &mut self;
        *sequence_id = sequence_id.and_then(|id| id.checked_sub(1));
        self
    }

    /// Returns the view if it belongs to a battle with the built-in rules.
    pub fn into_pets(self) -> Option<BattleView> {
        match self {
            Self::Pets(view) => Some(view),
            Self::Own(_) => None,
        }
    }
}

/// A view computed by scripted rules. If it is a JSON object, it is serialised with the last message's sequence id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptedView {
    /// The state that the rules returned.
    pub state: LazyJson,
    /// Sequence id of the last message reflected in this state. Never part of a delta.
    pub sequence_id: Option<u64>,
}

impl Serialize for ScriptedView {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (JsonParts::Object(state), Some(number)) = (self.state.parts(), self.sequence_id)
        else {
            return self.state.serialize(serializer);
        };
        let mut map = serializer.serialize_map(None)?;
        for (key, value) in state.iter().filter(|(key, _)| key.as_ref() != "sequenceId") {
            map.serialize_entry(key, value)?;
        }
        map.serialize_entry("sequenceId", &number)?;
        map.end()
    }
}
