//! Execution environment of a cluster process: directly on this host, in its own network namespace, or in a container.

use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::containers::Container;
use super::disk::library;
use crate::error::{ErrorContext as _, HarnessError};

/// Preloaded library that gives a process's connections a fixed source address.
const SOURCE: &str = include_str!("../../../tests/faults/source.c");

/// Directories of the networking tools, which are often not in an ordinary user's `PATH`.
const TOOL_DIRS: &str = "/usr/local/sbin:/usr/sbin:/sbin";

/// The environment in which a process runs.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) address: IpAddr,
    kind: HostKind,
}

#[derive(Clone, Debug)]
enum HostKind {
    /// Directly on this host, optionally with a source address that identifies the process.
    Local(Option<Ipv4Addr>),
    /// In a network namespace, given as a file that `nsenter` accepts.
    Namespace(PathBuf),
    Container(Container),
}

impl Host {
    /// Runs directly on this host.
    pub(crate) fn local() -> Self {
        Self { address: Ipv4Addr::LOCALHOST.into(), kind: HostKind::Local(None) }
    }

    /// Runs on this host, with outgoing connections from the given address. Requires a C compiler.
    pub(crate) fn with_source_address(source: Ipv4Addr) -> Self {
        Self { kind: HostKind::Local(Some(source)), ..Self::local() }
    }

    pub(crate) fn in_namespace(address: Ipv4Addr, namespace: PathBuf) -> Self {
        Self { address: address.into(), kind: HostKind::Namespace(namespace) }
    }

    pub(crate) fn container(container: &Container) -> Self {
        Self { address: container.address.into(), kind: HostKind::Container(container.clone()) }
    }

    /// Returns the container, if the process runs in one.
    pub(crate) fn as_container(&self) -> Option<&Container> {
        match &self.kind {
            HostKind::Container(container) => Some(container),
            HostKind::Local(_) | HostKind::Namespace(_) => None,
        }
    }

    /// Returns the environment variables that the process needs. Other components may set the same names.
    pub(crate) fn env(&self) -> Vec<(&'static str, PathBuf)> {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        let HostKind::Local(Some(source)) = self.kind else { return Vec::new() };
        let library = LIBRARY.get_or_init(|| library::compiled("source", SOURCE));
        vec![("LD_PRELOAD", library.clone()), ("SOURCE_ADDRESS", source.to_string().into())]
    }

    /// Wraps a command so that it runs in this environment. Set its streams and process group afterwards.
    ///
    /// `nsenter` execs the command, so the pid stays the same. The command's variables are set only inside the
    /// namespace, so that its preloaded libraries do not affect other programs. A container ignores the command and
    /// runs its own.
    pub(crate) fn wrap_command(&self, command: Command) -> Command {
        let namespace = match &self.kind {
            HostKind::Local(_) => return command,
            HostKind::Namespace(namespace) => namespace,
            HostKind::Container(container) => return container.start(),
        };
        let mut entering = tool("nsenter");
        entering.arg(format!("--net={}", namespace.display())).args(["--", "env"]);
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => {
                    let mut pair = name.to_owned();
                    pair.push("=");
                    pair.push(value);
                    entering.arg(pair);
                }
                None => drop(entering.arg("-u").arg(name)),
            }
        }
        entering.arg(command.get_program()).args(command.get_args());
        if let Some(dir) = command.get_current_dir() {
            entering.current_dir(dir);
        }
        entering
    }
}

/// Returns a command for a networking tool, with the extended search path.
pub(crate) fn tool(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", path());
    command
}

/// Returns `PATH` extended with the directories of the networking tools.
pub(crate) fn path() -> String {
    let own = std::env::var("PATH").unwrap_or_default();
    if own.is_empty() { TOOL_DIRS.to_owned() } else { format!("{own}:{TOOL_DIRS}") }
}

/// Runs a command to completion with the given stdin, and returns its stdout.
pub(crate) fn run(command: &mut Command, input: &str) -> Result<String, HarnessError> {
    let operation = format!("run {command:?}");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().context(&operation)?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the command does not read its input, its exit status and stderr explain why.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output().context(&operation)?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(HarnessError::new(operation, format!("{}: {}", output.status, stderr.trim())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_variables_are_set_only_inside_the_namespace() {
        let host = Host::in_namespace(Ipv4Addr::new(10, 0, 0, 1), "/proc/1/fd/7".into());
        let mut command = Command::new("/bin/server");
        command.arg("run").env("LD_PRELOAD", "a.so").current_dir("/tmp");
        let inside = host.wrap_command(command);
        let words: Vec<_> = inside.get_args().map(|word| word.to_string_lossy()).collect();
        let expected = ["--net=/proc/1/fd/7", "--", "env", "LD_PRELOAD=a.so", "/bin/server", "run"];
        assert_eq!(words, expected);
        assert!(
            inside.get_envs().all(|(name, _)| name == "PATH"),
            "nothing is preloaded into nsenter"
        );
        assert_eq!(inside.get_current_dir(), Some("/tmp".as_ref()));
    }
}
