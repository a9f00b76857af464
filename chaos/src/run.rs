//! A single run: start the cluster, apply the workload and faults, heal it, verify the data, kill all nodes, and verify
//! again.

mod finale;
mod observe;
mod planted;
mod ratings;
mod reports;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::task::JoinSet;

use crate::broken::{Broken, Doing as _};
use crate::check::Verdict;
use crate::client::Npm;
use crate::cluster::{Cluster, Game, Make, Mode, Sweeper, disk, redis};
use crate::faults::plan::{HEALTHY, Plan, Step, Turns};
use crate::faults::{self, Kind, Lane};
use crate::record::{History, Line, Outcome};
use crate::report::{self, Measures};
use crate::workload::{self, Crowd, Operator, Temper, World};

pub(crate) use self::planted::Planting;

/// Timeout for the actors to finish in a run with a planted bug.
const PLANTED_PATIENCE: Duration = Duration::from_secs(8);
/// Shorter fault-free warm-up, for runs with a planted bug or scripted games.
const BRIEFLY_HEALTHY: Duration = Duration::from_secs(2);

/// Configuration of a run.
#[derive(Clone, Debug)]
pub(crate) struct Order {
    pub(crate) mode: Mode,
    pub(crate) seed: u64,
    pub(crate) length: Duration,
    pub(crate) nodes: usize,
    pub(crate) binary: PathBuf,
    pub(crate) kinds: Vec<Kind>,
    pub(crate) turns: Turns,
    pub(crate) crowd: Crowd,
    /// Games with scripted rules to rotate between instead of the built-in one.
    pub(crate) games: Vec<Game>,
    /// The evidence directory.
    pub(crate) evidence: PathBuf,
    /// Whether the nodes' disks only pretend to sync.
    pub(crate) lying_disks: bool,
    /// Name of the scenario, if the run is one.
    pub(crate) scenario: Option<&'static str>,
    /// The planted bug, if any.
    pub(crate) planted: Option<Planting>,
}

impl Order {
    /// Returns the requested fault kinds that this cluster and host support.
    fn fitting(&self) -> Vec<Kind> {
        let (redis, disks) = (redis::is_installed(), disk::is_possible());
        let fits = |kind: &Kind| kind.fits(self.mode, self.nodes, redis, disks);
        self.kinds.iter().copied().filter(fits).collect()
    }

    /// Returns the command that repeats the run.
    fn again(&self) -> String {
        if let Some(name) = self.scenario {
            return format!("chaos scenario {name}");
        }
        if let Some(Planting { bug, is_there, .. }) = self.planted {
            let control = if is_there { "" } else { " --control" };
            return format!("chaos bugs --only {bug} --seed {}{control}", self.seed);
        }
        let Self { seed, length, nodes, kinds, crowd, .. } = self;
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
        let faults = match names.len() {
            0 => " --faults none".to_owned(),
            all if all == Kind::ALL.len() => String::new(),
            _ => format!(" --faults {}", names.join(",")),
        };
        let Crowd { fighters, npm, tokens, .. } = crowd;
        let length = length.as_secs();
        let lies = if self.lying_disks { " --lying-disks" } else { "" };
        let mode = self.mode;
        let overlap = if self.turns == Turns::All { " --overlap" } else { "" };
        let games: Vec<&str> = self.games.iter().map(|game| game.name()).collect();
        let games = match games.len() {
            0 => String::new(),
            _ => format!(" --games {}", games.join(",")),
        };
        format!(
            "chaos run --mode {mode} --seed {seed} --for {length}s --nodes {nodes} --fighters {fighters} --npm {npm} --tokens {tokens}{faults}{lies}{overlap}{games}"
        )
    }

    /// Builds the fault plan.
    pub(crate) fn plan(&self) -> Plan {
        let early = HEALTHY - self.healthy();
        // Runs with a planted bug do not extend the plan by the saved warm-up time.
        let length = if self.planted.is_some() { self.length } else { self.length + early };
        let mut plan = Plan::of(self.seed, length, &self.fitting(), self.turns);
        for step in &mut plan.steps {
            step.at -= early;
            step.holds = self.planted.map_or(step.holds, |planting| planting.holds);
        }
        plan
    }

    /// Returns the behaviour of the battle clients.
    fn temper(&self) -> Temper {
        self.planted.map_or_else(Temper::lively, |planting| planting.temper)
    }

