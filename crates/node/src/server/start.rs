//! Assembles the server's components in dependency order.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_config::{GuestAuth, Mode, Settings};
use serverv2_gateway::announce::Announcer;
use serverv2_gateway::health::{
    Instance, LocalCondition, LocalReadiness, LocalStats, NodeChecks, ReadinessState,
};
use serverv2_gateway::net::LocalConnections;
use serverv2_gateway::socketio::{EventRate, Gateway, GatewaySettings, emit_batcher};
use serverv2_machine::{ErasuresView, NodeId, PackRef, SAFEGUARDS_LEVEL};
use serverv2_raft::{Cluster, ClusterSecret, NodeConfig, SpaceConfig, next_poll};
use serverv2_rules::nodejs;
use serverv2_service::{COMMIT_TIMEOUT, Service, Stores, erasure};
use serverv2_stores::accounts::open_guests::{OpenGuests, OpenGuestsExist, check_adoption};
use serverv2_stores::accounts::{self, OpenAccountsError};
use serverv2_stores::credentials::{CodeKey, SecretError, TokenKeys, signing_secret};
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::blacklist::Blacklist;
use serverv2_stores::redis::mirror::{ForeignMirror, Mirror, MirrorSettings, MirrorTokenSigner};
use serverv2_stores::reports::{self, LocalReports};
use tokio::time::sleep;

use super::prepare::Prepared;
use super::{bounds, rehearsal};
use crate::app::rates::RateLimits;
use crate::app::{App, Components};
use crate::balance::Balance;
use crate::balance::registry::{InstanceMetadata, Registration};
use crate::history::History;
use crate::{packs, webhooks};

