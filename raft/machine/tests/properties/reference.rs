//! A reference state machine that generates its own log: random steps become proposals that fit its state.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_machine::{
    AbandonBattle, AbortBattle, ActivatePack, AppendInput, Applied, ClientKey, Clocks,
    CloseSession, Command, CreateGuestWithTokens, CreatePlayer, DedupFloor, Digest, Effect,
    EndBattle, EndReason, EndSessions, Entry, FailBattle, Incarnation, Input, Issued, JoinQueue,
    KeyScope, LATEST_LEVEL, LeaveQueue, LogTime, Machine, MemoryRecords, NodeGone, NodeId, NodeUp,
    OpenSession, Outcome, PackRef, PlayerId, Position, Proposal, RaiseLevel, RefreshTokens,
    Rejection, Reply, RequestId, RevokeToken, RoomId, ScopedKey, Seat, SessionKey, SetReports,
    SocketId, Tick, TickBattle, TokenId, TokenLifetimes, WallTime,
};

use crate::invariants::Handling;
use crate::model::EffectModel;
use crate::no_records::NoRecords;
use crate::packs::PackStep;
use crate::steps::{Actor, NODES, RequestIdKind, Step, TimedStep};
use crate::{
    bans, codes, correspondence, hostile, invariants, packs, private_rooms, queues, reports,
};

/// Builds a log from steps by inspecting the reference state machine, and checks that state machine.
pub(crate) struct Reference {
    pub(crate) machine: Machine,
    pub(crate) records: MemoryRecords,
    pub(crate) log: Vec<Entry>,
    pub(crate) replies: Vec<Applied>,
    proposals: Vec<Proposal>,
    now: u64,
    incarnations: BTreeMap<u64, u64>,
    sequences: BTreeMap<u64, u64>,
    rooms: Vec<RoomId>,
    tokens: Vec<(PlayerId, TokenId)>,
    model: EffectModel,
    codes: codes::CodeModel,
    reports: reports::ReportModel,
    packs: packs::PackModel,
    queue_model: queues::QueueModel,
    private_rooms: private_rooms::PrivateRoomModel,
}

impl Reference {
    pub(crate) fn run(steps: &[TimedStep]) -> Result<Self, TestCaseError> {
        let mut this = Self {
            machine: Machine::new(),
            records: MemoryRecords::default(),
            log: Vec::new(),
            replies: Vec::new(),
            proposals: Vec::new(),
            now: 0,
            incarnations: BTreeMap::new(),
            sequences: BTreeMap::new(),
            rooms: Vec::new(),
            tokens: Vec::new(),
            model: EffectModel::default(),
            codes: codes::CodeModel::default(),
            reports: reports::ReportModel::default(),
            packs: packs::PackModel::default(),
            queue_model: queues::QueueModel::default(),
            private_rooms: private_rooms::PrivateRoomModel::default(),
        };
        for node in 1..=NODES {
            this.step(&Step::Up { node }, true)?;
        }
        let request = this.request(1);
        this.propose(request, ActivatePack { pack: pack() }.into(), None, true)?;
        let request = this.request(1);
        this.propose(request, SetReports { enabled: true }.into(), None, true)?;
        if steps.len().is_multiple_of(2) {
            let request = this.request(1);
            this.propose(request, RaiseLevel { level: LATEST_LEVEL }.into(), None, true)?;
            // Fill most of the pack slots.
            for pack in 1..15 {
                this.step(&Step::Pack(PackStep::Store { pack, part: 0, bytes: 1 }), true)?;
            }
        }
        for player in 0..4 {
            this.step(&Step::Create { player }, true)?;
        }
        for (step, pause, new_entry) in steps {
            this.now += pause;
            this.step(step, *new_entry)?;
        }
        Ok(this)
    }

