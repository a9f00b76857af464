//! Who uses this program.

/// Who gives commands from this shell, for the log.
pub fn operator() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].iter().filter_map(|name| std::env::var(name).ok());
    let mut plain =
        names.filter(|name| !name.is_empty() && name.bytes().all(|it| it.is_ascii_graphic()));
    plain.next().unwrap_or_else(|| "somebody".to_owned())
}
