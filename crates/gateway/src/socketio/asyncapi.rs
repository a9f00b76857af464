//! Generates the `AsyncAPI` document, which describes the Socket.IO events in both directions.
//!
//! Only tests compile this module. Its output is checked in as `docs/protocol/asyncapi.json`, which the server embeds.
//!
//! Event names come from [`serverv2_base::events`], and exhaustive matches require every event to be documented. The
//! schemas of server messages are derived from the serialised types. `tests/it/docs.rs` validates all messages of
//! complete battles against the document.

mod correspondence;
mod private_rooms;
mod scripted;
mod texts;

use serde_json::{Map, Value, json};
use serverv2_base::events::{Event, PONG, Push};
use serverv2_battle::arcadia::schema::{self, SelectionForm, TeamForm, WrappedForm};
use serverv2_battle::arcadia::view::BattleView;
use serverv2_battle::engine::{TimerConfig, TimerState};
use serverv2_battle::schema::NanoIdText;
use serverv2_service::rematches::RematchOffers;
use utoipa::ToSchema;

use super::chat::{self, PostBattleChat};
use crate::sockets::extended::{BattleDetails, MissedMessages, SessionClosing, SessionOpened};
use crate::sockets::private_rooms::{PrivateRoomEvent, PrivateRoomInfo};
use crate::sockets::steps::BattleStep;
use crate::sockets::wire::{
    BattleReconnect, HandshakeError, MatchSuccess, OpponentDisconnected, OpponentReconnected,
    RateLimitWarning, ReconnectTest, RoomClosed, ServerState, Status, TimerSnapshot,
};

/// Documentation of a client event.
struct EventDoc {
    about: EventText,
    /// Schema of the first argument.
    payload: Option<Value>,
    /// Schema of the ack's `data`, or `None` if the event is never acked.
    data: Option<Value>,
    /// Error codes in addition to the event's default one.
    codes: &'static [&'static str],
}

/// An event's one-sentence summary and its description.
type EventText = (&'static str, &'static str);

