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
use serverv2_battle::host::Audience as _;
use serverv2_battle::replica::Replica;
use serverv2_battle::view::View;
use serverv2_machine::{Checkpoint, NumberedInput, RoomId, SocketId};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;
use tracing::{debug, error};

use crate::sockets::socket::{LocalSocket, Responder};

/// Maximum number of spectated battles per node.
pub const GALLERIES_MAX: usize = 200;
/// Maximum number of spectators per battle on one node.
pub const SPECTATORS_MAX: usize = 200;
/// Interval between checks for new inputs.
const STEP: Duration = Duration::from_millis(50);
/// Time slice for which one replica replays before the others get their turn.
const SLICE: Duration = Duration::from_millis(20);

/// The view that a battle's spectators get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sight {
    /// The viewer whose visibility rules apply.
    pub(crate) viewer: Viewer,
    /// Delay relative to the players, in milliseconds.
    pub(crate) delay_ms: u64,
}

enum Wish {
    /// Adds a spectator, and replies on `told` whether that succeeded. With `anew`, a socket that is already spectating
    /// gets the state again.
    Watch {
        room: RoomId,
        sight: Sight,
        socket: Arc<LocalSocket>,
        anew: bool,
        told: Told,
    },
    Leave(SocketId),
    /// Requests the state of the battle that the socket is spectating.
    State(Arc<LocalSocket>, Responder),
    /// The battle's end is committed. The callback runs after the spectators have received its last message.
    Over(RoomId, Farewell),
}

/// Optional callback to run at the end of a battle.
type Farewell = Option<Box<dyn FnOnce() + Send>>;

type Told = oneshot::Sender<bool>;

/// Handle to the thread that runs the spectator replicas. The thread is started on first use.
pub(crate) struct Galleries {
    cluster: Cluster,
    engines: Engines,
    wishes: Mutex<Option<Sender<Wish>>>,
}

impl Galleries {
    pub(crate) fn new(cluster: Cluster, engines: Engines) -> Arc<Self> {
        Arc::new(Self { cluster, engines, wishes: Mutex::new(None) })
    }

    /// Adds a spectator, who first receives the current state. Returns whether that succeeded.
    pub(super) async fn watch(&self, room: RoomId, sight: Sight, socket: Arc<LocalSocket>) -> bool {
        let (told, heard) = oneshot::channel();
        self.wish(Wish::Watch { room, sight, socket, anew: true, told });
        heard.await.unwrap_or(false)
    }

    /// Adds a spectator without a request from the client, unless the socket is already spectating the battle.
    pub(super) fn invite(&self, room: RoomId, sight: Sight, socket: Arc<LocalSocket>) {
        let (told, _) = oneshot::channel();
        self.wish(Wish::Watch { room, sight, socket, anew: false, told });
    }

    /// Removes a spectator.
    pub(super) fn leave(&self, socket: &SocketId) {
        // If the thread has not started, there are no spectators.
        if let Some(wishes) = &*self.wishes.lock() {
            let _ = wishes.send(Wish::Leave(socket.clone()));
        }
    }

    /// Acks with the state of the battle that the socket is spectating, or with an error if there is none.
    pub(super) fn state(&self, socket: Arc<LocalSocket>, responder: Responder) {
        match &*self.wishes.lock() {
            Some(wishes) => {
                let _ = wishes.send(Wish::State(socket, responder));
            }
            None => responder.error("BATTLE_NOT_FOUND"),
        }
    }

    /// Reports that a battle's end is committed. The callback runs after the battle's last message and before
    /// `roomClosed`, or immediately if there are no spectators.
    pub(super) fn over(&self, room: RoomId, farewell: Farewell) {
        let wishes = self.wishes.lock().clone();
        match wishes {
            Some(wishes) => {
                let _ = wishes.send(Wish::Over(room, farewell));
            }
            None => farewell.into_iter().for_each(|say| say()),
        }
    }

    fn wish(&self, wish: Wish) {
        let mut wishes = self.wishes.lock();
        if wishes.is_none() {
            let (sender, receiver) = channel();
            let keeper = Keeper {
                cluster: self.cluster.clone(),
                engines: self.engines.clone(),
                galleries: HashMap::new(),
            };
            let thread = std::thread::Builder::new().name("galleries".to_owned());
            if let Err(error) = thread.spawn(move || keeper.run(&receiver)) {
                error!(%error, "cannot start the spectator thread: spectating is unavailable");
                return;
            }
            *wishes = Some(sender);
        }
        if let Some(wishes) = &*wishes {
            let _ = wishes.send(wish);
        }
    }
}

