//! The pool of runners for one bundle. Each runs several battles, and a spare is started before it is needed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::{FairMutex, Mutex};
use serde_json::{Value as Json, json};

use crate::bundle::Bundle;
use crate::call::{About, Fault};
use crate::desk::Desk;
use crate::interpreter::Limits;
use crate::process::Process;
use crate::runner::{Launch, Lost, Reply, Runner};
use crate::usage;

/// Maximum number of battles per runner. With more, garbage collection pauses would be noticeable.
const BATTLES_MAX: usize = 32;
/// A spare runner is started when the pool has room for fewer battles than this.
const SPARE_BELOW: usize = 8;
/// Maximum number of runners reserved for one large battle each. Further large battles share runners.
const EXCLUSIVE_MAX: usize = 4;

/// A runner and its battle count.
pub(crate) struct Post {
    /// Fair and held for one call, so a replay delays a live battle by one call at most.
    runner: FairMutex<Runner>,
    process: Arc<Process>,
    battles: AtomicUsize,
    /// Whether the runner is closed to further battles.
    is_exclusive: AtomicBool,
    /// Battles released since the last call. The next call frees them.
    dropped: Mutex<Vec<u64>>,
}

#[derive(Default)]
struct Posts {
    /// The slots that have a battle, plus the newest.
    known: Vec<Arc<Post>>,
    /// The thread that starts the spare runner.
    next: Option<JoinHandle<Result<Runner, Fault>>>,
}

/// The pool of runners for one bundle.
pub struct Pool {
    launch: Launch,
    bundle: Arc<Bundle>,
    limits: Limits,
    about: About,
    rule_sets: Vec<Json>,
    /// Never held while waiting for a process.
    posts: Mutex<Posts>,
    /// Held while a shared runner starts, so that battles that find no room wait for the same one.
    starting: Mutex<()>,
    battles: AtomicU64,
}

impl Pool {
    /// Creates a pool and loads the bundle in its first runner.
    pub fn new(launch: Launch, bundle: Arc<Bundle>, limits: Limits) -> Result<Arc<Self>, Fault> {
        Self::with_rule_sets(launch, bundle, limits, Vec::new())
    }

    /// Like [`Self::new`], for author tools, which play the given rule sets. Each is `{"id": …, "settings": {…}}`, and
    /// the default comes first.
    pub fn with_rule_sets(
        launch: Launch,
        bundle: Arc<Bundle>,
        limits: Limits,
        mut rule_sets: Vec<Json>,
    ) -> Result<Arc<Self>, Fault> {
        if rule_sets.is_empty() {
            rule_sets.push(json!({"id": "casual_standard_ruleset", "settings": {}}));
        }
        let start = || Runner::start(&launch, &bundle, limits);
        let (runner, about) = match start() {
            // Retry once: the runner may have been killed or stopped externally.
            Err(Fault::Gone(_)) => start()?,
            started => started?,
        };
        let posts = Mutex::new(Posts { known: vec![Post::new(runner)], next: None });
        let (starting, battles) = (Mutex::new(()), AtomicU64::new(0));
        Ok(Arc::new(Self { launch, bundle, limits, about, rule_sets, posts, starting, battles }))
    }

    /// Returns a new pool for the same rules, with an interpreter that has run no battles.
    pub fn afresh(&self) -> Result<Arc<Self>, Fault> {
        let Self { launch, bundle, limits, rule_sets, .. } = self;
        Self::with_rule_sets(launch.clone(), bundle.clone(), *limits, rule_sets.clone())
    }

    /// Returns the information that the bundle reported when it was loaded.
    pub fn about(&self) -> &About {
        &self.about
    }

    /// Returns the bundle.
    pub fn bundle(&self) -> &Arc<Bundle> {
        &self.bundle
    }

    /// The rule sets that author tools play. Never empty; the default one is first.
    pub fn rule_sets(&self) -> &[Json] {
        &self.rule_sets
    }

    pub(crate) fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns the ids of the running processes, excluding the spare.
    pub fn process_ids(&self) -> Vec<u32> {
        let posts = self.posts.lock();
        let running = posts.known.iter().filter(|post| !post.is_gone());
        running.filter_map(|post| post.process.id()).collect()
    }

    /// Returns the highest peak memory of the pool's processes, in bytes, or `None` if it is not available.
    pub fn memory(&self) -> Option<u64> {
        self.process_ids().into_iter().filter_map(|id| usage::memory_of(id, "VmHWM:")).max()
    }

