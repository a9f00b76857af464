//! Identifies the operating system user.

/// Returns the name of the user who runs this command, for the logs.
pub fn operator() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].iter().filter_map(|name| std::env::var(name).ok());
    let mut plain =
        names.filter(|name| !name.is_empty() && name.bytes().all(|it| it.is_ascii_graphic()));
    plain.next().unwrap_or_else(|| "unknown".to_owned())
}
