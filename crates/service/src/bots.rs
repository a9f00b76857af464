//! Bots: opponents for a player who waits alone in a queue (`BOTS`), or who asks for one in a private room.
//!
//! A bot is a session without a socket, whose player has a reserved id ([`PlayerId::bot`]). Its next step follows from
//! the replicated state alone, and the coordinator of its battle takes that step. A bot therefore plays on after a
//! drain, a restart or the loss of a node, and leaves its queue or private room when it is no longer needed there.

mod queue;
mod strategy;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::system::random;
use serverv2_battle::host::{ForwardedChoice, QueryKind, Verdict, Wait};
use serverv2_battle::replica::Choice;
use serverv2_machine::limits::{NODE_LOSS_GRACE_MIN_MS, TABLE_ABSENCE_MS};
use serverv2_machine::{
    Added, AppendInput, ChangePrivateRoom, CloseSession, Command, CreatePlayer, Input, LeaveQueue,
    Machine, NodeId, OpenSession, PlayerId, PrivateRoom, PrivateRoomChange, ProtectGuest, Records,
    RoomId, Seat, SessionKey, SocketId, WallTime, is_protected,
};
use serverv2_raft::{Cluster, next_poll};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::debug;

pub(crate) use self::queue::team_like;
pub use self::strategy::strongest_choice;
use crate::Service;
use crate::battle::worker_deadline;
use crate::terms::ActivePack;

/// Maximum number of bots in the cluster. Players get no further one.
pub const BOTS_MAX: u16 = 1_000;
/// Number of free bots to try. An operator may have banned or erased some.
const CANDIDATES_MAX: usize = 8;
/// Minimum interval between two looks at the state.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum interval, after which a step that has failed is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a bot waits in a private room for the host to start the battle.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long it waits in a room that keeps its bots, while a person is connected and nothing changes.
const IDLE_ROOM_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Maximum number of bots that wait for longer than [`START_TIMEOUT`].
const BOTS_KEPT_MAX: u16 = 750;
/// Range of a bot's delay before each choice, in milliseconds.
const THINK_TIME_MS: std::ops::Range<u64> = 300..1_200;
const NAMES: [&str; 12] =
    ["Mira", "Taro", "Lin", "Noa", "Ivo", "Suri", "Kai", "Ada", "Juno", "Remy", "Yuki", "Odo"];

/// The bots for which this node has a task.
#[derive(Default)]
pub(crate) struct RunningBots(Arc<Mutex<BTreeSet<SessionKey>>>);

/// One bot, which has no other task on this node for as long as this value exists.
pub(crate) struct Bot {
    pub(crate) session: SessionKey,
    service: Weak<Service>,
    running: Arc<Mutex<BTreeSet<SessionKey>>>,
}

impl Drop for Bot {
    fn drop(&mut self) {
        self.running.lock().remove(&self.session);
    }
}

/// What a bot has to do now.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Moves its session to this node.
    Reconnect,
    GetReady(RoomId, Seat),
    /// Chooses, if it is prompted after the input with this number.
    Choose(RoomId, Seat, u32),
    Wait,
    Leave,
}

/// Runs this node's bots until the dispatcher exits.
pub(crate) async fn run(service: Weak<Service>, mut delivered: watch::Receiver<u64>) {
    let mut queues = queue::QueueBots::default();
    while let Some(service) = service.upgrade() {
        let me = service.cluster.node();
        let ours = service.cluster.read(|machine, _| {
            let mut bots = machine.bot_sessions();
            bots.retain(|bot| owner(machine, bot) == Some(me));
            bots
        });
        for bot in ours.value.into_iter().filter_map(|session| service.claim_bot(session)) {
            tokio::spawn(bot.run());
        }
        queues.send_to_waiting_player(&service);
        drop(service);
        if !next_change(&mut delivered).await {
            return;
        }
    }
}

/// Waits until the state may have changed. Returns `false` once the dispatcher has exited.
async fn next_change(delivered: &mut watch::Receiver<u64>) -> bool {
    next_poll(MIN_INTERVAL).await;
    !matches!(timeout(RETRY_INTERVAL, delivered.changed()).await, Ok(Err(_)))
}

/// Returns the node that runs a bot.
fn owner(machine: &Machine, bot: &SessionKey) -> Option<NodeId> {
    let battle = machine.live_seat_of(bot).and_then(|(room, _)| machine.room(room));
    let first_live = || machine.nodes().find(|node| node.live).map(|node| node.id);
    battle
        .map(|room| room.coordinator)
        .or_else(|| machine.session(bot).map(|it| it.node))
        .or_else(first_live)
}

