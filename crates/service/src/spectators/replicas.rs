//! Spectator replicas: additional replicas of battles that serve only spectators.
//!
//! A replica is built when a battle's first spectator arrives on this node, and dropped when the last one leaves. One
//! thread drives all of them, slightly behind their battles or with the delay that the operator has configured. Players
//! therefore never wait for spectators, and spectators cannot affect a battle. All spectators of a battle share one
//! view, which is computed and serialised once.
//!
//! `spectators.rs` decides which battle a socket watches. This thread checks that before it sends anything.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::value::{RawValue, to_raw_value};
use serverv2_base::system::random::wall_ms;
use serverv2_battle::engine::Viewer;
use serverv2_battle::engine::view::View;
use serverv2_battle::host::{BattleHost, Closing, EndedBattle, SpectatorFeed};
use serverv2_machine::{GameId, LogTime, RoomId, WallTime};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;
use tracing::{debug, error};

use crate::sockets::{Notice, Socket, game_of_battle};

/// Maximum number of spectated battles per node.
pub const SPECTATOR_REPLICAS_MAX: usize = 200;
/// Maximum number of spectators per battle on one node.
pub const SPECTATORS_MAX: usize = 200;
/// Interval between checks for new inputs.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time slice for which one replica replays before the others get their turn.
const TIME_SLICE: Duration = Duration::from_millis(20);
/// Time for which prompts carry the full state after a private room's spectator has requested it. The web page loses
/// the messages that arrive while it loads, and does not report when it has finished.
const PAGE_LOAD_MAX: Duration = Duration::from_secs(120);

/// How a battle's spectators get the public view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpectatorView {
    /// Delay relative to the players, in milliseconds.
    pub(crate) delay_ms: u64,
    /// Whether the battle belongs to a private room, whose spectators may use the original game's web page.
    pub(crate) is_private: bool,
}

enum SpectatorCommand {
    /// Adds a spectator and sends them the state. Dropping `admitted` rejects the request.
    Watch {
        room: RoomId,
        view: SpectatorView,
        socket: Arc<dyn Socket>,
        admitted: oneshot::Sender<()>,
        /// Set if the end is committed.
        ended: Option<Arc<EndedBattle>>,
    },
    /// Requests the state of a battle that is being watched.
    State(RoomId, OnState),
    /// The battle's end is committed. The callback runs after the spectators have received its last message.
    Over(RoomId, OnBattleEnd),
}

/// Callback for the state of a battle, or for `None` if nobody on this node watches it.
type OnState = Box<dyn FnOnce(Option<View>) + Send>;

/// Optional callback to run at the end of a battle.
type OnBattleEnd = Option<Box<dyn FnOnce() + Send>>;

/// Handle to the thread that runs the spectator replicas. The thread is started on first use.
pub(crate) struct SpectatorReplicas {
    cluster: Cluster,
    host: Arc<BattleHost>,
    commands: Mutex<Option<Sender<SpectatorCommand>>>,
}

impl SpectatorReplicas {
    pub(crate) fn new(cluster: Cluster, host: Arc<BattleHost>) -> Self {
        Self { cluster, host, commands: Mutex::new(None) }
    }

    /// Adds a spectator. The receiver completes once they have been sent the current state.
    pub(super) fn watch(
        &self,
        room: RoomId,
        view: SpectatorView,
        socket: Arc<dyn Socket>,
        ended: Option<Arc<EndedBattle>>,
    ) -> oneshot::Receiver<()> {
        let (admitted, receiver) = oneshot::channel();
        self.command(SpectatorCommand::Watch { room, view, socket, admitted, ended });
        receiver
    }

    /// Requests the state of a battle that is being watched.
    pub(super) fn state(&self, room: RoomId, respond: OnState) {
        self.command(SpectatorCommand::State(room, respond));
    }

    /// Reports that a battle's end is committed. The callback runs after the battle's last message and before
    /// `roomClosed`, or immediately if there are no spectators.
    pub(crate) fn over(&self, room: RoomId, on_end: OnBattleEnd) {
        let commands = self.commands.lock().clone();
        match commands {
            Some(commands) => {
                let _ = commands.send(SpectatorCommand::Over(room, on_end));
            }
            None => on_end.into_iter().for_each(|callback| callback()),
        }
    }

    fn command(&self, command: SpectatorCommand) {
        let mut commands = self.commands.lock();
        if commands.is_none() {
            let (sender, receiver) = channel();
            let worker = SpectatorWorker {
                cluster: self.cluster.clone(),
                host: self.host.clone(),
                replicas: HashMap::new(),
            };
            let thread = std::thread::Builder::new().name("spectators".to_owned());
            if let Err(error) = thread.spawn(move || worker.run(&receiver)) {
                error!(%error, "cannot start the spectator thread: spectating is unavailable");
                return;
            }
            *commands = Some(sender);
        }
        if let Some(commands) = &*commands {
            let _ = commands.send(command);
        }
    }
}

/// The thread that drives all spectator replicas.
struct SpectatorWorker {
    cluster: Cluster,
    host: Arc<BattleHost>,
    replicas: HashMap<RoomId, SpectatorReplica>,
}

