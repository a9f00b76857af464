//! Forwards a player's choice to the battle's owner, and repeats it until it is committed or refused.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_machine::limits::SELECTION_BYTES_MAX;
use serverv2_machine::{
    Added, AddedReading, AwaitOwner, LogTime, Machine, Rejection, Reply, RequestId, RoomId,
    ScopedKey, Seat, SessionKey,
};
use serverv2_platform::shares::{Charge, Share};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::exchange::Exchange;
use crate::host::witness::Wait;
use crate::host::worker::propose;
use crate::replica::{Choice, InputResult};

/// Time after which a choice is sent again, and the interval from then on.
const FIRST_RESEND: Duration = Duration::from_millis(300);
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

/// Longest wait for an owner that is busy or being replaced. The player's clock does not run meanwhile.
const OWNER_WAIT_MAX: Duration = Duration::from_secs(120);

/// A choice on its way to the owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForwardedChoice {
    /// The step is stored with this id, so a repeated choice runs once.
    pub id: RequestId,
    pub(super) session: SessionKey,
    pub(super) key: Option<ScopedKey>,
    pub(super) seat: Seat,
    pub(super) text: Arc<str>,
    /// The prompt that the client has named, or else the one that was open when the choice arrived.
    pub(super) prompt: u64,
    /// Number of the battle's last input when the choice arrived.
    pub(super) after: u32,
    /// The log time of its arrival, less the lag of the player's stopwatch if there is no reading.
    pub(super) received: LogTime,
    pub(super) reading: AddedReading,
    /// The time at which it reached this node.
    #[serde(skip, default = "Instant::now")]
    pub(super) arrived: Instant,
    #[serde(skip)]
    pub(super) _charge: Option<Arc<Charge>>,
}

/// What has become of a choice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Verdict {
    /// It is the input with this number.
    Committed(u32),
    /// The owner has refused it.
    Refused(InputResult),
    /// The state machine has rejected it.
    Rejected(Rejection),
    /// It may still be committed.
    Unknown,
}

impl ForwardedChoice {
    /// Describes a choice that has just arrived. `key` is the client's request id.
    pub fn new(
        cluster: &Cluster,
        room: RoomId,
        choice: &Choice,
        (session, key): (SessionKey, Option<ScopedKey>),
        wait: Option<&Wait>,
    ) -> Self {
        let after =
            cluster.read(|machine, _| machine.room(room).map_or(0, |it| it.last_number())).value;
        Self {
            id: cluster.unique_id(),
            session,
            key,
            seat: choice.seat,
            text: choice.selection.to_log().into(),
            prompt: choice.prompt.unwrap_or_else(|| after.into()),
            after,
            received: cluster.log_time(),
            reading: Added(wait.map(Wait::reading)),
            arrived: Instant::now(),
            _charge: None,
        }
    }

    /// Counts a choice above the usual limit towards a share of memory, until its step is done. Returns `None` if that is
    /// used up.
    pub(in crate::host) fn charged(self, share: &'static Share) -> Option<Self> {
        if self.text.len() <= SELECTION_BYTES_MAX {
            return Some(self);
        }
        let charge = share.try_charge(self.text.len())?;
        Some(Self { _charge: Some(Arc::new(charge)), ..self })
    }

    /// Returns the verdict that follows from the replicated state.
    pub(super) fn known_verdict(&self, machine: &Machine, room: RoomId) -> Option<Verdict> {
        match self.key.as_ref().and_then(|key| machine.cached_reply_for_key(key)) {
            Some(Reply::Numbered(input)) if input.room == room => {
                return Some(Verdict::Committed(input.number));
            }
            Some(_) => return Some(Verdict::Rejected(Rejection::KeyReused)),
            None => {}
        }
        let Some(room) = machine.room(room) else {
            return Some(Verdict::Rejected(Rejection::RoomUnknown));
        };
        let mut since = room.inputs.iter().skip(self.after as usize);
        match since.find(|it| it.owned_step().is_some_and(|step| step.origin == Some(self.id))) {
            Some(input) => Some(Verdict::Committed(input.number)),
            None if room.seats.get(self.seat).is_none() => {
                Some(Verdict::Rejected(Rejection::NotSeated))
            }
            None => (!room.is_live()).then_some(Verdict::Rejected(Rejection::BattleOver)),
        }
    }
}

