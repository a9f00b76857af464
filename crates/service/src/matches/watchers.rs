//! This node's sockets in matches. Each remembers what it has been shown, and a *refresh* sends it the difference to the
//! stored match. An effect only asks for a refresh, so a gap in the feed loses nothing but chat.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use serverv2_battle::scripted::matches::{MatchStep, MatchViewer, MatchViews, log_for};
use serverv2_machine::{
    ChangeMatch, MatchChange, MatchKey, MatchPart, MatchPosition, MatchesView, SeatProof,
};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Claim, Match, MatchBody, MatchError, MatchEvent, MatchInfo, MatchSocket, held};
use crate::Service;

/// Interval at which the nodes are compared, and at which a refresh that has failed is repeated.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Length of a log from which its `sync` is paced.
const LONG_LOG_BYTES: u32 = 256 * 1024;
/// Rate at which a node reads such logs for all its sockets.
const LONG_LOG_BYTES_PER_SECOND: f64 = 32.0 * 1024.0 * 1024.0;

type Registry = Mutex<HashMap<MatchKey, Weak<OpenMatch>>>;

/// The matches in which this node has a socket or runs a move.
#[derive(Default)]
pub(super) struct OpenMatches(Arc<Registry>);

impl OpenMatches {
    pub(super) fn count(&self) -> usize {
        self.0.lock().len()
    }

    fn get(&self, key: MatchKey) -> Option<Arc<OpenMatch>> {
        self.0.lock().get(&key)?.upgrade()
    }

    pub(super) fn enter(&self, key: MatchKey) -> Arc<OpenMatch> {
        let mut all = self.0.lock();
        all.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (turn, watchers, last_watcher, is_due) = Default::default();
            let registry = self.0.clone();
            let open = Arc::new(OpenMatch { key, registry, turn, watchers, last_watcher, is_due });
            all.insert(key, Arc::downgrade(&open));
            open
        })
    }
}

pub(super) struct OpenMatch {
    pub(super) key: MatchKey,
    registry: Arc<Registry>,
    /// Held by a move or a refresh, which keeps each socket's states in order.
    pub(super) turn: tokio::sync::Mutex<()>,
    watchers: Mutex<BTreeMap<u64, Watcher>>,
    last_watcher: AtomicU64,
    /// Whether a refresh waits for its turn.
    is_due: AtomicBool,
}

impl Drop for OpenMatch {
    fn drop(&mut self) {
        let mut all = self.registry.lock();
        if all.get(&self.key).is_some_and(|it| it.strong_count() == 0) {
            all.remove(&self.key);
        }
    }
}

struct Watcher {
    socket: Arc<dyn MatchSocket>,
    proof: Option<SeatProof>,
    is_trusted: bool,
    /// The position that it has been shown. `None` while it waits for a `sync`.
    shown: Option<MatchPosition>,
    /// Whether a state has been withheld since its last `sync`.
    has_gap: bool,
    /// The revision and the presence of the seats that it has been shown.
    players: (u32, Vec<Option<bool>>),
}

impl Watcher {
    /// A socket whose player has left, or whose seat another has joined, goes on as a spectator.
    fn viewer(&self, row: &Match) -> MatchViewer {
        let has_seat = |proof: &SeatProof| match self.is_trusted {
            true => usize::from(proof.seat) < row.seats.len(),
            false => row.authorise(*proof).is_ok(),
        };
        self.proof.filter(has_seat).map(|it| it.seat)
    }

    /// Sends the event about a position, unless that is withheld. After a gap, a client lacks a part of the log, or has no
    /// state to update, so it waits for a `sync` instead.
    fn show(&mut self, event: Option<&Arc<MatchEvent>>, position: MatchPosition) {
        if self.has_gap && event.is_some_and(|it| matches!(it.body, MatchBody::Update { .. })) {
            self.shown = None;
            return;
        }
        (self.shown, self.has_gap) = (Some(position), event.is_none());
        if let Some(event) = event {
            self.socket.send(event);
        }
    }
}