    fn step(&mut self, step: &Step, new_entry: bool) -> Result<(), TestCaseError> {
        let mut client_key = None;
        let (node, command): (u64, Command) = match *step {
            Step::Up { node } => {
                // A hostile proposal may have advanced the incarnation.
                let known = self.machine.nodes().find(|it| it.id == NodeId(node));
                let known = known.map_or(0, |it| it.incarnation.0);
                let own = self.incarnations.entry(node).or_default();
                *own = known.max(*own) + 1;
                self.sequences.insert(node, 0);
                // Every node has one scripted pack loaded, so it can be activated before it is stored.
                let packs = vec![pack(), packs::scripted_pack(0)];
                let up = NodeUp { packs, level: LATEST_LEVEL, grace_ms: 0 };
                (node, up.into())
            }
            Step::Gone { by, node } => {
                let incarnation = Incarnation(self.incarnations[&node]);
                (self.live(by), NodeGone { node: NodeId(node), incarnation, grace_ms: 0 }.into())
            }
            Step::Create { player } => {
                (self.live(1), CreatePlayer { player: player_id(player), name: "p".into() }.into())
            }
            Step::Open { actor, socket, address, client_chose_id, authenticated } => {
                let address = format!("10.0.0.{address}").as_str().into();
                let (session, socket) = (session(actor), socket_id(socket));
                let open = OpenSession { session, socket, address, client_chose_id, authenticated };
                let node = if actor.is_misrouted { actor.node } else { self.live(actor.node) };
                (node, open.into())
            }
            Step::Close { actor, socket, grace_ms } => {
                let (node, session, current) = self.route(actor);
                let socket = socket.map_or(current, socket_id);
                (node, CloseSession { session, socket, grace_ms }.into())
            }
            Step::Join { actor, key } => {
                let (node, session, socket) = self.route(actor);
                client_key = key.map(|key| ScopedKey {
                    scope: KeyScope::Player(session.player),
                    key: format!("k{key}").parse::<ClientKey>().unwrap(),
                });
                let clocks = Clocks::live(30, 900, 1);
                (node, JoinQueue { session, socket, team: "[]".into(), clocks }.into())
            }
            Step::Leave { actor } => {
                let (node, session, _) = self.route(actor);
                (node, LeaveQueue { session }.into())
            }
            Step::Abandon { actor } => {
                let (node, session, socket) = self.route(actor);
                (node, AbandonBattle { session, socket }.into())
            }
            Step::Input { actor, room, kind } => {
                let (node, session, _) = self.route(actor);
                let own = self.machine.seat_of(&session);
                let (room, by) = own.unwrap_or_else(|| (self.room(room), Seat::A));
                let input = match kind {
                    0 => Input::Select(by, "{}".into()),
                    1 => Input::Select(Seat::ALL[by.index() ^ 1], "{}".into()),
                    2 => Input::Tick,
                    3 => Input::Surrender(by),
                    _ => Input::Ready(by),
                };
                (node, AppendInput { session, room, input }.into())
            }
            Step::TickBattle { room, wrong_after } => {
                let (room, after) = self.room_after(room, wrong_after);
                (self.live(1), TickBattle { room, after }.into())
            }
            Step::End { room, wrong_after, winner } => {
                let (room, after) = self.room_after(room, wrong_after);
                let seats = self.machine.room(room).map_or(2, |it| it.seats.count());
                let winner = Seat::ALL[..seats].get(usize::from(winner)).copied();
                let outcome = Outcome::new(seats, winner, EndReason::AllPetFainted);
                (self.live(2), EndBattle { room, after, outcome, digest: Digest([1; 32]) }.into())
            }
            Step::Abort { room, wrong_after, with_message } => {
                let (room, after) = self.room_after(room, wrong_after);
                let command = match with_message {
                    true => FailBattle { room, after, why: "broken".into() }.into(),
                    false => AbortBattle { room, after }.into(),
                };
                (self.live(3), command)
            }
            Step::EndSessions { actor, all, grace_ms } => {
                let (node, key, _) = self.route(actor);
                let session = (!all).then_some(key.session);
                (node, EndSessions { player: key.player, session, grace_ms }.into())
            }
            Step::CreateGuest { player } => {
                let guest = CreatePlayer { player: player_id(player), name: "g".into() };
                (self.live(1), CreateGuestWithTokens { guest, lifetimes: lifetimes() }.into())
            }
            Step::Refresh { player, token, remaining_ms } => {
                let (owner, token) = self.token(token, player);
                let refresh =
                    RefreshTokens { player: owner, token, remaining_ms, lifetimes: lifetimes() };
                (self.live(1 + u64::from(player) % NODES), refresh.into())
            }
            Step::Revoke { token, remaining_ms } => {
                let (_, token) = self.token(token, 0);
                (self.live(1), RevokeToken { token, remaining_ms }.into())
            }
            Step::Code(step) => (self.live(1), codes::command(step, player_id(step.player))),
            Step::Report(step) => {
                (self.live(2), reports::command(step, |choice| self.room(choice)))
            }
            Step::Pack(step) => (self.live(1), packs::command(step)),
            Step::Queue(step) => {
                let (node, session, socket) = self.route(step.actor);
                (
                    node,
                    queues::command(step, session, &socket, player_id(step.target), &self.machine),
                )
            }
            Step::PrivateRoom(step) => {
                let (node, session, _) = self.route(step.actor);
                (node, private_rooms::command(step, session, player_id(step.target), &self.machine))
            }
            Step::Correspondence(step) => {
                let (node, session, _) = self.route(step.actor);
                (
                    node,
                    correspondence::command(step, session, self.room(step.choice), &self.machine),
                )
            }
            Step::Ban(player, step) => {
                (self.live(1), bans::command(step, player_id(player), wall(self.now).0))
            }
            Step::Tick => (self.live(1), Tick.into()),
            Step::Repeat { which } => {
                let again = self.proposals[which % self.proposals.len()].clone();
                return self.repeat(&again, new_entry);
            }
            Step::Floor { node, lag } => {
                let lowest_open = self.sequences[&node].saturating_sub(lag);
                let incarnation = Incarnation(self.incarnations[&node]);
                let floor = DedupFloor { node: NodeId(node), incarnation, lowest_open };
                self.log.push(Entry { floors: vec![floor], proposals: Vec::new() });
                let index = self.log.len() as u64;
                self.machine.apply_entry(&mut self.records, index, self.log.last().unwrap());
                return Ok(());
            }
            Step::Hostile { selector, actor, room, id_kind } => {
                let (node, session, socket) = self.route(actor);
                let command = hostile::command(selector, session, socket, self.room(room));
                let request = self.hostile_request(node, id_kind);
                return self.propose(request, command, None, new_entry);
            }
        };
        let request = self.request(node);
        self.propose(request, command, client_key, new_entry)
    }

