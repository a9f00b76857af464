//! Handling of the service link variables that Kubernetes and Docker inject into the environment.
//!
//! A pod in the same namespace as a service called `redis` gets `REDIS_PORT=tcp://10.0.0.1:6379`. That must not enable
//! Redis. Any setting whose name ends in `_PORT` can receive such a value.

const SCHEMES: [&str; 3] = ["tcp://", "udp://", "sctp://"];

/// Resolves a service link to its port if the matching `_HOST` setting is also set, and otherwise to `None`. Other
/// values are returned unchanged.
pub(super) fn resolve_service_link(
    name: &str,
    value: String,
    is_set: impl Fn(&str) -> bool,
    warnings: &mut Vec<String>,
) -> Option<String> {
    let Some(service) = name.strip_suffix("_PORT") else { return Some(value) };
    let Some(port) = service_link_port(&value) else { return Some(value) };
    let host = format!("{service}_HOST");
    if is_set(&host) {
        return Some(port.to_owned());
    }
    warnings.push(format!(
        "{name} is ignored: it is a service link injected by Kubernetes or Docker, and {host} is not set"
    ));
    None
}

/// Returns the port of a service link such as `tcp://10.0.0.1:6379`.
pub(super) fn service_link_port(text: &str) -> Option<&str> {
    let address = SCHEMES.iter().find_map(|scheme| text.trim().strip_prefix(scheme))?;
    let (host, port) = address.rsplit_once(':')?;
    (!host.is_empty() && port.parse::<u16>().is_ok()).then_some(port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_link_yields_its_port_only_if_host_is_set() {
        let mut warnings = Vec::new();
        let mut resolve = |name: &str, value: &str, has_host: bool| {
            resolve_service_link(
                name,
                value.into(),
                |host| has_host && host == "REDIS_HOST",
                &mut warnings,
            )
        };
        let link = "tcp://10.0.0.1:6380";
        assert_eq!(resolve("REDIS_PORT", link, true).as_deref(), Some("6380"));
        assert_eq!(resolve("REDIS_PORT", "tcp://[fd00::1]:6380", true).as_deref(), Some("6380"));
        assert_eq!(resolve("REDIS_PORT", link, false), None);
        for value in ["6379", "tcp://10.0.0.1", "http://a:1"] {
            assert_eq!(resolve("REDIS_PORT", value, false).as_deref(), Some(value));
        }
        assert_eq!(resolve("REDIS_URL", link, false).as_deref(), Some(link));
        assert_eq!(warnings.len(), 1, "{warnings:?}");
    }
}
