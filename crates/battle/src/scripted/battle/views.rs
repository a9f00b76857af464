//! Views of a scripted battle. The rules compute each view on demand, at most once per state.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use serverv2_rules::rng::input_seed;
use serverv2_rules::{
    BattleHandle, LazyJson, RulesCommand, RulesError, RulesMessage, Viewer as RulesViewer, Views,
};

use super::calls::call_context;
use super::{Lifecycle, ScriptedBattle, handle_for};
use crate::engine::owned::NodeTrouble;
use crate::engine::view::{ScriptedView, View};
use crate::engine::{Viewer, Visible};

/// Number of the input that usually starts a battle: the second `ready`. The preview uses its seed.
const START_INPUT_NUMBER: u32 = 2;

/// Converts a viewer to the rules' representation.
pub(super) fn rules_viewer(viewer: Viewer) -> RulesViewer {
    match viewer {
        Viewer::Player(seat) => RulesViewer::Seat(seat.index()),
        Viewer::Unrestricted => RulesViewer::Report,
        Viewer::Spectator => RulesViewer::Spectator,
    }
}

/// Returns the view of a battle that has none, because it has not started or its rules have failed.
pub(super) fn empty_view() -> LazyJson {
    LazyJson::from(&json!({}))
}

/// Cached views, keyed by [`RulesViewer::name`]. Each [`LazyJson`] counts towards the node's memory for views, once
/// however many hold it.
#[derive(Default)]
pub(super) struct ViewCache {
    /// Views of the current state.
    pub(super) current: Views,
    /// Each viewer's latest view of an earlier state, to which the rules' `changes` are applied.
    earlier: Views,
    /// A throwaway copy of the battle, started only to compute views before the real start.
    preview: Option<BattleHandle>,
}

impl ViewCache {
    /// Moves to a new state, with the views that the rules returned for it.
    pub(super) fn advance(&mut self, views: Views) {
        self.earlier.append(&mut self.current);
        self.preview = None;
        self.current = views;
    }
}

/// Each viewer's intermediate view between the messages of one call. A viewer without an entry sees the state after the
/// call.
pub(super) struct IntermediateViews {
    views: BTreeMap<RulesViewer, LazyJson>,
    /// For each viewer, the index of the first message at which they see the state after the call.
    last: Vec<(RulesViewer, usize)>,
}

impl IntermediateViews {
    /// `server_follows` means that a server-generated message follows these and carries the remaining delta.
    pub(super) fn new(
        views: &ViewCache,
        viewers: &[RulesViewer],
        messages: &[RulesMessage],
        server_follows: bool,
    ) -> Self {
        let last = |rules_viewer: &RulesViewer| {
            let receives = |message: &RulesMessage| {
                message.recipient().is_none_or(|seat| {
                    [RulesViewer::Seat(seat), RulesViewer::Report].contains(rules_viewer)
                })
            };
            let last = messages.iter().rposition(receives).filter(|_| !server_follows);
            (*rules_viewer, last.unwrap_or(messages.len()))
        };
        let earlier = |rules_viewer: &RulesViewer| {
            Some((*rules_viewer, views.earlier.get(rules_viewer.name())?.clone()))
        };
        Self {
            views: viewers.iter().filter_map(earlier).collect(),
            last: viewers.iter().map(last).collect(),
        }
    }

    /// Advances to the message at this index, and takes its views.
    pub(super) fn step(&mut self, at: usize, message: &mut RulesMessage) {
        for (rules_viewer, last) in &self.last {
            let whole = message.views.remove(rules_viewer.name());
            if at >= *last {
                self.views.remove(rules_viewer);
            } else if let Some(view) = whole {
                self.views.insert(*rules_viewer, view);
            } else if let Some(view) = self.views.get_mut(rules_viewer)
                && let Some(changes) = message.changes.remove(rules_viewer.name())
            {
                // A path that does not fit is skipped: the last message of the call corrects the view.
                for change in changes {
                    change.apply(view);
                }
            }
        }
    }
}

/// The battle as of one message within a call.
pub(super) struct BattleAtMessage<'a> {
    pub(super) battle: &'a ScriptedBattle,
    pub(super) intermediate: &'a IntermediateViews,
}

impl Visible for BattleAtMessage<'_> {
    fn view(&self, viewer: Viewer) -> View {
        match self.intermediate.views.get(&rules_viewer(viewer)) {
            Some(state) => self.battle.wrap_view(viewer, state.clone()),
            None => self.battle.view(viewer),
        }
    }
}

