//! What the routes that read a game share: its engine, and its entry in a list.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use serverv2_battle::BattleEngine;
use serverv2_battle::engines::Engines;
use serverv2_machine::{Game, GameId, Machine, PackRef, Records, RoomView, UnknownGame};
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use super::App;

/// Anyone can call these routes, so they load one pack at a time.
static LOADING: Semaphore = Semaphore::const_new(1);
const LOADING_TIMEOUT: Duration = Duration::from_secs(5);

/// The names that have been read from the packs of the offered games, and the length at which they are cut.
static NAMES: Mutex<BTreeMap<(GameId, PackRef), String>> = Mutex::new(BTreeMap::new());
const NAME_CHARS_MAX: usize = 256;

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
    pub(crate) async fn all(app: &App) -> Vec<Self> {
        let games = app
            .cluster
            .read(|machine, _| machine.games().filter(|it| !it.is_retired).collect::<Vec<_>>())
            .value;
        NAMES
            .lock()
            .retain(|(id, pack), _| games.iter().any(|it| it.id == *id && it.pack == *pack));
        let mut rows = Vec::new();
        for Game { id, pack, is_default, .. } in games {
            let name = written_id(app, &id, pack).await.unwrap_or_else(|| id.to_string());
            rows.push(Self { id, name, is_default });
        }
        rows
    }
}

/// Returns the id in a game's `pack.json`, if that may differ from the stored one.
async fn written_id(app: &App, game: &GameId, pack: PackRef) -> Option<String> {
    let key = game.may_have_hash().then(|| (game.clone(), pack.clone()))?;
    if let Some(name) = NAMES.lock().get(&key) {
        return Some(name.clone());
    }
    let id = read_alone(app, move |engines| engines.id_of(&pack)).await?;
    let name: String = name_of(app, game, &id).chars().take(NAME_CHARS_MAX).collect();
    NAMES.lock().insert(key, name.clone());
    Some(name)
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
    name.and_then(|it| machine.game_even_retired(it)).map_or_else(|| machine.game(name), Ok)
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
    let pack = pack.clone();
    read_alone(app, move |engines| engines.get(&pack)).await
}

/// Runs a query that reads a pack, when no other does.
async fn read_alone<T: Send + 'static>(
    app: &App,
    query: impl FnOnce(&Engines) -> Option<T> + Send + 'static,
) -> Option<T> {
    let permit = tokio::time::timeout(LOADING_TIMEOUT, LOADING.acquire()).await.ok()?.ok()?;
    let engines = app.engines.clone();
    let loading = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        query(&engines)
    });
    loading.await.ok().flatten()
}
