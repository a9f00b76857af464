//! Words a match's metadata in the dialect of its game, with the keys in the order of boardgame.io's server.

use serde_json::Value as Json;
use serverv2_service::matches::MatchInfo;

use crate::game::{Game, MATCHES, PRESENCE};

/// Returns a string's JSON.
pub(crate) fn quote(text: &str) -> String {
    Json::from(text).to_string()
}

/// Returns an object of the fields that have a value, which is JSON.
pub(crate) fn object(fields: &[(&str, Option<&str>)]) -> String {
    let fields =
        fields.iter().filter_map(|(name, value)| Some(format!("\"{name}\":{}", (*value)?)));
    format!("{{{}}}", Vec::from_iter(fields).join(","))
}

/// Returns an array of these values, which are JSON.
pub(crate) fn array(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(","))
}

/// Returns the seats, without credentials.
pub(crate) fn players(game: &Game, info: &MatchInfo) -> String {
    array(info.row.seats.iter().enumerate().map(|(id, seat)| {
        let connected =
            info.connected.get(id).copied().flatten().filter(|_| game.version >= PRESENCE);
        object(&[
            ("id", Some(&id.to_string())),
            ("data", seat.data.as_deref()),
            ("name", seat.name.as_deref().map(quote).as_deref()),
            ("isConnected", connected.map(|it| it.to_string()).as_deref()),
        ])
    }))
}

/// Returns a match as the lobby shows it. Version 0.39 has its id under `old_id_key`.
pub(crate) fn metadata(game: &Game, info: &MatchInfo, old_id_key: &str) -> String {
    let (row, players) = (&info.row, players(game, info));
    let (id, setup_data) = (quote(&row.id), ("setupData", info.setup_data.as_deref()));
    if game.version < MATCHES {
        return object(&[(old_id_key, Some(&id)), ("players", Some(&players)), setup_data]);
    }
    object(&[
        ("gameName", Some(&quote(&game.name))),
        ("unlisted", Some(&row.is_unlisted.to_string())),
        ("players", Some(&players)),
        ("createdAt", Some(&row.created.0.to_string())),
        ("updatedAt", Some(&row.updated.0.to_string())),
        setup_data,
        ("gameover", row.gameover.as_deref()),
        ("nextMatchID", row.next.as_deref().map(quote).as_deref()),
        ("matchID", Some(&id)),
    ])
}
