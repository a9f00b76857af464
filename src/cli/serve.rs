//! `serverv2 dev` and `serverv2 run`: server startup and shutdown.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use axum::Router;
use serverv2_base::system::open_files;
use serverv2_base::system::output;
use serverv2_base::system::service::{self, ServiceStatus};
use serverv2_base::system::user;
use serverv2_config::addresses::reachable;
use serverv2_config::{Mode, Settings};
use serverv2_gateway::health::{LocalCondition, LocalReadiness, ReadinessState};
use serverv2_gateway::net::{AcceptConfig, LocalConnections};
use serverv2_node::balance::agent;
use serverv2_node::control::{self, ConsoleTokenRequest, ControlConnections, ControlSocket};
use serverv2_node::dev;
use serverv2_node::operator::{self, OperatorState};
use serverv2_node::pages::console;
use serverv2_node::pages::workbench;
use serverv2_node::rest::App;
use serverv2_node::server::run::{run_with, serve_until, while_starting};
use serverv2_node::server::shutdown::StopSignal;
use serverv2_node::server::{self, ServerStartError, UnusableSettings};
use serverv2_node::traces;
use serverv2_raft::{StartError, StopReason};
use serverv2_stores::credentials::Role;
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use super::advice::{FOR_RESOURCE_LIMIT, for_listen_error};

/// Lifetime of the console token that `dev` prints.
const DEV_CONSOLE_TOKEN_HOURS: u64 = 12;

/// Error that makes the server fail to start or exit abnormally.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServeError {
    #[error("start the threads of the socket runtime: {0}; {FOR_RESOURCE_LIMIT}")]
    Runtime(std::io::Error),
    #[error("listen for signals: {0}; {FOR_RESOURCE_LIMIT}")]
    Signals(std::io::Error),
    #[error("listen on {0}: {1}; {advice}", advice = for_listen_error(.1, .2))]
    Listen(SocketAddr, std::io::Error, &'static str),
    #[error(transparent)]
    Settings(#[from] UnusableSettings),
    #[error(transparent)]
    Start(#[from] ServerStartError),
    #[error("this node cannot continue: {0}")]
    Fatal(StopReason),
    #[error(
        "graceful shutdown was cut short: no acknowledged data is lost, and the node can be restarted"
    )]
    ShutdownTimeout,
}

/// Serves until asked to stop. A child process also stops when its parent exits.
pub(super) fn serve(settings: Settings, is_child: bool) -> Result<(), ServeError> {
    user::keep_new_files_private();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("sockets")
        .build()
        .map_err(ServeError::Runtime)?;
    serverv2_rules::nodejs::on_loss(exit_without_engine);
    if settings.mode == Mode::Dev {
        serverv2_battle::rules_log::log_for_author();
    }
    let trace_export = traces::start(&settings, runtime.handle());
    let result = runtime.block_on(start(settings, is_child));
    if let Some(export) = trace_export {
        export.stop();
    }
    // Leak the runtime. Waiting for it would let a blocked task keep the process alive, and shutting it down would
    // panic every thread that waits on one of its timers, such as the reports thread.
    std::mem::forget(runtime);
    result
}

/// Exits at once, so that the other nodes continue this one's battles. An error from their runner would end them instead.
fn exit_without_engine(reason: &str) -> ! {
    error!(reason, "this node has lost an engine, and stops");
    // The node stops whether or not its output can be written.
    let _ = output::finish(Some(super::FINAL_FLUSH_TIMEOUT));
    std::process::exit(super::FAILED.into())
}

