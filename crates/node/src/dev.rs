//! Selects the game that `serverv2 dev` plays. Its flags decide, whichever game the data directory has from an earlier
//! run. That game's rules, battles and reports stay in the data directory.

use std::sync::Arc;
use std::time::Duration;

use serverv2_battle::engine::TeamFormat;
use serverv2_machine::PackRef;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::app::App;
use crate::pages::workbench;

/// How long to retry. A data pack can be activated only once all nodes have started.
const ACTIVATE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Id of the pack that every node has.
const STARTER: &str = "starter";

/// Activates the game that the settings name, and returns the name of the active game. `is_child` means that all nodes
/// were started with the same settings.
pub async fn select_game(app: &Arc<App>, is_child: bool) -> Option<String> {
    if let Some(dir) = workbench::rules_dir(&app.settings) {
        if let Ok(local) = workbench::read(&dir) {
            workbench::activate(app, local).await;
        }
    } else if is_child || !app.cluster.has_peers() {
        activate_data_pack(app).await;
    }
    let (engines, pack) = (app.engines.clone(), active_pack(app)?);
    let naming = tokio::task::spawn_blocking(move || {
        let engine = engines.get(&pack)?;
        let name = match engine.team_format() {
            TeamFormat::Builtin(data) => format!("{} (the built-in game)", data.id),
            TeamFormat::Scripted { .. } => engines.bundle(&pack)?.id.clone(),
        };
        Some(name)
    });
    naming.await.ok().flatten()
}

fn active_pack(app: &App) -> Option<PackRef> {
    app.cluster.read(|machine, _| machine.active_pack().cloned()).value
}

/// Activates this node's first pack, unless a pack from its packs directory is active.
async fn activate_data_pack(app: &App) {
    let Some(pack) = app.engines.packs().first() else { return };
    // A data pack has several references, so compare ids.
    let id_of = |pack: &PackRef| {
        if pack.is_scripted() {
            return None;
        }
        let engine = app.engines.get(pack)?;
        match engine.team_format() {
            TeamFormat::Builtin(data) => Some(data.id.clone()),
            TeamFormat::Scripted { .. } => None,
        }
    };
    let until = Instant::now() + ACTIVATE_TIMEOUT;
    loop {
        let active = active_pack(app).as_ref().and_then(id_of);
        if active == id_of(pack) || active.is_some_and(|id| id != STARTER) {
            return;
        }
        match app.cluster.activate_pack(pack.clone()).await {
            Ok(()) => return,
            Err(error) if Instant::now() >= until => {
                return warn!(%pack, %error, "failed to activate the new rules");
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}