fn event_doc(event: Event) -> EventDoc {
    let (payload, data, codes): (_, _, &[&str]) = match event {
        Event::GetServerState => (None, Some(schema_ref::<ServerState>()), &[]),
        Event::JoinMatchmaking => (
            Some(scripted::or_value(
                &json!({"oneOf": [schema_ref::<TeamForm>(), schema_ref::<WrappedForm>()]}),
            )),
            Some(status(Status::QUEUED)),
            &["REMATCH_UNAVAILABLE", "GAME_UNKNOWN", "INVALID_RULESET"],
        ),
        Event::DeclineRematch => (
            Some(json!({
                "type": "object",
                "required": ["roomId"],
                "properties": {"roomId": schema_ref::<NanoIdText>()},
            })),
            Some(status(Status::DECLINED)),
            &[],
        ),
        Event::SendPostBattleChat => (
            Some(json!({
                "type": "object",
                "required": ["roomId", "text"],
                "properties": {
                    "roomId": schema_ref::<NanoIdText>(),
                    "text": {"type": "string", "minLength": 1, "maxLength": chat::TEXT_CHARS_MAX},
                },
            })),
            Some(status(chat::SENT)),
            &["ROOM_NOT_FOUND"],
        ),
        Event::CancelMatchmaking => (None, Some(status(Status::CANCELED)), &[]),
        Event::Ready => (None, Some(status(Status::READY)), &["ROOM_NOT_FOUND"]),
        Event::SubmitPlayerSelection => (
            Some(scripted::or_value(&schema_ref::<SelectionForm>())),
            Some(status(Status::ACTION_ACCEPTED)),
            &["CHOICE_REFUSED"],
        ),
        Event::GetState => (None, Some(scripted::or_value(&schema_ref::<BattleView>())), &[]),
        Event::GetAvailableSelection => {
            (None, Some(list(&scripted::or_offer(&schema_ref::<SelectionForm>()))), &[])
        }
        Event::IsTimerEnabled => (None, Some(json!({"type": "boolean"})), &[]),
        Event::GetPlayerTimerState => (
            Some(json!({
                "type": "object",
                "properties": {
                    "playerId": {"type": "string", "description": "The player whose clocks to return. Defaults to the caller."},
                },
            })),
            Some(json!({"oneOf": [schema_ref::<TimerState>(), {"type": "null"}]})),
            &[],
        ),
        Event::GetAllPlayerTimerStates => (None, Some(list(&schema_ref::<TimerState>())), &[]),
        Event::GetTimerConfig => (
            None,
            Some(
                json!({"oneOf": [schema_ref::<TimerConfig>(), {"type": "object", "maxProperties": 0}]}),
            ),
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
                    "ownerId": schema_ref::<NanoIdText>(),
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
        _ if event.is_correspondence_event() => return correspondence::event_doc(event),
        _ => return private_rooms::event_doc(event),
    };
    EventDoc { about: texts::for_event(event), payload, data, codes }
}

/// Returns the schema of a pushed event's argument, if it has one.
fn push_schema(push: Push) -> Option<Value> {
    match push {
        Push::Ping => None,
        Push::UpdateState => Some(schema_ref::<ServerState>()),
        Push::MatchSuccess => Some(success(Some(&schema_ref::<MatchSuccess<'static>>()))),
        Push::BattleEvent => {
            let unnumbered = json!({
                "description": "The whole state with which a spectator starts, or the result for a spectator who missed the end.",
                "type": "object",
                "required": ["type", "data"],
                "additionalProperties": false,
                "properties": {
                    "type": {"enum": ["BATTLE_START", "BATTLE_END"]},
                    "data": true,
                    "stateDelta": {"$ref": "#/components/schemas/StateDelta"},
                },
            });
            Some(json!({"anyOf": [
                {"$ref": "#/components/schemas/BattleMessage"},
                {"$ref": "#/components/schemas/ScriptedMessage"},
                unnumbered,
            ]}))
        }
        Push::RoomClosed => Some(schema_ref::<RoomClosed>()),
        Push::TimerSnapshot => Some(schema_ref::<TimerSnapshot<'static>>()),
        Push::BattleReconnect => Some(schema_ref::<BattleReconnect<'static>>()),
        Push::ReconnectTest => Some(schema_ref::<ReconnectTest>()),
        Push::OpponentDisconnected => Some(schema_ref::<OpponentDisconnected>()),
        Push::OpponentReconnected => Some(schema_ref::<OpponentReconnected>()),
        Push::RateLimitWarning => Some(schema_ref::<RateLimitWarning>()),
        Push::MatchmakingError => {
            Some(error(&[Event::JoinMatchmaking.error_code(), "REMATCH_DECLINED"]))
        }
        Push::RematchOffers => Some(schema_ref::<RematchOffers>()),
        Push::PostBattleChat => Some(schema_ref::<PostBattleChat<'static>>()),
        Push::PrivateRoomEvent => Some(schema_ref::<PrivateRoomEvent<'static>>()),
        Push::SessionOpened => Some(schema_ref::<SessionOpened<'static>>()),
        Push::SessionClosing => Some(schema_ref::<SessionClosing>()),
        Push::BattleDetails => Some(schema_ref::<BattleDetails<'static>>()),
        Push::MissedMessages => Some(schema_ref::<MissedMessages<'static>>()),
        Push::BattleStep => Some(schema_ref::<BattleStep<'static>>()),
        Push::CorrespondenceChanged => Some(json!({"type": "object"})),
    }
}

/// Builds the document.
fn document() -> Value {
    let mut parts = DocumentParts::default();
    for event in Event::ALL {
        parts.event(event);
    }
    parts.add_client_event(PONG, texts::PONG, None);
    for push in Push::ALL {
        parts.add_server_event(push.name(), texts::for_push(push), push_schema(push));
    }
    let errors = HandshakeError::ALL.map(HandshakeError::text);
    let connect_error = json!({
        "type": "object",
        "required": ["message"],
        "properties": {"message": {"enum": errors, "description": "Why."}},
    });
    parts.add_server_event("connect_error", texts::CONNECT_ERROR, Some(connect_error));
    let query = json!({
        "type": "object",
        "required": ["playerId"],
        "properties": {
            "playerId": schema_ref::<NanoIdText>(),
            "sessionId": {"type": "string", "maxLength": 64, "description": "Identifies this tab or app. Reconnecting with the same id resumes a battle."},
            "token": {"type": "string", "description": "The access token, for clients that cannot send it in `auth`."},
            "extended": {"type": "boolean", "description": "Asks for the extended protocol: `sessionOpened`, `sessionClosing`, `battleDetails`, all players' clocks, numbered prompts, and private rooms that wait for their host."},
            "takeOver": {"type": "boolean", "description": "With `extended`: continues the session that holds the player's battle, private room or ticket."},
            "replaces": {"type": "string", "description": "With `extended`: the ids of this client's last sockets, separated by commas. If another socket has the session, the handshake is refused with `REPLACED`."},
            "resume": {"type": "string", "description": "With `extended`: asks for `missedMessages` in every scripted battle. It is `true`, or `<roomId>:<next>:<epoch>` if the client has that battle's messages before the `sequenceId` `next`."},
            "steps": {"type": "boolean", "description": "With `extended`: asks for one `battleStep` per step of a scripted battle, in place of its `battleEvent`s and `timerSnapshot`."},
            "game": {"type": "string", "description": "The game for the requests that name none. Without it, the default game."},
            "seats": {"type": "integer", "description": "The largest number of players that the client can show. Without it, the client is refused any queue, room or battle that may not have two."},
            "lang": {"type": "string", "description": "A language tag. Texts are in English unless it is absent or Chinese."},
        },
    });
    json!({
        "asyncapi": "3.1.0",
        "info": {
            "title": "ServerV2: Socket.IO events",
            "version": env!("CARGO_PKG_VERSION"),
            "description": texts::OVERVIEW,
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
struct DocumentParts {
    messages: Map<String, Value>,
    acks: Map<String, Value>,
    operations: Map<String, Value>,
}

impl DocumentParts {
    fn event(&mut self, event: Event) {
        let EventDoc { about, payload, data, codes } = event_doc(event);
        let name = event.name();
        self.add_client_event(name, about, payload);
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
    fn add_client_event(&mut self, name: &str, about: EventText, payload: Option<Value>) {
        self.add("receive", name, about, payload);
    }

    /// Adds an event that the server sends.
    fn add_server_event(&mut self, name: &str, about: EventText, payload: Option<Value>) {
        self.add("send", name, about, payload);
    }

    fn add(
        &mut self,
        action: &str,
        name: &str,
        (summary, description): EventText,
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
    let mut schema = json!({
        "type": "object",
        "required": ["status", "code", "details"],
        "properties": {
            "status": {"const": "ERROR"},
            "code": {"enum": codes, "description": "The error code."},
            "details": {"type": "string", "description": "The cause of the error."},
        },
    });
    if codes.contains(&"CLUSTER_BUSY") {
        schema["properties"]["retryAfter"] =
            json!({"type": "integer", "description": "Seconds to wait before retrying."});
    }
    schema
}

fn status(status: Status) -> Value {
    json!({"type": "object", "required": ["status"], "properties": {"status": {"const": status.text()}}})
}

fn list(item: &Value) -> Value {
    json!({"type": "array", "items": item})
}

fn schema_ref<T: ToSchema>() -> Value {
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
    collect::<SessionOpened<'static>>(&mut found);
    collect::<SessionClosing>(&mut found);
    collect::<crate::sockets::correspondence::Correspondence>(&mut found);
    collect::<BattleDetails<'static>>(&mut found);
    collect::<MissedMessages<'static>>(&mut found);
    collect::<BattleStep<'static>>(&mut found);
    collect::<RematchOffers>(&mut found);
    collect::<PostBattleChat<'static>>(&mut found);
    collect::<PrivateRoomInfo<'static>>(&mut found);
    collect::<PrivateRoomEvent<'static>>(&mut found);
    collect::<serverv2_battle::arcadia::event::Event>(&mut found);
    let mut schemas: Map<String, Value> = found
        .into_iter()
        .map(|(name, schema)| (name, serde_json::to_value(schema).unwrap_or_default()))
        .collect();
    schemas.remove("Event");
    schemas.insert(SelectionForm::name().into(), schema::selection());
    schemas.insert("BattleMessage".into(), schema::battle_message());
    let delta = "A state difference in jsondiffpatch format. If there is no previous state, it contains the whole state.";
    schemas.insert("StateDelta".into(), json!({"type": "object", "description": delta}));
    let mut schemas = Value::Object(schemas);
    scripted::add_schemas(&mut schemas);
    schemas
}

fn collect<T: ToSchema>(
    found: &mut Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::Schema>)>,
) {
    found.push((T::name().into_owned(), T::schema()));
    T::schemas(found);
}

#[cfg(test)]
mod tests;
