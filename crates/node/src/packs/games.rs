//! Decides which game a pack is activated for, and keeps the cluster's games in step with what this node started with.

use serverv2_battle::engines::Engines;
use serverv2_machine::{ChangeGames, Game, GameChange, GameId, Machine, OfferGames, PackRef};
use serverv2_raft::{Cluster, UpgradeError};
use tokio::task::spawn_blocking;
use tracing::{debug, warn};

use crate::app::App;

/// Returns the games that are not retired.
pub(crate) fn offered(cluster: &Cluster) -> Vec<Game> {
    cluster.read(|machine, _| machine.games().filter(|game| !game.is_retired).collect()).value
}

fn is_named(cluster: &Cluster) -> bool {
    cluster.read(|machine, _| machine.has_named_games()).value
}

/// Runs a query that may have to load rules.
async fn ask<T: Default + Send + 'static>(
    engines: &Engines,
    query: impl FnOnce(&Engines) -> T + Send + 'static,
) -> T {
    let engines = engines.clone();
    spawn_blocking(move || query(&engines)).await.unwrap_or_default()
}

/// Gives the first game its id, if its pack could not be loaded when this node started.
pub(crate) async fn adopt(app: &App) {
    if !is_named(&app.cluster) {
        offer_first(&app.cluster, &app.engines).await;
    }
}

/// Gives the first game its id, and offers this node's other games in a new cluster. Returns whether that is done.
pub(crate) async fn offer_first(cluster: &Cluster, engines: &Engines) -> bool {
    let is_new = cluster.is_new();
    if is_named(cluster) && !is_new {
        return true;
    }
    let first_game = |machine: &Machine| {
        let first = machine.first_game();
        machine.games().find(|game| game.id == first)
    };
    let Some(Game { pack, .. }) = cluster.read(|machine, _| first_game(machine)).value else {
        return is_named(cluster);
    };
    let command = ask(engines, move |engines| {
        let own = if is_new { engines.own_games() } else { Vec::new() };
        let is_another = |(id, other): &(GameId, PackRef)| {
            let is_version = engines.has_battle_wire(other) && engines.has_battle_wire(&pack);
            let is_sound = || {
                let checked = engines.check_first(other);
                checked.inspect_err(|error| warn!(game = %id, %error, "a game in PACKS_DIR is not offered: run `serverv2 rules test` on it")).is_ok()
            };
            !is_version && !engines.is_starter(other) && is_sound()
        };
        let first = engines.game_of(&pack)?;
        let others = own.into_iter().filter(|it| it.0 != first && is_another(it)).collect();
        Some(OfferGames { first: (first, pack), others })
    });
    let Some(command) = command.await else { return false };
    let offered = cluster.propose(command, None).await;
    offered.inspect_err(|error| debug!(%error, "the games were not offered yet")).is_ok()
}

/// Applies all of these changes or none.
pub(crate) async fn change(app: &App, changes: Vec<GameChange>) -> Result<(), UpgradeError> {
    adopt(app).await;
    super::first::before_change(app, &changes).await?;
    app.cluster.change_games(ChangeGames { changes }).await
}

/// Makes a pack the one for requests that name no game, and returns its game. That is `id`, or else the one that the pack
/// names. The built-in game's clients cannot name a game, so a pack for them with a new id is the default game's next version.
pub(crate) async fn activate(
    app: &App,
    id: Option<GameId>,
    pack: &PackRef,
) -> Result<GameId, UpgradeError> {
    adopt(app).await;
    let (games, new) = (offered(&app.cluster), pack.clone());
    let game = ask(&app.engines, move |engines| {
        let id = id.or_else(|| engines.game_of(&new))?;
        let succeeded = games.iter().find(|default| {
            default.is_default
                && games.iter().all(|game| game.id != id)
                && engines.has_battle_wire(&new)
                && engines.has_battle_wire(&default.pack)
        });
        Some(succeeded.map_or(id, |game| game.id.clone()))
    });
    let game = game.await.ok_or_else(|| UpgradeError::PackMissing(app.cluster.node()))?;
    make_default(app, &game, pack).await.map(|()| game)
}

/// Activates a pack for a game that becomes the default. It replaces the starter pack, if that was all there was.
pub(crate) async fn make_default(
    app: &App,
    game: &GameId,
    pack: &PackRef,
) -> Result<(), UpgradeError> {
    adopt(app).await;
    // The first pack cannot be loaded, so it has to be replaced before any game has an id.
    if !is_named(&app.cluster) {
        return app.cluster.activate_pack(pack.clone()).await;
    }
    let mut changes = vec![
        GameChange::Activate { game: game.clone(), pack: pack.clone() },
        GameChange::MakeDefault(game.clone()),
    ];
    if let [only] = &offered(&app.cluster)[..]
        && only.id != *game
        && app.engines.is_starter(&only.pack)
    {
        changes.push(GameChange::Retire(only.id.clone()));
    }
    change(app, changes).await
}

/// Replaces the packs that no live node has and the cluster does not store, as when a single node restarts with another
/// packs directory. A game without a new version there is retired, and the node's first pack becomes the default if necessary.
pub(crate) async fn replace_lost_packs(app: &App) {
    let lost = app.cluster.read(|machine, records| {
        let is_announced = |pack| machine.nodes().any(|it| it.live && it.packs.contains(&pack));
        let games = machine.games().filter(|it| !it.is_retired && machine.has_named_games());
        let is_stored = |game: &Game| game.pack.is_scripted() && game.is_playable(records);
        games.filter(|it| !is_stored(it) && !is_announced(it.pack.clone())).collect::<Vec<_>>()
    });
    for game in lost.value {
        match replace(app, &game).await {
            Ok(()) => warn!(
                game = %game.id,
                pack = %game.pack,
                "no node has a game's pack, so it was replaced or retired: check `serverv2 games list`"
            ),
            Err(error) => warn!(
                game = %game.id,
                error,
                "no node has a game's pack: restore it in PACKS_DIR, or deploy the game"
            ),
        }
    }
}

async fn replace(app: &App, lost: &Game) -> Result<(), String> {
    let own = ask(&app.engines, Engines::own_games).await;
    let same = own.iter().find(|(id, _)| *id == lost.id);
    let retire = GameChange::Retire(lost.id.clone());
    let first = own.first().filter(|_| lost.is_default);
    let Some((id, pack)) = same.or(first).cloned() else {
        return change(app, vec![retire]).await.map_err(|error| error.to_string());
    };
    if pack.is_scripted() {
        super::store(app, &pack).await.map_err(|error| error.to_string())?;
    }
    let new = pack.clone();
    let has_battle_wire = ask(&app.engines, move |it| it.has_battle_wire(&new)).await;
    let changes = if same.is_some() || has_battle_wire && !lost.pack.is_scripted() {
        vec![GameChange::Activate { game: lost.id.clone(), pack }]
    } else {
        vec![GameChange::Activate { game: id.clone(), pack }, GameChange::MakeDefault(id), retire]
    };
    change(app, changes).await.map_err(|error| error.to_string())
}
