//! Resolves the terms of a new battle in the active pack of its game: its rule set, seats, options and clocks. Only [`ResolvedTerms`]
//! admits a team, so `checkTeam` sees what `start` will see, however the battle starts.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value as Json};
use serverv2_base::system::random;
use serverv2_battle::admission::{self, SubmittedTeam, TeamPurpose};
use serverv2_battle::engine::{BattleEngine, TeamRejection};
use serverv2_battle::rulesets::{RuleSet, STANDARD};
use serverv2_config::Settings;
use serverv2_machine::limits::OPTIONS_BYTES_MAX;
use serverv2_machine::{
    Clocks, Game, Grace, Machine, PackRef, PacksView, QueueConfig, Rematch, RoomRules,
    RuleSetChoice, RuleSetId, SeatRange, Terms, UnknownGame,
};
use tokio::time::Instant;

use crate::rules_calls::{CHECK_WAIT_MAX, RulesCalls};
use crate::{Error, Service};

/// How long a player waits for a new cluster's rules to be stored, and the polling interval.
const PACK_UPLOAD_TIMEOUT: Duration = Duration::from_secs(3);
const PACK_UPLOAD_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time for which a request waits behind others while a pack is loaded.
const LOAD_WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum time in milliseconds for which an animation pauses the clocks (docs/protocol §5.8).
const ANIMATION_MAX_MS: u32 = 20_000;

/// A game at one moment, with the engine of its pack. Commands include the pack, so that the state machine knows which
/// one a team was validated for.
pub(crate) struct ActivePack {
    pub(crate) game: Game,
    /// Whether the cluster offers no other game.
    is_only_game: bool,
    pub(crate) engine: Arc<dyn BattleEngine>,
    settings: Arc<Settings>,
    calls: Arc<RulesCalls>,
}

/// A rule set of the active pack, with valid options.
pub(crate) struct ResolvedTerms<'a> {
    pub(crate) active: &'a ActivePack,
    pub(crate) choice: RuleSetChoice,
    pub(crate) rule_set: Arc<RuleSet>,
    /// `None` stands for the defaults.
    pub(crate) options: Option<Arc<str>>,
}

impl ActivePack {
    /// Interprets a client's `ruleSetId`. An unknown one means the default, unless it could be another game's.
    pub(crate) fn choice(
        &self,
        id: Option<&str>,
        knows_rule_sets: bool,
    ) -> Result<RuleSetChoice, Error> {
        let all = self.engine.rule_sets();
        let is_unknown = |id: &str| !["", STANDARD].contains(&id) && all.get(id).is_none();
        if !self.is_only_game && id.is_some_and(is_unknown) {
            return Err(Error::UnknownRuleSet(self.rule_set_ids()));
        }
        Ok(all.choice(id, knows_rule_sets))
    }

    pub(crate) fn rule_set_ids(&self) -> Vec<String> {
        self.engine.rule_sets().iter().map(|it| it.id().to_owned()).collect()
    }

    /// Resolves a client's choice of rule set, with the default options.
    pub(crate) fn resolve(
        &self,
        choice: RuleSetChoice,
    ) -> Result<ResolvedTerms<'_>, TeamRejection> {
        let rule_set =
            self.engine.rule_sets().resolve(&choice).map_err(TeamRejection::RuleSetGone)?.clone();
        Ok(ResolvedTerms { active: self, choice, rule_set, options: None })
    }

    /// Runs a check in the pack's rules. Returns `None` if they are too busy.
    async fn check<T: Send + 'static>(
        &self,
        check: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        self.calls.run(&self.game.pack, CHECK_WAIT_MAX, check).await
    }

    /// Whether the pack is played with the built-in game's clients.
    fn has_battle_wire(&self) -> bool {
        self.engine.team_format().has_battle_wire()
    }
}

