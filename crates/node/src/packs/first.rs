//! Keeps the cluster's first game, whose rule sets are stored with bare ids, the same as the database's.
//!
//! The database records its first game, and a cluster that has played nothing follows that record. Without one, the first
//! game is the cluster's, unless the database has that game's ratings under its name. The built-in game is only a
//! placeholder, so bare ratings without a record wait for the first deployment.

use std::sync::Arc;
use std::time::Duration;

use serverv2_battle::engines::{Engines, STARTER};
use serverv2_machine::{
    ChangeGames, GameChange, GameId, Machine, Records, ReportsView, ResultsView,
};
use serverv2_raft::{Cluster, ProposeError, UpgradeError, log_limited};
use serverv2_stores::accounts::StoreError;
use serverv2_stores::reports::{LocalReports, RatedGames};
use tokio::time::sleep;
use tracing::{debug, error, warn};

use crate::app::App;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Returns whether the cluster has played no battle itself. It may have adopted results from a database.
pub(crate) fn is_unplayed(machine: &Machine, records: &dyn Records) -> bool {
    let results = ResultsView::new(records);
    let has_no_result = match results.numbers().end.checked_sub(1) {
        None => ReportsView::new(records).count() == 0,
        // Games are never removed from so small a cluster, so none of its own had scripted rules.
        Some(last) => {
            results.at(last).is_some_and(|it| it.is_scripted)
                && machine.games().all(|it| !it.pack.is_scripted() && it.previous.is_none())
        }
    };
    has_no_result && machine.rooms().next().is_none()
}

/// Returns whether the cluster has only the built-in game, and has not played it.
fn has_only_placeholder(cluster: &Cluster, engines: &Engines) -> bool {
    let games = cluster.read(|machine, records| {
        machine.games().filter(|_| is_unplayed(machine, records)).take(2).collect::<Vec<_>>()
    });
    matches!(&games.value[..], [only] if engines.is_starter(&only.pack))
}

/// Compares the first games when a node starts. One that would wait for the database anyway does so before it serves.
pub(crate) async fn on_start(cluster: &Cluster, engines: &Engines, reports: &Arc<LocalReports>) {
    if reports.database.is_none() {
        return;
    }
    let is_restored = cluster.read(|machine, records| machine.restore_stage(records).is_some());
    let waits = cluster.is_new() || is_restored.value;
    let (cluster, engines, reports) = (cluster.clone(), engines.clone(), reports.clone());
    let settling = tokio::spawn(async move {
        loop {
            let is_named = cluster.read(|machine, _| machine.has_named_games()).value;
            if is_named {
                match settle(&cluster, &engines, &reports, &[]).await {
                    Ok(()) => return,
                    Err(error) if waits => {
                        log_limited!(warn, error; %error, "cannot read the database's first game yet; will retry");
                    }
                    Err(error) => debug!(%error, "the first game is not settled yet"),
                }
            } else if !cluster.is_new() {
                return;
            }
            tokio::select! {
                () = sleep(RETRY_DELAY) => {}
                _ = cluster.stopped() => return,
            }
        }
    });
    if waits {
        let _ = settling.await;
    }
}

/// Offers the bare ids to the games of the first deployment.
pub(crate) async fn before_change(app: &App, changes: &[GameChange]) -> Result<(), UpgradeError> {
    if !has_only_placeholder(&app.cluster, &app.engines) {
        return Ok(());
    }
    let arriving = changes.iter().filter_map(|change| match change {
        GameChange::Activate { game, .. } => Some(game.clone()),
        _ => None,
    });
    let arriving: Vec<_> = arriving.collect();
    settle(&app.cluster, &app.engines, &app.reports, &arriving).await.map_err(|error| {
        log_limited!(warn, error; %error, "the first deployment waits for the database; will retry");
        ProposeError::Busy.into()
    })
}

async fn settle(
    cluster: &Cluster,
    engines: &Engines,
    reports: &LocalReports,
    arriving: &[GameId],
) -> Result<(), StoreError> {
    let Some(database) = &reports.database else { return Ok(()) };
    let recorded = database.first_game().await?;
    let (own, is_unplayed) = cluster
        .read(|machine, records| (machine.first_game(), is_unplayed(machine, records)))
        .value;
    let first = match recorded {
        Some(first) => first,
        None if is_unplayed => {
            let rated = database.rated_games().await?;
            let waits = rated.has_bare_ids && has_only_placeholder(cluster, engines);
            if waits && arriving.is_empty() {
                return Ok(());
            }
            let offered = super::games::offered(cluster).into_iter().map(|it| it.id);
            let games = std::iter::once(own.clone()).chain(offered).filter(|_| !waits);
            let chosen = choose(&rated, games.chain(arriving.iter().cloned()));
            if rated.has_bare_ids {
                warn!(game = %chosen, "the database's ratings that name no game become this game's. See docs/games.md");
            }
            database.record_first_game(&chosen).await?
        }
        None => database.record_first_game(&own).await?,
    };
    if first == own {
        return Ok(());
    }
    if is_unplayed {
        let changes = vec![GameChange::MakeFirst(first.clone())];
        match cluster.propose(ChangeGames { changes }, None).await {
            Err(ProposeError::Rejected(_)) => {}
            proposed => return Ok(proposed.map(drop)?),
        }
    }
    error!(cluster = %own, database = %first, "the cluster has another first game than its database, so their ratings mix. See docs/games.md");
    Ok(())
}

/// Returns the first game that the bare ids can belong to. One with ratings under its name was not first.
fn choose(rated: &RatedGames, mut games: impl Iterator<Item = GameId>) -> GameId {
    games.find(|it| !rated.named.contains(it)).unwrap_or_else(|| GameId::of_pack(STARTER))
}
