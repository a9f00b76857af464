//! Reader for the PostgreSQL password file, `~/.pgpass`. Each line has the form `HOST:PORT:DATABASE:USER:PASSWORD`,
//! where `*` matches any value.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serverv2_base::text;

/// Maximum file size, enough for about ten thousand lines.
pub const BYTES_MAX: u64 = 1 << 20;

/// Returns the password from the first matching line, if the file exists.
pub(super) fn password(
    file: Option<&str>,
    [host, port]: [&str; 2],
    [user, database]: [Option<&str>; 2],
    warnings: &mut Vec<String>,
) -> Option<String> {
    let default_file = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".pgpass"));
    let file = file.map(PathBuf::from).or_else(default_file)?;
    let metadata = std::fs::metadata(&file).ok().filter(std::fs::Metadata::is_file)?;
    if metadata.permissions().mode() & 0o077 != 0 {
        let file = file.display();
        warnings
            .push(format!("{file} is accessible to other users: its passwords are ignored until you run chmod 600 on it"));
        return None;
    }
    let text = match text::file::read(&file, BYTES_MAX) {
        Ok(text) => text,
        Err(error) => {
            warnings.push(format!("cannot read the password file {}: {error}", file.display()));
            return None;
        }
    };
    // In the password file, `localhost` matches Unix sockets.
    let host = if host.starts_with('/') { "localhost" } else { host };
    let user = user.map(str::to_owned).or_else(|| std::env::var("USER").ok()).unwrap_or_default();
    let wanted = [host, port, database.unwrap_or(&user), &user];
    text.lines().find_map(|line| password_in(line, wanted))
}

fn password_in(line: &str, wanted: [&str; 4]) -> Option<String> {
    if line.starts_with('#') {
        return None;
    }
    let mut characters = line.chars();
    for wanted in wanted {
        let (mut field, mut may_be_wildcard) = (String::new(), true);
        loop {
            match characters.next()? {
                ':' => break,
                '\\' => {
                    may_be_wildcard = false;
                    field.push(characters.next()?);
                }
                other => field.push(other),
            }
        }
        if field != wanted && !(may_be_wildcard && field == "*") {
            return None;
        }
    }
    let (mut password, mut is_escaped) = (String::new(), false);
    for character in characters {
        if character == '\\' && !is_escaped {
            is_escaped = true;
            continue;
        }
        is_escaped = false;
        password.push(character);
    }
    Some(password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_yields_password_only_if_all_fields_match() {
        let wanted = ["db.example", "5432", "game", "ann"];
        for (line, password) in [
            ("db.example:5432:game:ann:secret", Some("secret")),
            ("*:*:*:ann:with\\:colon\\\\", Some("with:colon\\")),
            ("*:*:*:ann:with:colon", Some("with:colon")),
            ("\\*:*:*:ann:secret", None),
            ("db.example:5433:game:ann:secret", None),
            ("# *:*:*:ann:secret", None),
            ("*:*:*", None),
            ("", None),
        ] {
            assert_eq!(password_in(line, wanted).as_deref(), password, "{line}");
        }
    }
}