    fn propose(
        &mut self,
        request: RequestId,
        command: Command,
        client_key: Option<ScopedKey>,
        new_entry: bool,
    ) -> Result<(), TestCaseError> {
        // Timestamps may go back slightly; the state machine's clock must not.
        let skew_ms = 10 * (self.proposals.len() as u64 % 4);
        let (at, wall) = (LogTime(self.now.saturating_sub(skew_ms)), wall(self.now));
        let proposal = Proposal { request, client_key, at, wall, seed: [5; 16], command };
        let is_new = self.machine.cached_reply(request).is_none();
        self.proposals.push(proposal.clone());
        let (applied, handling) = self.append(proposal, new_entry)?;
        if is_new && let Ok(Reply::Issued(Issued { pair, .. })) = &applied.outcome {
            prop_assert!(
                !self.machine.is_revoked(&self.records, pair.access),
                "issued a token of a revoked family"
            );
        }
        self.check(&applied, handling)
    }

    fn repeat(&mut self, proposal: &Proposal, new_entry: bool) -> Result<(), TestCaseError> {
        let first = self.replies.iter().find(|it| it.request == proposal.request).unwrap().clone();
        let (applied, handling) = self.append(proposal.clone(), new_entry)?;
        // `NodeUnknown` occurs once the node has been removed.
        let is_evicted = matches!(
            applied.outcome,
            Err(Rejection::StaleRequest | Rejection::StaleIncarnation | Rejection::NodeUnknown)
        );
        // A request from an unregistered process is not cached, so its duplicate counts as a new request. A process
        // whose `NodeUp` was rejected stays unregistered.
        let original = self.proposals.iter().find(|it| it.request == proposal.request).unwrap();
        let not_admitted = matches!(original.command, Command::NodeUp(_)) && first.outcome.is_err();
        let unregistered =
            matches!(first.outcome, Err(Rejection::StaleIncarnation | Rejection::NodeUnknown));
        if !unregistered && !not_admitted {
            prop_assert!(applied.effects.is_empty(), "a duplicate had effects: {applied}");
            prop_assert!(is_evicted || applied.outcome == first.outcome, "{first} then {applied}");
        }
        self.check(&applied, handling)
    }

