//! Finds a runner for a battle's call, and repeats the call in another one if that is lost or the call is slow.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::BattleHandle;
use crate::attachments::Bases;
use crate::call::{Reply, RulesError};
use crate::pool::{NoRunner, WorkerSlot};
use crate::runner::RunnerLoss;

/// Multiplier for the time limit of replayed calls, which have already met the limit once.
const REPLAY_TIME_FACTOR: u32 = 10;
/// Number of runners that may crash or hang during one request before the battle is considered the cause. All but the
/// first run no other battle.
const ATTEMPTS_MAX: u32 = 3;
/// Maximum number of runners that one request may lose for any reason, including errors in other battles.
const LOSSES_MAX: u32 = 12;
/// A battle that holds more than this fraction of a runner's memory is rebuilt in a runner of its own.
const LARGE_DIVISOR: usize = 4;

impl BattleHandle {
    pub(super) fn call_with_retries<A: Reply>(&mut self, request: &str) -> Result<A, RulesError> {
        self.with_retries(|battle_handle, slot| {
            battle_handle.call(slot, request, battle_handle.time_limit)
        })
    }

    /// Calls the runner that has the battle's state. Returns `None` if there is none.
    pub(super) fn call_without_replay<A: Reply>(
        &mut self,
        request: &str,
    ) -> Result<Option<A>, RulesError> {
        let Some(slot) = self.slot.clone().filter(|it| !self.is_stale && !it.is_gone()) else {
            return Ok(None);
        };
        match self.call(&slot, request, self.time_limit) {
            Ok(reply) => reply.map(Some),
            Err(RunnerLoss::Unattributed | RunnerLoss::Evicted) => Ok(None),
            Err(RunnerLoss::DuringCall(error) | RunnerLoss::OutOfMemory(error)) => {
                self.isolate();
                Err(error)
            }
        }
    }

    /// Like `call_with_retries`, but a slow call is interrupted, and repeated in a runner in which no other battle waits.
    pub(super) fn call_in_time_slice<A: Reply>(&mut self, request: &str) -> Result<A, RulesError> {
        let (mut evicted_from, mut cpu) = (None, Duration::ZERO);
        let reply = self.with_retries(|handle, slot| {
            let limit = handle.begun.as_ref().map_or_else(|| handle.time_in(slot), |it| it.1);
            let before = handle.cpu;
            let result = handle.call(slot, request, limit);
            cpu = handle.cpu - before;
            let is_evicted = match &result {
                Ok(Err(RulesError::TimedOut(_)))
                | Err(RunnerLoss::DuringCall(RulesError::TimedOut(_))) => {
                    slot.was_interrupted.store(true, Ordering::Relaxed);
                    limit < handle.time_limit
                }
                Ok(Err(_)) => slot.was_interrupted.load(Ordering::Relaxed),
                _ => false,
            };
            if !is_evicted {
                return result;
            }
            evicted_from.clone_from(&handle.slot);
            Err(RunnerLoss::Evicted)
        })?;
        if let Some(slot) = evicted_from {
            self.pool.undo_interruption(&slot, cpu);
        }
        Ok(reply)
    }

    /// Returns the CPU time after which a call in this runner is interrupted.
    pub(super) fn time_in(&self, slot: &WorkerSlot) -> Duration {
        self.time_limit.min(self.pool.time_slice(slot))
    }

    /// Runs `work` in a runner that has this battle. If that runner fails meanwhile, the cause may be another battle or
    /// a signal, so the work is retried in a fresh runner that has no other battle.
    pub(super) fn with_retries<T>(
        &mut self,
        mut work: impl FnMut(&mut Self, &WorkerSlot) -> Result<Result<T, RulesError>, RunnerLoss>,
    ) -> Result<T, RulesError> {
        if self.pool.is_past_deadline() {
            return Err(RulesError::RunnerLost("was stopped".into()));
        }
        let mut tries = u32::from(std::mem::take(&mut self.needs_fresh_runner));
        for _ in 0..LOSSES_MAX {
            let is_retry = tries > 0;
            let result = match self.slot(is_retry) {
                Ok(Ok(slot)) => work(self, &slot),
                Ok(Err(error)) => Ok(Err(error)),
                Err(lost) => Err(lost),
            };
            let lost = match result {
                Ok(result) => {
                    if let Some(slot) = self.slot.as_ref().filter(|_| is_retry) {
                        self.pool.finish_retry(slot, self.is_large());
                    }
                    return result;
                }
                Err(lost) => lost,
            };
            self.release_slot();
            match lost {
                RunnerLoss::Unattributed => {}
                RunnerLoss::Evicted => tries = tries.max(1),
                RunnerLoss::DuringCall(error @ RulesError::TimedOut(_)) => return Err(error),
                RunnerLoss::OutOfMemory(error) if is_retry => return Err(error),
                RunnerLoss::OutOfMemory(error) | RunnerLoss::DuringCall(error) => {
                    tries += 1;
                    if tries == ATTEMPTS_MAX {
                        return Err(error);
                    }
                }
            }
        }
        Err(RulesError::RunnerLost("exited repeatedly".into()))
    }

