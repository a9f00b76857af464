//! The process in which rules run. [`serve`] is its main loop, and [`Runner`] is the server's client for it.
//!
//! It is a separate process because the interpreter checks for interruption only occasionally, and some JavaScript
//! built-ins can run for hours in a single step. In that case the process exits, and its other battles continue in
//! another runner.
//!
//! The server may send a *batch* of calls at once. They run in order, each with its own time limit. A runner that is lost
//! takes the replies that it has not written with it, so the loss counts only against a call that was sent alone.
//!
//! A runner in Node.js speaks the same protocol (`js/node-runner.js`), after one more frame with the results of its probes.

mod serve;

use std::collections::VecDeque;
use std::io::{self, PipeWriter, Write as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rustix::event::PollFd;
use rustix::process::Signal;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serverv2_platform::process::{Memory, OrphanGuard, disable_core_dump, kill_first_for_memory};

pub use self::serve::serve;
use crate::budget::are_threads_scarce;
use crate::bundle::Bundle;
use crate::call::{BundleInfo, Reply, RulesError, TimedOutCall};
use crate::interpreter::{self, EXCEPTION_PREFIX, Exception, Limits};
use crate::nodejs::{self, Nodejs};
use crate::process::{Inbox, Pipe, Process};
use crate::watch::{Excess, Lease, Watch};
use crate::{frames, usage};

/// Exit code of a runner whose call did not return.
const HUNG_EXIT_CODE: u8 = 75;
/// Maximum size of the replies that [`Runner::fetch`] buffers, in bytes.
const FETCHED_BYTES_MAX: usize = 1024 * 1024;

const OUT_OF_MEMORY: &str = "InternalError: out of memory";

/// How runners with the built-in interpreter are started.
#[derive(Clone, Debug)]
pub enum Launch {
    /// As a child process with this program and these arguments. The program must call [`serve`].
    Process(PathBuf, Vec<String>),
    /// As a thread of this process, which cannot be killed if it hangs. For tests.
    Thread,
}

/// The first frame sent to a runner.
#[derive(Serialize, Deserialize)]
struct InitFrame {
    file: String,
    limits: Limits,
}

/// The frame before each request.
#[derive(Serialize, Deserialize)]
struct CallHeader {
    /// CPU time limit for the call, in milliseconds.
    ms: u64,
    /// Battles to free first.
    dropped: Vec<u64>,
}

/// The resources that a call used. Sent as the frame before each reply.
#[derive(Serialize, Deserialize)]
pub(crate) struct CallCost {
    pub(crate) cpu: Duration,
    /// Bytes; negative if the heap has shrunk.
    pub(crate) heap_growth: isize,
    /// Whether the process exceeded its memory limit.
    is_out_of_memory: bool,
}

/// The server's connection to a runner.
pub(crate) struct Runner {
    calls: Pipe<PipeWriter>,
    replies: Inbox,
    batch: Batch,
    process: Arc<Process>,
    /// For a runner in Node, the resident bytes at which it is killed.
    resident_max: Option<u64>,
    /// For a runner in Node, the bytes by which it may still grow before it takes no further battles.
    room: Option<isize>,
    _guard: Option<OrphanGuard>,
}

/// The calls that were sent last.
#[derive(Default)]
struct Batch {
    /// Their frames, and the number of bytes that the pipe has taken.
    frames: Vec<u8>,
    written: usize,
    /// For each call whose reply has not been taken, its time limit and the end of its frames.
    awaited: VecDeque<(Duration, usize)>,
    is_single: bool,
}

/// Error returned when a runner is lost and a call has no reply.
pub(crate) enum RunnerLoss {
    /// The runner was gone before the call, or was lost during a batch.
    Unattributed,
    /// The runner was lost during the call, for this reason.
    DuringCall(RulesError),
    /// The runner reached its memory limit during the call. Holds the error to report if it ran no other battle.
    OutOfMemory(RulesError),
    /// The runner continues, but this call must be repeated in another one: it was interrupted for the sake of the other
    /// battles, or it failed after such an interruption.
    Evicted,
}

/// A reply that has not been parsed yet.
pub(crate) struct RawReply {
    pub(crate) cost: CallCost,
    pub(crate) payload: Vec<u8>,
    ms: u64,
}

impl RawReply {
    pub(crate) fn parse_reply<A: Reply>(&self) -> Result<A, RulesError> {
        parse_reply(&self.payload, self.ms)
    }

    /// Whether the call was interrupted at its time limit.
    pub(crate) fn is_timeout(&self) -> bool {
        !self.payload.starts_with(b"{")
    }

    /// Whether the call has neither thrown nor timed out.
    pub(crate) fn is_success(&self) -> bool {
        !self.is_timeout() && !self.payload.starts_with(EXCEPTION_PREFIX)
    }

    /// Returns the error to report if the call ran out of memory.
    fn out_of_memory(&self) -> Option<RulesError> {
        let thrown = self
            .payload
            .starts_with(EXCEPTION_PREFIX)
            .then(|| self.parse_reply::<IgnoredAny>().err());
        match thrown.flatten() {
            // The interpreter throws null when it has no memory left even for the error.
            Some(RulesError::Thrown { message, stack, log })
                if message.ends_with("out of memory") || message == "thrown: null" =>
            {
                let is_confirmed = self.cost.is_out_of_memory;
                let message = if is_confirmed { OUT_OF_MEMORY.into() } else { message };
                Some(RulesError::Thrown { message, stack, log })
            }
            _ => self.cost.is_out_of_memory.then(out_of_memory),
        }
    }
}

fn out_of_memory() -> RulesError {
    RulesError::thrown(OUT_OF_MEMORY)
}

impl Runner {
    /// Starts a runner and loads the bundle.
    pub(crate) fn start(
        launch: &Launch,
        bundle: &Bundle,
        limits: Limits,
    ) -> Result<(Self, BundleInfo), RulesError> {
        let nodejs = bundle.nodejs.as_deref().map(|engine| nodejs::installed().find(engine));
        let nodejs = nodejs.transpose().map_err(RulesError::RunnerLost)?;
        match Self::start_in(nodejs, launch, bundle, limits) {
            // Another executable provides the same engine.
            Err(_) if nodejs.is_some_and(|it| it.is_lost() && nodejs::is_available(&it.engine)) => {
                Self::start(launch, bundle, limits)
            }
            started => started,
        }
    }

    fn start_in(
        nodejs: Option<&Nodejs>,
        launch: &Launch,
        bundle: &Bundle,
        limits: Limits,
    ) -> Result<(Self, BundleInfo), RulesError> {
        let start_error = |error: &dyn std::fmt::Display| {
            RulesError::RunnerLost(format!("failed to start: {error}"))
        };
        let mut init = serde_json::json!(InitFrame { file: bundle.file.clone(), limits });
        if nodejs.is_some() {
            init["scripts"] = nodejs::scripts();
            init["is_module"] = interpreter::is_module(&bundle.source).into();
            init["has_locales"] = bundle.boardgame.is_some().into();
        }
        // No rules have run so far, so the executable may be the cause.
        let early_error = |error: io::Error| match nodejs.map(|it| it.probe_again(bundle, &error)) {
            Some(Err(message)) => start_error(&message),
            _ => start_error(&error),
        };
        let mut runner = Self::launch(launch, nodejs, limits).map_err(early_error)?;
        let ms = milliseconds(limits.load);
        let mut sent = frames::write_all(
            &mut runner.calls,
            &[init.to_string().as_bytes(), bundle.source.as_bytes()],
        );
        if let Some(nodejs) = nodejs {
            let results = sent.and_then(|()| runner.receive()).map_err(early_error)?;
            nodejs.verify(results, bundle).map_err(|message| start_error(&message))?;
            let resident = runner.process.id().and_then(Memory::of).map(|it| it.resident);
            runner.resident_max = Some(resident.unwrap_or(0) + limits.memory as u64 / 2 * 3);
            runner.room = isize::try_from(limits.memory / 2).ok();
            runner.watch(limits.load);
            sent = Ok(());
        }
        match sent.and_then(|()| runner.receive()) {
            Ok(_) if runner.excess().is_some() => Err(RulesError::Thrown {
                message: format!("Loading the rules took more than {ms} ms"),
                stack: String::new(),
                log: Vec::new(),
            }),
            Ok(about) => Ok((runner, parse_reply(&about, 0)?)),
            Err(error) => Err(runner.terminate(&error, ms)),
        }
    }

    fn launch(launch: &Launch, nodejs: Option<&Nodejs>, limits: Limits) -> io::Result<Self> {
        let (child_input, calls) = io::pipe()?;
        let (replies, child_output) = io::pipe()?;
        let command = match (nodejs, launch) {
            (Some(nodejs), _) => {
                let mut command = nodejs.command(limits);
                // Its report of a full heap would break the server's log format.
                command.stderr(Stdio::null());
                Some(command)
            }
            (None, Launch::Process(program, arguments)) => {
                let mut command = Command::new(program);
                // Use the same time zone on every node. glibc's arenas for further threads grow in small steps, and
                // distort the measured memory.
                command.args(arguments).env_clear().env("TZ", "UTC0").env("MALLOC_ARENA_MAX", "1");
                command.envs(serverv2_platform::inherited_env());
                Some(command)
            }
            (None, Launch::Thread) => None,
        };
        let child = if let Some(mut command) = command {
            // Keep signals for the parent's group, such as Ctrl-C, from ending battles during its shutdown.
            Some(command.process_group(0).stdin(child_input).stdout(child_output).spawn()?)
        } else {
            thread::Builder::new()
                .name("rules".into())
                .spawn(move || serve(child_input, child_output, false))?;
            None
        };
        let process = Arc::new(Process::new(child));
        process.id().into_iter().for_each(kill_first_for_memory);
        let mut guard = None;
        if let Some(id) = process.id().filter(|_| nodejs.is_some()) {
            // Node aborts when its heap is full.
            disable_core_dump(id);
            guard = OrphanGuard::start(id)?;
        }
        let (calls, replies) = (Pipe::new(calls, &process)?, Pipe::new(replies, &process)?);
        Ok(Self {
            calls,
            replies: Inbox::new(replies),
            batch: Batch::default(),
            process,
            resident_max: None,
            room: None,
            _guard: guard,
        })
    }

    /// Starts to enforce the limits of the next reply, unless the process does that itself.
    fn watch(&mut self, time_limit: Duration) {
        let watch = &mut self.replies.pipe.watch;
        let lease = watch.as_ref().map(|it| it.lease).or_else(|| self.process.id().map(Lease::new));
        *watch =
            lease.zip(self.resident_max).map(|(lease, bytes)| Watch::new(lease, time_limit, bytes));
    }

    pub(crate) fn is_full(&self) -> bool {
        self.room.is_some_and(|room| room < 0)
    }

    fn excess(&self) -> Option<Excess> {
        self.replies.pipe.watch.as_ref()?.excess
    }

    pub(crate) fn process(&self) -> &Arc<Process> {
        &self.process
    }

    /// Frees the `dropped` battles and sends calls with their time limits, without waiting. All earlier replies must have
    /// been taken.
    pub(crate) fn send<'a>(
        &mut self,
        calls: impl IntoIterator<Item = (&'a str, Duration)>,
        mut dropped: Vec<u64>,
    ) {
        let mut batch = Batch::default();
        for (request, time_limit) in calls {
            let (ms, dropped) = (milliseconds(time_limit), std::mem::take(&mut dropped));
            let header = serde_json::to_vec(&CallHeader { ms, dropped }).unwrap_or_default();
            if frames::write_any_size(&mut batch.frames, &[&header, request.as_bytes()]).is_err() {
                self.process.discard();
            }
            batch.awaited.push_back((time_limit, batch.frames.len()));
        }
        batch.is_single = batch.awaited.len() == 1;
        match self.calls.try_write(&batch.frames) {
            Ok(written) => batch.written = written,
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.process.discard(),
            // Writing is tried again before a reply is awaited.
            Err(_) => {}
        }
        self.batch = batch;
        self.watch_next_call();
    }

    fn watch_next_call(&mut self) {
        match self.batch.awaited.front() {
            Some(&(time_limit, _)) if !self.process.is_lost() => self.watch(time_limit),
            Some(_) => {}
            None => self.batch = Batch::default(),
        }
    }

    /// Whether [`Self::next_reply`] would return without waiting.
    pub(crate) fn has_reply(&self) -> bool {
        self.process.is_lost() || frames::are_whole(2, self.replies.buffered())
    }

    /// Whether the pipe has taken all calls.
    pub(crate) fn has_sent_all(&self) -> bool {
        self.batch.written == self.batch.frames.len()
    }

    /// Returns what to poll before [`Self::fetch`].
    pub(crate) fn poll_fd(&self) -> PollFd<'_> {
        self.replies.poll_fd()
    }

    /// Reads what has arrived, without waiting. After `false`, only [`Self::next_reply`] can go on.
    pub(crate) fn fetch(&mut self) -> bool {
        self.replies.buffered().len() < FETCHED_BYTES_MAX && self.replies.fetch().unwrap_or(false)
    }

    /// Checks the limits of a call that keeps a caller of [`Self::fetch`] waiting. After `false`, only
    /// [`Self::next_reply`] can go on.
    pub(crate) fn check_limits(&mut self) -> bool {
        self.replies.pipe.watch.as_mut().is_none_or(|watch| watch.check().is_ok())
    }

    /// Waits for the reply to the oldest call that was sent. After [`RunnerLoss`] the process is gone.
    pub(crate) fn next_reply(&mut self) -> Result<RawReply, RunnerLoss> {
        let call = self.batch.awaited.pop_front().filter(|_| !self.process.is_lost());
        let (time_limit, end) = call.ok_or(RunnerLoss::Unattributed)?;
        let is_single = self.batch.is_single;
        self.checked_reply(time_limit, end)
            .map_err(|loss| if is_single { loss } else { RunnerLoss::Unattributed })
    }

    fn checked_reply(&mut self, time_limit: Duration, end: usize) -> Result<RawReply, RunnerLoss> {
        let ms = milliseconds(time_limit);
        let reply = self.exchange(end, ms).map_err(|error| match self.terminate(&error, ms) {
            error if error == out_of_memory() => RunnerLoss::OutOfMemory(error),
            error => RunnerLoss::DuringCall(error),
        })?;
        usage::count_call(reply.cost.cpu);
        self.room = self.room.map(|room| room.saturating_sub(reply.cost.heap_growth));
        let is_interrupted = self.resident_max.is_some() && reply.payload.is_empty();
        let is_signalled = self.excess().is_some();
        let is_slow = self.batch.is_single || reply.cost.cpu >= time_limit;
        if is_interrupted && !(is_signalled && is_slow) {
            // The signal was not ours, or was meant for another call of the batch.
            self.process.discard();
            return Err(RunnerLoss::DuringCall(RulesError::RunnerLost("was interrupted".into())));
        }
        if is_interrupted || !is_signalled {
            self.watch_next_call();
        } else if self.batch.awaited.is_empty() {
            // The call has returned before its interruption, which would hit the next one.
            self.process.discard();
        }
        if let Some(error) = reply.out_of_memory() {
            // The failed allocation may have left any data inconsistent, including data shared between battles.
            self.process.discard();
            return Err(RunnerLoss::OutOfMemory(error));
        }
        Ok(reply)
    }

    /// Writes the batch up to `end`, and reads a reply. To wait until the pipe takes later calls too could deadlock, because
    /// the runner may be waiting to write.
    fn exchange(&mut self, end: usize, ms: u64) -> io::Result<RawReply> {
        if let Some(rest) = self.batch.frames.get(self.batch.written..end) {
            self.calls.write_all(rest)?;
            self.batch.written = end;
        }
        let cost = serde_json::from_slice(&self.receive()?)?;
        let payload = match frames::read_or_skip(&mut self.replies)? {
            Ok(payload) => payload,
            // The rules are at fault, and the process can go on with its other battles.
            Err(bytes) => {
                let message = format!(
                    "the messages, choices, views and state of one call have {bytes} bytes of JSON, but the limit is {} MiB",
                    frames::BYTES_MAX >> 20
                );
                serde_json::to_vec(&Exception { message, stack: String::new(), log: Vec::new() })?
            }
        };
        Ok(RawReply { cost, payload, ms })
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        frames::read(&mut self.replies)?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Kills the process after a pipe error, and returns the cause of the failure.
    fn terminate(&self, error: &io::Error, ms: u64) -> RulesError {
        if error.kind() == io::ErrorKind::TimedOut {
            self.process.discard();
            return RulesError::RunnerLost("hangs without using CPU".into());
        }
        let timed_out = RulesError::TimedOut(TimedOutCall { ms, stack: String::new() });
        let full_heap = [Signal::ABORT, Signal::TRAP].map(|it| Some(it.as_raw()));
        match self.process.discard_and_wait() {
            _ if self.excess() == Some(Excess::Memory) => out_of_memory(),
            // Node aborts in the same way if it cannot start a thread.
            Some(status)
                if self.resident_max.is_some()
                    && full_heap.contains(&status.signal())
                    && !are_threads_scarce() =>
            {
                out_of_memory()
            }
            _ if self.excess() == Some(Excess::Time) => timed_out,
            Some(status) if status.code() == Some(HUNG_EXIT_CODE.into()) => timed_out,
            // The interpreter raises these by itself, and would on any node.
            Some(status)
                if [Signal::SEGV, Signal::ILL]
                    .iter()
                    .any(|it| status.signal() == Some(it.as_raw())) =>
            {
                RulesError::thrown(format!("the rules' interpreter crashed: {status}"))
            }
            _ if error.kind() == io::ErrorKind::InvalidData => {
                RulesError::thrown(format!("the rules sent an invalid reply: {error}"))
            }
            Some(status) => RulesError::RunnerLost(format!("exited: {status}")),
            None => RulesError::RunnerLost("exited".into()),
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Parses a reply from the host. Anything that is not a JSON object is the stack trace of a call that timed out.
fn parse_reply<T: Reply>(payload: &[u8], ms: u64) -> Result<T, RulesError> {
    if !payload.starts_with(b"{") {
        let stack = String::from_utf8_lossy(payload).into_owned();
        return Err(RulesError::TimedOut(TimedOutCall { ms, stack }));
    }
    if payload.starts_with(EXCEPTION_PREFIX) {
        let Exception { message, stack, log } = serde_json::from_slice(payload)
            .map_err(|error| RulesError::RunnerLost(error.to_string()))?;
        return Err(RulesError::Thrown { message, stack, log });
    }
    T::parse(payload)
        .map_err(|error| RulesError::thrown(format!("the rules sent an invalid reply: {error}")))
}
