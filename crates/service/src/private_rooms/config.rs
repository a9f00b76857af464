//! Parses a private room's configuration from a client payload.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Map, Value as Json};
use serverv2_machine::{Added, PrivateRoomConfig, RuleSetId};
use serverv2_stores::credentials::{CodeKey, passwords};

use crate::Error;

/// The supported peer-to-peer transports.
const TRANSPORTS: [&str; 4] = ["auto", "webrtc", "webtransport", "relay"];

/// The configuration sent by a client. Missing fields keep their current values.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RoomConfigUpdate {
    /// The id of a new room's game. A room keeps its game.
    pub(super) game: Option<String>,
    rule_set_id: Option<String>,
    is_private: Option<bool>,
    password: Option<String>,
    auto_start: Option<bool>,
    battle_mode: Option<String>,
    #[serde(rename = "p2pTransport")]
    transport: Option<String>,
    required_pack_lock: Option<Map<String, Json>>,
    required_asset_lock: Option<Map<String, Json>>,
    /// The values of the rule set's options. Those that it lacks have their defaults.
    pub(super) options: Option<Json>,
}

impl RoomConfigUpdate {
    /// Reads a JSON object, or null for no changes.
    pub fn read(payload: &Json) -> Result<Self, Error> {
        if payload.is_null() {
            return Ok(Self::default());
        }
        Self::deserialize(payload).map_err(|error| Error::Config(error.to_string()))
    }

    /// Sets the game, unless the configuration names one.
    pub fn or_game(self, game: Option<&str>) -> Self {
        Self { game: self.game.or_else(|| game.map(str::to_owned)), ..self }
    }

    /// Returns whether a rule set is given, even if it is the current one.
    pub(super) fn has_rule_set(&self) -> bool {
        self.rule_set_id.is_some()
    }

    /// Builds the full configuration. `existing` is the current configuration if the room already exists.
    pub(super) fn config(
        self,
        existing: Option<&PrivateRoomConfig>,
        key: &CodeKey,
        rule_set: impl Fn(Option<&str>) -> Result<RuleSetId, Error>,
    ) -> Result<PrivateRoomConfig, Error> {
        let rules = match self.rule_set_id.as_deref() {
            Some("") => return Err(Error::NoRuleSet),
            Some(id) => rule_set(Some(id))?,
            None => existing.map_or_else(|| rule_set(None), |it| Ok(it.rule_set.clone()))?,
        };
        let is_private =
            self.is_private.unwrap_or_else(|| existing.is_some_and(|it| it.is_private));
        let password = match self.password.as_deref() {
            Some("") if is_private => {
                return Err(Error::Config("私密房间密码不能为空".to_owned()));
            }
            None | Some("") if !is_private => None,
            Some(text) => Some(passwords::hash_new(key, text)),
            None => existing.and_then(|it| it.password),
        };
        if is_private && password.is_none() {
            return Err(Error::Config("私密房间必须设置密码".to_owned()));
        }
        let transport = self.transport.as_deref().map(|name| match TRANSPORTS.contains(&name) {
            true => Ok(Arc::from(name)),
            false => Err(Error::Config(format!("p2pTransport: {}", TRANSPORTS.join(", ")))),
        });
        let current_transport =
            || existing.map_or_else(|| "auto".into(), |it| Arc::clone(&it.transport));
        let lock = |requested: Option<Map<String, Json>>, current: Option<&Option<Arc<str>>>| {
            let requested = requested.filter(|lock| !lock.is_empty());
            let requested = requested.map(|lock| Arc::from(Json::Object(lock).to_string()));
            requested.or_else(|| current.cloned().flatten())
        };
        // Default to running the battle on the server, because few home networks allow peer-to-peer connections.
        let is_p2p = match self.battle_mode.as_deref() {
            None => existing.is_some_and(|it| it.is_among_peers),
            Some("p2p") => true,
            Some("server") => false,
            Some(_) => return Err(Error::Config("battleMode: server, p2p".to_owned())),
        };
        Ok(PrivateRoomConfig {
            rule_set: rules,
            is_private,
            password,
            is_among_peers: is_p2p,
            transport: transport.transpose()?.unwrap_or_else(current_transport),
            pack_lock: lock(self.required_pack_lock, existing.map(|it| &it.pack_lock)),
            asset_lock: lock(self.required_asset_lock, existing.map(|it| &it.asset_lock)),
            auto_start: Added(existing.map(|it| *it.auto_start).or(self.auto_start) == Some(true)),
            terms: existing.map(|it| it.terms.clone()).unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use serverv2_config::Secret;

    use super::*;

    fn config(
        payload: &Json,
        existing: Option<&PrivateRoomConfig>,
    ) -> Result<PrivateRoomConfig, Error> {
        let key = CodeKey::new(&Secret::new("secret"));
        RoomConfigUpdate::read(payload)?
            .config(existing, &key, |id| Ok(id.unwrap_or("default").parse().unwrap()))
    }

    #[test]
    fn battle_mode_defaults_to_server() {
        let client_payload =
            json!({"ruleSetId": "competitive_ruleset", "isPrivate": false, "p2pTransport": "auto"});
        assert!(!config(&client_payload, None).unwrap().is_among_peers);
        assert!(config(&json!({"battleMode": "p2p"}), None).unwrap().is_among_peers);
        assert_eq!(config(&Json::Null, None).unwrap().rule_set.as_str(), "default");
    }

    #[test]
    fn private_room_requires_password_and_keeps_it_until_public() {
        let error = config(&json!({"isPrivate": true}), None).unwrap_err();
        assert!(matches!(error, Error::Config(text) if text == "私密房间必须设置密码"));
        let room = config(&json!({"isPrivate": true, "password": "x"}), None).unwrap();
        // The client omits an empty password field.
        let again = config(&json!({"isPrivate": true, "ruleSetId": "a"}), Some(&room)).unwrap();
        assert_eq!(again.password, room.password);
        assert!(config(&json!({"isPrivate": true, "password": ""}), Some(&room)).is_err());
        let public = config(&json!({"isPrivate": false}), Some(&room)).unwrap();
        assert_eq!(public.password, None);
    }

    #[test]
    fn invalid_config_is_rejected_with_a_specific_error() {
        for (payload, part) in [
            (json!({"battleMode": "chess"}), "battleMode"),
            (json!({"p2pTransport": "pigeon"}), "p2pTransport"),
            (json!({"isPrivate": "yes"}), "boolean"),
        ] {
            let error = config(&payload, None).unwrap_err();
            assert!(matches!(&error, Error::Config(text) if text.contains(part)), "{error:?}");
        }
        assert!(matches!(config(&json!({"ruleSetId": ""}), None), Err(Error::NoRuleSet)));
    }
}
