//! Spectator replicas: additional replicas of battles that serve only spectators.
//!
//! A replica is built when a battle's first spectator arrives on this node, and dropped when the last one leaves. One
//! thread drives all of them, slightly behind their battles or with the delay that the operator has configured. Players
//! therefore never wait for spectators, and spectators cannot affect a battle. All spectators of a battle share one
//! view, which is computed and serialised once.

use std::collections::{HashMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serverv2_base::events::Push;
use serverv2_battle::engine::Viewer;
use serverv2_battle::engines::Engines;
use serverv2_battle::host::BattleSubscriber as _;
use serverv2_battle::replica::Replica;
use serverv2_battle::view::View;
use serverv2_machine::{Checkpoint, NumberedInput, RoomId, SocketId};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;
use tracing::{debug, error};

use crate::sockets::socket::{LocalSocket, Responder};

/// Maximum number of spectated battles per node.
pub const SPECTATOR_REPLICAS_MAX: usize = 200;
/// Maximum number of spectators per battle on one node.
pub const SPECTATORS_MAX: usize = 200;
/// Interval between checks for new inputs.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time slice for which one replica replays before the others get their turn.
const TIME_SLICE: Duration = Duration::from_millis(20);

/// The view that a battle's spectators get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SpectatorView {
    /// The viewer whose visibility rules apply.
    pub(crate) viewer: Viewer,
    /// Delay relative to the players, in milliseconds.
    pub(crate) delay_ms: u64,
}

enum SpectatorCommand {
    /// Adds a spectator, and replies on `reply` whether that succeeded. With `resend_state`, a socket that is already
    /// spectating gets the state again.
    Watch {
        room: RoomId,
        view: SpectatorView,
        socket: Arc<LocalSocket>,
        resend_state: bool,
        reply: ReplySender,
    },
    Leave(SocketId),
    /// Requests the state of the battle that the socket is spectating.
    State(Arc<LocalSocket>, Responder),
    /// The battle's end is committed. The callback runs after the spectators have received its last message.
    Over(RoomId, OnBattleEnd),
}

/// Optional callback to run at the end of a battle.
type OnBattleEnd = Option<Box<dyn FnOnce() + Send>>;

type ReplySender = oneshot::Sender<bool>;

/// Handle to the thread that runs the spectator replicas. The thread is started on first use.
pub(crate) struct SpectatorReplicas {
    cluster: Cluster,
    engines: Engines,
    commands: Mutex<Option<Sender<SpectatorCommand>>>,
}

impl SpectatorReplicas {
    pub(crate) fn new(cluster: Cluster, engines: Engines) -> Arc<Self> {
        Arc::new(Self { cluster, engines, commands: Mutex::new(None) })
    }

    /// Adds a spectator, who first receives the current state. Returns whether that succeeded.
    pub(super) async fn watch(
        &self,
        room: RoomId,
        view: SpectatorView,
        socket: Arc<LocalSocket>,
    ) -> bool {
        let (reply, result) = oneshot::channel();
        self.command(SpectatorCommand::Watch { room, view, socket, resend_state: true, reply });
        result.await.unwrap_or(false)
    }

    /// Adds a spectator without a request from the client, unless the socket is already spectating the battle.
    pub(super) fn invite(&self, room: RoomId, view: SpectatorView, socket: Arc<LocalSocket>) {
        let (reply, _) = oneshot::channel();
        self.command(SpectatorCommand::Watch { room, view, socket, resend_state: false, reply });
    }

    /// Removes a spectator.
    pub(super) fn leave(&self, socket: &SocketId) {
        // If the thread has not started, there are no spectators.
        if let Some(commands) = &*self.commands.lock() {
            let _ = commands.send(SpectatorCommand::Leave(socket.clone()));
        }
    }

    /// Acks with the state of the battle that the socket is spectating, or with an error if there is none.
    pub(super) fn state(&self, socket: Arc<LocalSocket>, responder: Responder) {
        match &*self.commands.lock() {
            Some(commands) => {
                let _ = commands.send(SpectatorCommand::State(socket, responder));
            }
            None => responder.error("BATTLE_NOT_FOUND"),
        }
    }