    /// Returns the length of the fault-free warm-up.
    fn healthy(&self) -> Duration {
        let is_brief = self.planted.is_some() || !self.games.is_empty();
        if is_brief { BRIEFLY_HEALTHY } else { HEALTHY }
    }
}

/// Executes a run and writes its evidence, without checking it. Returns the nodes' data directory, which is deleted on
/// drop.
pub(crate) async fn run(order: &Order) -> Result<TempDir, Broken> {
    let crowd = Crowd { npm: by_official_client(order.crowd), ..order.crowd };
    let order = &Order { crowd, games: installed(order)?, ..order.clone() };
    std::fs::create_dir_all(&order.evidence).doing("create the evidence directory")?;
    let plan = order.plan();
    println!("seed {}: {} faults in {:?}", plan.seed, plan.steps.len(), order.length);
    for step in &plan.steps {
        println!("  {step}");
    }
    let history = Arc::new(History::begin(&order.evidence)?);
    let make = Make {
        mode: order.mode,
        nodes: order.nodes,
        binary: kept_binary(order)?,
        redis: redis::is_installed(),
        faulty_disks: order.lying_disks || plan.steps.iter().any(|step| step.kind.wants_disks()),
        own_clocks: plan.steps.iter().any(|step| step.kind.wants_clocks()),
        lying_disks: order.lying_disks,
        planted: order.planted.filter(|it| it.is_there).map(|it| it.bug),
        games: order.games.clone(),
    };
    write_head(order, &plan, &make, &history);
    let data = tempfile::tempdir().doing("create the data directory")?;
    let _sweeper = Sweeper::of(data.path())?;
    let cluster = Cluster::start(make, data.path(), &order.evidence, history.clone()).await?;
    let cluster = Arc::new(cluster);
    let watchers = observe::start(&cluster);
    let ended = show(order, &plan, &cluster).await;
    drop(watchers);
    history.flush()?;
    for at in cluster.all() {
        cluster.kill(at).await;
    }
    history.flush()?;
    // The copy of the binary is large and useless as evidence.
    let _ = std::fs::remove_file(&cluster.make.binary);
    ended.map(|()| data)
}

/// Executes a run and checks it. Unless the run is valid, the nodes' data is added to the evidence.
pub(crate) async fn judged(order: &Order) -> Result<(Verdict, Measures), Broken> {
    let data = run(order).await?;
    let (verdict, measures) = report::make(&order.evidence)?;
    if verdict != Verdict::Valid {
        copy(data.path(), &order.evidence.join("data"))?;
    }
    Ok((verdict, measures))
}

fn copy(from: &Path, to: &Path) -> Result<(), Broken> {
    std::fs::create_dir_all(to).doing("copy the nodes' data")?;
    for item in std::fs::read_dir(from).doing("copy the nodes' data")?.flatten() {
        let (path, to) = (item.path(), to.join(item.file_name()));
        let kind = item.file_type().doing("copy the nodes' data")?;
        if kind.is_dir() {
            copy(&path, &to)?;
        } else if kind.is_file() {
            std::fs::copy(&path, &to).doing("copy the nodes' data")?;
        }
    }
    Ok(())
}

fn write_head(order: &Order, plan: &Plan, make: &Make, history: &History) {
    let plan: Vec<String> = plan.steps.iter().map(|step| step.kind.name().to_owned()).collect();
    let (seed, nodes, redis) = (order.seed, order.nodes, make.redis);
    let seconds = order.length.as_secs_f64();
    let version = version_of(&make.binary);
    let (again, npm) = (order.again(), order.crowd.npm);
    let games = order.games.iter().map(|game| game.name().to_owned()).collect();
    history.write(|_| Line::Run { seed, nodes, seconds, version, plan, redis, again, npm, games });
}

/// Returns the binary's `--version` output.
fn version_of(binary: &Path) -> String {
    let said = std::process::Command::new(binary).arg("-V").output();
    let said = said.map(|said| String::from_utf8_lossy(&said.stdout).trim().to_owned());
    said.unwrap_or_default()
}

/// Links or copies the server binary, so that a concurrent build cannot change it during the run.
fn kept_binary(order: &Order) -> Result<PathBuf, Broken> {
    let copy = order.evidence.join("server");
    let _ = std::fs::remove_file(&copy);
    let from = &order.binary;
    let linked = std::fs::hard_link(from, &copy).or_else(|_| std::fs::copy(from, &copy).map(drop));
    linked.doing(&format!("copy the server binary {}", from.display()))?;
    copy.canonicalize().doing("find the server binary")
}