    /// Returns a handle for a new battle, which has not started yet.
    pub fn desk(self: &Arc<Self>) -> Desk {
        Desk::new(self.clone(), self.battles.fetch_add(1, Ordering::Relaxed))
    }

    /// Reserves room for one battle in a shared runner.
    pub(crate) fn take(&self) -> Result<Arc<Post>, Fault> {
        if let Some(post) = self.take_running() {
            return Ok(post);
        }
        let _starting = self.starting.lock();
        self.take_running().map_or_else(|| self.take_fresh(false), Ok)
    }

    /// Reserves a fresh runner for a single battle.
    pub(crate) fn take_exclusive(&self) -> Result<Arc<Post>, Fault> {
        self.take_fresh(true)
    }

    fn take_running(&self) -> Option<Arc<Post>> {
        let mut posts = self.posts.lock();
        posts.known.retain(|post| !post.is_gone());
        let newest = posts.known.iter().rfind(|post| !post.is_exclusive()).cloned();
        posts.known.retain(|post| {
            post.has_battles() || newest.as_ref().is_some_and(|newest| Arc::ptr_eq(newest, post))
        });
        let with_room = posts.known.iter().filter(|post| post.free() > 0);
        let post = with_room.min_by_key(|post| post.free())?.clone();
        post.battles.fetch_add(1, Ordering::Relaxed);
        let free: usize = posts.known.iter().map(|post| post.free()).sum();
        if free < SPARE_BELOW && posts.next.is_none() {
            let (launch, bundle, limits) = (self.launch.clone(), self.bundle.clone(), self.limits);
            let start = move || Runner::start(&launch, &bundle, limits).map(|(runner, _)| runner);
            // If the thread cannot be spawned, the runner is started on demand.
            posts.next = thread::Builder::new().name("rules-next".into()).spawn(start).ok();
        }
        Some(post)
    }

    fn take_fresh(&self, is_exclusive: bool) -> Result<Arc<Post>, Fault> {
        let spare = self.posts.lock().next.take();
        let runner = match spare.and_then(|spare| spare.join().ok()?.ok()) {
            Some(runner) => runner,
            None => Runner::start(&self.launch, &self.bundle, self.limits)?.0,
        };
        let post = Post::new(runner);
        post.is_exclusive.store(is_exclusive, Ordering::Relaxed);
        post.battles.store(1, Ordering::Relaxed);
        self.posts.lock().known.push(post.clone());
        Ok(post)
    }

    pub(crate) fn has_room_for_exclusive(&self) -> bool {
        self.exclusive_count() < EXCLUSIVE_MAX
    }

    fn exclusive_count(&self) -> usize {
        self.posts.lock().known.iter().filter(|post| post.is_exclusive()).count()
    }

    /// Called when a battle's retry in an exclusive runner has completed. Opens the runner to other battles, unless the
    /// battle is large and the limit on exclusive runners allows it to stay.
    pub(crate) fn end_trial(&self, post: &Post, is_large: bool) {
        if !is_large || self.exclusive_count() > EXCLUSIVE_MAX {
            post.is_exclusive.store(false, Ordering::Relaxed);
        }
    }

    /// Releases a battle's reservation. Does not wait for the runner.
    pub(crate) fn give_back(&self, post: &Arc<Post>, battle: u64) {
        post.dropped.lock().push(battle);
        post.battles.fetch_sub(1, Ordering::Relaxed);
        if post.is_exclusive() {
            self.posts.lock().known.retain(|known| !Arc::ptr_eq(known, post));
        }
    }
}

impl Post {
    fn new(runner: Runner) -> Arc<Self> {
        Arc::new(Self {
            process: runner.process().clone(),
            runner: FairMutex::new(runner),
            battles: AtomicUsize::new(0),
            is_exclusive: AtomicBool::new(false),
            dropped: Mutex::default(),
        })
    }

    /// Makes one call, in FIFO order with other callers.
    pub(crate) fn call(&self, request: &str, longest: Duration) -> Result<Reply, Lost> {
        let mut runner = self.runner.lock();
        let dropped = std::mem::take(&mut *self.dropped.lock());
        runner.call(request, longest, &dropped)
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.process.is_gone()
    }

    fn is_exclusive(&self) -> bool {
        self.is_exclusive.load(Ordering::Relaxed)
    }

    fn free(&self) -> usize {
        let room = if self.is_exclusive() { 0 } else { BATTLES_MAX };
        room.saturating_sub(self.battles.load(Ordering::Relaxed))
    }

    fn has_battles(&self) -> bool {
        self.battles.load(Ordering::Relaxed) > 0
    }
}