/// The thread that drives all spectator replicas.
struct Keeper {
    cluster: Cluster,
    engines: Engines,
    galleries: HashMap<RoomId, Gallery>,
}

impl Keeper {
    fn run(mut self, wishes: &Receiver<Wish>) {
        let mut stepped = Instant::now();
        loop {
            let is_behind = self.galleries.values().any(|gallery| gallery.is_behind);
            let wish = match self.galleries.is_empty() {
                false if is_behind => wishes.recv_timeout(Duration::ZERO),
                true => wishes.recv().map_err(|_| RecvTimeoutError::Disconnected),
                false => wishes.recv_timeout(STEP.saturating_sub(stepped.elapsed())),
            };
            // Any client can trigger these commands, so advancing all replicas after each one could saturate this
            // thread.
            let can_wait = matches!(wish, Ok(Wish::State(..) | Wish::Leave(_)));
            match wish {
                Ok(wish) => self.fulfil(wish),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if can_wait && stepped.elapsed() < STEP {
                continue;
            }
            stepped = Instant::now();
            let cluster = &self.cluster;
            self.galleries.retain(|room, gallery| {
                survives(|| gallery.go_on(cluster, *room)).unwrap_or_else(|| {
                    gallery.close(*room);
                    false
                })
            });
        }
    }

    fn fulfil(&mut self, wish: Wish) {
        match wish {
            Wish::Watch { room, sight, socket, anew, told } => {
                if survives(|| self.let_in(room, sight, socket, anew, told)).is_none() {
                    self.galleries.remove(&room).into_iter().for_each(|mut it| it.close(room));
                }
            }
            Wish::Leave(socket) => {
                self.galleries.values_mut().for_each(|gallery| gallery.leave(&socket));
            }
            Wish::State(socket, responder) => {
                let mut galleries = self.galleries.values();
                match galleries.find(|gallery| gallery.is_watched_by(socket.id())) {
                    Some(gallery) => responder.success(gallery.look()),
                    None => responder.error("BATTLE_NOT_FOUND"),
                }
            }
            Wish::Over(room, farewell) => match self.galleries.get_mut(&room) {
                Some(gallery) => {
                    gallery.over = true;
                    gallery.farewell = farewell;
                }
                None => farewell.into_iter().for_each(|say| say()),
            },
        }
    }

    /// Adds a spectator. Dropping `told` without a reply rejects the request.
    fn let_in(
        &mut self,
        room: RoomId,
        sight: Sight,
        socket: Arc<LocalSocket>,
        anew: bool,
        told: Told,
    ) {
        let watches =
            self.galleries.get(&room).is_some_and(|gallery| gallery.is_watched_by(socket.id()));
        if watches && !anew {
            let _ = told.send(true);
            return;
        }
        // A socket spectates at most one battle.
        self.galleries.values_mut().for_each(|gallery| gallery.leave(socket.id()));
        if !self.galleries.contains_key(&room) && self.galleries.len() < GALLERIES_MAX {
            let opened = Gallery::open(&self.cluster, &self.engines, room, sight);
            self.galleries.extend(opened.map(|gallery| (room, gallery)));
        }
        let Some(gallery) = self.galleries.get_mut(&room) else { return };
        if gallery.spectators.len() + gallery.arriving.len() < SPECTATORS_MAX {
            gallery.arriving.push((socket, told));
            gallery.catch_up(&self.cluster, room);
        }
    }
}

struct Gallery {
    replica: Replica,
    sight: Sight,
    /// The messages produced by the current input, serialised once for all spectators.
    said: Arc<Mutex<Vec<Box<RawValue>>>>,
    /// Inputs whose delay has not elapsed yet.
    later: VecDeque<NumberedInput>,
    /// Number of the last input that was fetched.
    last: u32,
    /// Whether the end is committed, so that no more inputs will arrive.
    over: bool,
    farewell: Farewell,
    spectators: Vec<Arc<LocalSocket>>,
    /// Spectators waiting for the replica to catch up.
    arriving: Vec<(Arc<LocalSocket>, Told)>,
    /// Whether inputs are due that did not fit into the last time slice.
    is_behind: bool,
}

/// The first message that a spectator receives, with the full state.
#[derive(Serialize)]
struct Whole<'a> {
    r#type: &'static str,
    data: &'a View,
}

