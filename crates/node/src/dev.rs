//! Selects the games that `serverv2 dev` plays. Its flags decide, whichever games the data directory has from an earlier
//! run. Those are retired, and their battles and reports stay in the data directory.

use std::sync::Arc;
use std::time::Duration;

use serverv2_battle::engine::TeamFormat;
use serverv2_machine::{Game, GameChange, GameId, PackRef};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::app::App;
use crate::packs::{self, games};
use crate::pages::workbench;

/// How long to retry. A data pack can be activated only once all nodes have started.
const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Activates the games that the settings name, and returns the name of the default one. `is_child` means that all nodes
/// were started with the same settings.
pub async fn select_game(app: &Arc<App>, is_child: bool) -> Option<String> {
    let engines = app.engines.clone();
    let own = spawn_blocking(move || engines.own_games()).await.ok()?;
    let decides = is_child || !app.cluster.has_peers();
    if let Some(dir) = workbench::rules_dir(&app.settings) {
        if let Ok(local) = workbench::read(&dir) {
            workbench::activate(app, local).await;
        }
    } else if decides && let Some(first) = own.first() {
        activate_data_pack(app, first).await;
    }
    if decides && app.cluster.read(|machine, _| machine.has_named_games()).value {
        offer_others(app, own).await;
    }
    let (engines, Game { pack, .. }) = (app.engines.clone(), default_game(app)?);
    let naming = spawn_blocking(move || {
        let engine = engines.get(&pack)?;
        let name = match engine.team_format() {
            TeamFormat::Builtin(data) => format!("{} (the built-in game)", data.id),
            TeamFormat::Scripted { .. } => engines.bundle(&pack)?.id.clone(),
        };
        Some(name)
    });
    naming.await.ok().flatten()
}

fn default_game(app: &App) -> Option<Game> {
    app.cluster.read(|machine, _| machine.game(None).ok()).value
}

/// Activates this node's first pack, unless a pack from its packs directory is the default.
async fn activate_data_pack(app: &App, (game, pack): &(GameId, PackRef)) {
    // A data pack has several references, so compare ids.
    let is_selected = |active: Game| {
        !active.pack.is_scripted()
            && (!app.engines.is_starter(&active.pack) || app.engines.is_starter(pack))
    };
    let until = Instant::now() + ACTIVATE_TIMEOUT;
    while !default_game(app).is_some_and(is_selected) {
        match games::make_default(app, game, pack).await {
            Ok(()) => return,
            Err(error) if Instant::now() >= until => {
                return warn!(%pack, %error, "failed to activate the new rules");
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

/// Makes this node's games the only ones beside the default.
async fn offer_others(app: &App, mut own: Vec<(GameId, PackRef)>) {
    let Some(default) = default_game(app) else { return };
    own.retain(|(id, pack)| {
        let is_version = !pack.is_scripted() && !default.pack.is_scripted();
        *id != default.id && !is_version && !app.engines.is_starter(pack)
    });
    let offered = games::offered(&app.cluster);
    let stale = offered.iter().filter(|it| !it.is_default && own.iter().all(|own| own.0 != it.id));
    let mut changes: Vec<_> = stale.map(|it| GameChange::Retire(it.id.clone())).collect();
    for (game, pack) in own {
        if pack.is_scripted()
            && let Err(error) = packs::store(app, &pack).await
        {
            warn!(%pack, %error, "failed to store the new rules");
        } else if !offered.iter().any(|it| it.id == game && it.pack == pack) {
            changes.push(GameChange::Activate { game, pack });
        }
    }
    if !changes.is_empty()
        && let Err(error) = games::change(app, changes).await
    {
        warn!(%error, "failed to activate the new rules");
    }
}
