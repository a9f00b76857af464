//! Deterministic randomness. Each seed runs in its own process, in which a preloaded library (`entropy.c`) replaces the
//! kernel's random numbers with ones derived from the seed.
//!
//! Hash map order, the runtime's choice between ready branches, election timeouts, nonces and proposal seeds are
//! therefore the same in every run of a seed, without changes to the code that uses them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const SOURCE: &str = include_str!("entropy.c");

/// Compiles the library next to this executable and returns its path.
pub(crate) fn library() -> io::Result<PathBuf> {
    let library = env::current_exe()?.with_file_name("sim-entropy.so");
    // Build under a temporary name, because another process may be using or building the library.
    let temporary = library.with_extension(format!("{}.so", std::process::id()));
    let source = temporary.with_extension("c");
    fs::write(&source, SOURCE)?;
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-O1", "-Wall", "-o"]).arg(&temporary).arg(&source);
    let status = compiler.status();
    fs::remove_file(&source)?;
    if !status?.success() {
        return Err(io::Error::other("cc failed to compile entropy.c"));
    }
    fs::rename(temporary, &library)?;
    Ok(library)
}

/// Returns a command that runs this executable for one seed.
pub(crate) fn process(library: &Path, seed: u64) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.env("LD_PRELOAD", library).env("ENTROPY", seed.to_string());
    command.args(["--here", "--seed", &seed.to_string()]);
    Ok(command)
}

/// Returns whether this process runs with seeded entropy.
pub(crate) fn is_seeded() -> bool {
    env::var_os("ENTROPY").is_some()
}