async fn show(order: &Order, plan: &Plan, cluster: &Arc<Cluster>) -> Result<(), Broken> {
    let history = &cluster.history;
    let (world, stop) = World::new(cluster.clone(), order.seed);
    history.phase("healthy");
    let npm = (order.crowd.npm > 0).then(Npm::start).transpose()?;
    let actors = workload::start(&world, order.crowd, order.temper(), npm.as_ref());
    let going_on = go_on(order, plan, &world);
    if let Some(planting) = order.planted.filter(|it| it.is_there) {
        tokio::select! {
            () = planting.until_noticed(history) => return Ok(()),
            ended = going_on => ended?,
        }
    } else {
        going_on.await?;
    }
    cluster.links.heal_all()?;
    history.phase("healed");
    stop.send_replace(true);
    if order.planted.is_some() {
        // A bug may keep an actor in a battle indefinitely.
        let _ = tokio::time::timeout(PLANTED_PATIENCE, actors.join_all()).await;
        return finale::glance(&world).await;
    }
    actors.join_all().await;
    if npm.is_some_and(|npm| !npm.has_served()) {
        return Err(Broken::new(
            "play with the official client",
            "no socket connected, or Node.js exited",
        ));
    }
    finale::play(&world).await
}

/// Returns how many players use the official client.
fn by_official_client(crowd: Crowd) -> u32 {
    let wanted = crowd.npm.min(crowd.fighters);
    if wanted > 0 && !Npm::is_installed() {
        println!("  the official client is not installed (make setup): skipping it");
        return 0;
    }
    wanted
}

/// Returns the requested games whose rules are installed.
fn installed(order: &Order) -> Result<Vec<Game>, Broken> {
    if order.mode == Mode::Compose && !order.games.is_empty() {
        return Err(Broken::new("play scripted games", "containers only have the built-in rules"));
    }
    let (here, missing): (Vec<Game>, _) = order.games.iter().partition(|game| game.is_installed());
    for game in missing {
        println!("  the rules of {} are not installed (make setup): skipping the game", game.name());
    }
    if here.is_empty() && !order.games.is_empty() {
        return Err(Broken::new("play scripted games", "none are installed"));
    }
    Ok(here)
}

/// Injects the planned faults, and waits until the run's duration has passed.
async fn go_on(order: &Order, plan: &Plan, world: &World) -> Result<(), Broken> {
    let began = tokio::time::Instant::now();
    let mut rows = JoinSet::new();
    for row in plan.rows() {
        rows.spawn(break_things(world.clone(), row, began));
    }
    tokio::time::sleep_until(began + order.healthy()).await;
    world.history.phase("faults");
    while let Some(row) = rows.join_next().await {
        row.doing("inject faults")?;
    }
    tokio::time::sleep_until(began + order.length).await;
    Ok(())
}

/// Injects one group's sequence of faults.
async fn break_things(world: World, steps: Vec<(u32, Step)>, began: tokio::time::Instant) {
    let is_of_nodes = steps.iter().all(|(_, step)| step.kind.lane() != Lane::Redis);
    let mut operator = Operator::of(&world).filter(|_| is_of_nodes);
    let last = steps.last().map(|(number, _)| *number);
    for (number, step) in steps {
        tokio::time::sleep_until(began + step.at).await;
        // Switch games during each fault, so that the next fault hits battles of a different game.
        let changing = async {
            if let Some(operator) = operator.as_mut().filter(|_| Some(number) != last) {
                operator.change_game().await;
            }
        };
        tokio::join!(break_one(&world.cluster, number, &step, began), changing);
    }
}

async fn break_one(cluster: &Arc<Cluster>, number: u32, step: &Step, began: tokio::time::Instant) {
    let outcome = faults::strike(cluster, number, step).await;
    let at = began.elapsed().as_secs_f64();
    let told = match &outcome {
        Outcome::Installed => "installed".to_owned(),
        Outcome::Skipped { reason } => format!("skipped: {reason}"),
        Outcome::Indeterminate { reason } => format!("indeterminate: {reason}"),
    };
    println!("  {at:6.1} s  {:<20} {told}", step.kind.name());
}