    /// Reports that a battle's end is committed. The callback runs after the battle's last message and before
    /// `roomClosed`, or immediately if there are no spectators.
    pub(super) fn over(&self, room: RoomId, on_end: OnBattleEnd) {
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
                engines: self.engines.clone(),
                replicas: HashMap::new(),
            };
            let thread = std::thread::Builder::new().name("galleries".to_owned());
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
    engines: Engines,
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
            // Any client can trigger these commands, so advancing all replicas after each one could saturate this
            // thread.
            let can_wait =
                matches!(command, Ok(SpectatorCommand::State(..) | SpectatorCommand::Leave(_)));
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
            self.replicas.retain(|room, spectator_replica| {
                catch_panic(|| spectator_replica.advance(cluster, *room)).unwrap_or_else(|| {
                    spectator_replica.close(*room);
                    false
                })
            });
        }
    }

    fn handle(&mut self, command: SpectatorCommand) {
        match command {
            SpectatorCommand::Watch { room, view, socket, resend_state, reply } => {
                if catch_panic(|| self.add_spectator(room, view, socket, resend_state, reply))
                    .is_none()
                {
                    self.replicas.remove(&room).into_iter().for_each(|mut it| it.close(room));
                }
            }
            SpectatorCommand::Leave(socket) => {
                self.replicas
                    .values_mut()
                    .for_each(|spectator_replica| spectator_replica.leave(&socket));
            }
            SpectatorCommand::State(socket, responder) => {
                let mut replicas = self.replicas.values();
                match replicas
                    .find(|spectator_replica| spectator_replica.is_watched_by(socket.id()))
                {
                    Some(spectator_replica) => responder.success(spectator_replica.current_view()),
                    None => responder.error("BATTLE_NOT_FOUND"),
                }
            }
            SpectatorCommand::Over(room, on_end) => match self.replicas.get_mut(&room) {
                Some(spectator_replica) => {
                    spectator_replica.over = true;
                    spectator_replica.on_end = on_end;
                }
                None => on_end.into_iter().for_each(|callback| callback()),
            },
        }
    }

    /// Adds a spectator. Dropping `reply` without a reply rejects the request.
    fn add_spectator(
        &mut self,
        room: RoomId,
        view: SpectatorView,
        socket: Arc<LocalSocket>,
        resend_state: bool,
        reply: ReplySender,
    ) {
        let watches = self
            .replicas
            .get(&room)
            .is_some_and(|spectator_replica| spectator_replica.is_watched_by(socket.id()));
        if watches && !resend_state {
            let _ = reply.send(true);
            return;
        }
        // A socket spectates at most one battle.
        self.replicas
            .values_mut()
            .for_each(|spectator_replica| spectator_replica.leave(socket.id()));
        if !self.replicas.contains_key(&room) && self.replicas.len() < SPECTATOR_REPLICAS_MAX {
            let opened = SpectatorReplica::open(&self.cluster, &self.engines, room, view);
            self.replicas.extend(opened.map(|spectator_replica| (room, spectator_replica)));
        }
        let Some(spectator_replica) = self.replicas.get_mut(&room) else { return };
        if spectator_replica.spectators.len() + spectator_replica.waiting.len() < SPECTATORS_MAX {
            spectator_replica.waiting.push((socket, reply));
            spectator_replica.catch_up(&self.cluster, room);
        }
    }
}

struct SpectatorReplica {
    replica: Replica,
    view: SpectatorView,
    /// The messages produced by the current input, serialised once for all spectators.
    messages: Arc<Mutex<Vec<Box<RawValue>>>>,
    /// Inputs whose delay has not elapsed yet.
    delayed_inputs: VecDeque<NumberedInput>,
    /// Number of the last input that was fetched.
    last: u32,
    /// Whether the end is committed, so that no more inputs will arrive.
    over: bool,
    on_end: OnBattleEnd,
    spectators: Vec<Arc<LocalSocket>>,
    /// Spectators waiting for the replica to catch up.
    waiting: Vec<(Arc<LocalSocket>, ReplySender)>,
    /// Whether inputs are due that did not fit into the last time slice.
    is_behind: bool,
}

/// The first message that a spectator receives, with the full state.
#[derive(Serialize)]
struct FullStateMessage<'a> {
    r#type: &'static str,
    data: &'a View,
}

