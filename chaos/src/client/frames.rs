//! Socket.IO 4 text frames over WebSocket: Engine.IO packet type, Socket.IO packet type, ack id and JSON. Covers only
//! what a client of the default namespace needs.

use serde_json::{Value, json};

/// A frame sent by the server.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Frame {
    /// Engine.IO handshake.
    Open,
    /// Engine.IO ping, which requires a [`PONG`].
    Ping,
    /// A frame that needs no action.
    Noop,
    /// The transport is being closed.
    Close,
    /// Connected to the namespace, with the socket id.
    Connected(String),
    /// The namespace connection was rejected, with the error message.
    ConnectError(String),
    /// The server disconnected the socket. Clients do not reconnect automatically after this.
    Disconnected,
    /// An event and its first argument.
    Event(String, Value),
    /// Ack of the event with this id.
    Ack(u64, Value),
}

/// Reply to [`Frame::Ping`].
pub(crate) const PONG: &str = "3";

/// Decodes a text frame from the server. Returns `None` if it is invalid.
pub(crate) fn decode(text: &str) -> Option<Frame> {
    let (kind, rest) = text.split_at_checked(1)?;
    match kind {
        "0" => Some(Frame::Open),
        "1" => Some(Frame::Close),
        "2" => Some(Frame::Ping),
        "3" | "6" => Some(Frame::Noop),
        "4" => packet(rest),
        _ => None,
    }
}

fn packet(text: &str) -> Option<Frame> {
    let (kind, rest) = text.split_at_checked(1)?;
    let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
    let (id, body) = rest.split_at(digits);
    let body: Value =
        if body.is_empty() { Value::Null } else { serde_json::from_str(body).ok()? };
    let text = |key: &str| body[key].as_str().map(str::to_owned);
    match kind {
        "0" => Some(Frame::Connected(text("sid")?)),
        "1" => Some(Frame::Disconnected),
        "2" => Some(Frame::Event(body[0].as_str()?.to_owned(), body[1].clone())),
        "3" => Some(Frame::Ack(id.parse().ok()?, body.as_array()?.first()?.clone())),
        "4" => Some(Frame::ConnectError(text("message")?)),
        _ => None,
    }
}

/// Encodes a client event, with an ack id if an ack is wanted.
pub(crate) fn event(name: &str, args: &[&Value], ack: Option<u64>) -> String {
    let mut all = vec![json!(name)];
    all.extend(args.iter().copied().cloned());
    let id = ack.map(|id| id.to_string()).unwrap_or_default();
    format!("42{id}{}", Value::Array(all))
}

/// Encodes the packet that connects to the default namespace.
pub(crate) fn connect(token: Option<&str>) -> String {
    token.map_or_else(|| "40".to_owned(), |token| format!("40{}", json!({ "token": token })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_frames_according_to_the_protocol() {
        let cases = [
            (r#"0{"sid":"x"}"#, Frame::Open),
            ("2", Frame::Ping),
            (r#"40{"sid":"s"}"#, Frame::Connected("s".into())),
            (r#"44{"message":"PLAYER_NOT_FOUND"}"#, Frame::ConnectError("PLAYER_NOT_FOUND".into())),
            ("41", Frame::Disconnected),
            (
                r#"42["roomClosed",{"roomId":"r"}]"#,
                Frame::Event("roomClosed".into(), json!({"roomId": "r"})),
            ),
            (r#"42["ping"]"#, Frame::Event("ping".into(), Value::Null)),
            (r#"4312[{"status":"SUCCESS"}]"#, Frame::Ack(12, json!({"status": "SUCCESS"}))),
        ];
        for (text, frame) in cases {
            assert_eq!(decode(text), Some(frame), "{text}");
        }
        for text in ["", "4", "9", "43[]", "42{}", "40", "42[", "é"] {
            assert_eq!(decode(text), None, "{text}");
        }
    }

    #[test]
    fn event_encodes_its_arguments_and_ack_id() {
        assert_eq!(event("ready", &[], None), r#"42["ready"]"#);
        let options = json!({"requestId": "r"});
        assert_eq!(event("ready", &[&options], Some(7)), r#"427["ready",{"requestId":"r"}]"#);
    }
}