async fn start(mut settings: Settings, is_child: bool) -> Result<(), ServeError> {
    let connections_max =
        open_files::connections_max(settings.connections_max, settings.rules_processes_max);
    let mut signal = StopSignal::listen().map_err(ServeError::Signals)?;
    if is_child {
        signal.listen_to_input().map_err(ServeError::Signals)?;
    }
    let bind_address = SocketAddr::new(settings.bind_host, settings.port);
    let prepared = server::prepare(&settings)?;
    let listener = TcpListener::bind(bind_address)
        .await
        .map_err(|error| ServeError::Listen(bind_address, error, "PORT"))?;
    let bound =
        listener.local_addr().map_err(|error| ServeError::Listen(bind_address, error, "PORT"))?;
    info!(url = %format_args!("http://{}", reachable(bound)), "listening; starting up (see /ready)");
    // Replace port 0 with the port that was actually bound.
    settings.port = bound.port();
    let readiness = Arc::<LocalReadiness>::default();
    let connections = LocalConnections::new(connections_max, settings.http_idle_timeout);
    connections.set_accept_config(AcceptConfig {
        tls: prepared.public_tls.clone(),
        proxies: settings.auth.trusted_proxies.clone(),
        per_address: settings.connections_per_address,
    });
    let agent = match settings.agent_bind {
        Some(bind_address) => {
            let listener = TcpListener::bind(bind_address).await;
            Some(listener.map_err(|error| ServeError::Listen(bind_address, error, "AGENT_BIND"))?)
        }
        None => None,
    };
    let console_listener = match settings.pages.console_bind.filter(|_| settings.pages.console) {
        Some(bind_address) => {
            let listener = TcpListener::bind(bind_address).await;
            let listener = listener
                .map_err(|error| ServeError::Listen(bind_address, error, "CONSOLE_BIND"))?;
            settings.pages.console_bind = listener.local_addr().ok();
            Some(listener)
        }
        None => None,
    };
    service::notify(&ServiceStatus::Listening);
    tokio::spawn(server::status::follow_readiness(settings.node_id, readiness.clone()));
    // The agent responds for the whole life of the process. The node's condition is only available once it has started.
    let condition = Arc::<OnceLock<Arc<LocalCondition>>>::default();
    let agent = agent.map(|listener| {
        let condition = condition.clone();
        let line = move || agent::line(condition.get().map(|condition| condition.steady()));
        tokio::spawn(agent::serve(listener, line))
    });
    let (stop, drain) = (CancellationToken::new(), readiness.leave.clone());
    let starting = control::starting_router(settings.node_id, readiness.clone(), drain.clone());
    let routes = watch::Sender::new(starting);
    readiness.defer();

    let mut control_server = ControlServer::open(&settings, &readiness, routes.subscribe());
    let start = async {
        match server::start(settings.clone(), prepared, readiness.clone(), connections.clone())
            .await
        {
            Err(ServerStartError::Cluster(StartError::Removed)) => {
                // Exiting would only trigger a restart. Stay up so that the HTTP port can report why the node is not
                // serving.
                readiness.remove();
                std::future::pending().await
            }
            started => started,
        }
    };
    let app = tokio::select! {
        started = while_starting(&listener, &connections, &readiness, &settings, start) => started,
        () = signal.next() => return control_server.shut_down(Ok(())).await,
        () = drain.cancelled() => return control_server.shut_down(Ok(())).await,
    };
    let app = match app {
        Ok(app) => app,
        Err(error) => return control_server.shut_down(Err(error.into())).await,
    };
    // Cannot fail: this is the only place that sets it.
    let _ = condition.set(app.condition.clone());
    // Install the control routes before announcing readiness, because a command may follow the announcement
    // immediately.
    operator::watch_cluster(&app);
    let context = OperatorState { app: app.clone() };
    let _ = routes.send_replace(control::router(context.clone(), drain.clone()));
    control_server.wait_until_open().await;
    readiness.resume();

    let mut extra_routes = Router::new();
    match console_listener {
        Some(listener) => drop(tokio::spawn(async move {
            let (service, connections) = console::standalone(&context);
            serve_until(listener, &connections, &service, std::future::pending()).await;
        })),
        None if app.settings.pages.console => extra_routes = console::router(&context),
        None => {}
    }
    if app.settings.mode == Mode::Dev
        && let Some(page) = workbench::router(&app)
        && workbench::has_page(&app.settings)
    {
        extra_routes = extra_routes.merge(page);
    }
    // The workbench already watches the rules, so it sees any change after this has read them.
    let announced = tokio::spawn(announce(app.clone(), bound, is_child));
    let stopping = stop.clone().cancelled_owned();
    let serving = tokio::spawn(run_with(listener, app.clone(), extra_routes, stopping));
    let stop_reason = tokio::select! {
        reason = app.cluster.stopped() => Some(reason),
        () = signal.next() => None,
        () = drain.cancelled() => None,
    };
    announced.abort();
    service::notify(&ServiceStatus::Stopping);
    stop.cancel();
    let shutdown = async {
        if let Err(error) = serving.await {
            error!(%error, "the server task panicked");
        }
        // Close the control socket before another process can take over the data directory.
        control_server.close().await;
        let (node, reason) = (app.settings.node_id, stop_reason.as_ref());
        let reason =
            reason.map_or_else(|| "on request".to_owned(), |it| format!("after an error: {it}"));
        app.history
            .close(stop_reason.is_some(), &format!("node {node} has stopped {reason}"))
            .await;
        app.cluster.shutdown().await;
        control_server.connections.close_all().await;
    };
    tokio::select! {
        () = shutdown => {}
        () = signal.overdue(&app.settings) => return Err(ServeError::ShutdownTimeout),
    }
    if let Some(agent) = agent {
        agent.abort();
    }
    info!("stopped");
    match stop_reason {
        None => Ok(()),
        Some(reason) => Err(ServeError::Fatal(reason)),
    }
}

