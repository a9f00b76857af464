//! Views of a scripted battle. The rules compute each view on demand, at most once per state.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_raft::seldom;
use serverv2_rules::chance::seed_of;
use serverv2_rules::{Change, Desk, Fault, Order, Told, Viewer as Eye};

use super::super::described;
use super::calls::moment;
use super::{Status, StudioBattle};
use crate::engine::{Viewer, Visible};
use crate::view::{OwnView, View};

/// Number of the input that usually starts a battle: the second `ready`. The preview uses its seed.
const USUAL_START: u32 = 2;

/// Converts a viewer to the rules' representation.
pub(super) fn eye(viewer: Viewer) -> Eye {
    match viewer {
        Viewer::Player(seat) => Eye::Seat(seat.index()),
        Viewer::Observer => Eye::Report,
        Viewer::Spectator => Eye::Spectator,
    }
}

/// Cached views, keyed by [`Eye::name`].
#[derive(Default)]
pub(super) struct Views {
    /// Views of the current state.
    current: BTreeMap<String, Arc<Json>>,
    /// Each viewer's latest view of an earlier state, to which the rules' `changes` are applied.
    earlier: BTreeMap<String, Arc<Json>>,
    /// A throwaway copy of the battle, started only to compute views before the real start.
    preview: Option<Desk>,
}

impl Views {
    /// Moves to a new state, with the views that the rules returned for it.
    pub(super) fn advance(&mut self, views: BTreeMap<String, Json>) {
        self.earlier.append(&mut self.current);
        self.preview = None;
        self.add(views);
    }

    fn add(&mut self, views: BTreeMap<String, Json>) {
        self.current.extend(views.into_iter().map(|(name, view)| (name, Arc::new(view))));
    }
}

/// Each viewer's intermediate view between the messages of one call. A viewer without an entry sees the state after the
/// call.
pub(super) struct Shown {
    views: BTreeMap<Eye, DoubleBuffer>,
    /// For each viewer, the index of the first message at which they see the state after the call.
    last: Vec<(Eye, usize)>,
}

/// A view that is edited message by message. The previous version stays in use until the next delta is computed, so edits
/// alternate between two copies instead of cloning the view each time.
struct DoubleBuffer {
    front: Arc<Json>,
    /// The previous version, and the changes that turn it into `front`.
    back: Option<(Arc<Json>, Vec<Change>)>,
}

impl DoubleBuffer {
    fn new(front: Arc<Json>) -> Self {
        Self { front, back: None }
    }

    /// A path that does not fit is skipped: the last message of the call corrects the view.
    fn apply(&mut self, changes: Vec<Change>) {
        let (mut next, missed) = self.back.take().unwrap_or_else(|| (self.front.clone(), vec![]));
        for change in missed.iter().chain(&changes) {
            change.apply(Arc::make_mut(&mut next));
        }
        self.back = Some((std::mem::replace(&mut self.front, next), changes));
    }
}

impl Shown {
    /// `server_follows` means that a server-generated message follows these and carries the remaining delta.
    pub(super) fn new(
        views: &Views,
        eyes: &[Eye],
        messages: &[Told],
        server_follows: bool,
    ) -> Self {
        let last = |eye: &Eye| {
            let hears = |message: &Told| {
                message.only_for().is_none_or(|seat| [Eye::Seat(seat), Eye::Report].contains(eye))
            };
            let last = messages.iter().rposition(hears).filter(|_| !server_follows);
            (*eye, last.unwrap_or(messages.len()))
        };
        let earlier =
            |eye: &Eye| Some((*eye, DoubleBuffer::new(views.earlier.get(eye.name())?.clone())));
        Self {
            views: eyes.iter().filter_map(earlier).collect(),
            last: eyes.iter().map(last).collect(),
        }
    }

    /// Advances to the message at this index, and takes its views.
    pub(super) fn step(&mut self, at: usize, message: &mut Told) {
        for (eye, last) in &self.last {
            let whole = message.views.as_mut().and_then(|views| views.remove(eye.name()));
            if at >= *last {
                self.views.remove(eye);
            } else if let Some(view) = whole {
                self.views.insert(*eye, DoubleBuffer::new(Arc::new(view)));
            } else if let Some(view) = self.views.get_mut(eye)
                && let Some(changes) = message.changes.remove(eye.name())
                && !changes.is_empty()
            {
                view.apply(changes);
            }
        }
    }
}

