//! The process in which rules run. [`serve`] is its main loop, and [`Runner`] is the server's client for it.
//!
//! It is a separate process because the interpreter checks for interruption only occasionally, and some JavaScript
//! built-ins can run for hours in a single step. In that case the process exits, and its other battles continue in
//! another runner.

use std::io::{self, BufReader, PipeReader, PipeWriter, Read, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rustix::time::ClockId;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::bundle::Bundle;
use crate::call::{About, Fault, Hang};
use crate::interpreter::{self, Exception, Limits, computed};
use crate::memory::Meter;
use crate::process::{Pipe, Process};
use crate::{frames, usage};

/// Exit code of a runner whose call did not return.
const HUNG: u8 = 75;
/// Interval between watchdog checks.
const WATCH_EVERY: Duration = Duration::from_millis(500);

/// Prefix of a reply that reports an exception.
const FAULT: &[u8] = b"{\"fault\"";
const OUT_OF_MEMORY: &str = "InternalError: out of memory";

/// How runners are started.
#[derive(Clone, Debug)]
pub enum Launch {
    /// As a child process with this program and these arguments. The program must call [`serve`].
    Process(PathBuf, Vec<String>),
    /// As a thread of this process, which cannot be killed if it hangs. For tests.
    Thread,
}

/// The first frame sent to a runner.
#[derive(Serialize, Deserialize)]
struct Order {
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
pub(crate) struct Cost {
    pub(crate) cpu: Duration,
    /// Bytes; negative if the heap has shrunk.
    pub(crate) heap_growth: isize,
    /// Whether the process exceeded its memory limit.
    is_out_of_memory: bool,
}

/// Reads and loads a bundle, then serves calls until the input ends. `is_alone` means that this process does nothing
/// else, so it may exit when a call hangs.
pub fn serve(calls: impl Read, mut answers: impl Write, is_alone: bool) -> io::Result<()> {
    let mut calls = BufReader::new(calls);
    let Some(order) = frames::read(&mut calls)? else { return Ok(()) };
    let order: Order = serde_json::from_slice(&order)?;
    let Some(source) = frames::read(&mut calls)? else { return Ok(()) };
    let source = String::from_utf8(source).map_err(io::Error::other)?;
    let deadline = Arc::<AtomicU64>::default();
    if is_alone {
        let deadline = deadline.clone();
        thread::Builder::new().name("watch".into()).spawn(move || watch(&deadline))?;
    }
    let watched = |longest: Duration| {
        let until = computed(ClockId::ProcessCPUTime) + 2 * longest + WATCH_EVERY;
        deadline.store(until.as_millis().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
    };
    watched(order.limits.load);
    let meter = Meter::new(order.limits.memory, is_alone);
    let limits = Limits { memory: meter.hard_limit(), ..order.limits };
    let served = interpreter::with(limits, &order.file, &source, |loaded| {
        deadline.store(0, Ordering::Relaxed);
        let (loaded, about) = match loaded {
            Ok(loaded) => loaded,
            Err(exception) => {
                return frames::write(&mut answers, &serde_json::to_vec(&exception)?);
            }
        };
        frames::write(&mut answers, about.as_bytes())?;
        let mut used = meter.used();
        while let Some(header) = frames::read(&mut calls)? {
            let CallHeader { ms, dropped } = serde_json::from_slice(&header)?;
            let Some(request) = frames::read(&mut calls)? else { break };
            let request = std::str::from_utf8(&request).map_err(io::Error::other)?;
            let longest = Duration::from_millis(ms);
            watched(longest);
            dropped.into_iter().for_each(|battle| loaded.forget(battle));
            let cpu_before = computed(ClockId::ThreadCPUTime);
            let answer = loaded.call(request, longest).unwrap_or_else(|stack| stack);
            deadline.store(0, Ordering::Relaxed);
            let cpu = computed(ClockId::ThreadCPUTime).saturating_sub(cpu_before);
            let used_before = std::mem::replace(&mut used, meter.used());
            let heap_growth = used.wrapping_sub(used_before).cast_signed();
            let cost = Cost { cpu, heap_growth, is_out_of_memory: meter.is_exceeded(used, cpu) };
            frames::write_all(&mut answers, &[&serde_json::to_vec(&cost)?, answer.as_bytes()])?;
        }
        Ok(())
    });
    served.map_err(io::Error::other)?
}

/// Exits the process if a call passes its deadline.
fn watch(deadline: &AtomicU64) {
    loop {
        thread::sleep(WATCH_EVERY);
        let until = deadline.load(Ordering::Relaxed);
        if until > 0 && computed(ClockId::ProcessCPUTime) > Duration::from_millis(until) {
            std::process::exit(HUNG.into());
        }
    }
}

/// The server's connection to a runner.
pub(crate) struct Runner {
    calls: Pipe<PipeWriter>,
    answers: BufReader<Pipe<PipeReader>>,
    process: Arc<Process>,
}

/// Error returned when a runner is lost and a call has no reply.
pub(crate) enum Lost {
    /// The runner was gone before the call.
    Before,
    /// The runner was lost during the call, for this reason.
    Meanwhile(Fault),
    /// The runner reached its memory limit during the call. Holds the error to report if it ran no other battle.
    OutOfMemory(Fault),
}

/// A reply that has not been parsed yet.
pub(crate) struct Reply {
    pub(crate) cost: Cost,
    answer: Vec<u8>,
    ms: u64,
}

impl Reply {
    pub(crate) fn read<A: DeserializeOwned>(&self) -> Result<A, Fault> {
        read(&self.answer, self.ms)
    }

    /// Returns the error to report if the call ran out of memory.
    fn out_of_memory(&self) -> Option<Fault> {
        let thrown = self.answer.starts_with(FAULT).then(|| self.read::<IgnoredAny>().err());
        match thrown.flatten() {
            // The interpreter throws null when it has no memory left even for the error.
            Some(Fault::Thrown { message, stack, log })
                if message.ends_with("out of memory") || message == "thrown: null" =>
            {
                let is_sure = self.cost.is_out_of_memory;
                let message = if is_sure { OUT_OF_MEMORY.into() } else { message };
                Some(Fault::Thrown { message, stack, log })
            }
            _ => self.cost.is_out_of_memory.then(|| Fault::Thrown {
                message: OUT_OF_MEMORY.into(),
                stack: String::new(),
                log: Vec::new(),
            }),
        }
    }
}

impl Runner {
    /// Starts a runner and loads the bundle.
    pub(crate) fn start(
        launch: &Launch,
        bundle: &Bundle,
        limits: Limits,
    ) -> Result<(Self, About), Fault> {
        let gone = |error: io::Error| Fault::Gone(format!("failed to start: {error}"));
        let mut runner = Self::launch(launch).map_err(gone)?;
        let order = Order { file: bundle.file.clone(), limits };
        let order = serde_json::to_vec(&order).map_err(|error| gone(error.into()))?;
        let asked = frames::write_all(&mut runner.calls, &[&order, bundle.source.as_bytes()])
            .and_then(|()| runner.receive());
        match asked {
            Ok(about) => Ok((runner, read(&about, 0)?)),
            Err(error) => Err(runner.end(&error, milliseconds(limits.load))),
        }
    }

    fn launch(launch: &Launch) -> io::Result<Self> {
        let (calls_there, calls) = io::pipe()?;
        let (answers, answers_there) = io::pipe()?;
        let child = match launch {
            Launch::Process(program, arguments) => Some(
                Command::new(program)
                    .args(arguments)
                    .env_clear()
                    // Use the same time zone on every node.
                    .env("TZ", "UTC0")
                    .stdin(calls_there)
                    .stdout(answers_there)
                    .stderr(Stdio::inherit())
                    .spawn()?,
            ),
            Launch::Thread => {
                thread::Builder::new()
                    .name("rules".into())
                    .stack_size(8 * 1024 * 1024)
                    .spawn(move || serve(calls_there, answers_there, false))?;
                None
            }
        };
        let process = Arc::new(Process::new(child));
        let (calls, answers) = (Pipe::new(calls, &process)?, Pipe::new(answers, &process)?);
        Ok(Self { calls, answers: BufReader::new(answers), process })
    }

    pub(crate) fn process(&self) -> &Arc<Process> {
        &self.process
    }

    /// Frees the `dropped` battles and makes one call. After [`Lost`] the process is gone.
    pub(crate) fn call(
        &mut self,
        request: &str,
        longest: Duration,
        dropped: &[u64],
    ) -> Result<Reply, Lost> {
        if self.process.is_gone() {
            return Err(Lost::Before);
        }
        let ms = milliseconds(longest);
        let reply = self
            .exchange(&CallHeader { ms, dropped: dropped.to_vec() }, request)
            .map_err(|error| Lost::Meanwhile(self.end(&error, ms)))?;
        usage::count_call(reply.cost.cpu);
        if let Some(fault) = reply.out_of_memory() {
            // The failed allocation may have left any data inconsistent, including data shared between battles.
            self.process.discard();
            return Err(Lost::OutOfMemory(fault));
        }
        Ok(reply)
    }

    fn exchange(&mut self, header: &CallHeader, request: &str) -> io::Result<Reply> {
        frames::write_all(&mut self.calls, &[&serde_json::to_vec(header)?, request.as_bytes()])?;
        let cost = serde_json::from_slice(&self.receive()?)?;
        Ok(Reply { cost, answer: self.receive()?, ms: header.ms })
    }

    fn receive(&mut self) -> io::Result<Vec<u8>> {
        frames::read(&mut self.answers)?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Kills the process after a pipe error, and returns the cause of the failure.
    fn end(&self, error: &io::Error, ms: u64) -> Fault {
        if error.kind() == io::ErrorKind::TimedOut {
            self.process.discard();
            return Fault::Gone("hangs without using CPU".into());
        }
        match self.process.discard_and_wait() {
            Some(status) if status.code() == Some(HUNG.into()) => {
                Fault::TooLong(Hang { ms, stack: String::new() })
            }
            Some(status) => Fault::Gone(format!("exited: {status}")),
            None => Fault::Gone("exited".into()),
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Parses a reply from the host. Anything that is not a JSON object is the stack trace of a call that timed out.
fn read<T: DeserializeOwned>(answer: &[u8], ms: u64) -> Result<T, Fault> {
    if !answer.starts_with(b"{") {
        let stack = String::from_utf8_lossy(answer).into_owned();
        return Err(Fault::TooLong(Hang { ms, stack }));
    }
    if answer.starts_with(FAULT) {
        let Exception { message, stack, log } =
            serde_json::from_slice(answer).map_err(|error| Fault::Gone(error.to_string()))?;
        return Err(Fault::Thrown { message, stack, log });
    }
    serde_json::from_slice(answer)
        .map_err(|error| Fault::Gone(format!("sent an invalid reply: {error}")))
}