/// The task that serves the control socket. The node serves players even if the socket cannot be opened.
struct ControlServer {
    serving: JoinHandle<()>,
    opened: oneshot::Receiver<()>,
    connections: ControlConnections,
}

impl ControlServer {
    /// Binds the control socket as soon as this process has locked the data directory.
    fn open(
        settings: &Settings,
        readiness: &Arc<LocalReadiness>,
        routes: watch::Receiver<Router>,
    ) -> Self {
        let (dir, readiness) = (settings.data_dir.clone(), readiness.clone());
        let (opened_tx, opened) = oneshot::channel();
        let connections = ControlConnections::default();
        let task_connections = connections.clone();
        let serving = tokio::spawn(async move {
            readiness.waiting.wait_until_dir_open().await;
            let socket = ControlSocket::bind(&dir);
            // The receiver may already be gone.
            let _ = opened_tx.send(());
            match socket {
                Ok(socket) => socket.serve(routes, task_connections).await,
                Err(error) => {
                    let dir = dir.display();
                    warn!(%error, folder = %dir, "cannot open the control socket: commands cannot reach this node, but signals still work");
                }
            }
        });
        Self { serving, opened, connections }
    }

    /// Waits until the socket is bound or binding has failed.
    async fn wait_until_open(&mut self) {
        let _ = (&mut self.opened).await;
    }

    /// Stops accepting commands.
    async fn close(&mut self) {
        self.serving.abort();
        let _ = (&mut self.serving).await;
    }

    /// Stops accepting commands, responds to those in flight, and returns the given result.
    async fn shut_down(mut self, result: Result<(), ServeError>) -> Result<(), ServeError> {
        self.close().await;
        self.connections.close_all().await;
        result
    }
}

/// Prints the server's URLs once it is ready: human-readable lines, then a machine-readable `READY` line.
async fn announce(app: Arc<App>, bound: SocketAddr, is_child: bool) {
    app.readiness.reached(ReadinessState::Ready).await;
    let game = match app.settings.mode {
        Mode::Dev => dev::select_game(&app, is_child).await,
        Mode::Run => None,
    };
    let Settings { mode, node_id, data_dir, .. } = &app.settings;
    let version = env!("CARGO_PKG_VERSION");
    let url = format!("http://{}", reachable(bound));
    let name = match mode {
        Mode::Dev => "dev",
        Mode::Run => "run",
    };
    let data = data_dir.display();
    let mut ready = serde_json::json!({
        "http": url, "port": bound.port(), "node": node_id, "pid": std::process::id(),
    });
    let mut text = format!(
        "serverv2 {version} {name}: node {node_id} is ready, its data is in {data}\n\
         \x20 REST       {url}/api/v1\n\
         \x20 Socket.IO  {url}/socket.io/\n\
         \x20 Health     {url}/health\n\
         \x20 API docs   {url}/api-docs/\n"
    );
    if let Some(game) = game {
        text += &format!("  Game       {game}\n");
        ready["game"] = game.into();
    }
    if app.settings.pages.play {
        text += &format!("  Play       {url}/play/\n");
    }
    if *mode == Mode::Dev && workbench::has_page(&app.settings) {
        text += &format!("  Rules      {url}/rules/\n");
    }
    if app.settings.pages.console && *mode == Mode::Dev {
        let (name, hours) = ("dev".to_owned(), DEV_CONSOLE_TOKEN_HOURS);
        let pass = control::issue_console_login(
            &app,
            ConsoleTokenRequest { role: Role::Operator, name, hours },
        );
        text += &format!("  Console    {}\n", pass.url);
    }
    output::print(&format!("{text}READY {ready}"));
    info!(%url, "ready");
}