impl SpectatorWorker {
    fn run(mut self, commands: &Receiver<SpectatorCommand>) {
        let mut stepped = Instant::now();
        loop {
            let is_behind =
                self.replicas.values().any(|spectator_replica| spectator_replica.is_behind);
            let command = match self.replicas.is_empty() {
                false if is_behind => commands.recv_timeout(Duration::ZERO),
                true => commands.recv().map_err(|_| RecvTimeoutError::Disconnected),
                false => commands.recv_timeout(POLL_INTERVAL.saturating_sub(stepped.elapsed())),
            };
            // Any client can trigger this command, so advancing all replicas after each one could saturate this
            // thread.
            let can_wait = matches!(command, Ok(SpectatorCommand::State(..)));
            match command {
                Ok(command) => self.handle(command),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if can_wait && stepped.elapsed() < POLL_INTERVAL {
                continue;
            }
            stepped = Instant::now();
            let cluster = &self.cluster;
            self.replicas.retain(|room, replica| {
                let is_running = catch_panic(|| replica.advance(cluster, *room)) == Some(true);
                if !is_running {
                    let closing = cluster.read(|it, records| Closing::read(it, records, *room));
                    replica.close(*room, closing.value);
                }
                is_running
            });
        }
    }

    fn handle(&mut self, command: SpectatorCommand) {
        match command {
            SpectatorCommand::Watch { room, view, socket, admitted, ended } => {
                match self.replica_with_space(room, view, &socket, ended.as_deref()) {
                    Some(replica) => replica.waiting.push((socket, admitted)),
                    None => socket.finish_watching(room, || ()),
                }
            }
            SpectatorCommand::State(room, respond) => match self.replicas.get_mut(&room) {
                Some(replica) => replica.state_requests.push(respond),
                None => respond(None),
            },
            SpectatorCommand::Over(room, on_end) => match self.replicas.get_mut(&room) {
                Some(spectator_replica) => {
                    spectator_replica.over = true;
                    spectator_replica.on_end = on_end;
                }
                None => on_end.into_iter().for_each(|callback| callback()),
            },
        }
    }

    /// Returns the battle's replica without this socket, opening it if needed. Returns `None` if a limit is reached.
    fn replica_with_space(
        &mut self,
        room: RoomId,
        view: SpectatorView,
        socket: &Arc<dyn Socket>,
        ended: Option<&EndedBattle>,
    ) -> Option<&mut SpectatorReplica> {
        if !self.replicas.contains_key(&room) && self.replicas.len() < SPECTATOR_REPLICAS_MAX {
            let game = game_of_battle(&self.cluster, room);
            let open = || SpectatorReplica::open(&self.host, room, game, view, ended);
            self.replicas.insert(room, catch_panic(open)??);
        }
        let replica = self.replicas.get_mut(&room)?;
        replica.retain(|other| other.id != socket.id && is_watching(other, room));
        (replica.spectators.len() + replica.waiting.len() < SPECTATORS_MAX).then_some(replica)
    }
}

fn is_watching(socket: &Arc<dyn Socket>, room: RoomId) -> bool {
    !socket.is_closed() && socket.while_watching(room, || ())
}

struct SpectatorReplica {
    feed: SpectatorFeed,
    game: Option<GameId>,
    view: SpectatorView,
    /// The messages produced by the current input, serialised once for all spectators.
    messages: Arc<Mutex<Vec<Box<RawValue>>>>,
    /// Whether the end is committed, so that no more inputs will arrive.
    over: bool,
    on_end: OnBattleEnd,
    spectators: Vec<Arc<dyn Socket>>,
    /// Spectators waiting for the replica to catch up.
    waiting: Vec<(Arc<dyn Socket>, oneshot::Sender<()>)>,
    /// Requests for the state, at most one per socket, which also wait for the replica to catch up.
    state_requests: Vec<OnState>,
    /// Time of the last such request.
    state_requested: Option<Instant>,
    /// Whether inputs are due that did not fit into the last time slice.
    is_behind: bool,
}

impl SpectatorReplica {
    fn open(
        host: &BattleHost,
        room: RoomId,
        game: Option<GameId>,
        view: SpectatorView,
        ended: Option<&EndedBattle>,
    ) -> Option<Self> {
        let feed = host.spectate(room, view.delay_ms, ended)?;
        let (messages, spectators, waiting, on_end) = Default::default();
        debug!(room.id = %room, delay_ms = view.delay_ms, "opened a spectator replica");
        Some(Self {
            feed,
            game,
            view,
            messages,
            over: ended.is_some(),
            on_end,
            spectators,
            waiting,
            state_requests: Vec::new(),
            state_requested: None,
            is_behind: false,
        })
    }

    fn retain(&mut self, keep: impl Fn(&Arc<dyn Socket>) -> bool) {
        self.spectators.retain(|spectator| keep(spectator));
        self.waiting.retain(|(spectator, _)| keep(spectator));
    }

    fn current_view(&self) -> View {
        self.feed.replica.battle().view(Viewer::Spectator)
    }