impl ScriptedBattle {
    fn wrap_view(&self, viewer: Viewer, state: LazyJson) -> View {
        let hidden_count = match viewer {
            Viewer::Player(seat) => self.hidden_counts[seat],
            Viewer::Spectator => self.private_count,
            Viewer::Unrestricted => 0,
        };
        View::Own(ScriptedView {
            state,
            sequence_id: (self.next_sequence - hidden_count).checked_sub(1),
        })
    }

    /// Returns a view of the current state, if it has been computed.
    pub(super) fn cached_view(&self, viewer: Viewer) -> Option<LazyJson> {
        self.views.lock().current.get(rules_viewer(viewer).name()).cloned()
    }

    /// Fetches these viewers' missing views in one call. If that fails, each is fetched on demand.
    pub(super) fn fetch_views(&self, viewers: &[RulesViewer]) {
        let is_missing = |it: &RulesViewer| !self.views.lock().current.contains_key(it.name());
        let missing: Vec<RulesViewer> = viewers.iter().copied().filter(is_missing).collect();
        if missing.len() > 1
            && self.can_call_rules()
            && let Ok(reply) = self.call_rules(&RulesCommand::View, &missing)
        {
            self.views.lock().current.extend(reply.views);
        }
    }

    /// Returns the view before the start. Legacy clients look themselves up in it before they send `ready`, and only
    /// the rules can compute it. A copy of the battle is therefore started, and dropped when the real one starts.
    fn preview(&self, rules_viewer: RulesViewer) -> Result<Option<LazyJson>, RulesError> {
        let (seed, now) = (input_seed(&self.seed, START_INPUT_NUMBER), self.started_at.1.0);
        let cached = self.views.lock().preview.take();
        let mut battle_handle = match cached {
            Some(battle_handle) => battle_handle,
            None => {
                let mut battle_handle = handle_for(&self.pool, self.version);
                let start = RulesCommand::Start { players: &self.setup, rule_set: &self.rule_set };
                battle_handle.execute(&start, &call_context(&seed, now, &[]))?;
                battle_handle
            }
        };
        let mut view = battle_handle
            .execute(&RulesCommand::View, &call_context(&seed, now, &[rules_viewer]))?
            .views
            .get(rules_viewer.name())
            .map(LazyJson::to_value);
        if let Some(Json::Object(view)) = &mut view {
            let status = if self.status == Lifecycle::Ended { "Ended" } else { "Unstarted" };
            view.insert("status".into(), status.into());
            view.insert("currentTurn".into(), 0.into());
            if let Some(phase) = view.get_mut("currentPhase").filter(|_| status == "Ended") {
                *phase = "ENDED".into();
            }
        }
        self.views.lock().preview = Some(battle_handle);
        Ok(view.as_ref().map(LazyJson::from))
    }

    /// Clears the cached previews. Called when the battle ends before it starts, which changes their `status`.
    pub(super) fn clear_previews(&mut self) {
        self.views.get_mut().current.clear();
    }
}

impl Visible for ScriptedBattle {
    fn view(&self, viewer: Viewer) -> View {
        let rules_viewer = rules_viewer(viewer);
        if self.verification.has_diverged {
            return self.wrap_view(viewer, empty_view());
        }
        if let Some(state) = self.cached_view(viewer) {
            return self.wrap_view(viewer, state);
        }
        let has_started = self.last != (0, 0);
        if self.error.is_some() || !(has_started || self.has_battle_wire()) {
            return self.wrap_view(viewer, empty_view());
        }
        // Only a step without messages leaves a view out, and clients then keep the one before it.
        let earlier = || {
            let earlier = self.views.lock().earlier.get(rules_viewer.name()).cloned();
            self.wrap_view(viewer, earlier.unwrap_or_else(empty_view))
        };
        if has_started && !self.can_call_rules() {
            return earlier();
        }
        let state = match has_started {
            true => self
                .call_rules(&RulesCommand::View, &[rules_viewer])
                .map(|mut it| it.views.remove(rules_viewer.name())),
            false => self.preview(rules_viewer),
        };
        if self.ownership.has_owner && state.as_ref().is_err_and(|it| NodeTrouble::of(it).is_some())
        {
            return earlier();
        }
        let state = state.unwrap_or_else(|error| {
            self.log().failure("view", &error);
            None
        });
        let state = state.unwrap_or_else(empty_view);
        self.views.lock().current.insert(rules_viewer.name().to_owned(), state.clone());
        self.wrap_view(viewer, state)
    }
}