impl SpectatorReplica {
    /// Opens a replica. It starts from the battle's checkpoint if that is older than the spectator delay.
    fn open(
        cluster: &Cluster,
        engines: &Engines,
        room: RoomId,
        mut view: SpectatorView,
    ) -> Option<Self> {
        let now = cluster.log_time();
        let found = cluster.read(|machine, records| {
            let state = machine.room(room)?;
            let is_due = |checkpoint: &Checkpoint| {
                let last = state.inputs.iter().find(|input| input.number == checkpoint.after);
                last.is_some_and(|input| now.ms_since(input.at) >= view.delay_ms)
            };
            let rule_set = state.terms.map(|terms| terms.rule_set.clone());
            Some((state.setup.clone(), rule_set, Checkpoint::load(records, room).filter(is_due)))
        });
        let (setup, rule_set, checkpoint) = found.value?;
        if setup.pack.is_stored() {
            view.viewer = Viewer::Spectator;
        }
        let engine = engines.get(&setup.pack)?;
        let replica =
            Replica::resume(room, &setup, rule_set.as_ref(), &*engine, checkpoint.as_ref()).ok()?;
        let (messages, delayed_inputs, spectators, waiting, on_end) = Default::default();
        debug!(room.id = %room, sight = ?view, "opened a spectator replica");
        let last = replica.last_input();
        Some(Self {
            replica,
            view,
            messages,
            delayed_inputs,
            last,
            over: false,
            on_end,
            spectators,
            waiting,
            is_behind: false,
        })
    }

    fn is_watched_by(&self, socket: &SocketId) -> bool {
        self.spectators.iter().any(|spectator| spectator.id == *socket)
    }

    fn leave(&mut self, socket: &SocketId) {
        self.spectators.retain(|spectator| spectator.id != *socket);
        self.waiting.retain(|(spectator, _)| spectator.id != *socket);
    }

    fn current_view(&self) -> View {
        self.replica.battle().view(self.view.viewer)
    }

    /// Sends the current state to the waiting spectators. Views are only computed once there is a spectator.
    fn admit_waiting(&mut self) {
        if self.spectators.is_empty() && !self.waiting.is_empty() {
            let buffer = self.messages.clone();
            self.replica.observe_as(
                self.view.viewer,
                Box::new(move |message| buffer.lock().extend(to_raw_value(message).ok())),
            );
        }
        for (socket, reply) in std::mem::take(&mut self.waiting) {
            socket.push(
                Push::BattleEvent,
                &FullStateMessage { r#type: "BATTLE_START", data: &self.current_view() },
            );
            self.spectators.push(socket);
            // The caller may have stopped waiting.
            let _ = reply.send(true);
        }
    }

    /// Applies the inputs that are due and sends the resulting messages.
    fn catch_up(&mut self, cluster: &Cluster, room: RoomId) {
        let known = self.last as usize;
        let new_inputs = cluster.read(|machine, _| {
            let room = machine.room(room)?;
            Some(room.inputs.iter().skip(known).cloned().collect::<Vec<_>>())
        });
        match new_inputs.value {
            Some(inputs) => {
                self.last = inputs.last().map_or(self.last, |input| input.number);
                self.delayed_inputs.extend(inputs);
            }
            // The room is gone, so the battle is over even if no `Over` command has arrived.
            None => self.over = true,
        }
        let (now, started) = (cluster.log_time(), Instant::now());
        while let Some(input) = self.delayed_inputs.front()
            && now.ms_since(input.at) >= self.view.delay_ms
        {
            self.is_behind = started.elapsed() > TIME_SLICE;
            if self.is_behind {
                return;
            }
            // Cannot fail: the inputs are contiguous and in order.
            let _ = self.replica.consume(input);
            self.delayed_inputs.pop_front();
            let messages = std::mem::take(&mut *self.messages.lock());
            for socket in &self.spectators {
                messages.iter().for_each(|message| socket.push(Push::BattleEvent, message));
            }
        }
        self.is_behind = false;
        self.admit_waiting();
    }

    /// Advances the replica. Returns `false` once the battle is over or has no spectators.
    fn advance(&mut self, cluster: &Cluster, room: RoomId) -> bool {
        self.spectators.retain(|socket| !socket.is_closed());
        if self.spectators.is_empty() && self.waiting.is_empty() {
            return false;
        }
        self.catch_up(cluster, room);
        let is_running = !self.over || !self.delayed_inputs.is_empty();
        if !is_running {
            self.close(room);
        }
        is_running
    }

    fn close(&mut self, room: RoomId) {
        self.on_end.take().into_iter().for_each(|callback| callback());
        self.spectators.drain(..).for_each(|socket| socket.room_closed(room));
    }
}

/// Runs `work` and returns `None` if it panics, so that faulty rules in one battle do not affect the spectators of
/// others. The panic is logged by the panic hook.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}
