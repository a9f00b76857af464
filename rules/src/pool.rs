//! The pool of runners for one bundle. Each runs several battles, and a spare is started before it is needed.

pub(crate) mod line;
pub(crate) mod registry;
pub(crate) mod round;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{FairMutex, Mutex};
use serde_json::json;
use serverv2_platform::process::Memory;

use self::line::{Backlog, Line};
use crate::budget::{self, Permit, SHORTAGE_PERIOD, Shortage};
use crate::bundle::Bundle;
use crate::call::{BundleInfo, RulesError};
use crate::interpreter::Limits;
use crate::ordered_json::OrderedJson;
use crate::process::Process;
use crate::record::RulesVersion;
use crate::runner::{Launch, Runner};
use crate::usage::{self, PackUsage};

/// Maximum number of battles per runner. With more, garbage collection pauses would be noticeable.
const BATTLES_MAX: usize = 32;
/// The same for Node, whose processes are larger and get faster with use.
const NODEJS_BATTLES_MAX: usize = 128;
/// Time for which a runner in Node is kept without a battle, because a new one starts slow.
const NODEJS_IDLE_MAX: Duration = Duration::from_secs(300);
/// Maximum number of runners that are kept like that, besides the newest.
const WARM_MAX: usize = 2;
/// A spare runner is started when the pool has room for fewer battles than this.
const SPARE_BELOW: usize = 8;
/// Maximum number of runners reserved for one large battle each. Further large battles share runners.
const EXCLUSIVE_MAX: usize = 4;
/// CPU time for which a call may keep the other battles of its runner waiting, until the rules are known to need more.
const TIME_SLICE: Duration = Duration::from_millis(200);

/// The reason why a battle gets no runner.
pub(crate) enum NoRunner {
    AtBound(Shortage),
    Failed(RulesError),
}

fn start_runner(
    permit: Permit,
    launch: &Launch,
    bundle: &Bundle,
    limits: Limits,
) -> Result<(Runner, BundleInfo), RulesError> {
    Runner::start(launch, bundle, limits)
        .inspect(|(runner, _)| *runner.process().permit.lock() = Some(permit))
}

/// A runner and its battle count.
pub(crate) struct WorkerSlot {
    /// Fair and held for one call or batch, so a replay delays a live battle by one call at most.
    line: FairMutex<Line>,
    backlog: Backlog,
    process: Arc<Process>,
    battles: AtomicUsize,
    capacity: usize,
    /// Whether the runner has grown too large for further battles.
    is_full: AtomicBool,
    /// The time until which the runner is kept without a battle.
    kept_until: Mutex<Instant>,
    /// Whether the runner is closed to further battles.
    is_exclusive: AtomicBool,
    /// Whether the runner is for [legacy](crate::BattleHandle::legacy) battles. The first call of any other freezes its built-ins.
    is_legacy: OnceLock<bool>,
    /// Whether a call was interrupted, which may have left data outside its battle half changed, such as a cache.
    pub(crate) was_interrupted: AtomicBool,
    /// Battles released since the last call. The next call frees them.
    dropped: Mutex<Vec<u64>>,
}

#[derive(Default)]
struct WorkerSlots {
    /// The slots that have a battle or are kept warm, plus the newest.
    active: Vec<Arc<WorkerSlot>>,
    /// The thread that starts the spare runner.
    spare: Option<JoinHandle<Result<Runner, RulesError>>>,
}

impl WorkerSlots {
    /// Removes the slots without a battle, except those that can take another and are kept warm or the newest.
    fn remove_idle(&mut self) {
        let reusable = self
            .active
            .iter()
            .filter(|slot| !slot.is_closed() && !slot.was_interrupted.load(Ordering::Relaxed));
        let is_warm =
            |it: &&Arc<WorkerSlot>| !it.has_battles() && Instant::now() < *it.kept_until.lock();
        let newest = [false, true].map(|kind| reusable.clone().rfind(|it| it.suits(kind)));
        let kept: Vec<_> = reusable
            .filter(is_warm)
            .take(WARM_MAX)
            .chain(newest.into_iter().flatten())
            .cloned()
            .collect();
        self.active
            .retain(|slot| slot.has_battles() || kept.iter().any(|it| Arc::ptr_eq(it, slot)));
    }
}

