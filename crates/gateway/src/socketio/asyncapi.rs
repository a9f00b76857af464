//! Generates the `AsyncAPI` document, which describes the Socket.IO events in both directions.
//!
//! Event names come from [`crate::events`], and exhaustive matches require every event to be documented. The schemas of
//! server messages are derived from the serialised types. `tests/it/docs.rs` validates all messages of complete battles
//! against the document.

mod parties;
mod texts;

use serde_json::{Map, Value, json};
use serverv2_base::events::{Event, PONG, Push};
use serverv2_battle::engine::{TimerConfig, TimerState};
use serverv2_battle::schema::{self, NanoIdText, SelectionForm, TeamForm, WrappedForm};
use serverv2_battle::view::BattleView;
use utoipa::ToSchema;

use crate::sockets::parties::{PartyEvent, PartyInfo};
use crate::sockets::wire::{
    BattleReconnect, HandshakeError, MatchSuccess, OpponentDisconnected, OpponentReconnected,
    RateLimitWarning, ReconnectTest, RoomClosed, ServerState, Status, TimerSnapshot,
};

/// Documentation of a client event.
struct Spoken {
    about: About,
    /// Schema of the first argument.
    payload: Option<Value>,
    /// Schema of the ack's `data`, or `None` if the event is never acked.
    data: Option<Value>,
    /// Error codes in addition to the event's default one.
    codes: &'static [&'static str],
}

/// An event's one-sentence summary and its description.
type About = (&'static str, &'static str);

fn spoken(event: Event) -> Spoken {
    let (payload, data, codes): (_, _, &[&str]) = match event {
        Event::GetServerState => (None, Some(of::<ServerState>()), &[]),
        Event::JoinMatchmaking => (
            Some(json!({"oneOf": [of::<TeamForm>(), of::<WrappedForm>()]})),
            Some(status(Status::QUEUED)),
            &[],
        ),
        Event::CancelMatchmaking => (None, Some(status(Status::CANCELED)), &[]),
        Event::Ready => (None, Some(status(Status::READY)), &["ROOM_NOT_FOUND"]),
        Event::SubmitPlayerSelection => {
            (Some(of::<SelectionForm>()), Some(status(Status::ACTION_ACCEPTED)), &[])
        }
        Event::GetState => (None, Some(of::<BattleView>()), &[]),
        Event::GetAvailableSelection => (None, Some(list(&of::<SelectionForm>())), &[]),
        Event::IsTimerEnabled => (None, Some(json!({"type": "boolean"})), &[]),
        Event::GetPlayerTimerState => (
            Some(json!({
                "type": "object",
                "properties": {
                    "playerId": {"type": "string", "description": "The player whose clocks to return. Defaults to the caller."},
                },
            })),
            Some(json!({"oneOf": [of::<TimerState>(), {"type": "null"}]})),
            &[],
        ),
        Event::GetAllPlayerTimerStates => (None, Some(list(&of::<TimerState>())), &[]),
        Event::GetTimerConfig => (
            None,
            Some(json!({"oneOf": [of::<TimerConfig>(), {"type": "object", "maxProperties": 0}]})),
            &[],
        ),
        Event::StartAnimation => (
            Some(json!({
                "type": "object",
                "required": ["source", "expectedDuration", "ownerId"],
                "properties": {
                    "source": {"type": "string", "minLength": 1, "description": "The pet or skill that is animated."},
                    "expectedDuration": {
                        "type": "number", "exclusiveMinimum": 0, "description": "Expected duration in milliseconds.",
                    },
                    "ownerId": of::<NanoIdText>(),
                },
            })),
            Some(json!({"type": "string", "description": "The animation's id, or `disabled`."})),
            &[],
        ),
        Event::EndAnimation | Event::ReportAnimationEnd => (
            Some(json!({
                "type": "object",
                "required": ["animationId"],
                "properties": {
                    "animationId": {"type": "string", "description": "The id returned by `startAnimation`."},
                    "actualDuration": {"type": "number", "description": "Actual duration in milliseconds. Not used."},
                },
            })),
            None,
            &[],
        ),
        _ => return parties::spoken(event),
    };
    Spoken { about: texts::of_event(event), payload, data, codes }
}