    fn append(
        &mut self,
        proposal: Proposal,
        new_entry: bool,
    ) -> Result<(Applied, Handling), TestCaseError> {
        if new_entry || self.log.is_empty() || self.log.last().unwrap().proposals.is_empty() {
            self.log.push(Entry::default());
        }
        let index = self.log.len() as u64;
        let entry = self.log.last_mut().unwrap();
        let position = Position { index, offset: u32::try_from(entry.proposals.len()).unwrap() };
        entry.proposals.push(proposal);
        let proposal = entry.proposals.last().unwrap();
        let is_new = self.machine.cached_reply(proposal.request).is_none();
        let is_keyed = proposal
            .client_key
            .as_ref()
            .is_some_and(|key| self.machine.cached_reply_for_key(key).is_some());
        let applied = if self.machine.only_appends_inputs(std::slice::from_ref(proposal)) {
            self.machine.apply(&mut NoRecords, position, proposal)
        } else {
            self.machine.apply(&mut self.records, position, proposal)
        };
        self.replies.push(applied.clone());
        let is_stale = matches!(
            applied.outcome,
            Err(Rejection::StaleRequest | Rejection::StaleIncarnation | Rejection::NodeUnknown)
        );
        if is_new && !is_stale {
            let now = self.machine.last_at();
            self.codes.check_command(now, &proposal.command, &applied.outcome, &self.records)?;
        }
        let handling = match proposal.command {
            _ if !is_new || is_stale || is_keyed => Handling::Skipped,
            Command::Tick(_) if applied.outcome.is_ok() => Handling::Ticked,
            _ => Handling::Applied,
        };
        Ok((applied, handling))
    }

    fn check(&mut self, applied: &Applied, handling: Handling) -> Result<(), TestCaseError> {
        for effect in &applied.effects {
            if let Effect::RoomOpened { room, .. } = effect {
                self.rooms.push(*room);
            }
            self.model.observe(effect, matches!(applied.outcome, Ok(Reply::Started(_))))?;
        }
        if let Ok(Reply::Issued(Issued { player, pair })) = &applied.outcome {
            self.tokens.extend([(player.id, pair.access), (player.id, pair.refresh)]);
        }
        self.model.check_issued(applied)?;
        self.model.compare(&self.machine, &self.records)?;
        self.reports.observe(applied)?;
        self.reports.compare(&self.records)?;
        self.packs.compare(&self.machine, &self.records)?;
        self.queue_model.observe(applied, &self.machine, &self.records)?;
        self.queue_model.compare(&self.machine, &self.records)?;
        self.private_rooms.observe(applied, &self.machine);
        self.private_rooms.compare(&self.machine)?;
        correspondence::check(&self.rooms, &self.machine, &self.records)?;
        bans::check_no_banned_sessions(&self.machine, &self.records)?;
        invariants::check_all(&self.machine, &self.records, applied, handling)
    }

