//! Splits a connection URL into its parts, keyed by parameter name.

use std::collections::BTreeMap;

const SCHEMES: [&str; 2] = ["postgres://", "postgresql://"];
const FORMAT_ERROR: &str = "expected the format postgres://USER:PASSWORD@HOST:PORT/DATABASE";

/// Splits a connection URL into parameters. Errors never quote the input.
pub(super) fn parts(text: &str) -> Result<BTreeMap<String, String>, String> {
    let rest = SCHEMES.iter().find_map(|scheme| text.strip_prefix(scheme)).ok_or(FORMAT_ERROR)?;
    // A password may contain any character, including `@` and `/`, while the syntax of an address is restricted. The
    // credentials therefore end at the first `@` that is followed by a valid address.
    let splits = rest.match_indices('@').map(|(at, _)| (Some(&rest[..at]), &rest[at + 1..]));
    let mut candidates = std::iter::once((None, rest)).chain(splits);
    let found =
        candidates.find_map(|(userinfo, address)| Some((userinfo, address_parts(address)?)));
    let (userinfo, mut parts) = found.ok_or(FORMAT_ERROR)?;
    if let Some(userinfo) = userinfo {
        let (user, password) = match userinfo.split_once(':') {
            Some((user, password)) => (user, Some(password)),
            None => (userinfo, None),
        };
        let given = [("user", Some(user)), ("password", password)];
        for (name, value) in given {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                parts.entry(name.to_owned()).or_insert_with(|| decoded(value));
            }
        }
    }
    Ok(parts)
}

/// Parses `HOST:PORT,HOST:PORT/DATABASE?NAME=VALUE&NAME=VALUE`. Every part is optional.
fn address_parts(text: &str) -> Option<BTreeMap<String, String>> {
    let (location, query) = text.split_once('?').unwrap_or((text, ""));
    let (servers, database) = location.split_once('/').unwrap_or((location, ""));
    if database.contains('@') {
        return None;
    }
    let (mut hosts, mut ports) = (Vec::new(), Vec::new());
    for server in servers.split(',') {
        let (host, port) = match server.strip_prefix('[') {
            Some(inside) => {
                let (host, port) = inside.split_once(']')?;
                let is_address = host.parse::<std::net::Ipv6Addr>().is_ok();
                is_address.then_some((host, port.strip_prefix(':').unwrap_or(port)))?
            }
            None => server.split_once(':').unwrap_or((server, "")),
        };
        let is_host = host.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-%:".contains(&b));
        if !is_host || !port.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        hosts.push(decoded(host));
        ports.push(port);
    }
    let mut parts = BTreeMap::new();
    for (name, value) in [("host", hosts.join(",")), ("port", ports.join(","))] {
        if value.bytes().any(|b| b != b',') {
            parts.insert(name.to_owned(), value);
        }
    }
    if !database.is_empty() {
        parts.insert("dbname".to_owned(), decoded(database));
    }
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (name, value) = parameter.split_once('=')?;
        parts.insert(decoded(name), decoded(value));
    }
    Some(parts)
}

/// Percent-decodes `text`. If any `%` is not followed by two hex digits, the text is assumed to be unencoded and is
/// returned unchanged.
fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        if byte != b'%' {
            bytes.push(byte);
            rest = after;
            continue;
        }
        let digits = after.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        let code = digits.filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
        let Some(code) = code.and_then(|code| u8::from_str_radix(code, 16).ok()) else {
            return text.to_owned();
        };
        bytes.push(code);
        rest = &after[2..];
    }
    String::from_utf8(bytes).unwrap_or_else(|_| text.to_owned())
}