/// Interval between readiness checks.
const READINESS_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Error that prevents the server from starting.
#[derive(Debug, thiserror::Error)]
pub enum ServerStartError {
    /// The Raft log cannot be recovered.
    #[error(transparent)]
    Cluster(#[from] serverv2_raft::StartError),
    /// The secret for signing tokens is not usable.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// `CLUSTER_SECRET` can be guessed.
    #[error("{0}")]
    ClusterSecret(String),
    /// The account storage does not match the cluster's, or is unreachable.
    #[error(transparent)]
    Accounts(#[from] OpenAccountsError),
    /// The operator has not chosen what becomes of the guests who have only a public id.
    #[error(transparent)]
    Guests(#[from] OpenGuestsExist),
    /// Redis contains another cluster's mirror.
    #[error(transparent)]
    Mirror(#[from] ForeignMirror),
    /// The data directory does not suit `REHEARSAL`.
    #[error(transparent)]
    Rehearsal(std::io::Error),
    /// The node stopped while it waited for the database.
    #[error("the node stopped before the restore was complete: see the error above")]
    Stopped,
    /// The workers cannot be started.
    #[error("cannot start the battle workers: {0}")]
    Workers(std::io::Error),
}

/// Recovers this node's Raft log and assembles the components. Returns once this process has been announced in the Raft
/// log; nothing can be read or proposed before that.
pub fn start(
    settings: Settings,
    prepared: Prepared,
    readiness: Arc<LocalReadiness>,
    connections: Arc<LocalConnections>,
) -> BoxFuture<'static, Result<Arc<App>, ServerStartError>> {
    Box::pin(assemble(settings, prepared, readiness, connections))
}

/// Stops the Raft node if a step of the start has failed.
async fn or_shut_down<T, E>(cluster: &Cluster, result: Result<T, E>) -> Result<T, E> {
    if result.is_err() {
        cluster.shutdown().await;
    }
    result
}

async fn assemble(
    settings: Settings,
    prepared: Prepared,
    readiness: Arc<LocalReadiness>,
    connections: Arc<LocalConnections>,
) -> Result<Arc<App>, ServerStartError> {
    let Prepared { engines, mailer, peer_tls, .. } = prepared;
    let is_rehearsal = settings.database.is_rehearsal;
    rehearsal::begin(&settings.data_dir, is_rehearsal).map_err(ServerStartError::Rehearsal)?;
    if is_rehearsal {
        tracing::info!(
            "this is a rehearsal: nothing is written to the database, Redis, webhooks or mail"
        );
    }
    if settings.mode == Mode::Run && settings.auth.guests == GuestAuth::Open {
        tracing::warn!(
            "GUEST_AUTH is open: player ids are public, and anyone can play as, rename or take over a guest who has no token. See docs/accounts.md"
        );
    }
    tokio::spawn(peer_tls.clone().watch());
    bounds::follow_memory_limit();
    let (cluster, feed) = Cluster::start(NodeConfig {
        tls: Some(peer_tls),
        waiting: Some(readiness.waiting.clone()),
        ..node_config(&settings, engines.packs())
    })
    .await?;
    reports::restore::pause_clocks(&cluster);
    or_shut_down(&cluster, cluster.reach_served_level().await).await?;
    if cluster.read(|machine, _| machine.level()).value >= SAFEGUARDS_LEVEL {
        let checked = settings.check_cluster_secret().map_err(ServerStartError::ClusterSecret);
        or_shut_down(&cluster, checked).await?;
    }
    let pack_source = Arc::new(cluster.clone());
    let source = Arc::downgrade(&pack_source);
    nodejs::stop_only_for(Box::new(move |bundle| {
        let in_use = source
            .upgrade()
            .map(|it| it.read(|machine, records| machine.packs_in_use(records)).value);
        in_use.is_some_and(|packs| packs.contains(&serverv2_battle::scripted::reference(bundle)))
    }));
    engines.fetch_from(Box::new(move |pack, part| packs::stored_part(&pack_source, pack, part)));
    engines.set_failures_dir(settings.data_dir.join("failed-battles"));
    bounds::start(&settings);
    tokio::spawn(packs::engines::watch(cluster.clone()));
    let has_offered = packs::games::offer_first(&cluster, &engines).await;
    tokio::spawn(packs::run(cluster.clone(), engines.clone(), has_offered));
    let history = Arc::<History>::default();
    let secret = signing_secret(&settings)?;
    let tokens = Arc::new(TokenKeys::new(&secret, settings.auth.verification_secrets()));
    let gateway_settings = gateway_settings(&settings, &connections);
    let codes = Arc::new(CodeKey::new(&secret));
    let refuses_open_guests = settings.auth.guests == GuestAuth::Unset;
    if refuses_open_guests {
        or_shut_down(&cluster, check_adoption(&cluster, &settings.database).await).await?;
    }
    let opened = accounts::open(&cluster, &settings.database, codes.clone()).await;
    let opened = or_shut_down(&cluster, opened).await?;
    let expiry_ms = settings.auth.guest_expiry_ms;
    tokio::spawn(accounts::expiry::run(cluster.clone(), opened.database.clone(), expiry_ms));
    let open_guests = OpenGuests::new(cluster.clone(), opened.database.clone());
    let accounts = opened.accounts;
    let reports = LocalReports::start(&cluster, &engines, opened.database, settings.reports.defer)
        .map_err(ServerStartError::Workers)?;
    packs::first::on_start(&cluster, &engines, &reports).await;
    // Both must happen before any battle goes on.
    if settings.webhooks.url.is_some() {
        webhooks::roles::sync(&cluster, true).await;
    }
    let was_restored = tokio::select! {
        done = reports::restore::complete(cluster.clone(), reports.database.clone()) => done,
        _ = cluster.stopped() => return Err(ServerStartError::Stopped),
    };
    if refuses_open_guests {
        or_shut_down(&cluster, open_guests.check_none().await).await?;
    }
    rehearsal::forbid(&settings.data_dir).map_err(ServerStartError::Rehearsal)?;
    let address = settings.redis.address.clone();
    let redis = address.map(|address| Redis::start(&settings.redis, address));
    let blacklist = redis.clone().map(Blacklist::new);
    let signer = settings
        .redis
        .session_tokens
        .then(|| MirrorTokenSigner { keys: tokens.clone(), accounts: accounts.clone() });
    let mirror = open_mirror(redis.as_ref(), &cluster, &settings, signer).await;
    let mirror = or_shut_down(&cluster, mirror).await?;
    if let (Some(blacklist), Some(mirror)) = (&blacklist, &mirror) {
        tokio::spawn(blacklist.clone().run_sync(cluster.clone(), mirror.clone()));
    }
    let stores = Stores {
        accounts: accounts.clone(),
        reports: reports.clone(),
        codes,
        tokens: tokens.clone(),
        blacklist,
        mirror_changes: mirror.as_ref().map(|mirror| mirror.dirty()),
    };
    let service =
        Service::start(&cluster, feed, engines.clone(), stores, &emit_batcher(), settings.clone())
            .map_err(ServerStartError::Workers)?;
    let gateway = Gateway::start(service.clone(), gateway_settings);
    if let Some(mirror) = &mirror {
        mirror.start(service.delivered.clone(), service.host.clone());
    }
    // This must happen before the first battle.
    reports::sync_reports_enabled(&cluster, settings.reports.enabled).await;
    tokio::spawn(webhooks::run(cluster.clone(), settings.webhooks.clone(), history.clone()));
    let database = reports.database.clone();
    tokio::spawn(reports::run(cluster.clone(), database, settings.reports.retention()));
    let rates = RateLimits::new(&settings.auth);
    let condition = LocalCondition::new(
        instance(&settings),
        &cluster,
        &readiness,
        &service.sessions,
        connections.max(),
    );
    let balance = Balance::start(&cluster, condition.clone(), &service.host, settings.load_control);
    let member =
        InstanceMetadata { node: settings.node_id, cluster: settings.cluster_name.clone() };
    let registration =
        redis.clone().map(|redis| Registration::start(redis, member, condition.clone()));
    let checks = NodeChecks::new(&cluster, &readiness, &gateway.guests, &settings, &secret);
    let announcer = Announcer::start(
        &cluster,
        &service.sessions,
        redis.clone(),
        &settings.announce,
        condition.clone(),
        checks.clone(),
    );
    gateway.set_announcer(announcer.clone());
    checks.start().await;
    let boardgames = serverv2_boardgame::start(service.clone(), gateway.clone(), &settings);
    let app = Arc::new(App::new(Components {
        settings,
        cluster,
        engines,
        service,
        gateway,
        boardgames,
        readiness,
        connections,
        tokens,
        rates,
        accounts,
        open_guests,
        mailer: mailer.with_history(history.clone()),
        redis,
        mirror,
        registration,
        condition,
        checks,
        balance,
        announcer,
        reports,
        stats: LocalStats::default(),
        metrics: Arc::default(),
        history,
    }));
    packs::games::replace_lost_packs(&app).await;
    erasure::start(app.clone(), was_restored).await;
    app.readiness.set_ready(can_serve(&app.cluster));
    tokio::spawn(watch_readiness(app.clone()));
    // Last, because a process that exits while it reads the history makes the next one discard it.
    open_history(&app);
    Ok(app)
}

fn open_history(app: &App) {
    let cluster = app.cluster.clone();
    app.history.open(app.settings.data_dir.clone(), move |player| {
        cluster.read(|_, records| ErasuresView::new(records).contains(player)).value
    });
}

/// Creates the mirror if Redis is configured. Fails if Redis contains another cluster's mirror.
async fn open_mirror(
    redis: Option<&Redis>,
    cluster: &Cluster,
    settings: &Settings,
    signer: Option<MirrorTokenSigner>,
) -> Result<Option<Arc<Mirror>>, ForeignMirror> {
    let Some(redis) = redis else { return Ok(None) };
    let mirror = MirrorSettings {
        instance: settings.instance_id.clone(),
        takeover: settings.redis.mirror_takeover,
        sweep: settings.redis.mirror_sweep,
        signer,
    };
    Mirror::new(redis.clone(), cluster.clone(), mirror).await.map(Some)
}

/// Returns this node's identity for clients and other services.
fn instance(settings: &Settings) -> Instance {
    Instance {
        id: settings.instance_id.clone(),
        host: settings.instance_host.clone(),
        port: settings.port,
    }
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn gateway_settings(settings: &Settings, connections: &LocalConnections) -> GatewaySettings {
    let event_limits = settings.event_limits.iter();
    GatewaySettings {
        event_rate: EventRate {
            per_second: settings.socket_events_per_second,
            burst: settings.socket_events_burst,
            overruns_max: settings.socket_overruns_max,
        },
        player_rate: shared_rate(settings, settings.player_events_per_second),
        address_rate: shared_rate(settings, settings.address_events_per_second),
        per_event_rates: event_limits
            .map(|(event, rate)| (*event, shared_rate(settings, *rate)))
            .collect(),
        payload_bytes_max: settings.socket_payload_bytes_max,
        guests: settings.auth.guests,
        trusted_proxies: settings.auth.trusted_proxies.clone(),
        sockets_max: 2 * connections.max(),
    }
}

/// Builds a shared rate limit that allows a burst of three seconds' worth of events.
fn shared_rate(settings: &Settings, per_second: u32) -> EventRate {
    let burst = per_second.saturating_mul(3);
    EventRate { per_second, burst, overruns_max: settings.socket_overruns_max }
}

fn node_config(settings: &Settings, packs: &[PackRef]) -> NodeConfig {
    let installed = nodejs::is_in_use().then(nodejs::installed);
    let engines = installed.into_iter().flat_map(|it| &it.usable);
    NodeConfig {
        heartbeat_ms: ms(settings.raft_heartbeat),
        election_min_ms: ms(settings.raft_election_min),
        election_max_ms: ms(settings.raft_election_max),
        snapshot_entries: settings.raft_snapshot_entries,
        keep_entries: settings.raft_keep_entries,
        space: SpaceConfig {
            ignores_log_size: settings.has_explicit_keep_entries,
            reserve_bytes: settings.disk_reserve_bytes,
        },
        packs: packs.to_vec(),
        engines: engines.map(|it| PackRef::for_nodejs(&it.engine, &it.version)).collect(),
        grace_ms: ms(settings.disconnect_grace),
        waiting_proposals_max: settings.proposals_waiting_max,
        propose_deadline: COMMIT_TIMEOUT,
        peers: settings.peers.iter().map(|(id, at)| (NodeId(*id), at.clone())).collect(),
        peer_bind: settings.peer_address(),
        is_joinable: settings.is_joinable(),
        must_listen: settings.peer_bind.is_some(),
        peer_address: settings.advertised_peer_address(),
        cluster_name: settings.cluster_name.clone(),
        cluster_secret: ClusterSecret(
            settings.cluster_secret.as_ref().map(|it| it.reveal().to_owned()).unwrap_or_default(),
        ),
        node_gone_after_ms: ms(settings.node_gone_after),
        ..NodeConfig::new(NodeId(settings.node_id), settings.data_dir.clone())
    }
}

/// Returns whether this node can serve. A node without contact to a majority cannot, even if it remembers a leader.
/// Neither can one whose state has never been fresh, because it could not validate any token.
fn can_serve(cluster: &Cluster) -> bool {
    cluster.status().ready && cluster.has_quorum()
}

/// Polls readiness, because Raft publishes metrics rather than events and reading them is cheap. A node that was
/// removed from its cluster disconnects its clients, which then find another node.
async fn watch_readiness(app: Arc<App>) {
    let mut is_leaving = false;
    while app.readiness.now().0 != ReadinessState::Draining {
        if app.cluster.is_removed() {
            app.readiness.remove();
            return app.service.drain(app.settings.drain_period).await;
        }
        if !is_leaving && is_asked_to_leave(&app) {
            is_leaving = true;
            tokio::spawn(hand_over_clients(app.clone()));
        }
        app.readiness.set_ready(!is_leaving && can_serve(&app.cluster));
        next_poll(READINESS_CHECK_INTERVAL).await;
    }
}

/// Returns whether this process was marked as draining without being stopped, as it is before its removal.
fn is_asked_to_leave(app: &App) -> bool {
    let own = (app.cluster.node(), app.cluster.incarnation());
    let marked = app.cluster.read(|machine, _| {
        machine.nodes().any(|node| node.draining && (node.id, node.incarnation) == own)
    });
    marked.value && app.readiness.now().0 != ReadinessState::Draining
}

/// Gives load balancers time to notice that this node is not ready, and then disconnects its clients gradually.
async fn hand_over_clients(app: Arc<App>) {
    tracing::info!("handing over the players before this node is removed");
    sleep(app.settings.drain_notice).await;
    app.service.drain(app.settings.drain_period).await;
}

#[cfg(test)]
pub(crate) mod testing {
    //! A real single-node cluster in a temporary directory, removed on drop.

    use std::collections::BTreeMap;

    use serverv2_base::system::open_files::CONNECTIONS_DEFAULT;
    use serverv2_config::{self as config, Sources};

    use super::*;

    /// A running test node.
    pub(crate) struct TestNode {
        /// The node's components.
        pub(crate) app: Arc<App>,
        // Declared after `app`, so that it is dropped last.
        _dir: tempfile::TempDir,
    }

    impl TestNode {
        /// Starts a node with these flags. Guests are open, and all other settings have their `dev` defaults.
        pub(crate) async fn start(flags: &[(&'static str, &str)]) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let mut overrides: BTreeMap<&'static str, String> =
                flags.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
            overrides.entry("GUEST_AUTH").or_insert_with(|| "open".to_owned());
            overrides.insert("DATA_DIR", dir.path().to_str().unwrap().to_owned());
            let sources = Sources { flags: overrides, env: &|_| None, file: None };
            let settings = config::load(Mode::Dev, &sources).unwrap();
            let connections = LocalConnections::new(
                settings.connections_max.unwrap_or(CONNECTIONS_DEFAULT),
                settings.http_idle_timeout,
            );
            let prepared = crate::server::prepare(&settings).unwrap();
            let app = start(settings, prepared, Arc::default(), connections).await.unwrap();
            Self { app, _dir: dir }
        }
    }
}
