//! A handle to one battle in a runner. If the runner is lost, the handle replays the battle's commands in another one.

use std::sync::Arc;
use std::time::Duration;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::call::{Answer, Fault, Order, Viewer};
use crate::pool::{Pool, Post};
use crate::runner::Lost;

/// Multiplier for the time limit of replayed calls, which have already met the limit once.
const AGAIN: u32 = 10;
/// Number of runners that may crash or hang during one request before the battle is considered the cause. All but the
/// first run no other battle.
const TRIES: u32 = 3;
/// Maximum number of runners that one request may lose for any reason, including errors in other battles.
const LOSSES_MAX: u32 = 12;
/// A battle that holds more than this fraction of a runner's memory is rebuilt in a runner of its own.
const LARGE_DIVISOR: usize = 4;

/// The context of a call, and the options for its reply.
#[derive(Clone, Debug, Serialize)]
pub struct Moment<'a> {
    /// The RNG seed, from [`crate::chance::seed_of`].
    pub seed: &'a str,
    /// The time that the rules see, in milliseconds since the Unix epoch.
    pub now: u64,
    /// The viewers whose views to compute.
    pub views: &'a [Viewer],
    /// Whether to return the full state.
    pub state: bool,
    /// Whether to run the author's checks.
    pub check: bool,
    /// Set by the server, not by author tools. Skips views that no message needs, the choices of an [`Order::Look`] and
    /// the search for values that JSON cannot represent. Except in an [`Order::Look`], a view that fails is omitted and
    /// does not fail the call.
    pub lazy: bool,
}

#[derive(Serialize)]
struct Request<'a, O> {
    #[serde(flatten)]
    order: &'a O,
    battle: u64,
    #[serde(flatten)]
    moment: &'a Moment<'a>,
}

/// Requests that move a battle's state out of a runner and back in.
#[derive(Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum Checkpoint<'a> {
    Save,
    Load { saved: &'a RawValue },
}

/// A handle to one battle in a pool of runners.
pub struct Desk {
    pool: Arc<Pool>,
    battle: u64,
    post: Option<Arc<Post>>,
    /// The requests since the last checkpoint that may have changed the state.
    past: Vec<Box<str>>,
    longest: Duration,
    cpu: Duration,
    /// Bytes by which its calls have grown the current runner's heap: an estimate of the battle's size.
    heap: usize,
}

impl Desk {
    pub(crate) fn new(pool: Arc<Pool>, battle: u64) -> Self {
        let (longest, cpu) = (Duration::from_secs(1), Duration::ZERO);
        Self { pool, battle, post: None, past: Vec::new(), longest, cpu, heap: 0 }
    }

    /// Sets the CPU time limit for each call.
    pub fn allow(&mut self, longest: Duration) {
        self.longest = longest;
    }

    /// CPU time that this battle's calls have taken in runners, including replays.
    pub fn cpu(&self) -> Duration {
        self.cpu
    }

    /// Sends a command to the rules. After a [`Fault`], the battle's state is unknown and it cannot continue.
    pub fn ask(&mut self, order: &Order<'_>, moment: &Moment<'_>) -> Result<Answer, Fault> {
        let answer: Answer = self.ask_for(order, moment)?;
        let needs_views = !self.past.is_empty()
            && !matches!(order, Order::Team { .. })
            && (!moment.lazy || matches!(order, Order::Look));
        match moment.views.iter().find(|viewer| !answer.views.contains_key(viewer.name())) {
            Some(viewer) if needs_views => Err(Fault::Thrown {
                message: format!("the result of view() for {} is nested too deeply", viewer.name()),
                stack: String::new(),
                log: answer.log,
            }),
            _ => Ok(answer),
        }
    }

    /// Like [`Self::ask`], but deserialises the reply into `A`, which may be any subset of an [`Answer`].
    pub(crate) fn ask_for<A: DeserializeOwned>(
        &mut self,
        order: &Order<'_>,
        moment: &Moment<'_>,
    ) -> Result<A, Fault> {
        let answer = self.insist(&self.request(order, moment)?)?;
        if !matches!(order, Order::Look | Order::Team { .. }) {
            self.past.push(self.request_for_replay(order, moment)?);
        }
        Ok(answer)
    }

    /// Takes a checkpoint, which this handle uses for recovery from now on. Returns `None` if the rules have no `save`
    /// or it declines. The battle can continue after an error.
    pub fn save(&mut self, moment: &Moment<'_>) -> Result<Option<Box<RawValue>>, Fault> {
        #[derive(Deserialize)]
        struct Saved {
            saved: Option<Box<RawValue>>,
        }
        if !self.pool.about().saves || self.past.is_empty() {
            return Ok(None);
        }
        let Saved { saved } = self.insist(&self.request(&Checkpoint::Save, moment)?)?;
        if let Some(saved) = &saved {
            self.past = vec![self.request_for_replay(&Checkpoint::Load { saved }, moment)?];
        }
        Ok(saved)
    }

