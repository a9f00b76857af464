//! Where battles are watched: a *gallery* is one more replica of a battle, for spectators alone.
//!
//! It is built when the first spectator of a battle comes to this node, and goes with the last. One thread feeds all of
//! them, a moment after their battles or as much later as the operator wants: so players never wait for somebody who only
//! looks, and nothing of what spectators do can reach a battle. All spectators of a battle see the same, so it is looked
//! at and written once for all of them.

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

/// Battles that are watched on one node; another one is refused.
pub const GALLERIES_MAX: usize = 200;
/// Spectators of one battle on one node; another one is refused.
pub const SPECTATORS_MAX: usize = 200;
/// How often it is looked what has happened.
const STEP: Duration = Duration::from_millis(50);
/// How long one gallery replays before the others get their turn.
const SLICE: Duration = Duration::from_millis(20);

/// How a battle is seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sight {
    /// Through whose eyes.
    pub(crate) viewer: Viewer,
    /// How much later than the players, milliseconds.
    pub(crate) delay_ms: u64,
}

enum Wish {
    /// `anew`: also for who watches already. Told whether it can be done.
    Watch {
        room: RoomId,
        sight: Sight,
        socket: Arc<LocalSocket>,
        anew: bool,
        told: Told,
    },
    Leave(SocketId),
    /// Asks for the state of the battle that this socket watches.
    State(Arc<LocalSocket>, Responder),
    /// The battle's end is recorded. To be said to spectators behind its last message.
    Over(RoomId, Farewell),
}

/// Something to be said at the end.
type Farewell = Option<Box<dyn FnOnce() + Send>>;

type Told = oneshot::Sender<bool>;

/// See the module's text.
pub(crate) struct Galleries {
    cluster: Cluster,
    engines: Engines,
    wishes: Mutex<Option<Sender<Wish>>>,
}

impl Galleries {
    pub(crate) fn new(cluster: Cluster, engines: Engines) -> Arc<Self> {
        Arc::new(Self { cluster, engines, wishes: Mutex::new(None) })
    }

    /// Lets a socket watch; it first hears how the battle stands. Says whether it can.
    pub(super) async fn watch(&self, room: RoomId, sight: Sight, socket: Arc<LocalSocket>) -> bool {
        let (told, heard) = oneshot::channel();
        self.wish(Wish::Watch { room, sight, socket, anew: true, told });
        heard.await.unwrap_or(false)
    }

    /// The same without being asked, for who does not watch yet.
    pub(super) fn invite(&self, room: RoomId, sight: Sight, socket: Arc<LocalSocket>) {
        let (told, _) = oneshot::channel();
        self.wish(Wish::Watch { room, sight, socket, anew: false, told });
    }

    /// This socket watches no longer.
    pub(super) fn leave(&self, socket: &SocketId) {
        // Without a thread nobody watches.
        if let Some(wishes) = &*self.wishes.lock() {
            let _ = wishes.send(Wish::Leave(socket.clone()));
        }
    }

    /// Answers with the state of the battle that this socket watches, or that there is none.
    pub(super) fn state(&self, socket: Arc<LocalSocket>, responder: Responder) {
        match &*self.wishes.lock() {
            Some(wishes) => {
                let _ = wishes.send(Wish::State(socket, responder));
            }
            None => responder.error("BATTLE_NOT_FOUND"),
        }
    }

    /// A battle's end is recorded. What is to be said then comes behind the battle's last message, and before the room is
    /// closed; at once where nobody watches.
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
                error!(%error, "nobody can watch battles");
                return;
            }
            *wishes = Some(sender);
        }
        if let Some(wishes) = &*wishes {
            let _ = wishes.send(wish);
        }
    }
}

/// The thread that feeds all galleries.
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
            // Anybody can bring these about, and a look at all battles for each would be all that this thread does.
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

    /// Dropping `told` refuses the spectator.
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
        // Who watches one battle watches no other.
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
    /// What an input has brought, written once for all.
    said: Arc<Mutex<Vec<Box<RawValue>>>>,
    /// Inputs whose time has not come.
    later: VecDeque<NumberedInput>,
    /// The last one that is known.
    last: u32,
    /// The end is recorded: nothing more will come.
    over: bool,
    farewell: Farewell,
    spectators: Vec<Arc<LocalSocket>>,
    /// Spectators who wait until the replica has caught up.
    arriving: Vec<(Arc<LocalSocket>, Told)>,
    /// Inputs are due that did not fit into the last slice.
    is_behind: bool,
}

/// The first thing that a spectator hears.
#[derive(Serialize)]
struct Whole<'a> {
    r#type: &'static str,
    data: &'a View,
}

impl Gallery {
    /// Starts at the battle's checkpoint, if spectators may see that far already.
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
        debug!(room.id = %room, ?sight, "a gallery opens");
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

    /// Sends the current state to those who have arrived. Views are only taken from the first spectator on.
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
            // The asker may have gone.
            let _ = told.send(true);
        }
    }

    /// Plays what is due by now, and tells it.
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
            // It is over, whether anybody has said so or not.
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
            // They are all there and in their order.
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

    /// False once there is nothing more to be seen, or nobody to see it.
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

/// `None` if it panicked, which the log says by itself: rules that fail in one battle end no other's spectators.
fn survives<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(work)).ok()
}