/// The battle as of one message within a call.
pub(super) struct Then<'a> {
    pub(super) battle: &'a StudioBattle,
    pub(super) shown: &'a Shown,
}

impl Visible for Then<'_> {
    fn look(&self, viewer: Viewer) -> View {
        match self.shown.views.get(&eye(viewer)) {
            Some(state) => self.battle.view(viewer, state.front.clone()),
            None => self.battle.look(viewer),
        }
    }
}

impl StudioBattle {
    fn view(&self, viewer: Viewer, state: Arc<Json>) -> View {
        let unheard = match viewer {
            Viewer::Player(seat) => self.unheard[seat.index()],
            Viewer::Spectator => self.unheard.iter().sum(),
            Viewer::Observer => 0,
        };
        View::Own(OwnView { state, sequence_id: (self.next_sequence - unheard).checked_sub(1) })
    }

    /// Fetches these viewers' missing views in one call. If that fails, each is fetched on demand.
    pub(super) fn fetch_views(&mut self, eyes: &[Eye]) {
        let current = &self.views.get_mut().current;
        let missing = eyes.iter().copied().filter(|eye| !current.contains_key(eye.name()));
        let missing: Vec<Eye> = missing.collect();
        if missing.len() > 1
            && let Ok(answer) = self.ask(&Order::Look, &missing)
        {
            self.views.get_mut().add(answer.views);
        }
    }

    /// Returns the view before the start. Legacy clients look themselves up in it before they send `ready`, and only
    /// the rules can compute it. A copy of the battle is therefore started, and dropped when the real one starts.
    fn preview(&self, eye: Eye) -> Result<Option<Json>, Fault> {
        let (seed, now) = (seed_of(&self.seed, USUAL_START), self.began.1.0);
        let kept = self.views.lock().preview.take();
        let mut desk = match kept {
            Some(desk) => desk,
            None => {
                let mut desk = self.pool.desk();
                let start = Order::Start { players: &self.setup, rule_set: &self.rule_set };
                desk.ask(&start, &moment(&seed, now, &[]))?;
                desk
            }
        };
        let mut view =
            desk.ask(&Order::Look, &moment(&seed, now, &[eye]))?.views.remove(eye.name());
        if let Some(Json::Object(view)) = &mut view {
            let status = if self.status == Status::Ended { "Ended" } else { "Unstarted" };
            view.insert("status".into(), status.into());
            view.insert("currentTurn".into(), 0.into());
            if let Some(phase) = view.get_mut("currentPhase").filter(|_| status == "Ended") {
                *phase = "ENDED".into();
            }
        }
        self.views.lock().preview = Some(desk);
        Ok(view)
    }

    /// Clears the cached previews. Called when the battle ends before it starts, which changes their `status`.
    pub(super) fn forget_previews(&mut self) {
        self.views.get_mut().current.clear();
    }
}

impl Visible for StudioBattle {
    fn look(&self, viewer: Viewer) -> View {
        let eye = eye(viewer);
        if let Some(state) = self.views.lock().current.get(eye.name()) {
            return self.view(viewer, state.clone());
        }
        let nothing = || Arc::new(json!({}));
        let has_started = self.last != (0, 0);
        if self.fault.is_some() || !(has_started || self.tells_all()) {
            return self.view(viewer, nothing());
        }
        let state = match has_started {
            true => self.ask(&Order::Look, &[eye]).map(|mut it| it.views.remove(eye.name())),
            false => self.preview(eye),
        };
        let state = state.unwrap_or_else(|fault| {
            let fault = described(&fault, self.pool.bundle());
            seldom!(warn, eye.name(); fault, viewer = eye.name(), "the rules' view() failed");
            None
        });
        let state = state.map_or_else(nothing, Arc::new);
        self.views.lock().current.insert(eye.name().to_owned(), state.clone());
        self.view(viewer, state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn double_buffer_edits_in_place_and_leaves_held_views_unchanged() {
        let set = |key: &str| vec![Change { path: vec![key.into()], value: Some(1.into()) }];
        let mut buffer = DoubleBuffer::new(Arc::new(json!({})));
        let first = Arc::as_ptr(&buffer.front);
        buffer.apply(set("a"));
        let held = buffer.front.clone();
        buffer.apply(set("b"));
        assert_eq!(Arc::as_ptr(&buffer.front), first);
        buffer.apply(set("c"));
        assert_eq!(*held, json!({"a": 1}));
        assert_eq!(*buffer.front, json!({"a": 1, "b": 1, "c": 1}));
    }
}