    /// Returns the battle's worker slot. If it needs a new one, replays the battle there first.
    fn slot(&mut self, is_retry: bool) -> Result<Result<Arc<WorkerSlot>, RulesError>, RunnerLoss> {
        if let Some(slot) = self.slot.clone().filter(|it| self.begun.is_some() || !it.is_gone()) {
            return if self.is_stale { self.replay_in(slot) } else { Ok(Ok(slot)) };
        }
        self.release_slot();
        let is_exclusive = is_retry || self.is_large() && self.pool.has_room_for_exclusive();
        let slot = match if is_exclusive {
            self.pool.acquire_exclusive(self.is_legacy)
        } else {
            self.pool.acquire(self.is_legacy)
        } {
            Ok(slot) => slot,
            Err(NoRunner::AtBound(shortage)) => return Ok(Err(shortage.into())),
            // The runner may have been killed while it was loading the rules.
            Err(NoRunner::Failed(error @ RulesError::RunnerLost(_))) => {
                return Err(RunnerLoss::DuringCall(error));
            }
            // These rules have loaded before, so no battle is to blame.
            Err(NoRunner::Failed(error)) => {
                return Ok(Err(RulesError::RunnerLost(format!("failed to start: {error}"))));
            }
        };
        (self.slot, self.heap) = (Some(slot.clone()), 0);
        self.replay_in(slot)
    }

    fn replay_in(
        &mut self,
        slot: Arc<WorkerSlot>,
    ) -> Result<Result<Arc<WorkerSlot>, RulesError>, RunnerLoss> {
        let history = std::mem::take(&mut self.history);
        let failure = history
            .requests()
            .map(|(request, expected)| {
                let reply = self.call(&slot, request, self.time_limit * REPLAY_TIME_FACTOR)?;
                Ok(reply.and_then(|reply| expected.check(&reply)))
            })
            .find(|result| !matches!(result, Ok(Ok(()))));
        (self.history, self.is_stale) = (history, false);
        let Some(failure) = failure else { return Ok(Ok(slot)) };
        self.release_slot();
        failure.map(|result| result.map(|()| slot))
    }

    fn call<A: Reply>(
        &mut self,
        slot: &WorkerSlot,
        request: &str,
        time_limit: Duration,
    ) -> Result<Result<A, RulesError>, RunnerLoss> {
        let mut reply = match self.begun.take() {
            Some((call, _)) => call.take().ok_or(RunnerLoss::Unattributed)??,
            None => slot.call(request, time_limit)?,
        };
        self.cpu += reply.cost.cpu;
        self.pool.usage.lock().cpu += reply.cost.cpu;
        self.last_call_cpu = reply.cost.cpu;
        self.heap = self.heap.saturating_add_signed(reply.cost.heap_growth);
        // After a reply that was never read, the runner has other bases. It starts afresh once the battle has left it.
        let attached = self.bases.detach(&mut reply.payload).ok_or(RunnerLoss::Unattributed)?;
        let parsed = reply.parse_reply().map(|mut parsed: A| {
            parsed.attach(attached);
            parsed
        });
        self.last_reply = reply.payload;
        Ok(parsed)
    }

    fn is_large(&self) -> bool {
        self.heap > self.pool.limits().memory / LARGE_DIVISOR
    }

    pub(super) fn release_slot(&mut self) {
        (self.begun, self.bases) = (None, Bases::default());
        if let Some(slot) = self.slot.take() {
            self.pool.release(&slot, self.battle);
        }
    }
}
