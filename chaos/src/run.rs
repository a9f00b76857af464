//! A single run: start the cluster, apply the workload and faults, heal it, verify the data, kill all nodes, and verify
//! again.

mod final_checks;
mod observe;
mod planted;
mod ratings;
mod reports;
mod results;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::check::Verdict;
use crate::client::NpmClient;
use crate::cluster::{CleanupGuard, Cluster, ClusterSpec, Game, NetworkMode, Table, disk, redis};
use crate::error::{ErrorContext as _, HarnessError};
use crate::faults::plan::{FaultOverlap, FaultPlan, PlannedFault, WARM_UP};
use crate::faults::{self, Kind, Lane};
use crate::record::{FaultOutcome, History, HistoryLine};
use crate::report::{self, RunStats};
use crate::workload::{self, ClientBehaviour, Operator, WorkloadContext, WorkloadMix};

pub(crate) use self::planted::PlantedBugConfig;

/// Timeout for the actors to finish in a run with a planted bug.
const PLANTED_TIMEOUT: Duration = Duration::from_secs(8);
/// Shorter fault-free warm-up, for runs with a planted bug or scripted games.
const SHORT_WARM_UP: Duration = Duration::from_secs(2);

/// Additional fault-free time in a run with tight clocks. Only then can a charge be known to be too low.
const TIGHT_WARM_UP: Duration = Duration::from_secs(8);
/// Factor by which faults last longer in such a run, so that most outlast the 3 s after which a node is marked dead.
const TIGHT_FAULT_FACTOR: f64 = 1.75;

/// Configuration of a run.
#[derive(Clone, Debug)]
pub(crate) struct RunConfig {
    pub(crate) mode: NetworkMode,
    pub(crate) seed: u64,
    pub(crate) length: Duration,
    pub(crate) nodes: usize,
    pub(crate) binary: PathBuf,
    pub(crate) kinds: Vec<Kind>,
    pub(crate) overlap: FaultOverlap,
    pub(crate) workload: WorkloadMix,
    /// Games with scripted rules to rotate between instead of the built-in one.
    pub(crate) games: Vec<Game>,
    /// Whether to add tables with clocks of seconds, and aim the faults at their seats.
    pub(crate) tight_clocks: bool,
    /// The evidence directory.
    pub(crate) evidence: PathBuf,
    /// Whether the nodes' disks only pretend to sync.
    pub(crate) lying_disks: bool,
    /// Name of the scenario, if the run is one.
    pub(crate) scenario: Option<&'static str>,
    /// The planted bug, if any.
    pub(crate) planted: Option<PlantedBugConfig>,
}

impl RunConfig {
    /// Returns the requested fault kinds that this cluster and host support.
    fn supported_faults(&self) -> Vec<Kind> {
        let (redis, disks) = (redis::is_installed(), disk::is_supported());
        let is_supported = |kind: &Kind| kind.is_supported(self.mode, self.nodes, redis, disks);
        self.kinds.iter().copied().filter(is_supported).collect()
    }

    /// Returns the command that repeats the run.
    fn rerun_command(&self) -> String {
        if let Some(name) = self.scenario {
            return format!("chaos scenario {name}");
        }
        if let Some(PlantedBugConfig { bug, is_enabled, .. }) = self.planted {
            let control = if is_enabled { "" } else { " --control" };
            return format!("chaos bugs --only {bug} --seed {}{control}", self.seed);
        }
        let Self { seed, length, nodes, kinds, workload, .. } = self;
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
        let faults = match names.len() {
            0 => " --faults none".to_owned(),
            _ if *kinds == Kind::by_default(!self.games.is_empty(), self.tight_clocks) => {
                String::new()
            }
            _ => format!(" --faults {}", names.join(",")),
        };
        let WorkloadMix { players, official_clients, token_clients, .. } = workload;
        let length = length.as_secs();
        let lying_disks = if self.lying_disks { " --lying-disks" } else { "" };
        let mode = self.mode;
        let overlap = if self.overlap == FaultOverlap::Concurrent { " --overlap" } else { "" };
        let games: Vec<&str> = self.games.iter().map(|game| game.name()).collect();
        let games = match games.len() {
            0 => String::new(),
            _ => format!(" --games {}", games.join(",")),
        };
        let workload = match self.tight_clocks {
            true => "--tight-clocks".to_owned(),
            false => {
                format!("--fighters {players} --npm {official_clients} --tokens {token_clients}")
            }
        };
        format!(
            "chaos run --mode {mode} --seed {seed} --for {length}s --nodes {nodes} {workload}{faults}{lying_disks}{overlap}{games}"
        )
    }