    /// Continues a battle from a checkpoint, in place of [`Order::Start`]. The reply has no messages.
    pub fn load(&mut self, saved: &RawValue, moment: &Moment<'_>) -> Result<Answer, Fault> {
        let order = Checkpoint::Load { saved };
        self.past.clear();
        let answer = self.insist(&self.request(&order, moment)?)?;
        self.past.push(self.request_for_replay(&order, moment)?);
        Ok(answer)
    }

    /// Whether the next call would have to replay the battle first because its runner is gone. Never waits for a runner.
    pub fn is_cold(&self) -> bool {
        !self.past.is_empty() && self.post.as_ref().is_none_or(|post| post.is_gone())
    }

    /// Replays the battle in another runner if its own is gone.
    pub fn warm_up(&mut self) -> Result<(), Fault> {
        self.with_retries(|_, _| Ok(Ok(())))
    }

    fn request(&self, order: &impl Serialize, moment: &Moment<'_>) -> Result<String, Fault> {
        serde_json::to_string(&Request { order, battle: self.battle, moment })
            .map_err(|error| Fault::Gone(format!("request could not be serialised: {error}")))
    }

    /// Builds the request without views and checks, which a replay does not need.
    fn request_for_replay(
        &self,
        order: &impl Serialize,
        moment: &Moment<'_>,
    ) -> Result<Box<str>, Fault> {
        let quiet = Moment { views: &[], state: false, check: false, lazy: true, ..*moment };
        self.request(order, &quiet).map(String::into_boxed_str)
    }

    fn insist<A: DeserializeOwned>(&mut self, request: &str) -> Result<A, Fault> {
        self.with_retries(|desk, post| desk.call(post, request, desk.longest))
    }

    /// Runs `work` in a runner that has this battle. If that runner fails meanwhile, the cause may be another battle or
    /// a signal, so the work is retried in a fresh runner that has no other battle.
    fn with_retries<T>(
        &mut self,
        work: impl Fn(&mut Self, &Post) -> Result<Result<T, Fault>, Lost>,
    ) -> Result<T, Fault> {
        let mut tries = 0;
        for _ in 0..LOSSES_MAX {
            let is_retry = tries > 0;
            let result = match self.post(is_retry) {
                Ok(Ok(post)) => work(self, &post),
                Ok(Err(fault)) => Ok(Err(fault)),
                Err(lost) => Err(lost),
            };
            let lost = match result {
                Ok(result) => {
                    if let Some(post) = self.post.as_ref().filter(|_| is_retry) {
                        self.pool.end_trial(post, self.is_large());
                    }
                    return result;
                }
                Err(lost) => lost,
            };
            self.leave_post();
            match lost {
                Lost::Before => {}
                Lost::Meanwhile(fault @ Fault::TooLong(_)) => return Err(fault),
                Lost::OutOfMemory(fault) if is_retry => return Err(fault),
                Lost::OutOfMemory(fault) | Lost::Meanwhile(fault) => {
                    tries += 1;
                    if tries == TRIES {
                        return Err(fault);
                    }
                }
            }
        }
        Err(Fault::Gone("exited repeatedly".into()))
    }

    /// Returns the battle's worker slot. If it needs a new one, replays the battle there first.
    fn post(&mut self, is_retry: bool) -> Result<Result<Arc<Post>, Fault>, Lost> {
        if let Some(post) = self.post.as_ref().filter(|post| !post.is_gone()) {
            return Ok(Ok(post.clone()));
        }
        self.leave_post();
        let is_alone = is_retry || self.is_large() && self.pool.has_room_for_exclusive();
        let post = match if is_alone { self.pool.take_exclusive() } else { self.pool.take() } {
            Ok(post) => post,
            // The runner may have been killed while it was loading the rules.
            Err(fault @ Fault::Gone(_)) => return Err(Lost::Meanwhile(fault)),
            Err(fault) => return Ok(Err(fault)),
        };
        (self.post, self.heap) = (Some(post.clone()), 0);
        let past = std::mem::take(&mut self.past);
        let failure = past
            .iter()
            .map(|request| self.call::<IgnoredAny>(&post, request, self.longest * AGAIN))
            .find(|result| !matches!(result, Ok(Ok(_))));
        self.past = past;
        let Some(failure) = failure else { return Ok(Ok(post)) };
        self.leave_post();
        failure.map(|result| result.map(|_| post))
    }

    fn call<A: DeserializeOwned>(
        &mut self,
        post: &Post,
        request: &str,
        longest: Duration,
    ) -> Result<Result<A, Fault>, Lost> {
        let reply = post.call(request, longest)?;
        self.cpu += reply.cost.cpu;
        self.heap = self.heap.saturating_add_signed(reply.cost.heap_growth);
        Ok(reply.read())
    }

    fn is_large(&self) -> bool {
        self.heap > self.pool.limits().memory / LARGE_DIVISOR
    }

    fn leave_post(&mut self) {
        if let Some(post) = self.post.take() {
            self.pool.give_back(&post, self.battle);
        }
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        self.leave_post();
    }
}
