//! Shows the end of a battle to players for whom this node has no replica that has reached it: the room has been
//! removed, or the node cannot run the rules. Any node can render the ending, from its replica or by a replay.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{
    BattleSetup, Checkpoint, Machine, NodeId, Records, RoomId, RoomView, Seat, Seats, SessionKey,
};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use super::exchange::{EndingRequest, Exchange, Message};
use super::rebuild::Source;
use crate::host::{BattleHost, BattleSubscriber, Closing, QueryKind, is_queued_or_in_battle};
use crate::replica::{Ending, Recipient, Replica};

/// Time for which a player waits for the ending before they get only the result. The npm client waits for 2 s.
pub(super) const ENDING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time after which the next node is asked as well, and the number of nodes that are asked at most.
const NEXT_NODE_DELAY: Duration = Duration::from_millis(400);
const NODES_MAX: usize = 3;
/// Maximum size of a checkpoint that is kept. A larger one would evict many other battles.
const KEPT_CHECKPOINT_BYTES_MAX: usize = 256 * 1024;
/// Limits the replays that run at once.
static REPLAYS: Semaphore = Semaphore::const_new(2);

type Callback = Box<dyn FnOnce() + Send>;

/// All that is needed to show a battle after its room has been removed.
pub struct EndedBattle {
    pub(super) source: Source,
    closing: Closing,
    sessions: Seats<SessionKey>,
    owner: Option<NodeId>,
}

impl EndedBattle {
    /// Copies a room whose end is committed.
    pub fn new(machine: &Machine, records: &dyn Records, room: &RoomView<'_>) -> Self {
        let source = Source {
            room: room.id,
            setup: room.setup.clone(),
            rule_set: room.mode.map(|mode| mode.rule_set.clone()),
            inputs: room.inputs.to_vec(),
            checkpoint: Checkpoint::load(records, room.id)
                .filter(|it| it.bytes.len() <= KEPT_CHECKPOINT_BYTES_MAX),
        };
        Self {
            source,
            closing: Closing::read(machine, records, room.id),
            sessions: room.seats.map_seats(|seat| room.seat(seat).session.clone()),
            owner: room.setup.pack.is_scripted().then_some(room.coordinator),
        }
    }

    /// Returns the battle's setup.
    pub fn setup(&self) -> &BattleSetup {
        &self.source.setup
    }

    /// Returns its approximate size in memory.
    pub fn bytes(&self) -> usize {
        let Source { setup, inputs, checkpoint, .. } = &self.source;
        let encoded = bincode::serde::encode_into_std_write(
            (setup, inputs, checkpoint),
            &mut std::io::sink(),
            bincode::config::standard(),
        );
        encoded.unwrap_or_default() + size_of_val(inputs.as_slice())
    }

    /// Whether a replica can show all of the battle. An aborted one may have no `BATTLE_END`.
    pub(in crate::host) fn is_shown_by(&self, replica: &Replica) -> bool {
        let is_aborted = self.closing.result.as_ref().is_none_or(|it| it.outcome.is_none());
        replica.has_sent_end() || is_aborted && replica.is_sound() && !replica.is_broken()
    }

    /// Whether this is a live battle with an owner, which every player's node follows.
    pub(in crate::host) fn is_followed(&self) -> bool {
        self.owner.is_some() && !self.setup().clocks.is_correspondence()
    }

    /// Sends a player the committed result, unless the battle was aborted.
    fn send_result(&self, to: &Recipient) {
        if let Some(result) = &self.closing.result
            && let Some(outcome) = result.outcome
        {
            to.send_result(self.setup(), outcome, result.scripted_reason());
        }
    }
}

impl BattleHost {
    /// Like [`Self::repeat_end`], for a battle whose room has been removed.
    pub fn replay_end(
        &self,
        (battle, seat): (Arc<EndedBattle>, Seat),
        session: SessionKey,
        client: Arc<dyn BattleSubscriber>,
    ) {
        let recipient = Recipient::entering(battle.source.room, seat, client);
        self.exchange.send_endings(battle, vec![(recipient, session)], self.cluster.node(), None);
    }
}

impl Exchange {
    /// Copies a room, if its battle has an owner and has ended.
    pub(in crate::host) fn ended_battle(&self, id: RoomId) -> Option<Arc<EndedBattle>> {
        let read = self.cluster.read(|machine, records| {
            let room =
                machine.room(id).filter(|it| !it.is_live() && it.setup.pack.is_scripted())?;
            Some(EndedBattle::new(machine, records, &room).into())
        });
        read.value
    }