    /// Sends all clocks to a client of the extended protocol, as they were the spectators' delay before `now`.
    fn send_clocks(&self, socket: &Arc<dyn Socket>, now: LogTime) {
        if socket.is_extended {
            let at = LogTime(now.0.saturating_sub(self.view.delay_ms));
            socket.clocks(self.feed.replica.clocks_for(None, at, WallTime(wall_ms())).as_slice());
        }
    }

    /// Sends the current state to the waiting spectators. Views are only computed once there is a spectator.
    fn admit_waiting(&mut self, room: RoomId, now: LogTime) {
        if self.spectators.is_empty() && !self.waiting.is_empty() {
            let buffer = self.messages.clone();
            self.feed.replica.observe_as(
                Viewer::Spectator,
                Box::new(move |message| buffer.lock().extend(to_raw_value(message).ok())),
            );
        }
        let mut bytes = None;
        for (socket, admitted) in std::mem::take(&mut self.waiting) {
            let state = self.current_view();
            let bytes =
                *bytes.get_or_insert_with(|| to_raw_value(&state).map_or(0, |it| it.get().len()));
            if !socket.has_room_for(bytes) {
                socket.finish_watching(room, || ());
                continue;
            }
            socket.while_watching(room, || {
                socket.notify(Notice::Entered(room, self.game.as_ref(), self.feed.replica.setup()));
                self.feed.replica.send_missed_from(
                    Viewer::Spectator,
                    &*socket,
                    socket.take_cursor(room),
                );
                socket.notify(Notice::SpectatorState(&state));
                self.send_clocks(&socket, now);
            });
            // The battle's last message was sent before this spectator arrived.
            if socket.resume.is_some()
                && let Some(end) = self.feed.replica.end_message(Viewer::Spectator)
            {
                socket.while_watching(room, || socket.battle_event(&end));
            } else if let Some((outcome, _)) = self.feed.replica.end() {
                let players = self.feed.replica.setup().player_ids();
                let reason = self.feed.replica.battle().scripted_end_reason();
                socket.while_watching(room, || {
                    socket.notify(Notice::Ended(&players, Some(outcome), reason));
                });
            }
            self.spectators.push(socket);
            // The caller may not be waiting.
            let _ = admitted.send(());
        }
        for respond in std::mem::take(&mut self.state_requests) {
            self.state_requested = Some(Instant::now());
            respond(Some(self.current_view()));
        }
    }

    /// Applies the inputs that are due and sends the resulting messages.
    fn catch_up(&mut self, cluster: &Cluster, room: RoomId) {
        // If the room is gone, the battle is over even if no `Over` command has arrived.
        self.over |= !self.feed.poll();
        let may_be_loading = self.state_requested.is_some_and(|at| at.elapsed() < PAGE_LOAD_MAX);
        self.feed.replica.observe_full_prompts(self.view.is_private && may_be_loading);
        let (now, started) = (cluster.log_time(), Instant::now());
        while self.feed.step(now) {
            let messages = std::mem::take(&mut *self.messages.lock());
            for socket in &self.spectators {
                socket.while_watching(room, || {
                    messages.iter().for_each(|message| socket.encoded_event(message));
                    self.send_clocks(socket, now);
                });
            }
            self.is_behind = started.elapsed() > TIME_SLICE;
            if self.is_behind {
                return;
            }
        }
        self.is_behind = false;
        if !(self.waiting.is_empty() && self.state_requests.is_empty()) && self.feed.is_current(now)
        {
            self.admit_waiting(room, now);
        }
    }

    /// Advances the replica. Returns `false` once the battle is over or has no spectators, or this node cannot show it.
    fn advance(&mut self, cluster: &Cluster, room: RoomId) -> bool {
        self.retain(|socket| is_watching(socket, room));
        if self.spectators.is_empty() && self.waiting.is_empty() {
            return false;
        }
        self.catch_up(cluster, room);
        !(self.over && self.feed.is_drained() && self.waiting.is_empty() || self.feed.has_failed())
    }

    fn close(&mut self, room: RoomId, closing: Closing) {
        let waiting = self.waiting.drain(..).map(|(socket, _)| socket);
        let sockets: Vec<_> = self.spectators.drain(..).chain(waiting).collect();
        let closing = closing.or_failure_of(Some(&self.feed.replica));
        // The web page ignores `roomClosed` while it watches, so it needs an end even if the battle was aborted.
        if self.view.is_private && self.over && self.feed.replica.end().is_none() {
            let players = self.feed.replica.setup().player_ids();
            for socket in &sockets {
                socket.while_watching(room, || {
                    socket.notify(Notice::Ended(&players, None, closing.reason));
                });
            }
        }
        self.on_end.take().into_iter().for_each(|callback| callback());
        sockets.iter().for_each(|socket| {
            socket.finish_watching(room, || socket.room_closed_for(room, &closing));
        });
        self.state_requests.drain(..).for_each(|respond| respond(None));
    }
}

/// Runs `work` and returns `None` if it panics, so that faulty rules in one battle do not affect the spectators of
/// others. The panic is logged by the panic hook.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}