/// The events about one state, by viewer and by the length of the log that they add.
#[derive(Default)]
struct Events(BTreeMap<(MatchViewer, Option<usize>), Option<Arc<MatchEvent>>>);

impl Events {
    /// Returns a viewer's update with these last lines of the log. Viewers who get the same text share one.
    fn update(
        &mut self,
        row: &Match,
        viewer: MatchViewer,
        views: &MatchViews,
        lines: &str,
    ) -> Option<Arc<MatchEvent>> {
        let key = (viewer, Some(lines.len()));
        let event = self.0.get(&key).cloned().unwrap_or_else(|| {
            let (view, log) = (views.of(viewer)?, log_for(lines, viewer));
            let same = self.0.values().flatten().find(|it| match &it.body {
                MatchBody::Update { state, deltalog } => state == view && *deltalog == log,
                _ => false,
            });
            let body = || MatchBody::Update { state: view.into(), deltalog: log };
            Some(same.cloned().unwrap_or_else(|| MatchEvent::new(&row.id, body())))
        });
        self.0.insert(key, event.clone());
        event
    }
}

/// What a refresh reads for the watchers that are behind.
struct Missed {
    watchers: BTreeSet<u64>,
    state: Vec<u8>,
    /// Only if one of them needs a `sync` after a move.
    initial_state: Option<Vec<u8>>,
    /// The length of the log that all of them have.
    log_start: u32,
    /// The rest of the log.
    log: String,
}

impl Missed {
    fn read(
        matches: MatchesView<'_>,
        (key, now): (MatchKey, MatchPosition),
        mut shown: BTreeMap<u64, Option<MatchPosition>>,
    ) -> Option<Self> {
        shown.retain(|_, it| *it != Some(now));
        let start = shown.values().map(|it| log_shown(*it, now)).min()?;
        let needs_initial = start.is_none() && now.moves > 0;
        let log_start = start.unwrap_or(0);
        Some(Self {
            watchers: shown.into_keys().collect(),
            state: matches.part(key, MatchPart::State)?,
            initial_state: needs_initial
                .then(|| matches.part(key, MatchPart::InitialState))
                .flatten(),
            log_start,
            log: String::from_utf8(matches.log(key, log_start, now.log_bytes)).ok()?,
        })
    }
}

/// Returns the length of the log that a watcher has, or `None` if it needs a `sync`.
fn log_shown(shown: Option<MatchPosition>, now: MatchPosition) -> Option<u32> {
    shown.filter(|it| it.serial == now.serial).map(|it| it.log_bytes)
}