/// Returns whether a bot still waits for a private room's next battle.
fn is_expected(
    machine: &Machine,
    records: &dyn Records,
    room: &PrivateRoom,
    bot: &SessionKey,
) -> bool {
    let Some(member) = room.member(bot).filter(|_| room.host != bot.player) else { return false };
    let since = |time: WallTime| Duration::from_millis(random::wall_ms().saturating_sub(time.0));
    if !machine.keeps_table(records, &room.code) {
        return member.is_ready && member.is_connected() && since(member.joined) < START_TIMEOUT;
    }
    // The lowest free number is hired, so a high one means that bots are scarce.
    let timeout = match room.members().any(|it| !it.is_bot() && it.is_connected()) {
        _ if bot.player >= PlayerId::bot(BOTS_KEPT_MAX) => START_TIMEOUT,
        true => IDLE_ROOM_TIMEOUT,
        false => Duration::from_millis(TABLE_ABSENCE_MS),
    };
    member.team.is_some() && (!room.is_waiting() || since(room.changed) < timeout)
}

/// Returns a bot's next step, unless it is gone or another node runs it.
fn next_step(
    machine: &Machine,
    records: &dyn Records,
    bot: &SessionKey,
    me: NodeId,
) -> Option<Step> {
    if owner(machine, bot) != Some(me) {
        return None;
    }
    let (session, private_room) = (machine.session(bot), machine.private_room_of(bot));
    if let Some((id, seat)) = machine.live_seat_of(bot) {
        let room = machine.room(id)?;
        return Some(if session.is_none_or(|session| session.node != me) {
            Step::Reconnect
        } else if room.inputs.iter().any(|it| it.input == Input::Ready(seat)) {
            Step::Choose(id, seat, room.last_number())
        } else {
            Step::GetReady(id, seat)
        });
    }
    let is_expected = private_room.is_some_and(|it| is_expected(machine, records, it, bot));
    if is_expected && session.is_none() {
        return Some(Step::Reconnect);
    }
    if is_expected || queue::is_needed(machine, bot) {
        return Some(Step::Wait);
    }
    (session.is_some() || private_room.is_some()).then_some(Step::Leave)
}

impl Bot {
    /// Takes the bot's steps until it is gone or another node runs it.
    pub(crate) async fn run(self) {
        let Some(mut delivered) = self.service.upgrade().map(|it| it.delivered.clone()) else {
            return;
        };
        let mut done = Step::Wait;
        while let Some(service) = self.service.upgrade() {
            let me = service.cluster.node();
            let step =
                service.cluster.read(|it, records| next_step(it, records, &self.session, me));
            let Some(step) = step.value else { return };
            let is_repeated = matches!(step, Step::Choose(..)) && step == done;
            if !is_repeated && self.take(&service, step).await.is_some() {
                done = step;
            }
            drop(service);
            if !next_change(&mut delivered).await {
                return;
            }
        }
    }

    /// Returns `None` if the step has to be repeated.
    async fn take(&self, service: &Service, step: Step) -> Option<()> {
        let (cluster, session) = (&service.cluster, self.session.clone());
        match step {
            Step::Wait => Some(()),
            Step::Reconnect => service.open_bot_session(&session).await,
            Step::GetReady(room, seat) => {
                propose(
                    cluster,
                    AppendInput {
                        session,
                        room,
                        input: Input::Ready(seat),
                        reading: Added::default(),
                    },
                )
                .await
            }
            Step::Choose(room, seat, _) => self.choose(service, room, seat).await,
            Step::Leave => {
                let has = |machine: &Machine| {
                    (
                        machine.ticket(&session).is_some(),
                        machine.private_room_of(&session).is_some(),
                    )
                };
                // One command at a time, because a battle may start before any of them.
                match cluster.read(|machine, _| has(machine)).value {
                    (true, _) => propose(cluster, LeaveQueue { session }).await,
                    (_, true) => {
                        let change = PrivateRoomChange::Leave;
                        propose(cluster, ChangePrivateRoom { session, change }).await
                    }
                    _ => {
                        let (socket, grace_ms) = (socket_id(), NODE_LOSS_GRACE_MIN_MS);
                        propose(
                            cluster,
                            CloseSession {
                                session,
                                socket,
                                grace_ms,
                                was_isolated: Added::default(),
                                lag_ms: Added::default(),
                            },
                        )
                        .await
                    }
                }
            }
        }
    }

