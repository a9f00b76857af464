//! What the previous release accepted and this one does not, with the step that an operator takes instead.

use super::{SettingError, Sources, normalise};

/// A setting that no longer exists.
pub struct RemovedSetting {
    /// The environment variable.
    pub name: &'static str,
    /// The flag, without its dashes.
    pub flag: &'static str,
    step: &'static str,
}

/// The settings that this release has removed.
pub const REMOVED: [RemovedSetting; 1] = [RemovedSetting {
    name: "LIST_PRIVATE_BATTLES",
    flag: "list-private-battles",
    step: "to list private battles, send BACKEND_SECRET or the player's token with the request",
}];

/// The modules of the crate `serverv2`. Any other name after `serverv2::` was an alias for a module of another crate.
const BINARY_MODULES: [&str; 3] = ["cli", "client", "demo"];

/// Returns an error for each removed setting that still has a value.
pub(super) fn errors(sources: &Sources<'_>, in_file: impl Fn(&str) -> bool) -> Vec<SettingError> {
    let is_set = |RemovedSetting { name, .. }: &&RemovedSetting| {
        let variable = (sources.env)(name).unwrap_or_default();
        sources.flags.contains_key(name)
            || in_file(name)
            || !normalise::trimmed(&variable.to_string_lossy()).is_empty()
    };
    let error = |RemovedSetting { name, step, .. }: &RemovedSetting| {
        SettingError::text(format!("{name} no longer exists: remove it; {step}"))
    };
    REMOVED.iter().filter(is_set).map(error).collect()
}

/// Returns a warning if a directive of `LOG_LEVEL` names a target by a removed alias.
pub(super) fn log_target_warning(directives: &str) -> Option<String> {
    let is_alias = |target: &&str| match *target.split("::").collect::<Vec<_>>() {
        ["serverv2", module, ..] => !BINARY_MODULES.contains(&module),
        ["serverv2_stores", "records", ..] => true,
        _ => false,
    };
    let alias = directives.split([',', '=']).find(is_alias)?;
    Some(format!(
        "LOG_LEVEL names {alias}, which matches nothing: use the `target` of the log lines, such as serverv2_gateway"
    ))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::{Mode, load};

    #[test]
    fn removed_setting_is_refused_from_every_source_with_its_step() {
        let name = REMOVED[0].name;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "list_private_battles = true").unwrap();
        let variable = |key: &str| (key == name).then(|| "true".into());
        for sources in [
            Sources { flags: [(name, "true".to_owned())].into(), env: &|_| None, file: None },
            Sources { flags: BTreeMap::new(), env: &variable, file: None },
            Sources { flags: BTreeMap::new(), env: &|_| None, file: Some(file.path().into()) },
        ] {
            let error = load(Mode::Dev, &sources).unwrap_err().to_string();
            assert!(error.contains(REMOVED[0].step), "{error}");
        }
    }

    #[test]
    fn only_removed_log_targets_get_a_warning() {
        assert!(log_target_warning("info,serverv2::gateway=debug").is_some());
        assert!(log_target_warning("serverv2_stores::records::expiry=debug").is_some());
        assert_eq!(log_target_warning("serverv2=warn,serverv2::cli=debug,serverv2_raft=off"), None);
    }
}