impl OpenMatch {
    /// Returns the viewers of the watchers with these numbers.
    pub(super) fn viewers(&self, row: &Match, includes: impl Fn(u64) -> bool) -> Vec<MatchViewer> {
        let watchers = self.watchers.lock();
        let viewers = watchers.iter().filter(|it| includes(*it.0)).map(|it| it.1.viewer(row));
        viewers.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Shows a committed move to the watchers that have the position before it. The others get it with the next refresh.
    pub(super) fn show_move(&self, before: &Match, step: &MatchStep) {
        let (mut events, from) = (Events::default(), before.position());
        let log_bytes = from.log_bytes + u32::try_from(step.log.len()).unwrap_or_default();
        for watcher in self.watchers.lock().values_mut().filter(|it| it.shown == Some(from)) {
            let event = events.update(before, watcher.viewer(before), &step.views, &step.log);
            watcher
                .show(event.as_ref(), MatchPosition { moves: from.moves + 1, log_bytes, ..from });
        }
    }

    fn show_missed(&self, info: &MatchInfo, missed: &Missed, [views, initial]: [&MatchViews; 2]) {
        let (mut events, row, now) = (Events::default(), &info.row, info.row.position());
        let sync = |viewer| {
            let state = views.of(viewer)?;
            let body = MatchBody::Sync {
                state: state.into(),
                log: log_for(&missed.log, viewer),
                initial_state: initial.of(viewer).unwrap_or(state).into(),
                info: info.clone(),
            };
            Some(MatchEvent::new(&row.id, body))
        };
        let mut watchers = self.watchers.lock();
        for (_, watcher) in watchers.iter_mut().filter(|it| missed.watchers.contains(it.0)) {
            let viewer = watcher.viewer(row);
            let event = if let Some(length) = log_shown(watcher.shown, now) {
                let lines = missed.log.get(length.saturating_sub(missed.log_start) as usize..);
                events.update(row, viewer, views, lines.unwrap_or_default())
            } else {
                watcher.players = (row.revision, info.connected.clone());
                events.0.entry((viewer, None)).or_insert_with(|| sync(viewer)).clone()
            };
            watcher.show(event.as_ref(), now);
        }
    }

    /// Returns whether a watcher waits for the `sync` that ends its gap.
    fn has_ending_gap(&self) -> bool {
        self.watchers.lock().values().any(|it| it.has_gap && it.shown.is_none())
    }

    /// Shows changes of the seats, and returns those that have a socket here, as bits.
    fn show_players(&self, info: &MatchInfo) -> u128 {
        let (players, mut event, mut seats) =
            ((info.row.revision, info.connected.clone()), None, 0);
        for watcher in self.watchers.lock().values_mut().filter(|it| it.shown.is_some()) {
            seats |= watcher.viewer(&info.row).map_or(0, |seat| 1 << seat);
            if watcher.players != players {
                watcher.players.clone_from(&players);
                let new = || MatchEvent::new(&info.row.id, MatchBody::Players(info.clone()));
                watcher.socket.send(event.get_or_insert_with(new));
            }
        }
        seats
    }
}

/// A socket's place in a match. Dropping it ends the socket's events and its presence.
pub struct MatchWatch {
    service: Arc<Service>,
    open: Arc<OpenMatch>,
    number: u64,
}

impl MatchWatch {
    /// Sends the socket another `sync`, after a read barrier.
    pub async fn sync(&self) -> Result<(), MatchError> {
        held(async {
            let position = self.service.find_match(self.open.key).await?.row.position();
            self.service.pace_sync(position).await;
            let _turn = self.open.turn.lock().await;
            self.open.watchers.lock().entry(self.number).and_modify(|it| it.shown = None);
            self.service.refresh_match(&self.open).await
        })
        .await
    }
}

impl Drop for MatchWatch {
    fn drop(&mut self) {
        let watcher = self.open.watchers.lock().remove(&self.number);
        if watcher.is_some_and(|it| it.proof.is_some()) {
            self.service.refresh_soon(self.open.clone());
        }
    }
}

impl Service {
    /// Sends a socket `sync` after a read barrier, and from then on the match's events. Without a claim, it is a spectator.
    /// With `is_trusted`, the claim needs no credentials.
    pub async fn watch_match(
        self: &Arc<Self>,
        key: MatchKey,
        claim: Option<Claim>,
        is_trusted: bool,
        socket: Arc<dyn MatchSocket>,
    ) -> Result<MatchWatch, MatchError> {
        let (row, proof) = (self.find_match(key).await?.row, claim.map(|it| it.proof()));
        if !is_trusted {
            proof.into_iter().try_for_each(|proof| row.authorise(proof))?;
        }
        held(self.pace_sync(row.position()).map(Ok)).await?;
        let open = self.matches.open.enter(key);
        let number = open.last_watcher.fetch_add(1, Ordering::Relaxed);
        let watcher = Watcher {
            socket,
            proof,
            is_trusted,
            shown: None,
            has_gap: false,
            players: (0, Vec::new()),
        };
        open.watchers.lock().insert(number, watcher);
        let watch = MatchWatch { service: self.clone(), open, number };
        held(async {
            let _turn = watch.open.turn.lock().await;
            self.refresh_match(&watch.open).await
        })
        .await?;
        Ok(watch)
    }

    /// Waits for the turn of a `sync`. Anybody can fill a match's log and ask for it, and no entry is applied while it is read.
    async fn pace_sync(&self, position: MatchPosition) {
        if position.log_bytes >= LONG_LOG_BYTES {
            let _turn = self.matches.long_syncs.lock().await;
            let seconds = f64::from(position.log_bytes) / LONG_LOG_BYTES_PER_SECOND;
            sleep(Duration::from_secs_f64(seconds)).await;
        }
    }