/// Returns the schema of a pushed event's argument, if it has one.
fn told(push: Push) -> Option<Value> {
    match push {
        Push::Ping => None,
        Push::UpdateState => Some(of::<ServerState>()),
        Push::MatchSuccess => Some(success(Some(&of::<MatchSuccess<'static>>()))),
        Push::BattleEvent => Some(json!({"$ref": "#/components/schemas/BattleMessage"})),
        Push::RoomClosed => Some(of::<RoomClosed>()),
        Push::TimerSnapshot => Some(of::<TimerSnapshot<'static>>()),
        Push::BattleReconnect => Some(of::<BattleReconnect<'static>>()),
        Push::ReconnectTest => Some(of::<ReconnectTest>()),
        Push::OpponentDisconnected => Some(of::<OpponentDisconnected>()),
        Push::OpponentReconnected => Some(of::<OpponentReconnected>()),
        Push::RateLimitWarning => Some(of::<RateLimitWarning>()),
        Push::MatchmakingError => Some(error(&[Event::JoinMatchmaking.error_code()])),
        Push::PrivateRoomEvent => Some(of::<PartyEvent<'static>>()),
    }
}

/// Builds the document.
pub fn document() -> Value {
    let mut parts = Parts::default();
    for event in Event::ALL {
        parts.event(event);
    }
    parts.heard(PONG, texts::PONG, None);
    for push in Push::ALL {
        parts.said(push.name(), texts::of_push(push), told(push));
    }
    let errors = HandshakeError::ALL.map(HandshakeError::text);
    let refusal = json!({
        "type": "object",
        "required": ["message"],
        "properties": {"message": {"enum": errors, "description": "Why."}},
    });
    parts.said("connect_error", texts::REFUSED, Some(refusal));
    let query = json!({
        "type": "object",
        "required": ["playerId"],
        "properties": {
            "playerId": of::<NanoIdText>(),
            "sessionId": {"type": "string", "maxLength": 64, "description": "Identifies this tab or app. Reconnecting with the same id resumes a battle."},
            "token": {"type": "string", "description": "The access token, for clients that cannot send it in `auth`."},
        },
    });
    json!({
        "asyncapi": "3.1.0",
        "info": {
            "title": "ServerV2: Socket.IO events",
            "version": env!("CARGO_PKG_VERSION"),
            "description": texts::ALL,
        },
        "defaultContentType": "application/json",
        "channels": {
            "events": {
                "address": "/",
                "description": "The events of the namespace `/`, in both directions.",
                "messages": parts.messages,
                "bindings": {"ws": {"method": "GET", "query": query}},
            },
            "acknowledgements": {
                "address": null,
                "description": "Acknowledgements, which are passed to an event's callback.",
                "messages": parts.acks,
            },
        },
        "operations": parts.operations,
        "components": {"schemas": schemas()},
    })
}

#[derive(Default)]
struct Parts {
    messages: Map<String, Value>,
    acks: Map<String, Value>,
    operations: Map<String, Value>,
}

impl Parts {
    fn event(&mut self, event: Event) {
        let Spoken { about, payload, data, codes } = spoken(event);
        let name = event.name();
        self.heard(name, about, payload);
        let Some(data) = data else { return };
        let codes: Vec<_> =
            std::iter::once(event.error_code()).chain(codes.iter().copied()).collect();
        let error = error(&codes);
        let summary = format!("The result of `{name}`, or an error.");
        let mut success = success(Some(&data));
        if event == Event::LeaveSpectateBattle {
            // Newer clients accept only this status as success.
            success["properties"]["status"]["const"] = json!("LEFT_SPECTATE");
        }
        let ack = message(name, &summary, Some(json!({"oneOf": [success, error]})));
        self.acks.insert(name.into(), ack);
        if let Some(operation) = self.operations.get_mut(name) {
            operation["reply"] = json!({
                "channel": {"$ref": "#/channels/acknowledgements"},
                "messages": [{"$ref": format!("#/channels/acknowledgements/messages/{name}")}],
            });
        }
    }

    /// Adds an event that clients send.
    fn heard(&mut self, name: &str, about: About, payload: Option<Value>) {
        self.add("receive", name, about, payload);
    }

    /// Adds an event that the server sends.
    fn said(&mut self, name: &str, about: About, payload: Option<Value>) {
        self.add("send", name, about, payload);
    }

    fn add(
        &mut self,
        action: &str,
        name: &str,
        (summary, description): About,
        payload: Option<Value>,
    ) {
        let operation = json!({
            "action": action,
            "summary": summary,
            "description": description,
            "channel": {"$ref": "#/channels/events"},
            "messages": [{"$ref": format!("#/channels/events/messages/{name}")}],
        });
        self.operations.insert(name.into(), operation);
        self.messages.insert(name.into(), message(name, summary, payload));
    }
}

fn message(name: &str, summary: &str, payload: Option<Value>) -> Value {
    let mut message = json!({"name": name, "summary": summary});
    if let Some(payload) = payload {
        message["payload"] = payload;
    }
    message
}

fn success(data: Option<&Value>) -> Value {
    json!({
        "type": "object",
        "required": ["status"],
        "properties": {"status": {"const": "SUCCESS"}, "data": data},
    })
}

fn error(codes: &[&str]) -> Value {
    json!({
        "type": "object",
        "required": ["status", "code", "details"],
        "properties": {
            "status": {"const": "ERROR"},
            "code": {"enum": codes, "description": "The error code."},
            "details": {"type": "string", "description": "The cause of the error."},
        },
    })
}

fn status(status: Status) -> Value {
    json!({"type": "object", "required": ["status"], "properties": {"status": {"const": status.text()}}})
}

fn list(item: &Value) -> Value {
    json!({"type": "array", "items": item})
}

fn of<T: ToSchema>() -> Value {
    json!({"$ref": format!("#/components/schemas/{}", T::name())})
}

fn schemas() -> Value {
    let mut found = Vec::new();
    collect::<BattleView>(&mut found);
    collect::<TeamForm>(&mut found);
    collect::<WrappedForm>(&mut found);
    collect::<SelectionForm>(&mut found);
    collect::<TimerState>(&mut found);
    collect::<TimerConfig>(&mut found);
    collect::<ServerState>(&mut found);
    collect::<MatchSuccess<'static>>(&mut found);
    collect::<RoomClosed>(&mut found);
    collect::<TimerSnapshot<'static>>(&mut found);
    collect::<BattleReconnect<'static>>(&mut found);
    collect::<ReconnectTest>(&mut found);
    collect::<OpponentDisconnected>(&mut found);
    collect::<OpponentReconnected>(&mut found);
    collect::<RateLimitWarning>(&mut found);
    collect::<PartyInfo<'static>>(&mut found);
    collect::<PartyEvent<'static>>(&mut found);
    collect::<serverv2_battle::message::Event>(&mut found);
    let mut schemas: Map<String, Value> = found
        .into_iter()
        .map(|(name, schema)| (name, serde_json::to_value(schema).unwrap_or_default()))
        .collect();
    schemas.remove("Event");
    schemas.insert(SelectionForm::name().into(), schema::selection());
    schemas.insert("BattleMessage".into(), schema::battle_message());
    let delta =
        "A state difference in jsondiffpatch format. If there is no previous state, it contains the whole state.";
    schemas.insert("StateDelta".into(), json!({"type": "object", "description": delta}));
    schemas.into()
}

fn collect<T: ToSchema>(
    found: &mut Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::Schema>)>,
) {
    found.push((T::name().into_owned(), T::schema()));
    T::schemas(found);
}

#[cfg(test)]
mod tests;