    fn request(&mut self, node: u64) -> RequestId {
        let sequence = self.sequences.entry(node).or_default();
        *sequence += 1;
        let sequence = *sequence;
        // If a hostile proposal registered an unknown node, only the state machine has its incarnation.
        let known = self.machine.nodes().find(|it| it.id == NodeId(node));
        let own = self.incarnations.get(&node).copied().map(Incarnation);
        let incarnation = own.or_else(|| known.map(|it| it.incarnation)).unwrap_or(Incarnation(0));
        RequestId { node: NodeId(node), incarnation, sequence }
    }

    fn hostile_request(&mut self, node: u64, kind: RequestIdKind) -> RequestId {
        let own = self.request(node.clamp(1, NODES));
        match kind {
            RequestIdKind::Fresh => own,
            RequestIdKind::Sequence(sequence) => RequestId { sequence, ..own },
            RequestIdKind::FormerProcess => {
                RequestId { incarnation: Incarnation(own.incarnation.0.saturating_sub(1)), ..own }
            }
            RequestIdKind::NextProcess => {
                RequestId { incarnation: Incarnation(own.incarnation.0 + 1), ..own }
            }
            RequestIdKind::UnknownNode => RequestId { node: NodeId(NODES + 1), ..own },
        }
    }

    /// Returns this node if it is live, otherwise the first live node.
    fn live(&self, node: u64) -> u64 {
        let live: Vec<u64> = self.machine.nodes().filter(|it| it.live).map(|it| it.id.0).collect();
        if live.contains(&node) { node } else { live.first().copied().unwrap_or(node) }
    }

    /// Returns the node, session and socket through which an actor sends commands.
    fn route(&self, actor: Actor) -> (u64, SessionKey, SocketId) {
        let session = session(actor);
        match self.machine.session(&session).filter(|_| !actor.is_misrouted) {
            Some(view) => (view.node.0, session, view.socket.clone()),
            None => (actor.node, session, socket_id(9)),
        }
    }

    /// Returns one of the newest rooms or a nonexistent one.
    fn room(&self, choice: usize) -> RoomId {
        let nonexistent: RoomId = "nowhere______________".parse().unwrap();
        let newest = self.rooms.len().min(4);
        self.rooms.iter().rev().nth(choice % (newest + 1)).copied().unwrap_or(nonexistent)
    }

    /// Returns one of the newest tokens with its owner, or a token that was never issued.
    fn token(&self, choice: usize, fallback_player: u8) -> (PlayerId, TokenId) {
        let newest = self.tokens.len().min(6);
        let issued = self.tokens.iter().rev().nth(choice % (newest + 1)).copied();
        issued.unwrap_or_else(|| {
            let old = format!("{:-<21}", format!("old{}", choice % 3)).parse().unwrap();
            (player_id(fallback_player), old)
        })
    }

    /// Returns a room and the `after` for a command: its last input number, or a wrong one if `wrong_after` is set.
    fn room_after(&self, choice: usize, wrong_after: bool) -> (RoomId, u32) {
        let room = self.room(choice);
        let last = self.machine.room(room).map_or(0, |view| view.last_number());
        (room, last + u32::from(wrong_after))
    }
}

/// Returns the wall time for a log time. It stays within the first day, as the model of reports assumes.
pub(crate) fn wall(now: u64) -> WallTime {
    WallTime(now.min(correspondence::DAY_MS - 1))
}

fn lifetimes() -> TokenLifetimes {
    TokenLifetimes { access_ms: 1_000_000, refresh_ms: 2_000_000 }
}

fn pack() -> PackRef {
    PackRef { engine: "builtin/1".into(), digest: Digest([2; 32]) }
}

pub(crate) fn player_id(player: u8) -> PlayerId {
    format!("{:_<21}", format!("player{player}")).parse().unwrap()
}

fn session(actor: Actor) -> SessionKey {
    let session = format!("s{}", actor.session).parse().unwrap();
    SessionKey { player: player_id(actor.player), session }
}

fn socket_id(socket: u8) -> SocketId {
    format!("k{socket}").parse().unwrap()
}
