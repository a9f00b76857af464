//! Types and parsers for setting values that are more than a number or a string.

use std::collections::BTreeMap;

use serverv2_base::events::Event;
use tracing_subscriber::EnvFilter;

use super::origin;
use super::setting::InvalidValue;

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Pretty,
    /// One JSON object per line, for log collectors.
    Json,
}

/// Returns whether `text` is a valid log filter: comma-separated levels or `target=level` directives. Stricter than the
/// library, which treats a misspelt level as a target name.
pub(super) fn is_filter(text: &str) -> bool {
    const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];
    let is_valid_directive = |part: &str| {
        let (target, level) = part.split_once('=').unwrap_or(("any", part));
        !target.is_empty() && LEVELS.contains(&level)
    };
    text.split(',').all(is_valid_directive) && EnvFilter::builder().parse(text).is_ok()
}

/// Parses a list of origins and normalises them as browsers do.
pub(super) fn origins(parts: &[&str]) -> Result<Vec<String>, InvalidValue> {
    parts.iter().map(|part| origin(part).ok_or_else(|| InvalidValue::part(part))).collect()
}

/// Returns whether `text` is a valid node or cluster name. These names appear in file names and on dashboards.
pub(super) fn is_label(text: &str) -> bool {
    (1..=LABEL_LEN_MAX).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
}

const LABEL_LEN_MAX: usize = 64;

/// Maximum number of nodes in `PEERS`.
const PEERS_MAX: usize = 7;

/// Parses a list of `1=host:port` items with distinct node ids.
pub(super) fn peers(parts: &[&str]) -> Result<BTreeMap<u64, String>, InvalidValue> {
    let mut peers = BTreeMap::new();
    for part in parts {
        let (id, address) = peer(part).ok_or_else(|| InvalidValue::part(part))?;
        if peers.len() == PEERS_MAX || peers.insert(id, address.to_owned()).is_some() {
            return Err(InvalidValue::part(part));
        }
    }
    if peers.is_empty() { Err(InvalidValue::default()) } else { Ok(peers) }
}

fn peer(text: &str) -> Option<(u64, &str)> {
    let (id, address) = text.split_once('=')?;
    let (host, port) = address.rsplit_once(':')?;
    let id = id.parse().ok().filter(|id| *id > 0)?;
    let port: u16 = port.parse().ok()?;
    (!host.is_empty() && port > 0).then_some((id, address))
}

/// Parses a list of client event names (case-insensitive), each with a rate limit per second.
pub(super) fn event_limits(parts: &[&str]) -> Result<Vec<(Event, u32)>, InvalidValue> {
    let read = |part: &str| {
        let (name, rate) = part.split_once(['=', ':'])?;
        let is_named = |event: &Event| event.name().eq_ignore_ascii_case(name.trim());
        let rate = rate.trim().parse().ok().filter(|rate| (1..=10_000).contains(rate))?;
        Some((Event::ALL.into_iter().find(is_named)?, rate))
    };
    let mut limits: Vec<(Event, u32)> = Vec::new();
    for part in parts {
        let limit = read(part).filter(|(event, _)| limits.iter().all(|(named, _)| named != event));
        limits.push(limit.ok_or_else(|| InvalidValue::part(part))?);
    }
    Ok(limits)
}