/// The pool of runners for one bundle.
pub struct Pool {
    launch: Launch,
    bundle: Arc<Bundle>,
    /// Computed once, because its digest covers the whole bundle.
    version: OnceLock<RulesVersion>,
    limits: Limits,
    info: BundleInfo,
    rule_sets: Vec<OrderedJson>,
    /// Never held while waiting for a process.
    slots: Mutex<WorkerSlots>,
    /// Held while a shared runner starts, so that battles that find no room wait for the same one.
    starting: Mutex<()>,
    battles: AtomicU64,
    time_slice: Mutex<Duration>,
    lowest_save_cost: Mutex<Option<Duration>>,
    deadline: OnceLock<Instant>,
    /// The secret for which no spectator gets a view, if any. It is decided when the first view is needed.
    pub(crate) spectator_secret: OnceLock<Option<String>>,
    /// The time at which a runner was last ended for its memory.
    killed_at: Mutex<Option<Instant>>,
    pub(crate) usage: Arc<Mutex<PackUsage>>,
}

impl Pool {
    /// Creates a pool and loads the bundle in its first runner.
    pub fn new(
        launch: Launch,
        bundle: Arc<Bundle>,
        limits: Limits,
    ) -> Result<Arc<Self>, RulesError> {
        Self::with_rule_sets(launch, bundle, limits, Vec::new())
    }

    /// Like [`Self::new`], for author tools, which play the given rule sets. Each is `{"id": …, "settings": {…}}`, and
    /// the default comes first.
    pub fn with_rule_sets(
        launch: Launch,
        bundle: Arc<Bundle>,
        limits: Limits,
        mut rule_sets: Vec<OrderedJson>,
    ) -> Result<Arc<Self>, RulesError> {
        if rule_sets.is_empty() {
            let mut rule_set = json!({"id": "casual_standard_ruleset", "settings": {}});
            bundle.seats.iter().for_each(|seats| rule_set["seats"] = json!(seats));
            rule_sets.push(OrderedJson::of(&rule_set));
        }
        // Rules that do not load count as broken.
        let start = || start_runner(Permit::regardless(), &launch, &bundle, limits);
        let (runner, info) = match start() {
            // Retry once: the runner may have been killed or stopped externally.
            Err(RulesError::RunnerLost(_)) => start()?,
            started => started?,
        };
        let slots =
            Mutex::new(WorkerSlots { active: vec![WorkerSlot::new(runner, &bundle)], spare: None });
        let (version, starting, battles) = Default::default();
        let pool = Arc::new(Self {
            usage: usage::of_pack(&bundle.id),
            launch,
            bundle,
            version,
            limits,
            info,
            rule_sets,
            slots,
            starting,
            battles,
            time_slice: Mutex::new(TIME_SLICE),
            lowest_save_cost: Mutex::default(),
            deadline: OnceLock::new(),
            spectator_secret: OnceLock::new(),
            killed_at: Mutex::default(),
        });
        registry::register(&pool);
        Ok(pool)
    }

    /// Returns a new pool for the same rules, with an interpreter that has run no battles.
    pub fn fresh_copy(&self) -> Result<Arc<Self>, RulesError> {
        let Self { launch, bundle, limits, rule_sets, .. } = self;
        Self::with_rule_sets(launch.clone(), bundle.clone(), *limits, rule_sets.clone())
    }

    /// Makes all calls fail from this time on, which ends any replay or search that uses this pool.
    pub(crate) fn set_deadline(&self, deadline: Instant) {
        self.deadline.get_or_init(|| deadline);
    }

    pub(crate) fn is_past_deadline(&self) -> bool {
        self.deadline.get().is_some_and(|deadline| *deadline <= Instant::now())
    }

    /// Returns the CPU time of the cheapest checkpoint of any battle, or zero before the first.
    pub fn lowest_save_cost(&self) -> Duration {
        self.lowest_save_cost.lock().unwrap_or_default()
    }

    pub(crate) fn note_save_cost(&self, cost: Duration) {
        let mut lowest = self.lowest_save_cost.lock();
        *lowest = Some(lowest.map_or(cost, |it| it.min(cost)));
    }

    /// Counts a battle that has ended because the rules failed.
    pub fn count_failed_battle(&self) {
        self.usage.lock().failed_battles += 1;
    }

    /// Returns the information that the bundle reported when it was loaded.
    pub fn info(&self) -> &BundleInfo {
        &self.info
    }

    /// Returns the bundle.
    pub fn bundle(&self) -> &Arc<Bundle> {
        &self.bundle
    }

    /// Returns the version of the rules, as battle records name it.
    pub fn version(&self) -> RulesVersion {
        self.version.get_or_init(|| RulesVersion::from(&*self.bundle)).clone()
    }