impl Gallery {
    /// Opens a replica. It starts from the battle's checkpoint if that is older than the spectator delay.
    fn open(cluster: &Cluster, engines: &Engines, room: RoomId, mut sight: Sight) -> Option<Self> {
        let now = cluster.log_time();
        let found = cluster.read(|machine, records| {
            let state = machine.room(room)?;
            let is_due = |checkpoint: &Checkpoint| {
                let last = state.inputs.iter().find(|input| input.number == checkpoint.after);
                last.is_some_and(|input| now.ms_since(input.at) >= sight.delay_ms)
            };
            let rule_set = state.terms.map(|terms| terms.rule_set.clone());
            Some((state.setup.clone(), rule_set, Checkpoint::of(records, room).filter(is_due)))
        });
        let (setup, rule_set, checkpoint) = found.value?;
        if setup.pack.is_stored() {
            sight.viewer = Viewer::Spectator;
        }
        let engine = engines.get(&setup.pack)?;
        let replica =
            Replica::resume(room, &setup, rule_set.as_ref(), &*engine, checkpoint.as_ref()).ok()?;
        let (said, later, spectators, arriving, farewell) = Default::default();
        debug!(room.id = %room, ?sight, "opened a spectator replica");
        let last = replica.last_input();
        Some(Self {
            replica,
            sight,
            said,
            later,
            last,
            over: false,
            farewell,
            spectators,
            arriving,
            is_behind: false,
        })
    }

    fn is_watched_by(&self, socket: &SocketId) -> bool {
        self.spectators.iter().any(|spectator| spectator.id == *socket)
    }

    fn leave(&mut self, socket: &SocketId) {
        self.spectators.retain(|spectator| spectator.id != *socket);
        self.arriving.retain(|(spectator, _)| spectator.id != *socket);
    }

    fn look(&self) -> View {
        self.replica.battle().look(self.sight.viewer)
    }

    /// Sends the current state to the waiting spectators. Views are only computed once there is a spectator.
    fn welcome(&mut self) {
        if self.spectators.is_empty() && !self.arriving.is_empty() {
            let heard = self.said.clone();
            self.replica.observe_as(
                self.sight.viewer,
                Box::new(move |message| heard.lock().extend(to_raw_value(message).ok())),
            );
        }
        for (socket, told) in std::mem::take(&mut self.arriving) {
            socket.push(Push::BattleEvent, &Whole { r#type: "BATTLE_START", data: &self.look() });
            self.spectators.push(socket);
            // The caller may have stopped waiting.
            let _ = told.send(true);
        }
    }

    /// Applies the inputs that are due and sends the resulting messages.
    fn catch_up(&mut self, cluster: &Cluster, room: RoomId) {
        let known = self.last as usize;
        let news = cluster.read(|machine, _| {
            let room = machine.room(room)?;
            Some(room.inputs.iter().skip(known).cloned().collect::<Vec<_>>())
        });
        match news.value {
            Some(inputs) => {
                self.last = inputs.last().map_or(self.last, |input| input.number);
                self.later.extend(inputs);
            }
            // The room is gone, so the battle is over even if no `Over` command has arrived.
            None => self.over = true,
        }
        let (now, began) = (cluster.log_time(), Instant::now());
        while let Some(input) = self.later.front()
            && now.ms_since(input.at) >= self.sight.delay_ms
        {
            self.is_behind = began.elapsed() > SLICE;
            if self.is_behind {
                return;
            }
            // Cannot fail: the inputs are contiguous and in order.
            let _ = self.replica.consume(input);
            self.later.pop_front();
            let said = std::mem::take(&mut *self.said.lock());
            for socket in &self.spectators {
                said.iter().for_each(|message| socket.push(Push::BattleEvent, message));
            }
        }
        self.is_behind = false;
        self.welcome();
    }

    /// Advances the replica. Returns `false` once the battle is over or has no spectators.
    fn go_on(&mut self, cluster: &Cluster, room: RoomId) -> bool {
        self.spectators.retain(|socket| !socket.is_closed());
        if self.spectators.is_empty() && self.arriving.is_empty() {
            return false;
        }
        self.catch_up(cluster, room);
        let goes_on = !self.over || !self.later.is_empty();
        if !goes_on {
            self.close(room);
        }
        goes_on
    }

    fn close(&mut self, room: RoomId) {
        self.farewell.take().into_iter().for_each(|say| say());
        self.spectators.drain(..).for_each(|socket| socket.room_closed(room));
    }
}

/// Runs `work` and returns `None` if it panics, so that faulty rules in one battle do not affect the spectators of
/// others. The panic is logged by the panic hook.
fn survives<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}
