//! The part of the codec for variants and fields that have no bytes of their own.
//!
//! Released builds store each of them as a special value of an older field. They are converted here, so that no other
//! code has to know those values. A new meaning gets a new variant or an [`Added`](crate::Added) field instead.

use std::str::FromStr;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::battles::input::{BattleSetup, ClockKind, Input, NumberedInput};
use crate::ids::{Away, InvalidId, SessionId};
use crate::limits::SESSION_ID_LEN_MAX;
use crate::seats::Seat;

/// The animation limit that stands for [`ClockKind::Correspondence`].
const CORRESPONDENCE: u32 = u32::MAX;

impl Serialize for ClockKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u32(match *self {
            Self::Live { animation_max_ms } => animation_max_ms.min(CORRESPONDENCE - 1),
            Self::Correspondence => CORRESPONDENCE,
        })
    }
}

impl<'de> Deserialize<'de> for ClockKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match u32::deserialize(deserializer)? {
            CORRESPONDENCE => Self::Correspondence,
            animation_max_ms => Self::Live { animation_max_ms },
        })
    }
}

/// [`Input::ExtendClocks`] is stored as a pause, which a correspondence battle does not otherwise have.
impl Serialize for Input {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self::ExtendClocks { ms } => {
                Self::serialize(&Self::Pause { seat: Seat::A, ms }, serializer)
            }
            _ => Self::serialize(self, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Input {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Self::deserialize(deserializer)? {
            Self::ExtendClocks { .. } => Err(D::Error::custom("unknown input")),
            input => Ok(input),
        }
    }
}

impl BattleSetup {
    /// Completes the decoding of the battle's inputs, whose meaning depends on its set-up.
    pub(crate) fn interpret_inputs(&self, inputs: &mut [NumberedInput]) {
        for numbered in inputs.iter_mut().filter(|_| self.clocks.is_correspondence()) {
            if let Input::Pause { ms, .. } = numbered.input {
                numbered.input = Input::ExtendClocks { ms };
            }
        }
    }
}

const AWAY_PREFIX: &str = "#serverv2-away:";

const INVITATION_PREFIX: &str = "#serverv2-away:invitation:";

impl From<Away> for SessionId {
    fn from(away: Away) -> Self {
        let prefix = if away.is_invitation { INVITATION_PREFIX } else { AWAY_PREFIX };
        let text = away.ticket.map_or_else(|| prefix.to_owned(), |id| format!("{prefix}{id}"));
        Self { text: text.into(), away: Some(Arc::new(away)) }
    }
}

impl FromStr for SessionId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        if !(1..=SESSION_ID_LEN_MAX).contains(&text.len()) || text.chars().any(char::is_control) {
            return Err(InvalidId);
        }
        let away = text.starts_with(AWAY_PREFIX).then(|| Away {
            ticket: text.rsplit(':').next().and_then(|id| id.parse().ok()),
            is_invitation: text.starts_with(INVITATION_PREFIX),
        });
        Ok(Self { text: text.into(), away: away.map(Arc::new) })
    }
}

impl Serialize for SessionId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for SessionId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        text.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{decode_record, encode};

    #[test]
    fn named_values_have_their_released_bytes() {
        assert_eq!(encode(1, &ClockKind::Correspondence), encode(1, &u32::MAX));
        assert_eq!(decode_record(1, &encode(1, &u32::MAX)), Ok(ClockKind::Correspondence));
        assert_eq!(encode(1, &Input::ExtendClocks { ms: 7 }), [1, 6, 0, 7]);
        assert!(decode_record::<Input>(1, &[1, 9, 7]).is_err());

        let id = "a".repeat(21);
        for (ticket, is_invitation, text) in [
            (None, false, "#serverv2-away:".to_owned()),
            (id.parse().ok(), false, format!("#serverv2-away:{id}")),
            (id.parse().ok(), true, format!("#serverv2-away:invitation:{id}")),
        ] {
            let session = SessionId::from(Away { ticket, is_invitation });
            assert_eq!(encode(1, &session), encode(1, &text));
            assert_eq!(decode_record(1, &encode(1, &text)), Ok(session));
        }
    }
}
