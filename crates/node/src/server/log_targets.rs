//! Accepts `serverv2::MODULE` in `LOG_LEVEL` for modules that live in other crates.
//!
//! A log target is a Rust module path. Operators write `serverv2::gateway=debug` whichever crate holds the gateway.

/// Each module name, and the target under which that code logs.
const TARGETS: [(&str, &str); 28] = [
    ("access", "serverv2_gateway::auth::access"),
    ("addresses", "serverv2_config::addresses"),
    ("announce", "serverv2_gateway::announce"),
    ("auth", "serverv2_stores::credentials"),
    ("balance", "serverv2_node::balance"),
    ("bans", "serverv2_gateway::auth::bans"),
    ("battle", "serverv2_battle"),
    ("certificates", "serverv2_base::certificates"),
    ("config", "serverv2_config"),
    ("console", "serverv2_node::pages::console"),
    ("control", "serverv2_node::control"),
    ("gateway", "serverv2_gateway::socketio"),
    ("health", "serverv2_gateway::health"),
    ("mail", "serverv2_node::mail"),
    ("metrics", "serverv2_node::metrics"),
    ("net", "serverv2_gateway::net"),
    ("operator", "serverv2_node::operator"),
    ("records", "serverv2_stores::accounts"),
    ("redis", "serverv2_stores::redis"),
    ("reports", "serverv2_stores::reports"),
    ("rest", "serverv2_node::rest"),
    ("server", "serverv2_node::server"),
    ("server", "serverv2_node::packs"),
    ("sockets", "serverv2_gateway::sockets"),
    ("system", "serverv2_base::system"),
    ("text", "serverv2_base::text"),
    ("traces", "serverv2_node::traces"),
    ("workbench", "serverv2_node::pages::workbench"),
];

/// The target under which version 0.3.0 logs about accounts.
const RELEASED_ACCOUNTS_TARGET: &str = "serverv2_stores::records";

/// Returns the directives, each followed by its equivalents for the actual targets.
pub(super) fn expand(directives: &str) -> String {
    let mut all = Vec::new();
    for directive in directives.split(',') {
        all.push(directive.to_owned());
        let directive =
            directive.trim_start().replace(RELEASED_ACCOUNTS_TARGET, "serverv2::records");
        let Some(path) = directive.strip_prefix("serverv2::") else { continue };
        let (module, rest) = path.split_at(path.find([':', '=', '[']).unwrap_or(path.len()));
        let targets = TARGETS.iter().filter(|(name, _)| *name == module);
        all.extend(targets.map(|(_, target)| format!("{target}{rest}")));
    }
    all.join(",")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn module_directives_reach_the_crate_that_holds_the_module() {
        assert_eq!(expand("info,serverv2_raft=debug"), "info,serverv2_raft=debug");
        assert_eq!(
            expand("warn,serverv2::battle::host=debug"),
            "warn,serverv2::battle::host=debug,serverv2_battle::host=debug"
        );
        assert_eq!(
            expand("serverv2_stores::records::expiry=debug"),
            "serverv2_stores::records::expiry=debug,serverv2_stores::accounts::expiry=debug"
        );
    }

    #[test]
    fn every_target_is_a_module() {
        for (_, target) in TARGETS {
            let path = target.trim_start_matches("serverv2_");
            let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
            let file = format!("../{name}/src/{}.rs", module.replace("::", "/"));
            assert!(Path::new(env!("CARGO_MANIFEST_DIR")).join(file).is_file(), "{target}");
        }
    }
}
