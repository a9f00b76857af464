//! The operating system user: its name, and its files.

use rustix::fs::Mode;

/// Returns the name of the user who runs this command, for the logs.
pub fn operator() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].iter().filter_map(|name| std::env::var(name).ok());
    let mut plain =
        names.filter(|name| !name.is_empty() && name.bytes().all(|it| it.is_ascii_graphic()));
    plain.next().unwrap_or_else(|| "unknown".to_owned())
}

/// Keeps other users from reading the files that this process creates from now on.
pub fn keep_new_files_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}
