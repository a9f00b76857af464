//! What the routes that read a game share: its engine, and its entry in a list.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serverv2_battle::BattleEngine;
use serverv2_machine::{Game, GameId, Machine, PackRef, Records, RoomView, UnknownGame};
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use super::App;

/// Anyone can call these routes, so they load one pack at a time.
static LOADING: Semaphore = Semaphore::const_new(1);
const LOADING_TIMEOUT: Duration = Duration::from_secs(5);

/// A game that can be played.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Game)]
pub(crate) struct GameRow {
    /// The value to use as `game`.
    #[schema(value_type = String)]
    id: GameId,
    /// What to call it in a list.
    name: String,
    /// Whether requests without `game` get it.
    is_default: bool,
}

impl GameRow {
    /// Returns the games that are not retired, ordered by id.
    pub(crate) fn all(machine: &Machine) -> Vec<Self> {
        let row = |Game { id, is_default, .. }| Self { name: id.to_string(), id, is_default };
        machine.games().filter(|game| !game.is_retired).map(row).collect()
    }
}

/// Returns what players call a game whose pack has this id. Games with the same rules share a pack, which names only one
/// of them.
pub(crate) fn name_of(app: &App, game: &GameId, pack_id: &str) -> String {
    let is_named = app.cluster.read(|machine, _| machine.has_named_games()).value;
    let is_of_another = is_named && GameId::of_pack(pack_id) != *game;
    if is_of_another { game.to_string() } else { pack_id.to_owned() }
}

/// Like [`Machine::game`], but also finds a retired game, whose ratings and battles remain.
pub(crate) fn find_even_retired(
    machine: &Machine,
    name: Option<&str>,
) -> Result<Game, UnknownGame> {
    let retired = || machine.games().find(|game| Some(game.id.as_str()) == name);
    machine.game(name).or_else(|unknown| retired().ok_or(unknown))
}

/// Returns a game's running battles that strangers may find.
pub(crate) fn listed_rooms<'a>(
    machine: &'a Machine,
    records: &'a dyn Records,
    game: &'a Game,
) -> impl Iterator<Item = RoomView<'a>> {
    let is_first = machine.first_game() == game.id;
    let rooms = machine.listed_rooms(records);
    rooms.filter(move |room| room.mode.map_or(is_first, |mode| game.owns(&mode.rule_set)))
}

/// Returns a pack's engine, or `None` if it cannot be loaded now.
pub(crate) async fn load(app: &App, pack: &PackRef) -> Option<Arc<dyn BattleEngine>> {
    if app.engines.is_loaded(pack) {
        return app.engines.get(pack);
    }
    let permit = tokio::time::timeout(LOADING_TIMEOUT, LOADING.acquire()).await.ok()?.ok()?;
    let (engines, pack) = (app.engines.clone(), pack.clone());
    let loading = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        engines.get(&pack)
    });
    loading.await.ok().flatten()
}
