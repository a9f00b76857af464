//! Validates teams ([`admission::admit`]) against the active pack, without blocking the async threads.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value as Json};
use serverv2_base::system::random;
use serverv2_battle::engine::BattleEngine;
use serverv2_battle::replica::NEEDS_UPGRADE;
use serverv2_battle::team::admission::{
    self, AdmittedTeam, SubmittedTeam, TeamPurpose, TeamRejection,
};
use serverv2_machine::limits::OPTIONS_BYTES_MAX;
use serverv2_machine::{
    CORRESPONDENCE_LEVEL, Clocks, Command, PackRef, PacksView, RESULTS_LEVEL, RuleSetChoice, Terms,
};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::Gateway;

/// How long a player waits for a new cluster's rules to be stored, and the polling interval.
const PACK_UPLOAD_TIMEOUT: Duration = Duration::from_secs(3);
const PACK_UPLOAD_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The pack that was active at one moment, with its engine. Commands include it, so that the state machine knows which
/// pack a team was validated for.
pub(super) struct ActivePack {
    pub pack: PackRef,
    pub(super) engine: Arc<dyn BattleEngine>,
    /// The feature level at that moment.
    level: u32,
}

impl ActivePack {
    /// Validates a team. Scripted rules run in another process, so they are called on a blocking thread.
    pub(super) async fn admit(
        &self,
        candidate: SubmittedTeam,
        choice: &RuleSetChoice,
        purpose: TeamPurpose,
    ) -> Result<AdmittedTeam, TeamRejection> {
        if self.engine.rule_sets().needs_newer_build() && self.level < RESULTS_LEVEL {
            return Err(TeamRejection::Rules(NEEDS_UPGRADE.to_owned()));
        }
        if let Ok(rule_set) = self.engine.rule_sets().resolve(choice) {
            if rule_set.needs_newer_clocks() && self.level < CORRESPONDENCE_LEVEL {
                return Err(TeamRejection::Rules(NEEDS_UPGRADE.to_owned()));
            }
            // The cluster does not store a data pack, so it could not keep one for months.
            if rule_set.clocks().is_correspondence() && !self.pack.is_scripted() {
                let text = "Correspondence battles need a pack with rules in JavaScript.";
                return Err(TeamRejection::Rules(text.to_owned()));
            }
            if rule_set.aborts_unplayed() && !self.pack.is_scripted() {
                let text = "`abort_unplayed` needs a pack with rules in JavaScript.";
                return Err(TeamRejection::Rules(text.to_owned()));
            }
        }
        let (engine, choice) = (self.engine.clone(), choice.clone());
        let admit =
            move || admission::admit(&*engine, &candidate, &choice, purpose, &mut random::nano_id);
        if !self.pack.is_scripted() {
            return admit();
        }
        let failed = |_| Err(TeamRejection::Rules("The rules can't read this team".to_owned()));
        spawn_blocking(admit).await.unwrap_or_else(failed)
    }

    /// Returns a rule set's seats with a host's options. The error says what is wrong with those.
    pub(super) async fn terms(
        &self,
        rule_set: &str,
        options: Option<&Json>,
    ) -> Result<Terms, String> {
        let rule_set = self.engine.rule_sets().get_or_default(Some(rule_set)).clone();
        let seats = rule_set.seating().range;
        let default = |(name, schema): (&String, &Json)| (name.clone(), schema["default"].clone());
        let defaults: Map<String, Json> = rule_set.options().iter().map(default).collect();
        let mut values = defaults.clone();
        match options.unwrap_or(&Json::Null) {
            Json::Null => {}
            Json::Object(given) => values.extend(given.clone()),
            _ => return Err("The options must be an object.".to_owned()),
        }
        if values == defaults {
            return Ok(Terms { seats, options: None });
        }
        let (engine, values) = (self.engine.clone(), Json::from(values));
        let text = values.to_string();
        if defaults.is_empty() {
            return Err("This rule set has no options.".to_owned());
        }
        if text.len() > OPTIONS_BYTES_MAX {
            return Err(format!(
                "The options must have at most {OPTIONS_BYTES_MAX} bytes of JSON."
            ));
        }
        let checked = spawn_blocking(move || engine.check_options(&values, &rule_set)).await;
        checked.map_err(|error| error.to_string())??;
        Ok(Terms { seats, options: Some(text.into()) })
    }

    /// Like [`Self::terms`], for options that were valid with an earlier pack.
    pub(super) async fn renewed_terms(
        &self,
        rule_set: &str,
        earlier: &Terms,
    ) -> Result<Terms, String> {
        let options = earlier.options.as_deref().and_then(|it| serde_json::from_str(it).ok());
        let terms = self.terms(rule_set, options.as_ref()).await?;
        Ok(Terms { options: earlier.options.clone(), ..terms })
    }
}

impl Gateway {
    /// Returns the pack for new battles, or `None` if there is none or this node cannot load it.
    pub(super) async fn active_pack(&self) -> Option<ActivePack> {
        let pack = self.cluster.read(|machine, _| machine.active_pack().cloned()).value?;
        if pack.is_scripted() {
            self.wait_until_stored(&pack).await;
        }
        let engine = if self.engines.is_loaded(&pack) {
            self.engines.get(&pack)
        } else {
            let (engines, pack) = (self.engines.clone(), pack.clone());
            spawn_blocking(move || engines.get(&pack)).await.ok()?
        };
        let level = self.cluster.read(|machine, _| machine.level()).value;
        Some(ActivePack { pack, engine: engine?, level })
    }

    /// Waits briefly until a new cluster's rules are in its Raft log.
    async fn wait_until_stored(&self, pack: &PackRef) {
        let is_stored =
            || self.cluster.read(|_, records| PacksView::new(records).is_complete(pack)).value;
        let until = Instant::now() + PACK_UPLOAD_TIMEOUT;
        while !is_stored() && Instant::now() < until {
            tokio::time::sleep(PACK_UPLOAD_POLL_INTERVAL).await;
        }
    }

    /// Returns the first of the newer forms of a command that every node can apply, or else the oldest form.
    pub(super) fn newest_supported(
        &self,
        newer: impl IntoIterator<Item = Command>,
        oldest: Command,
    ) -> Command {
        let level = self.cluster.read(|machine, _| machine.level()).value;
        newer.into_iter().find(|command| command.since_level() <= level).unwrap_or(oldest)
    }

    /// Returns the clocks for the battle of an admitted team.
    pub(super) fn clocks_for(&self, admitted: &AdmittedTeam) -> Clocks {
        match admitted.is_legacy {
            true => self.settings.clocks,
            false => self.settings.effective_clocks(admitted.rule_set.clocks()),
        }
    }
}
