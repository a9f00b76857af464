//! Everything that is specific to Linux, each with a fallback for other Unix systems.
//!
//! The fallbacks let authors run `dev`, `demo` and the `rules` commands on macOS, and are not meant for production. A
//! measurement that only Linux provides is `None` elsewhere. To test the fallbacks, a debug build uses them on Linux too
//! if `SERVERV2_PORTABLE` is set.

mod cgroup;
mod cores;
pub mod memory;
pub mod net;
pub mod process;
pub mod shares;
pub mod tasks;

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs, io};

pub use cores::{GroupCpu, cores};

const PORTABLE_VARIABLE: &str = "SERVERV2_PORTABLE";

fn is_linux() -> bool {
    static IS_PORTABLE: LazyLock<bool> = LazyLock::new(|| env::var_os(PORTABLE_VARIABLE).is_some());
    cfg!(target_os = "linux") && !(cfg!(debug_assertions) && *IS_PORTABLE)
}

fn proc_path(name: &str) -> Option<PathBuf> {
    is_linux().then(|| format!("/proc/{name}").into())
}

fn read_proc(name: &str) -> Option<String> {
    fs::read_to_string(proc_path(name)?).ok()
}

/// Returns the variable that a child with a cleared environment needs in order to use the same fallbacks.
pub fn inherited_env() -> Option<(&'static str, &'static str)> {
    (!is_linux()).then_some((PORTABLE_VARIABLE, "1"))
}

/// Returns a path that starts this program. On Linux, it starts the running version even if the file has been replaced.
pub fn own_executable() -> PathBuf {
    let path = proc_path("self/exe").or_else(|| env::current_exe().ok());
    path.unwrap_or_else(|| env::args_os().next().unwrap_or_default().into())
}

/// Returns this host's name, followed by a line break.
pub fn hostname() -> Option<String> {
    read_proc("sys/kernel/hostname")
}

/// Sets the niceness of the calling thread. Does nothing on other systems, where it would apply to the whole process.
pub fn set_thread_niceness(niceness: i32) -> io::Result<()> {
    if is_linux() {
        rustix::process::setpriority_process(None, niceness)?;
    }
    Ok(())
}

/// Counts open file descriptors. Linux reports the count as the size of their directory, except before 6.2, where the
/// size is 0.
pub fn open_files() -> Option<u64> {
    let dir = proc_path("self/fd")?;
    match fs::metadata(&dir).ok()?.len() {
        // Exclude the descriptor used to read the directory.
        0 => u64::try_from(fs::read_dir(dir).ok()?.count().saturating_sub(1)).ok(),
        open => Some(open),
    }
}

/// Returns the highest soft limit on open files under this hard limit. `None` means unlimited.
pub fn open_files_max(hard_limit: Option<u64>) -> Option<u64> {
    /// macOS may refuse more, even without a hard limit.
    const OPEN_MAX: u64 = 10_240;
    if is_linux() { hard_limit } else { Some(hard_limit.map_or(OPEN_MAX, |it| it.min(OPEN_MAX))) }
}

/// Makes glibc's allocator return freed memory to the system. Call it before any thread is started.
///
/// By default, freeing one large block raises the amount that each thread's arena keeps to twice that block's size. After
/// a few uploads of a pack, a node would hold 60 MiB that it does not use. Setting the threshold turns that off.
#[allow(unsafe_code, reason = "declares a C function")]
pub fn limit_kept_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if is_linux() {
        use std::ffi::c_int;

        const M_MMAP_THRESHOLD: c_int = -3;
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_MMAP_THRESHOLD, 1024 * 1024);
    }
}