    /// Builds the fault plan.
    pub(crate) fn plan(&self) -> FaultPlan {
        let saved_warm_up = WARM_UP - self.warm_up();
        // Runs with a planted bug do not extend the plan by the saved warm-up time.
        let length = if self.planted.is_some() { self.length } else { self.length + saved_warm_up };
        let mut plan =
            FaultPlan::generate(self.seed, length, &self.supported_faults(), self.overlap);
        if self.tight_clocks && self.overlap == FaultOverlap::Concurrent {
            plan.thin_out();
        }
        for step in &mut plan.steps {
            step.at -= saved_warm_up;
            step.duration = self.planted.map_or(step.duration, |planted| planted.fault_duration);
            if self.tight_clocks {
                step.duration = step.duration.mul_f64(TIGHT_FAULT_FACTOR);
            }
        }
        plan
    }

    /// Returns the behaviour of the battle clients.
    fn client_behaviour(&self) -> ClientBehaviour {
        self.planted.map_or_else(ClientBehaviour::varied, |planted| planted.client_behaviour)
    }

    /// Returns the length of the fault-free warm-up.
    fn warm_up(&self) -> Duration {
        let is_brief = self.planted.is_some() || !self.games.is_empty();
        if is_brief { SHORT_WARM_UP } else { WARM_UP }
    }
}

/// Executes a run and writes its evidence, without checking it. Returns the nodes' data directory, which is deleted on
/// drop.
pub(crate) async fn run(config: &RunConfig) -> Result<TempDir, HarnessError> {
    let workload =
        WorkloadMix { official_clients: official_client_count(config.workload), ..config.workload };
    let config = &RunConfig { workload, games: installed_games(config)?, ..config.clone() };
    std::fs::create_dir_all(&config.evidence).context("create the evidence directory")?;
    let plan = config.plan();
    println!("seed {}: {} faults in {:?}", plan.seed, plan.steps.len(), config.length);
    for step in &plan.steps {
        println!("  {step}");
    }
    let history = Arc::new(History::create(&config.evidence)?);
    let spec = ClusterSpec {
        mode: config.mode,
        nodes: config.nodes,
        binary: pin_binary(config)?,
        redis: redis::is_installed(),
        faulty_disks: config.lying_disks || plan.steps.iter().any(|step| step.kind.needs_disks()),
        adjustable_clocks: plan.steps.iter().any(|step| step.kind.needs_clocks()),
        lying_disks: config.lying_disks,
        planted: config.planted.filter(|it| it.is_enabled).map(|it| it.bug),
        games: config.games.clone(),
        tables: match config.tight_clocks {
            true => Table::draw(config.seed, config.games.first()),
            false => Vec::new(),
        },
    };
    write_header(config, &plan, &spec, &history);
    let data = tempfile::tempdir().context("create the data directory")?;
    let cleanup_guard = CleanupGuard::start(data.path())?;
    let cluster = Cluster::start(spec, data.path(), &config.evidence, history.clone()).await?;
    let cluster = Arc::new(cluster);
    let monitors = observe::start(&cluster);
    let ended = run_workload(config, &plan, &cluster).await;
    drop(monitors);
    history.flush()?;
    for index in cluster.all() {
        cluster.kill(index).await;
    }
    history.flush()?;
    // The copy of the binary is large and useless as evidence.
    let _ = std::fs::remove_file(&cluster.spec.binary);
    cleanup_guard.cancel();
    ended.map(|()| data)
}