    /// The rule sets that author tools play. Never empty; the default one is first.
    pub fn rule_sets(&self) -> &[OrderedJson] {
        &self.rule_sets
    }

    pub(crate) fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns the ids of the running processes, excluding the spare.
    pub fn process_ids(&self) -> Vec<u32> {
        self.processes().iter().filter_map(|it| it.id()).collect()
    }

    pub(crate) fn processes(&self) -> Vec<Arc<Process>> {
        let slots = self.slots.lock();
        let running = slots.active.iter().filter(|slot| !slot.is_gone());
        running.map(|slot| slot.process.clone()).collect()
    }

    /// Returns the highest peak memory of the pool's processes, in bytes, or `None` if it is not available.
    pub fn memory(&self) -> Option<u64> {
        self.process_ids().into_iter().filter_map(|id| Memory::of(id)?.peak).max()
    }

    /// Returns a number that no other battle of this pool has.
    pub(crate) fn next_battle_number(&self) -> u64 {
        self.battles.fetch_add(1, Ordering::Relaxed)
    }

    /// Ends the runners that are no longer needed. Otherwise, that happens only when a battle needs a runner.
    pub fn end_idle_runners(&self) {
        self.slots.lock().remove_idle();
    }

    /// Ends every runner without a battle, and returns whether there was one.
    pub(crate) fn end_all_idle_runners(&self) -> bool {
        let mut slots = self.slots.lock();
        let ended = slots.active.extract_if(.., |it| !it.has_battles() || it.is_gone()).count();
        slots.spare.take_if(|it| it.is_finished()).is_some() || ended > 0
    }

    /// Reserves room for one battle in a shared runner.
    pub(crate) fn acquire(&self, is_legacy: bool) -> Result<Arc<WorkerSlot>, NoRunner> {
        if let Some(slot) = self.acquire_running(is_legacy) {
            return Ok(slot);
        }
        let _starting = self.starting.lock();
        self.acquire_running(is_legacy).map_or_else(|| self.acquire_fresh(false, is_legacy), Ok)
    }

    /// Reserves a fresh runner for a single battle.
    pub(crate) fn acquire_exclusive(&self, is_legacy: bool) -> Result<Arc<WorkerSlot>, NoRunner> {
        self.acquire_fresh(true, is_legacy)
    }

    fn acquire_running(&self, is_legacy: bool) -> Option<Arc<WorkerSlot>> {
        let mut slots = self.slots.lock();
        // Only runners with room are checked, because each check is a system call.
        slots.active.retain(|slot| slot.free_capacity() == 0 || !slot.is_gone());
        slots.remove_idle();
        let with_room =
            slots.active.iter().filter(|slot| slot.suits(is_legacy) && slot.free_capacity() > 0);
        let slot = with_room.min_by_key(|slot| slot.free_capacity())?.clone();
        slot.is_legacy.get_or_init(|| is_legacy);
        slot.battles.fetch_add(1, Ordering::Relaxed);
        let free_capacity: usize = slots
            .active
            .iter()
            .filter(|slot| slot.suits(is_legacy))
            .map(|slot| slot.free_capacity())
            .sum();
        if free_capacity < SPARE_BELOW
            && slots.spare.is_none()
            && !self.is_held_back()
            && let Ok(permit) = Permit::if_free(false)
        {
            let (launch, bundle, limits) = (self.launch.clone(), self.bundle.clone(), self.limits);
            let start =
                move || start_runner(permit, &launch, &bundle, limits).map(|(runner, _)| runner);
            // If the thread cannot be spawned, the runner is started on demand.
            slots.spare = thread::Builder::new().name("rules-next".into()).spawn(start).ok();
        }
        Some(slot)
    }

    fn is_held_back(&self) -> bool {
        self.killed_at.lock().is_some_and(|at| at.elapsed() < SHORTAGE_PERIOD)
    }

    /// A pool without a runner gets one in spite of a shortage that another pool has caused.
    fn permit(&self, may_use_reserve: bool) -> Result<Permit, Shortage> {
        if self.is_held_back() {
            return Err(Shortage::Memory);
        }
        Permit::acquire(may_use_reserve, registry::end_idle_runners).or_else(|shortage| {
            let is_crowded_out = self.processes().is_empty() && registry::has_hoarder(shortage);
            is_crowded_out.then(Permit::regardless).ok_or(shortage)
        })
    }