impl ResolvedTerms<'_> {
    /// Sets the options that a client has sent. [`Error::Config`] says what is wrong with them.
    pub(crate) async fn with_options(self, options: Option<&Json>) -> Result<Self, Error> {
        let default = |(name, schema): (&String, &Json)| (name.clone(), schema["default"].clone());
        let defaults: Map<String, Json> = self.rule_set.options().iter().map(default).collect();
        let mut values = defaults.clone();
        match options.unwrap_or(&Json::Null) {
            Json::Null => {}
            Json::Object(given) => values.extend(given.clone()),
            _ => return Err(Error::Config("The options must be an object.".to_owned())),
        }
        if values == defaults {
            return Ok(Self { options: None, ..self });
        }
        let values = Json::from(values);
        let text = values.to_string();
        if defaults.is_empty() {
            return Err(Error::Config("This rule set has no options.".to_owned()));
        }
        if text.len() > OPTIONS_BYTES_MAX {
            return Err(Error::Config(format!(
                "The options must have at most {OPTIONS_BYTES_MAX} bytes of JSON."
            )));
        }
        let (engine, rule_set) = (self.active.engine.clone(), self.rule_set.clone());
        let checked = self.active.check(move || engine.check_options(&values, &rule_set)).await;
        checked.ok_or(Error::Unavailable)?.map_err(Error::Config)?;
        Ok(Self { options: Some(text.into()), ..self })
    }

    /// Sets the options of a private room or an invitation, which may have been checked for an earlier pack.
    pub(crate) async fn with_stored(self, stored: &Terms) -> Result<Self, Error> {
        let options = stored.options.as_deref().and_then(|it| serde_json::from_str(it).ok());
        Ok(Self { options: stored.options.clone(), ..self.with_options(options.as_ref()).await? })
    }

    /// Sets the options that a rematch keeps.
    pub(crate) fn with_rematch(self, rematch: Option<&Rematch>) -> Self {
        Self { options: rematch.and_then(|it| it.options_for(&self.active.game.pack)), ..self }
    }

    /// Returns the rule set's queue, with the id under which it is stored.
    pub(crate) fn queue(&self) -> QueueConfig {
        let queue = self.rule_set.queue();
        QueueConfig { rule_set: self.active.game.key(&queue.rule_set), ..queue }
    }

    /// Returns the number of seats.
    pub(crate) fn seats(&self) -> SeatRange {
        self.rule_set.seating().range
    }

    /// Returns the clocks, with those of the operator's settings that override them.
    pub(crate) fn clocks(&self) -> Clocks {
        let settings = &self.active.settings;
        let seconds = |time: Duration| u32::try_from(time.as_secs()).unwrap_or(u32::MAX);
        let (turn, total) = (seconds(settings.turn_time_limit), seconds(settings.total_time_limit));
        // The clocks for clients that know no rule sets.
        let legacy = Clocks::live(turn, total, ANIMATION_MAX_MS);
        if self.rule_set.is_legacy(&self.choice) {
            return legacy;
        }
        let mut clocks = self.rule_set.clocks();
        if settings.has_explicit_time_limits && !clocks.is_correspondence() {
            (clocks.turn_s, clocks.total_s) = (legacy.turn_s, legacy.total_s);
        }
        if settings.has_explicit_grace {
            *clocks.grace = Grace::Server;
        }
        // A battle that waits ends unrated if its player never returns.
        let waits = !clocks.have_limit() && self.rule_set.queue().rating.is_none();
        if waits { self.leaving_absence_to(clocks) } else { clocks }
    }

    /// Like [`Self::clocks`], for a persistent room.
    pub(crate) fn clocks_among_friends(&self) -> Clocks {
        self.leaving_absence_to(self.clocks())
    }

    /// Leaves absence to these clocks, unless the rule set, the operator or the built-in game's clients expect a grace period.
    fn leaving_absence_to(&self, mut clocks: Clocks) -> Clocks {
        let is_fixed = self.active.settings.has_explicit_grace || self.active.has_battle_wire();
        if *clocks.grace == Grace::Server && !is_fixed && !clocks.is_correspondence() {
            *clocks.grace = Grace::Clock;
        }
        clocks
    }

    /// Returns what a private room stores of the terms, and what else its start needs.
    pub(crate) fn for_room(&self) -> (Terms, RoomRules) {
        let mut terms = Terms::new(self.seats(), self.options.clone());
        let queue = self.rule_set.queue();
        // A co-operative game has no side to choose.
        if queue.seating.sides.0.len() > 1 {
            *terms.sides = queue.seating.0.sides;
        }
        (
            terms,
            RoomRules {
                battles_at_once: queue.battles_at_once,
                lists_report: self.active.has_battle_wire(),
            },
        )
    }

    /// Returns the reason why no battle can have these terms, if there is one.
    fn obstacle(&self) -> Option<&'static str> {
        let rule_set = &self.rule_set;
        if self.active.game.pack.is_scripted() {
            None
        } else if rule_set.clocks().is_correspondence() {
            // The cluster does not store a data pack, so it could not keep one for months.
            Some("Correspondence battles need a pack with rules in JavaScript.")
        } else {
            rule_set
                .aborts_unplayed()
                .then_some("`abort_unplayed` needs a pack with rules in JavaScript.")
        }
    }

    /// Validates a team, and returns its text for the Raft log. Scripted rules run in another process, so they are called
    /// on a blocking thread.
    pub(crate) async fn admit(
        &self,
        candidate: SubmittedTeam,
        purpose: TeamPurpose,
    ) -> Result<Arc<str>, TeamRejection> {
        if let Some(text) = self.obstacle() {
            return Err(TeamRejection::Rules(text.to_owned()));
        }
        let (engine, choice) = (self.active.engine.clone(), self.choice.clone());
        let candidate = candidate.with_options(self.options.clone());
        let admit = move || {
            Ok(admission::admit(&*engine, &candidate, &choice, purpose, &mut random::nano_id)?.team)
        };
        if !self.active.game.pack.is_scripted() {
            return admit();
        }
        self.active.check(admit).await.unwrap_or(Err(TeamRejection::Unchecked))
    }
}