    async fn choose(&self, service: &Service, room: RoomId, seat: Seat) -> Option<()> {
        let is_prompted = service.query_replica(room, worker_deadline(), move |replica| {
            replica.is_some_and(|it| it.progress().pending.contains(&seat))
        });
        if !is_prompted.await.ok()? {
            return Some(());
        }
        sleep(Duration::from_millis(rand::random_range(THINK_TIME_MS))).await;
        let wait = service.host.witness().wait((room, seat));
        if service.has_owner(room) {
            return self.forward_choice(service, (room, seat), wait).await;
        }
        let selection =
            service.query_replica(room, worker_deadline(), move |it| strategy::choose(it?, seat));
        // Without a valid choice, the bot lets its time run out.
        let Some(selection) = selection.await.ok()? else { return Some(()) };
        let input = Input::Select(seat, selection.to_log().into());
        let reading = Added(wait.as_ref().map(Wait::reading));
        propose(
            &service.cluster,
            AppendInput { session: self.session.clone(), room, input, reading },
        )
        .await
    }

    async fn forward_choice(
        &self,
        service: &Service,
        (room, seat): (RoomId, Seat),
        wait: Option<Wait>,
    ) -> Option<()> {
        let choice = service.query_as(QueryKind::Any, room, worker_deadline(), move |replica| {
            let replica = replica?;
            Some(Choice {
                seat,
                selection: strategy::choose(replica, seat)?,
                prompt: Some(replica.prompt(seat).into()),
            })
        });
        let Some(choice) = choice.await.ok()? else { return Some(()) };
        let choice = ForwardedChoice::new(
            &service.cluster,
            room,
            &choice,
            (self.session.clone(), None),
            wait.as_ref(),
        );
        let (sender, verdict) = oneshot::channel();
        service
            .host
            .choose(room, choice, worker_deadline(), Box::new(|it| _ = sender.send(it)))
            .await;
        matches!(verdict.await, Ok(Verdict::Committed(_))).then_some(())
    }
}

impl Service {
    /// Connects a bot that is in nothing yet. Returns `None` if there is none, or bots cannot play this game.
    pub(crate) async fn hire_bot(self: &Arc<Self>, active: &ActivePack) -> Option<Bot> {
        if !active.engine.has_bots() {
            return None;
        }
        let mut busy = self.cluster.read(|machine, _| machine.bot_sessions()).value;
        busy.extend(self.bots.0.lock().iter().cloned());
        let busy: BTreeSet<PlayerId> = busy.iter().map(|bot| bot.player).collect();
        let free = (0..BOTS_MAX).filter(|number| !busy.contains(&PlayerId::bot(*number)));
        for number in free.take(if self.is_stopping() { 0 } else { CANDIDATES_MAX }) {
            let session = random::nano_id().as_str().parse().ok()?;
            let bot = self.claim_bot(SessionKey { player: PlayerId::bot(number), session })?;
            if self.create_bot_account(number).await.is_some()
                && self.open_bot_session(&bot.session).await.is_some()
            {
                return Some(bot);
            }
        }
        None
    }

    fn claim_bot(self: &Arc<Self>, session: SessionKey) -> Option<Bot> {
        let is_new = self.bots.0.lock().insert(session.clone());
        is_new.then(|| Bot { session, service: Arc::downgrade(self), running: self.bots.0.clone() })
    }

    /// Creates a bot's account unless it exists. It is a protected guest without tokens, so nobody can rename it.
    async fn create_bot_account(&self, number: u16) -> Option<()> {
        let player = PlayerId::bot(number);
        if self.accounts.player(player).await.ok()?.is_none() {
            let name = format!("{} (bot)", NAMES[usize::from(number) % NAMES.len()]).into();
            self.accounts.create_guest(CreatePlayer { player, name }, None).await.ok()?;
        }
        if !self.cluster.read(|_, records| is_protected(records, player)).value {
            propose(&self.cluster, ProtectGuest { player }).await?;
        }
        Some(())
    }

    async fn open_bot_session(&self, bot: &SessionKey) -> Option<()> {
        let account = self.accounts.player_for_auth(bot.player).await.ok()??;
        let open = OpenSession {
            session: bot.clone(),
            socket: socket_id(),
            address: "".into(),
            client_chose_id: false,
            authenticated: true,
            token_expires: Default::default(),
            replaces: Default::default(),
        };
        propose(&self.cluster, self.accounts.open_session_command(open, &account)).await
    }
}

/// Returns the socket id of every bot. Opening its session on another node therefore leaves no older socket behind.
fn socket_id() -> SocketId {
    "bot".parse().expect("the id is short and printable")
}

async fn propose(cluster: &Cluster, command: impl Into<Command>) -> Option<()> {
    let committed = cluster.submit(cluster.next_request(), command.into(), None).await;
    let outcome =
        committed.and_then(|it| it.outcome.map_err(serverv2_raft::ProposeError::Rejected));
    outcome.inspect_err(|error| debug!(%error, "a bot's command has failed")).ok().map(drop)
}