/// Executes a run and checks it. Unless the run is valid, the nodes' data is added to the evidence.
pub(crate) async fn run_and_check(config: &RunConfig) -> Result<(Verdict, RunStats), HarnessError> {
    let data = run(config).await?;
    let (verdict, stats) = report::generate(&config.evidence)?;
    if verdict != Verdict::Valid {
        copy(data.path(), &config.evidence.join("data"))?;
    }
    Ok((verdict, stats))
}

fn copy(from: &Path, to: &Path) -> Result<(), HarnessError> {
    std::fs::create_dir_all(to).context("copy the nodes' data")?;
    for item in std::fs::read_dir(from).context("copy the nodes' data")?.flatten() {
        let (path, to) = (item.path(), to.join(item.file_name()));
        let kind = item.file_type().context("copy the nodes' data")?;
        if kind.is_dir() {
            copy(&path, &to)?;
        } else if kind.is_file() {
            std::fs::copy(&path, &to).context("copy the nodes' data")?;
        }
    }
    Ok(())
}

fn write_header(config: &RunConfig, plan: &FaultPlan, spec: &ClusterSpec, history: &History) {
    let plan: Vec<String> = plan.steps.iter().map(|step| step.kind.name().to_owned()).collect();
    let (seed, nodes, redis) = (config.seed, config.nodes, spec.redis);
    let seconds = config.length.as_secs_f64();
    let version = version_of(&spec.binary);
    let (again, official_clients) = (config.rerun_command(), config.workload.official_clients);
    let games = config.games.iter().map(|game| game.name().to_owned()).collect();
    history.write(|_| HistoryLine::Run {
        seed,
        nodes,
        seconds,
        version,
        plan,
        redis,
        again,
        official_clients,
        games,
        tight_clocks: config.tight_clocks,
    });
}

/// Returns the binary's `--version` output.
fn version_of(binary: &Path) -> String {
    let output = std::process::Command::new(binary).arg("-V").output();
    let output = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    output.unwrap_or_default()
}

/// Links or copies the server binary, so that a concurrent build cannot change it during the run.
fn pin_binary(config: &RunConfig) -> Result<PathBuf, HarnessError> {
    let copy = config.evidence.join("server");
    let _ = std::fs::remove_file(&copy);
    let from = &config.binary;
    let linked = std::fs::hard_link(from, &copy).or_else(|_| std::fs::copy(from, &copy).map(drop));
    linked.context(&format!("copy the server binary {}", from.display()))?;
    copy.canonicalize().context("find the server binary")
}

async fn run_workload(
    config: &RunConfig,
    plan: &FaultPlan,
    cluster: &Arc<Cluster>,
) -> Result<(), HarnessError> {
    let history = &cluster.history;
    let (context, stop) = WorkloadContext::new(cluster.clone(), config.seed);
    history.phase("healthy");
    let npm_client = (config.workload.official_clients > 0).then(NpmClient::start).transpose()?;
    let mut actors =
        workload::start(&context, config.workload, config.client_behaviour(), npm_client.as_ref());
    let injecting = inject_faults(config, plan, &context);
    if let Some(planted) = config.planted.filter(|it| it.is_enabled) {
        tokio::select! {
            () = planted.until_detected(history) => return Ok(()),
            ended = injecting => ended?,
        }
    } else {
        injecting.await?;
    }
    cluster.links.heal_all()?;
    history.phase("healed");
    stop.send_replace(true);
    if config.planted.is_some() {
        // A bug may keep an actor in a battle indefinitely.
        let finishing = async {
            while let Some(ended) = actors.join_next().await {
                ended.context("run a client")?;
            }
            Ok(())
        };
        tokio::time::timeout(PLANTED_TIMEOUT, finishing).await.unwrap_or(Ok(()))?;
        // Those who are cut off now will forfeit, which their ledgers do not cover.
        results::read(&context).await;
        drop(actors);
        return final_checks::run_short(&context).await;
    }
    actors.join_all().await;
    if npm_client.is_some_and(|npm_client| !npm_client.has_served()) {
        return Err(HarnessError::new(
            "play with the official client",
            "no socket connected, or Node.js exited",
        ));
    }
    final_checks::run_full(&context).await
}