impl Service {
    /// Returns the game with this id, or the default one.
    pub(crate) async fn active_pack(&self, game: Option<&str>) -> Result<ActivePack, Error> {
        self.load_game(|machine| machine.game(game)).await
    }

    /// Returns the game of a stored rule set.
    pub(crate) async fn active_pack_of(&self, rule_set: &RuleSetId) -> Result<ActivePack, Error> {
        self.load_game(|it| it.game(Some(it.game_id(Some(rule_set)).as_str()))).await
    }

    async fn load_game(
        &self,
        find: impl FnOnce(&Machine) -> Result<Game, UnknownGame>,
    ) -> Result<ActivePack, Error> {
        let found = self.cluster.read(|machine, _| {
            (find(machine), machine.games().filter(|game| !game.is_retired).nth(1).is_none())
        });
        let (game, is_only_game) = found.value;
        let game = game.map_err(|unknown| match unknown.games.is_empty() {
            true => Error::NoPack,
            false => Error::UnknownGame(unknown),
        })?;
        if game.pack.is_scripted() {
            self.wait_until_stored(&game.pack).await;
        }
        let engine = if self.engines.is_loaded(&game.pack) {
            self.engines.get(&game.pack)
        } else {
            let (engines, pack) = (self.engines.clone(), game.pack.clone());
            self.rules_calls
                .run(&game.pack, LOAD_WAIT_MAX, move || engines.get(&pack))
                .await
                .flatten()
        };
        let (engine, settings) = (engine.ok_or(Error::NoPack)?, self.settings.clone());
        Ok(ActivePack { game, is_only_game, engine, settings, calls: self.rules_calls.clone() })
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
}
