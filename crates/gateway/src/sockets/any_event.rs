//! An event outside the game, with any name and any number of arguments, which may contain binary data.

use rmpv::Value;
use serde::ser::{Serialize, SerializeTuple, Serializer};

use crate::secret_id::Alias;

/// An event that is measured once for all its recipients. It serialises as a tuple, of which the library makes the
/// arguments.
pub(crate) struct AnyEvent {
    pub(super) name: Box<str>,
    arguments: Vec<Value>,
    /// The array of the arguments, with Socket.IO's placeholders for binary data.
    json: String,
    /// The lengths of the packets that the library makes of it: one for each piece of binary data, and the text.
    pub(super) packet_lengths: Vec<usize>,
}

impl AnyEvent {
    /// The keys of all maps must be strings.
    pub(crate) fn new(name: &str, arguments: Vec<Value>) -> Self {
        let mut packet_lengths = Vec::new();
        let mut text = Value::Array(arguments.clone());
        detach(&mut text, &mut packet_lengths);
        let json = serde_json::to_string(&text).unwrap_or_default();
        let head = match packet_lengths.len() {
            0 => "42".len(),
            count => format!("45{count}-").len(),
        };
        let quoted_name = serde_json::Value::from(name).to_string();
        let comma = usize::from(!arguments.is_empty());
        packet_lengths.push(head + quoted_name.len() + comma + json.len());
        Self { name: name.into(), arguments, json, packet_lengths }
    }

    /// Returns the event as a client with a secret id gets it, if that differs.
    pub(super) fn to_secret(&self, alias: &Alias) -> Option<Self> {
        let mut arguments: Vec<Value> = serde_json::from_str(&alias.to_secret(&self.json)?).ok()?;
        arguments.iter_mut().zip(&self.arguments).for_each(|(it, original)| attach(it, original));
        Some(Self::new(&self.name, arguments))
    }
}

/// Replaces binary data with placeholders, and appends its lengths.
fn detach(value: &mut Value, lengths: &mut Vec<usize>) {
    match value {
        Value::Binary(bytes) => {
            let number = lengths.len().into();
            lengths.push(bytes.len());
            *value = Value::Map(vec![("_placeholder".into(), true.into()), ("num".into(), number)]);
        }
        Value::Array(items) => items.iter_mut().for_each(|it| detach(it, lengths)),
        Value::Map(fields) => fields.iter_mut().for_each(|(_, it)| detach(it, lengths)),
        _ => {}
    }
}

/// Puts the binary data of a value of the same shape back.
fn attach(value: &mut Value, original: &Value) {
    match (value, original) {
        (value, Value::Binary(_)) => value.clone_from(original),
        (Value::Array(items), Value::Array(originals)) => {
            items.iter_mut().zip(originals).for_each(|(it, original)| attach(it, original));
        }
        (Value::Map(fields), Value::Map(originals)) => {
            fields
                .iter_mut()
                .zip(originals)
                .for_each(|(it, original)| attach(&mut it.1, &original.1));
        }
        _ => {}
    }
}

impl Serialize for AnyEvent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(self.arguments.len())?;
        self.arguments.iter().try_for_each(|argument| tuple.serialize_element(argument))?;
        tuple.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_packet_counts_with_its_length() {
        let lengths = |arguments| AnyEvent::new("a\"", arguments).packet_lengths;
        assert_eq!(lengths(vec![]), [r#"42["a\""]"#.len()]);
        assert_eq!(lengths(vec![1.into(), "é".into()]), [r#"42["a\"",1,"é"]"#.len()]);
        let text = r#"451-["a\"",[{"_placeholder":true,"num":0}]]"#;
        let bytes = Value::Array(vec![Value::Binary(vec![200; 99])]);
        assert_eq!(lengths(vec![bytes]), [99, text.len()]);
    }
}