/// Returns how many players use the official client.
fn official_client_count(workload: WorkloadMix) -> u32 {
    let wanted = workload.official_clients.min(workload.players);
    if wanted > 0 && !NpmClient::is_installed() {
        println!("  the official client is not installed (make setup): skipping it");
        return 0;
    }
    wanted
}

/// Returns the requested games whose rules are installed.
fn installed_games(config: &RunConfig) -> Result<Vec<Game>, HarnessError> {
    if config.mode == NetworkMode::Compose && !config.games.is_empty() {
        return Err(HarnessError::new(
            "play scripted games",
            "containers only have the built-in rules",
        ));
    }
    let (available, missing): (Vec<Game>, _) =
        config.games.iter().partition(|game| game.is_installed());
    for game in missing {
        println!(
            "  the rules of {} are not installed (make setup): skipping the game",
            game.name()
        );
    }
    if available.is_empty() && !config.games.is_empty() {
        return Err(HarnessError::new("play scripted games", "none are installed"));
    }
    Ok(available)
}

/// Injects the planned faults, and waits until the run's duration has passed.
async fn inject_faults(
    config: &RunConfig,
    plan: &FaultPlan,
    context: &WorkloadContext,
) -> Result<(), HarnessError> {
    if !config.games.is_empty() {
        // On a busy host, the short warm-up would end before the first battle.
        context.wait_for_matches(1).await;
    }
    if config.tight_clocks {
        tokio::time::sleep(TIGHT_WARM_UP).await;
    }
    let started_at = tokio::time::Instant::now();
    let mut sequences = JoinSet::new();
    for sequence in plan.sequences() {
        sequences.spawn(inject_sequence(context.clone(), sequence, started_at));
    }
    tokio::time::sleep_until(started_at + config.warm_up()).await;
    context.history.phase("faults");
    while let Some(sequence) = sequences.join_next().await {
        sequence.context("inject faults")?;
    }
    tokio::time::sleep_until(started_at + config.length).await;
    Ok(())
}

/// Injects one group's sequence of faults.
async fn inject_sequence(
    context: WorkloadContext,
    steps: Vec<(u32, PlannedFault)>,
    started_at: tokio::time::Instant,
) {
    let is_node_sequence = steps.iter().all(|(_, step)| step.kind.lane() != Lane::Redis);
    let mut operator = Operator::new(&context).filter(|_| is_node_sequence);
    let last = steps.last().map(|(number, _)| *number);
    for (number, step) in steps {
        tokio::time::sleep_until(started_at + step.at).await;
        if let Some(operator) = &mut operator {
            operator.wait_for_battle().await;
        }
        // Switch games during each fault, so that the next fault hits battles of a different game.
        let changing = async {
            if let Some(operator) = operator.as_mut().filter(|_| Some(number) != last) {
                operator.change_game().await;
            }
        };
        tokio::join!(inject_one(&context.cluster, number, &step, started_at), changing);
    }
}

async fn inject_one(
    cluster: &Arc<Cluster>,
    number: u32,
    step: &PlannedFault,
    started_at: tokio::time::Instant,
) {
    let outcome = faults::inject(cluster, number, step).await;
    let elapsed_seconds = started_at.elapsed().as_secs_f64();
    let summary = match &outcome {
        FaultOutcome::Installed => "installed".to_owned(),
        FaultOutcome::Skipped { reason } => format!("skipped: {reason}"),
        FaultOutcome::Indeterminate { reason } => format!("indeterminate: {reason}"),
    };
    println!("  {elapsed_seconds:6.1} s  {:<20} {summary}", step.kind.name());
}
