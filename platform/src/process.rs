//! Measures and limits processes.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, test_kill_process};

use crate::{is_linux, proc_path, read_proc};

/// The resident memory of a process, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// The current size.
    pub resident: u64,
    /// The largest size so far, if the kernel reports it.
    pub peak: Option<u64>,
    /// The part that no file backs (heap and stacks), if the kernel reports it.
    pub anonymous: Option<u64>,
}

impl Memory {
    /// Measures this process.
    pub fn own() -> Option<Self> {
        Self::parse(&read_proc("self/status")?)
    }

    /// Measures another process.
    pub fn of(id: u32) -> Option<Self> {
        Self::parse(&read_proc(&format!("{id}/status"))?)
    }

    fn parse(status: &str) -> Option<Self> {
        let field = |name: &str| {
            let value = status.lines().find_map(|line| line.strip_prefix(name))?;
            value.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| 1024 * kib)
        };
        let (peak, anonymous) = (field("VmHWM:"), field("RssAnon:"));
        Some(Self { resident: field("VmRSS:")?, peak, anonymous })
    }
}

/// Reads the size of this process's data and stacks, which is faster than [`Memory::own`].
pub struct DataSize(File);

impl DataSize {
    /// Returns `None` if the system does not report the size.
    pub fn open() -> Option<Self> {
        File::open(proc_path("self/statm")?).ok().map(Self)
    }

    /// Returns the current size.
    pub fn bytes(&self) -> Option<usize> {
        let mut text = [0; 128];
        let length = self.0.read_at(&mut text, 0).ok()?;
        let pages: usize = str::from_utf8(&text[..length]).ok()?.split(' ').nth(5)?.parse().ok()?;
        Some(pages * rustix::param::page_size())
    }
}

/// Returns whether the process exists and, on Linux, is not a zombie.
pub fn is_running(id: i32) -> bool {
    if !is_linux() {
        return Pid::from_raw(id).is_some_and(|id| test_kill_process(id) != Err(Errno::SRCH));
    }
    let stat = read_proc(&format!("{id}/stat")).unwrap_or_default();
    state_and_ticks(&stat).is_some_and(|(state, _)| !matches!(state, "Z" | "X"))
}

/// Reads a clock for the work of a process's main thread: its CPU time to about 10 ms on Linux, and elapsed time
/// elsewhere.
pub fn main_thread_clock(id: u32) -> Option<Duration> {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    if is_linux() { cpu_in(&format!("{id}/task/{id}/stat")) } else { Some(START.elapsed()) }
}

/// Returns the CPU ticks of a process, or `None` if one of its threads may be runnable. A process that is starved of CPU
/// is runnable.
pub fn ticks_if_idle(id: u32) -> Option<u64> {
    let tasks = fs::read_dir(proc_path(&format!("{id}/task"))?).ok()?;
    tasks
        .map(|it| task_ticks_if_idle(&fs::read_to_string(it.ok()?.path().join("stat")).ok()?))
        .sum()
}

fn task_ticks_if_idle(stat: &str) -> Option<u64> {
    state_and_ticks(stat).and_then(|(state, ticks)| (state != "R").then_some(ticks))
}

fn cpu_in(name: &str) -> Option<Duration> {
    let (_, ticks) = state_and_ticks(&read_proc(name)?)?;
    Some(Duration::from_millis(1_000 * ticks / rustix::param::clock_ticks_per_second().max(1)))
}

/// Parses a `stat` file.
fn state_and_ticks(stat: &str) -> Option<(&str, u64)> {
    // The name before the last parenthesis may contain anything.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    let ticks = fields.skip(10).take(2).map(|ticks| ticks.parse::<u64>().ok());
    Some((state, ticks.sum::<Option<u64>>()?))
}

/// Keeps a process from leaving a core dump. Does nothing on macOS, which writes none by default.
pub fn disable_core_dump(id: u32) {
    set_limit(id, Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
}

/// Makes Linux kill this process before others when memory runs out.
pub fn kill_first_for_memory(id: u32) {
    // The process may have exited.
    let _ = proc_path(&format!("{id}/oom_score_adj")).map(|path| fs::write(path, "1000"));
}

/// Makes Linux end a process after at least this many further seconds of CPU time. See also [`OrphanGuard`].
pub fn limit_further_cpu(id: u32, seconds: u64) {
    if let Some(used) = cpu_in(&format!("{id}/stat")) {
        let current = Some(used.as_secs() + 1 + seconds);
        set_limit(id, Resource::Cpu, Rlimit { current, ..getrlimit(Resource::Cpu) });
    }
}

#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "there is no prlimit"))]
fn set_limit(id: u32, resource: Resource, limit: Rlimit) {
    #[cfg(target_os = "linux")]
    if let Some(id) = Pid::from_raw(id.cast_signed()).filter(|_| is_linux()) {
        // The process may have exited.
        let _ = rustix::process::prlimit(Some(id), resource, limit);
    }
}

/// The fallback for [`limit_further_cpu`]: a shell that kills a child when this is dropped or this process dies.
pub struct OrphanGuard(Child);

impl OrphanGuard {
    /// Guards a child that leads its own process group. Returns `None` on Linux.
    pub fn start(id: u32) -> io::Result<Option<Self>> {
        if is_linux() {
            return Ok(None);
        }
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "read -r _; kill -s KILL -- \"-$0\"", &id.to_string()]);
        // The group's id cannot be reused while the shell is a member.
        shell.process_group(id.cast_signed()).stdin(Stdio::piped());
        Ok(Some(Self(shell.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)))
    }
}

impl Drop for OrphanGuard {
    fn drop(&mut self) {
        // Waiting closes the shell's input first.
        let _ = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_parsed_from_proc_status() {
        let status = "Name:\tserverv2\nVmRSS:\t   10240 kB\nRssAnon:\t    8192 kB\n";
        let memory = Memory { resident: 10 << 20, peak: None, anonymous: Some(8 << 20) };
        assert_eq!(Memory::parse(status), Some(memory));
        assert_eq!(Memory::parse("VmRSS:\tmuch\n"), None);
    }

    #[test]
    fn a_runnable_task_is_never_idle() {
        let stat = |state: &str| format!("7 (a) R b) {state} 1 7 7 0 -1 0 90 0 0 0 30 12 5 5 20 0");
        assert_eq!(task_ticks_if_idle(&stat("R")), None);
        for state in ["S", "T", "t", "D"] {
            assert_eq!(task_ticks_if_idle(&stat(state)), Some(42));
        }
    }
}
