//! The main loop of a runner with the built-in interpreter.

use std::io::{self, BufReader, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use rustix::time::ClockId;

use super::{CallCost, CallHeader, HUNG_EXIT_CODE, InitFrame};
use crate::frames;
use crate::interpreter::{self, Limits, read_clock};
use crate::memory::MemoryMeter;
use crate::process::PIPE_BYTES;

/// Interval between watchdog checks.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(500);

/// Stack space beyond the interpreter's limit, for native code that does not check it, in bytes.
const STACK_MARGIN: usize = 8 * 1024 * 1024;

/// Replies wait for those to further calls until their own calls have taken this much CPU time. `js/node-runner.js` has
/// the same value.
const FLUSH_AFTER: Duration = Duration::from_millis(1);

/// Reads and loads a bundle, then serves calls until the input ends. `is_own_process` means that this process does
/// nothing else, so it may exit when a call hangs.
pub fn serve(
    calls: impl Read + Send,
    replies: impl Write + Send,
    is_own_process: bool,
) -> io::Result<()> {
    let mut calls = BufReader::with_capacity(PIPE_BYTES, calls);
    let Some(init) = frames::read(&mut calls)? else { return Ok(()) };
    let init: InitFrame = serde_json::from_slice(&init)?;
    let thread =
        thread::Builder::new().name("rules".into()).stack_size(init.limits.stack + STACK_MARGIN);
    thread::scope(|scope| {
        let served =
            thread.spawn_scoped(scope, || serve_bundle(&init, calls, replies, is_own_process))?;
        served.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn serve_bundle(
    init: &InitFrame,
    mut calls: BufReader<impl Read>,
    mut replies: impl Write,
    is_own_process: bool,
) -> io::Result<()> {
    let Some(source) = frames::read(&mut calls)? else { return Ok(()) };
    let source = String::from_utf8(source).map_err(io::Error::other)?;
    let deadline = Arc::<AtomicU64>::default();
    if is_own_process {
        let deadline = deadline.clone();
        thread::Builder::new().name("watch".into()).spawn(move || watchdog(&deadline))?;
    }
    let arm_watchdog = |time_limit: Duration| {
        let until = read_clock(ClockId::ProcessCPUTime) + 2 * time_limit + WATCHDOG_INTERVAL;
        deadline.store(until.as_millis().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
    };
    arm_watchdog(init.limits.load);
    let meter = MemoryMeter::new(init.limits.memory, is_own_process);
    let limits = Limits { memory: meter.hard_limit(), ..init.limits };
    let served = interpreter::with_bundle(limits, &init.file, &source, |loaded| {
        deadline.store(0, Ordering::Relaxed);
        let (loaded, about) = match loaded {
            Ok(loaded) => loaded,
            Err(exception) => {
                return frames::write(&mut replies, &serde_json::to_vec(&exception)?);
            }
        };
        frames::write(&mut replies, about.as_bytes())?;
        let mut unwritten = Replies::new(meter);
        while let Some(header) = frames::read(&mut calls)? {
            let CallHeader { ms, dropped } = serde_json::from_slice(&header)?;
            let Some(request) = frames::read(&mut calls)? else { break };
            let request = std::str::from_utf8(&request).map_err(io::Error::other)?;
            let time_limit = Duration::from_millis(ms);
            arm_watchdog(time_limit);
            dropped.into_iter().for_each(|battle| loaded.forget(battle));
            let cpu_before = read_clock(ClockId::ThreadCPUTime);
            let payload = loaded.call(request, time_limit).unwrap_or_else(|stack| stack);
            deadline.store(0, Ordering::Relaxed);
            let cpu = read_clock(ClockId::ThreadCPUTime).saturating_sub(cpu_before);
            unwritten.push(cpu, payload);
            if unwritten.cpu >= FLUSH_AFTER || !frames::are_whole(2, calls.buffer()) {
                unwritten.flush(&mut replies)?;
            }
        }
        Ok(())
    });
    served.map_err(io::Error::other)?
}

/// Exits the process if a call passes its deadline.
fn watchdog(deadline: &AtomicU64) {
    loop {
        thread::sleep(WATCHDOG_INTERVAL);
        let until = deadline.load(Ordering::Relaxed);
        if until > 0 && read_clock(ClockId::ProcessCPUTime) > Duration::from_millis(until) {
            std::process::exit(HUNG_EXIT_CODE.into());
        }
    }
}

/// The replies that have yet to be written. Each write can wake the server, and measuring the memory takes a while.
struct Replies {
    /// Each call's CPU time and reply.
    waiting: Vec<(Duration, String)>,
    /// Their total CPU time.
    cpu: Duration,
    meter: MemoryMeter,
    /// The bytes that were allocated at the last write.
    used: usize,
}

impl Replies {
    fn new(meter: MemoryMeter) -> Self {
        Self { waiting: Vec::new(), cpu: Duration::ZERO, used: meter.used(), meter }
    }

    fn push(&mut self, cpu: Duration, reply: String) {
        self.cpu += cpu;
        self.waiting.push((cpu, reply));
    }

    /// An excess of memory spoils all replies. The heap's growth counts for the last call, the only one that can be long.
    fn flush(&mut self, to: impl Write) -> io::Result<()> {
        let used_before = std::mem::replace(&mut self.used, self.meter.used());
        let growth = self.used.wrapping_sub(used_before).cast_signed();
        let is_out_of_memory = self.meter.is_exceeded(self.used, std::mem::take(&mut self.cpu));
        let waiting = std::mem::take(&mut self.waiting);
        let costs = (1..).zip(&waiting).map(|(number, &(cpu, _))| {
            let heap_growth = if number == waiting.len() { growth } else { 0 };
            serde_json::to_vec(&CallCost { cpu, heap_growth, is_out_of_memory })
        });
        let costs = costs.collect::<Result<Vec<_>, _>>()?;
        let both = costs.iter().zip(&waiting).flat_map(|(cost, it)| [&cost[..], it.1.as_bytes()]);
        frames::write_any_size(to, &both.collect::<Vec<_>>())
    }
}