    /// Like [`BattleHost::replay_end`], on a node whose replica has not reached the end.
    pub(in crate::host) fn send_unreached_end(
        self: &Arc<Self>,
        battle: Arc<EndedBattle>,
        recipients: Vec<Recipient>,
        before_closing: Option<Callback>,
    ) {
        let sessions: Vec<_> =
            recipients.iter().map(|it| battle.sessions[it.seat].clone()).collect();
        let first = battle.owner.unwrap_or_else(|| self.cluster.node());
        self.send_endings(
            battle,
            recipients.into_iter().zip(sessions).collect(),
            first,
            before_closing,
        );
    }

    /// Sends each recipient their ending, or else the result, and then closes the room for them.
    fn send_endings(
        self: &Arc<Self>,
        battle: Arc<EndedBattle>,
        recipients: Vec<(Recipient, SessionKey)>,
        first: NodeId,
        before_closing: Option<Callback>,
    ) {
        let (cluster, room) = (self.cluster.clone(), battle.source.room);
        let nodes = self.nodes_to_ask(&battle, first);
        let find = |(to, session): (Recipient, SessionKey)| {
            let request =
                EndingRequest { source: battle.source.clone(), seat: to.seat, cursor: to.cursor };
            let found = timeout(ENDING_TIMEOUT, self.clone().find_ending(nodes.clone(), request));
            (to, session, self.runtime.spawn(found))
        };
        let _runtime = self.runtime.enter();
        let searches: Vec<_> = recipients.into_iter().map(find).collect();
        self.runtime.spawn(async move {
            let mut clients = Vec::new();
            for (to, session, found) in searches {
                let ending = found.await.ok().and_then(Result::ok).flatten();
                // Clients apply an end to whatever they are doing.
                if cluster.read(|machine, _| is_queued_or_in_battle(machine, &session)).value {
                    continue;
                }
                if !ending.is_some_and(|it| it.send(room, to.client.as_ref())) {
                    battle.send_result(&to);
                }
                clients.push(to.client);
            }
            before_closing.into_iter().for_each(|callback| callback());
            clients.iter().for_each(|client| client.room_closed_for(room, &battle.closing));
        });
    }

    /// Returns `first`, and then other live nodes if the battle is scripted. This node can always replay any other.
    fn nodes_to_ask(&self, battle: &EndedBattle, first: NodeId) -> Vec<NodeId> {
        let mut nodes = battle.owner.map(|_| self.cluster.other_live_nodes()).unwrap_or_default();
        nodes.retain(|node| *node != first);
        nodes.sort_by_key(|node| Some(*node) != battle.owner);
        std::iter::once(first).chain(nodes).take(NODES_MAX).collect()
    }

    /// Asks each node once the previous one has failed or is slow, and returns the first ending.
    async fn find_ending(
        self: Arc<Self>,
        nodes: Vec<NodeId>,
        request: EndingRequest,
    ) -> Option<Ending> {
        let (mut nodes, mut asked) = (nodes.into_iter(), JoinSet::new());
        loop {
            if let Some(node) = nodes.next() {
                asked.spawn(self.clone().ask_for_ending(node, request.clone()));
            }
            match timeout(NEXT_NODE_DELAY, asked.join_next()).await {
                Ok(Some(Ok(Some(ending)))) => return Some(ending),
                Ok(None) => return None,
                _ => {}
            }
        }
    }

    async fn ask_for_ending(
        self: Arc<Self>,
        node: NodeId,
        request: EndingRequest,
    ) -> Option<Ending> {
        if node == self.cluster.node() {
            return self.render_ending(request).await;
        }
        let room = request.source.room;
        let answer = self.ask(&self.endings, node, room, |id| Message::RenderEnding(id, request));
        serde_json::from_str(&answer.await.ok()??).ok()
    }

    /// Renders an ending from this node's replica, or else by a replay.
    pub(super) async fn render_ending(&self, request: EndingRequest) -> Option<Ending> {
        let EndingRequest { source, seat, cursor } = request;
        let (room, inputs) = (source.room, source.inputs.last().map_or(0, |it| it.number));
        let (sender, rendered) = oneshot::channel();
        self.query(room, QueryKind::Any, move |replica: Option<&mut Replica>| {
            _ = sender.send(replica.and_then(|it| it.ending(inputs, seat, cursor)));
        });
        if let Ok(Some(ending)) = rendered.await {
            return Some(ending);
        }
        let (permit, engines) = (REPLAYS.acquire().await, self.engines.clone());
        let replay = move || {
            let _permit = permit;
            source.rebuild(&engines, true, |_| {}).ok()?.ending(inputs, seat, cursor)
        };
        spawn_blocking(replay).await.ok()?
    }
}
