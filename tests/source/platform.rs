//! Checks that only the `platform` crate uses what is specific to Linux. `make check-macos` finds further calls, but
//! not those that compile on macOS and behave differently there.

use crate::tidy::sources_in;

const LINUX_ONLY: &str = "\"/proc \"/sys/ /dev/shm target_os target_env os::linux libc:: rustix::thread prlimit \
    setpriority death_signal pidfd memfd eventfd inotify epoll fadvise set_tcp_user_timeout";

#[test]
fn only_the_platform_crate_is_specific_to_linux() {
    let dirs = ["src", "crates", "raft/src", "machine/src", "rules/src", "storage/src"];
    let mut found = Vec::new();
    for source in sources_in(&dirs, ".rs").iter().filter(|it| !it.path.contains("tests")) {
        let product = source.text.lines().take_while(|line| *line != "mod tests {");
        for (at, line) in product.enumerate().filter(|(_, it)| !it.trim_start().starts_with("//")) {
            let words = LINUX_ONLY.split(' ').filter(|word| line.contains(word));
            found.extend(words.map(|word| format!("{}:{}: {word}", source.path, at + 1)));
        }
    }
    assert!(found.is_empty(), "move these to platform, with a fallback: {found:#?}");
}
