//! One run of the server binary: the child process, its guard process and its captured output.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;

use serde_json::Value;

use super::{Log, Options, PANIC, PANIC_CAUGHT, binary};

pub(super) struct Process {
    pub(super) child: Child,
    guard: Child,
    /// The JSON of the `READY` line, or `Null` before it is printed.
    pub(super) ready: Value,
    pub(super) log: Log,
    readers: Vec<thread::JoinHandle<()>>,
    may_panic: &'static [&'static str],
}

impl Process {
    pub(super) fn launch(options: &Options, dir: &Path, disk: BTreeMap<&str, PathBuf>) -> Self {
        let binary = options.binary.as_deref().unwrap_or_else(|| binary());
        let has_no_limits = options.limits.is_empty();
        let mut command = Command::new(if has_no_limits { binary } else { Path::new("/bin/sh") });
        if !has_no_limits {
            let limits = options.limits.join(" && ulimit ");
            command.args(["-c", &format!("ulimit {limits} && exec \"$0\" \"$@\"")]).arg(binary);
        }
        command.arg(if options.production { "run" } else { "dev" });
        command.args(["--port", "0", "--data-dir"]).arg(dir).args(&options.args);
        // Skip the drain delays, unless a test sets them.
        let no_drain = [("DRAIN_NOTICE", "0"), ("DRAIN_PERIOD", "0")];
        command.current_dir(dir).env_clear().envs(no_drain);
        // The load of other tests would hold battles back, or move them. Benchmarks keep the default.
        if env!("CARGO_CRATE_NAME") == "it" {
            command.env("LOAD_CONTROL", "false");
        }
        // Most tests name a guest by the id that it was created with, also in what others see.
        command.env("GUEST_AUTH", "open");
        command.envs(options.env.iter().cloned()).envs(disk);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let mut child = command.spawn().expect("start the server binary");
        // The guard reads until its pipe closes, which happens when this process exits.
        let guard = Command::new("/bin/sh")
            .args(["-c", "read -r _; kill -s KILL -- \"-$0\"", &child.id().to_string()])
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .expect("start the guard");
        let log = Log::default();
        let readers = vec![
            log.follow("out", child.stdout.take().expect("stdout is piped")),
            log.follow("err", child.stderr.take().expect("stderr is piped")),
        ];
        let may_panic = options.may_panic;
        Self { child, guard, ready: Value::Null, log, readers, may_panic }
    }

    pub(super) fn kill(self) {
        drop(self);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Kill the guard first, so that it cannot signal a reused process id.
        let _ = self.guard.kill();
        let _ = self.guard.wait();
        let _ = self.child.kill();
        let _ = self.child.wait();
        for reader in self.readers.drain(..) {
            let _ = reader.join();
        }
        if thread::panicking() {
            eprintln!("--- end of the server's log\n{}", self.log.tail());
            return;
        }
        let is_expected = |line: &str| {
            line.contains(PANIC_CAUGHT)
                || self.may_panic.iter().any(|pattern| line.contains(pattern))
        };
        if let Some(line) = self.log.find(|line| line.contains(PANIC) && !is_expected(line)) {
            panic!("the server panicked: {line}\n{}", self.log.tail());
        }
    }
}