    fn acquire_fresh(
        &self,
        is_exclusive: bool,
        is_legacy: bool,
    ) -> Result<Arc<WorkerSlot>, NoRunner> {
        let spare = self.slots.lock().spare.take();
        let runner = match spare.and_then(|spare| spare.join().ok()?.ok()) {
            Some(runner) => runner,
            None => {
                let permit = self.permit(is_exclusive).inspect_err(|it| budget::note_shortage(*it));
                let permit = permit.map_err(NoRunner::AtBound)?;
                let started = start_runner(permit, &self.launch, &self.bundle, self.limits);
                started.map_err(NoRunner::Failed)?.0
            }
        };
        let slot = WorkerSlot::new(runner, &self.bundle);
        slot.is_exclusive.store(is_exclusive, Ordering::Relaxed);
        slot.is_legacy.get_or_init(|| is_legacy);
        slot.battles.store(1, Ordering::Relaxed);
        self.slots.lock().active.push(slot.clone());
        Ok(slot)
    }

    /// Returns the CPU time after which a call in this runner is interrupted for the sake of other battles.
    pub(crate) fn time_slice(&self, slot: &WorkerSlot) -> Duration {
        if slot.battles.load(Ordering::Relaxed) > 1 {
            *self.time_slice.lock()
        } else {
            Duration::MAX
        }
    }

    /// Called when a call that was evicted from a runner has succeeded elsewhere in `cpu`. The rules are thus correct, and
    /// must not see what the interruption left behind. The runner is replaced, and such calls get enough time from now on.
    pub(crate) fn undo_interruption(&self, slot: &WorkerSlot, cpu: Duration) {
        slot.process.discard();
        let mut time_slice = self.time_slice.lock();
        *time_slice = (cpu + cpu / 2).max(*time_slice);
    }

    pub(crate) fn has_room_for_exclusive(&self) -> bool {
        self.exclusive_count() < EXCLUSIVE_MAX
    }

    fn exclusive_count(&self) -> usize {
        self.slots.lock().active.iter().filter(|slot| slot.is_exclusive()).count()
    }

    /// Called when a battle's retry in an exclusive runner has completed. Opens the runner to other battles, unless the
    /// battle is large and the limit on exclusive runners allows it to stay.
    pub(crate) fn finish_retry(&self, slot: &WorkerSlot, is_large: bool) {
        if !is_large || self.exclusive_count() > EXCLUSIVE_MAX {
            slot.is_exclusive.store(false, Ordering::Relaxed);
        }
    }

    /// Releases a battle's reservation. Does not wait for the runner.
    pub(crate) fn release(&self, slot: &Arc<WorkerSlot>, battle: u64) {
        slot.dropped.lock().push(battle);
        if self.bundle.nodejs.is_some() {
            *slot.kept_until.lock() = Instant::now() + NODEJS_IDLE_MAX;
        }
        slot.battles.fetch_sub(1, Ordering::Relaxed);
        if slot.is_exclusive() {
            self.slots.lock().active.retain(|other| !Arc::ptr_eq(other, slot));
        }
    }
}

impl WorkerSlot {
    fn new(runner: Runner, bundle: &Bundle) -> Arc<Self> {
        Arc::new(Self {
            capacity: if bundle.nodejs.is_some() { NODEJS_BATTLES_MAX } else { BATTLES_MAX },
            is_full: AtomicBool::new(false),
            kept_until: Mutex::new(Instant::now()),
            process: runner.process().clone(),
            line: FairMutex::new(Line::new(runner)),
            backlog: Backlog::default(),
            battles: AtomicUsize::new(0),
            is_exclusive: AtomicBool::new(false),
            is_legacy: OnceLock::new(),
            was_interrupted: AtomicBool::new(false),
            dropped: Mutex::default(),
        })
    }

    /// Whether the runner is known to be gone.
    pub(crate) fn is_lost(&self) -> bool {
        self.process.is_lost()
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.process.is_gone()
    }

    fn is_exclusive(&self) -> bool {
        self.is_exclusive.load(Ordering::Relaxed)
    }

    fn suits(&self, is_legacy: bool) -> bool {
        self.is_legacy.get().is_none_or(|it| *it == is_legacy)
    }

    fn is_closed(&self) -> bool {
        self.is_exclusive() || self.is_full.load(Ordering::Relaxed)
    }

    fn free_capacity(&self) -> usize {
        let capacity = if self.is_closed() { 0 } else { self.capacity };
        capacity.saturating_sub(self.battles.load(Ordering::Relaxed))
    }

    fn has_battles(&self) -> bool {
        self.battles.load(Ordering::Relaxed) > 0
    }
}