    /// Brings the watchers and this node's stored presence up to date. The caller has the match's turn.
    async fn refresh_match(&self, open: &OpenMatch) -> Result<(), MatchError> {
        let key = open.key;
        let shown = open.watchers.lock().iter().map(|(number, it)| (*number, it.shown)).collect();
        let read = self.cluster.read(|machine, records| {
            let matches = MatchesView::new(records);
            let row = matches.get(key)?;
            let missed = Missed::read(matches, (key, row.position()), shown);
            let announced = row.connected_on(machine, self.cluster.node());
            let info = MatchInfo { connected: row.connected(machine), row, setup_data: None };
            Some((info, missed, announced))
        });
        let (info, missed, announced) = read.value.ok_or(MatchError::Unknown)?;
        let mut outcome = Ok(());
        if let Some(missed) = missed {
            let viewers = open.viewers(&info.row, |number| missed.watchers.contains(&number));
            let computed = self.call_match_rules(&info.row.pack, move |rules, seed| {
                let view = |state: &[u8]| rules.view_match(state, viewers.clone(), seed);
                let initial = missed.initial_state.as_deref().map(view).transpose()?;
                Ok((view(&missed.state)?, initial.unwrap_or_default(), missed))
            });
            outcome = computed.await.map(|(views, initial, missed)| {
                open.show_missed(&info, &missed, [&views, &initial]);
            });
        }
        let seats = open.show_players(&info);
        if seats != announced {
            let command = ChangeMatch::new(key, MatchChange::Connected(seats));
            self.commit_to_match(command.into(), None).await?;
        }
        outcome
    }

    fn refresh_soon(self: &Arc<Self>, open: Arc<OpenMatch>) {
        let Ok(runtime) = Handle::try_current() else { return };
        if open.is_due.swap(true, Ordering::AcqRel) {
            return;
        }
        let service = self.clone();
        runtime.spawn(async move {
            let turn = open.turn.lock().await;
            open.is_due.store(false, Ordering::Release);
            let mut outcome = service.refresh_match(&open).await;
            if outcome.is_ok() && open.has_ending_gap() {
                outcome = service.refresh_match(&open).await;
            }
            drop(turn);
            if outcome == Err(MatchError::Unavailable) && !open.watchers.lock().is_empty() {
                sleep(POLL_INTERVAL).await;
                service.refresh_soon(open);
            }
        });
    }

    /// Handles a committed change to a match.
    pub(crate) fn match_changed(self: &Arc<Self>, key: MatchKey) {
        self.matches.open.get(key).into_iter().for_each(|open| self.refresh_soon(open));
    }

    /// Refreshes every match that has a socket here.
    pub(crate) fn refresh_matches(self: &Arc<Self>) {
        let keys: Vec<_> = self.matches.open.0.lock().keys().copied().collect();
        keys.into_iter().for_each(|key| self.match_changed(key));
    }

    /// Delivers a committed chat message.
    pub(crate) fn show_chat(&self, key: MatchKey, id: &Arc<str>, message: &Arc<str>) {
        let Some(open) = self.matches.open.get(key) else { return };
        let event = MatchEvent::new(id, MatchBody::Chat(message.clone()));
        open.watchers.lock().values().for_each(|it| it.socket.send(&event));
    }
}

/// Refreshes the matches when a process has died or started again, which ends the presence of its sockets.
pub(crate) async fn follow_nodes(service: Weak<Service>, mut delivered: watch::Receiver<u64>) {
    let mut known = Vec::new();
    while delivered.changed().await.is_ok() {
        sleep(POLL_INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        let live = service.cluster.read(|machine, _| {
            machine
                .nodes()
                .filter(|it| it.live)
                .map(|it| (it.id, it.incarnation))
                .collect::<Vec<_>>()
        });
        if known != live.value {
            known = live.value;
            service.refresh_matches();
        }
    }
}