/// Called once with a choice's verdict. It must not block.
type OnVerdict = Box<dyn FnOnce(Verdict) + Send>;

struct PendingChoice {
    on_verdict: OnVerdict,
    /// Wakes the task that waits, and hands it the callback if that has yet to be called.
    waiter: oneshot::Sender<(OnVerdict, Verdict)>,
}

/// The choices that this node waits for: at most one for each socket and bot.
#[derive(Default)]
pub(super) struct PendingChoices(Mutex<HashMap<RequestId, PendingChoice>>);

impl PendingChoices {
    /// Passes the owner's verdict to the task that waits for it.
    pub(super) fn answer(&self, id: RequestId, verdict: Verdict) {
        let pending = self.0.lock().remove(&id);
        if let Some(pending) = pending {
            _ = pending.waiter.send((pending.on_verdict, verdict));
        }
    }
}

impl Exchange {
    /// Calls a choice's callback on this thread, unless it has been called.
    pub(in crate::host) fn conclude(&self, id: RequestId, verdict: Verdict) {
        let pending = self.choices.0.lock().remove(&id);
        if let Some(pending) = pending {
            (pending.on_verdict)(verdict);
        }
    }

    /// See [`BattleHost::await_owner`](crate::host::BattleHost::await_owner).
    pub(in crate::host) fn await_owner(&self, room: RoomId) {
        let is_unwatched = self.cluster.read(|machine, _| {
            let owner = machine.room(room).filter(|it| it.is_live())?.coordinator;
            Some(owner != self.cluster.node() && !machine.has_duties(owner))
        });
        if is_unwatched.value == Some(true) {
            self.runtime.spawn(propose(self.cluster.clone(), AwaitOwner { room }.into()));
        }
    }

    /// See [`BattleHost::choose`](crate::host::BattleHost::choose).
    pub(in crate::host) async fn forward(
        &self,
        room: RoomId,
        choice: ForwardedChoice,
        deadline: Instant,
        on_verdict: OnVerdict,
    ) {
        let ((waiter, mut answer), began) = (oneshot::channel(), Instant::now());
        self.choices.0.lock().insert(choice.id, PendingChoice { on_verdict, waiter });
        let mut interval = FIRST_RESEND;
        while let Some(owner) = self.owner_of(room) {
            self.send_choice(
                owner,
                room,
                ForwardedChoice { arrived: Instant::now(), ..choice.clone() },
            );
            let resend_at = Instant::now() + interval;
            let until = if Instant::now() < deadline { resend_at.min(deadline) } else { resend_at };
            interval =
                match self.while_owned_by((room, owner), timeout_at(until, &mut answer)).await {
                    Some(Ok(Ok((on_verdict, verdict)))) => return on_verdict(verdict),
                    Some(Ok(Err(_))) => return,
                    Some(Err(_)) => RESEND_INTERVAL,
                    None => FIRST_RESEND,
                };
            let verdict = self.cluster.read(|machine, _| choice.known_verdict(machine, room)).value;
            let has_quorum = self.cluster.has_quorum();
            let give_up_at = if has_quorum { began + OWNER_WAIT_MAX } else { deadline };
            if verdict.is_some() || Instant::now() >= give_up_at {
                break;
            }
            self.await_owner(room);
        }
        let known = self.cluster.read(|machine, _| choice.known_verdict(machine, room)).value;
        self.conclude(choice.id, known.unwrap_or(Verdict::Unknown));
        if let Ok((on_verdict, verdict)) = answer.await {
            on_verdict(verdict);
        }
    }
}
