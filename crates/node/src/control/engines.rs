//! The control socket's route that lists what needs each engine, and renders an engine's deferred reports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serverv2_machine::{Machine, PacksView, Records, ReportId, ReportsView};
use serverv2_rules::QUICKJS;

use crate::app::App;

/// Time after which a page ends, so that a command can show its progress.
const PAGE_TIME: Duration = Duration::from_secs(1);
/// Number of reports that are counted in one read. Applying entries is blocked meanwhile.
const COUNTED_AT_ONCE: usize = 16;

/// Request for one page of the deferred reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EnginesRequest {
    /// The number of the first report.
    pub from: u64,
    /// The beginning of the name of the engines whose reports are rendered.
    pub render: Option<String>,
}

/// What needs an engine, and which nodes have it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EngineUse {
    /// Whether new battles use it.
    pub is_active: bool,
    /// Whether a node cannot start without it.
    pub is_needed: bool,
    /// Number of running and recently ended battles in memory.
    pub rooms: u64,
    /// Number of versions of the rules that have correspondence battles.
    pub correspondence_packs: u64,
    /// Number of reports that have not been rendered yet.
    pub deferred_reports: u64,
    /// The versions of Node.js that provide the engine on each live node. The first is used.
    pub nodes: BTreeMap<u64, Vec<String>>,
}

/// The engines by name, with the deferred reports of one page.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EnginesPage {
    /// The engines that are installed or needed.
    pub engines: BTreeMap<String, EngineUse>,
    /// Number of reports that were rendered.
    pub rendered: u64,
    /// The start of the next page, if there is one.
    pub next: Option<u64>,
}

pub(super) async fn page(
    State(app): State<Arc<App>>,
    Json(EnginesRequest { from, render }): Json<EnginesRequest>,
) -> Json<EnginesPage> {
    let (engines, started) = (app.cluster.read(uses).value, Instant::now());
    let mut page = EnginesPage { engines, rendered: 0, next: Some(from) };
    while let Some(from) = page.next.filter(|_| started.elapsed() < PAGE_TIME) {
        let found = app.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            let reports =
                view.deferred_from(from, if render.is_some() { 1 } else { COUNTED_AT_ONCE });
            Vec::from_iter(reports.into_iter().map(|(number, report)| {
                let engine = view.pending_battle(&report).map(|(setup, _)| setup.pack.engine);
                (number, ReportId::for_room(report.room), engine)
            }))
        });
        page.next = found.value.last().map(|(number, ..)| number + 1);
        for (_, id, engine) in found.value {
            let Some(engine) = engine else { continue };
            if render.as_ref().is_some_and(|it| engine.starts_with(it))
                && render_report(&app, id).await
            {
                page.rendered += 1;
            } else {
                page.engines.entry(engine.to_string()).or_default().deferred_reports += 1;
            }
        }
        tokio::task::yield_now().await;
    }
    Json(page)
}

/// Returns whether the report no longer needs its engine.
async fn render_report(app: &App, id: ReportId) -> bool {
    if let Ok(Some(report)) = app.reports.store.find(&id.to_string()).await {
        // The first reader gets the messages before they are stored, and the second waits for that.
        for report in [report.clone(), report] {
            let _ = app.reports.store.with_body(report, None).await;
        }
    }
    app.cluster.read(|_, records| ReportsView::new(records).deferred(id).is_none()).value
}

fn uses(machine: &Machine, records: &dyn Records) -> BTreeMap<String, EngineUse> {
    let mut engines = BTreeMap::from([(QUICKJS.to_owned(), EngineUse::default())]);
    let mut update = |engine: &str, change: &dyn Fn(&mut EngineUse)| {
        change(engines.entry(engine.to_owned()).or_default());
    };
    for pack in machine.packs_in_use(records) {
        update(&pack.engine, &|it| it.is_needed = true);
    }
    for game in machine.games().filter(|game| !game.is_retired) {
        update(&game.pack.engine, &|it| it.is_active = true);
    }
    machine.rooms().for_each(|room| update(&room.setup.pack.engine, &|it| it.rooms += 1));
    for stored in PacksView::new(records).list().iter().filter(|it| it.has_correspondence) {
        update(&stored.pack.engine, &|it| it.correspondence_packs += 1);
    }
    let live = machine.nodes().filter(|node| node.live);
    for (node, pack) in live.flat_map(|node| node.packs.iter().map(move |it| (node.id, it))) {
        if let Some(version) = pack.nodejs_version() {
            update(&pack.engine, &|it| {
                it.nodes.entry(node.0).or_default().push(version.to_owned());
            });
        }
    }
    engines
}
