//! Loads and indexes the evidence of a run: operations with their invocations and results, events received by sockets,
//! and the effects that the nodes logged.

pub(crate) mod applied_log;
pub(crate) mod battle_result;
pub(crate) mod model;
mod private_rooms;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use self::applied_log::AppliedLog;
use self::model::Replay;
use crate::error::HarnessError;
use crate::faults::{FaultEffect, Kind, Lane};
use crate::record::ledger::{LedgerEntry, LedgerEvent};
use crate::record::log::{self, LogLine};
use crate::record::{
    self, ActorId, Call, FaultOutcome, HistoryLine, LifecycleEvent, Nanos, OpId, OutcomeClass,
    RaftStatus, SeatResult, ServerEvent,
};

/// A client operation.
#[derive(Clone, Debug)]
pub(crate) struct Op {
    pub(crate) id: OpId,
    pub(crate) actor: ActorId,
    pub(crate) node: usize,
    pub(crate) call: Call,
    pub(crate) invoked: Nanos,
    /// `Nanos::MAX` if the operation never returned.
    pub(crate) returned: Nanos,
    pub(crate) class: OutcomeClass,
    /// The server's error code, or the reason why there was no response.
    pub(crate) code: String,
    /// The output: the part of the response that the checks need.
    pub(crate) out: Value,
    /// The socket on which it was sent, if any.
    pub(crate) socket: Option<String>,
}

impl Op {
    pub(crate) fn is_ok(&self) -> bool {
        self.class == OutcomeClass::Ok
    }

    /// Returns a short description that identifies the operation in the history.
    pub(crate) fn describe(&self) -> String {
        let Self { id, actor, node, class, code, .. } = self;
        let at = seconds(self.invoked);
        let name = self.call.name();
        format!("op {id} ({name} by {actor} on node {}, {at:.3} s, {class:?} {code})", node + 1)
    }
}

/// An event received by a socket.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedEvent {
    pub(crate) at: Nanos,
    pub(crate) node: usize,
    pub(crate) player: String,
    pub(crate) session: String,
    pub(crate) socket: String,
    pub(crate) event: ServerEvent,
}

impl ReceivedEvent {
    /// Returns the `player:session` key, in the format of the node logs.
    pub(crate) fn key(&self) -> String {
        format!("{}:{}", self.player, self.session)
    }
}

/// An attempted fault injection.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) number: u32,
    pub(crate) kind: String,
    pub(crate) lane: String,
    pub(crate) nodes: Vec<String>,
    pub(crate) begins: Nanos,
    pub(crate) ends: Nanos,
    pub(crate) outcome: FaultOutcome,
    effects: &'static [FaultEffect],
}

impl Fault {
    /// Creates a fault that has started and has no known end yet.
    fn started(number: u32, kind: String, lane: String, nodes: Vec<String>, begins: Nanos) -> Self {
        let outcome = FaultOutcome::Indeterminate { reason: "it never ended".to_owned() };
        let effects = Kind::from_name(&kind).map_or(&[][..], Kind::effects);
        Self { number, kind, lane, nodes, begins, ends: Nanos::MAX, outcome, effects }
    }

    /// Whether the fault has this effect on its targets.
    pub(crate) fn has_effect(&self, effect: FaultEffect) -> bool {
        self.effects.contains(&effect)
    }

    /// Whether this is a node or network fault, rather than a Redis fault.
    pub(crate) fn is_node_fault(&self) -> bool {
        self.lane != Lane::Redis.name()
    }

    /// Whether the fault targets the node at this index.
    pub(crate) fn targets(&self, node: usize) -> bool {
        self.nodes.contains(&(node + 1).to_string())
    }
}

/// An observation made by querying the cluster at the end of a run.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) at: Nanos,
    pub(crate) kind: String,
    pub(crate) node: usize,
    pub(crate) item: String,
    pub(crate) result: String,
}

/// Sample of the resource usage of a node's process and data directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResourceSample {
    pub(crate) at: Nanos,
    pub(crate) node: usize,
    pub(crate) resident_kib: u64,
    pub(crate) open_files: u64,
    pub(crate) dir_bytes: u64,
}

/// Sample of the Redis mirror's progress.
#[derive(Clone, Debug)]
pub(crate) struct MirrorSample {
    /// When the query was sent and when its reply arrived. The sample was taken in between.
    pub(crate) requested_at: Nanos,
    pub(crate) at: Nanos,
    pub(crate) up: bool,
    pub(crate) cluster: String,
    pub(crate) applied: u64,
}

/// A battle's result, as the backend gets it.
#[derive(Clone, Debug)]
pub(crate) struct RecordedResult {
    pub(crate) room: String,
    pub(crate) is_aborted: bool,
    pub(crate) seats: Vec<SeatResult>,
}

/// The run's parameters, from the first line of the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunHeader {
    pub(crate) seed: u64,
    pub(crate) nodes: usize,
    pub(crate) seconds: f64,
    pub(crate) version: String,
    pub(crate) plan: Vec<String>,
    pub(crate) redis: bool,
    pub(crate) rerun_command: String,
    pub(crate) official_clients: u32,
    pub(crate) games: Vec<String>,
    pub(crate) tight_clocks: bool,
}

/// All evidence of a run.
#[derive(Default)]
pub(crate) struct Evidence {
    pub(crate) header: RunHeader,
    pub(crate) ops: Vec<Op>,
    pub(crate) events: Vec<ReceivedEvent>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) lifecycle_events: Vec<(Nanos, usize, LifecycleEvent)>,
    pub(crate) samples: Vec<(Nanos, usize, RaftStatus)>,
    pub(crate) resource_samples: Vec<ResourceSample>,
    pub(crate) mirror: Vec<MirrorSample>,
    pub(crate) phases: Vec<(Nanos, String)>,
    pub(crate) observations: Vec<Observation>,
    /// Each battle's report by room id: the types and digests of its messages.
    pub(crate) reports: BTreeMap<String, Vec<(String, String)>>,
    /// The entries of each ledger, by player and session.
    pub(crate) ledgers: BTreeMap<(String, String), Vec<(Nanos, LedgerEntry)>>,
    pub(crate) results: Vec<RecordedResult>,
    pub(crate) logs: Vec<Vec<LogLine>>,
    pub(crate) applied_log: AppliedLog,
    pub(crate) replay: Replay,
}

impl Evidence {
    /// Reads the evidence from a directory.
    pub(crate) fn read(dir: &Path) -> Result<Self, HarnessError> {
        let mut evidence = Self::from_lines(record::read(dir)?);
        for node in 0..evidence.header.nodes {
            evidence.logs.push(log::read(dir, node)?);
        }
        evidence.analyse_logs();
        Ok(evidence)
    }

    /// Builds the applied log from the node logs and replays it.
    pub(crate) fn analyse_logs(&mut self) {
        let trust_timestamps =
            !self.faults.iter().any(|fault| fault.has_effect(FaultEffect::WrongTimestamps));
        self.applied_log = AppliedLog::read(&self.logs, trust_timestamps);
        self.replay = Replay::from_applied_log(&self.applied_log);
    }

    /// Builds the evidence from history lines.
    pub(crate) fn from_lines(lines: Vec<HistoryLine>) -> Self {
        let mut evidence = Self::default();
        let mut open: BTreeMap<OpId, Op> = BTreeMap::new();
        // Each actor's latest socket.
        let mut sockets: BTreeMap<ActorId, String> = BTreeMap::new();
        for line in lines {
            match line {
                HistoryLine::Run {
                    seed,
                    nodes,
                    seconds,
                    version,
                    plan,
                    redis,
                    again: rerun_command,
                    official_clients,
                    games,
                    tight_clocks,
                } => {
                    evidence.header = RunHeader {
                        seed,
                        nodes,
                        seconds,
                        version,
                        plan,
                        redis,
                        rerun_command,
                        official_clients,
                        games,
                        tight_clocks,
                    };
                }
                HistoryLine::Invoke { t, op: id, actor, node, call } => {
                    let socket = sockets.get(&actor).cloned();
                    let (class, code, out) =
                        (OutcomeClass::Unknown, "never returned".to_owned(), Value::Null);
                    let (invoked, returned) = (t, Nanos::MAX);
                    open.insert(
                        id,
                        Op { id, actor, node, call, invoked, returned, class, code, out, socket },
                    );
                }
                HistoryLine::Return { t, op, class, code, out } => {
                    let Some(mut op) = open.remove(&op) else { continue };
                    if let (Call::Connect { .. }, Some(socket)) = (&op.call, out["socket"].as_str())
                    {
                        sockets.insert(op.actor, socket.to_owned());
                    }
                    op.returned = t;
                    (op.class, op.code, op.out) = (class, code, out);
                    evidence.ops.push(op);
                }
                HistoryLine::Received { t: at, node, player, session, socket, event, .. } => {
                    let received = ReceivedEvent { at, node, player, session, socket, event };
                    evidence.events.push(received);
                }
                HistoryLine::Ledger { t, player, session, entry } => {
                    evidence.ledgers.entry((player, session)).or_default().push((t, entry));
                }
                HistoryLine::Result { room, is_aborted, seats, .. } => {
                    evidence.results.push(RecordedResult { room, is_aborted, seats });
                }
                HistoryLine::FaultBegins { t, fault, kind, lane, nodes } => {
                    evidence.faults.push(Fault::started(fault, kind, lane, nodes, t));
                }
                HistoryLine::FaultEnds { t, fault, outcome } => {
                    evidence.fault_ends(t, fault, outcome);
                }
                HistoryLine::Node { t, node, lifecycle } => {
                    evidence.lifecycle_events.push((t, node, lifecycle));
                }
                HistoryLine::Sample { t, node, status } => evidence.samples.push((t, node, status)),
                HistoryLine::ResourceSample {
                    t: at,
                    node,
                    resident_kib,
                    open_files,
                    dir_bytes,
                } => {
                    let sample = ResourceSample { at, node, resident_kib, open_files, dir_bytes };
                    evidence.resource_samples.push(sample);
                }
                HistoryLine::Mirror { t: at, requested_at, up, cluster, applied } => {
                    let requested_at = requested_at.unwrap_or(at);
                    evidence.mirror.push(MirrorSample { requested_at, at, up, cluster, applied });
                }
                HistoryLine::Phase { t, phase } => evidence.phases.push((t, phase)),
                HistoryLine::Report { room, messages, .. } => {
                    evidence.reports.insert(room, messages);
                }
                HistoryLine::Observation { t: at, about: kind, node, item, answer: result } => {
                    evidence.observations.push(Observation { at, kind, node, item, result });
                }
            }
        }
        evidence.ops.extend(open.into_values());
        evidence.ops.sort_by_key(|op| op.invoked);
        evidence
    }

    fn fault_ends(&mut self, at: Nanos, number: u32, outcome: FaultOutcome) {
        match self.faults.iter_mut().find(|fault| fault.number == number) {
            Some(fault) => (fault.ends, fault.outcome) = (at, outcome),
            // The fault was skipped, so it has no start line.
            None => {
                let step = usize::try_from(number).unwrap_or_default().saturating_sub(1);
                let kind = self.header.plan.get(step).cloned().unwrap_or_default();
                let skipped = Fault::started(number, kind, String::new(), Vec::new(), at);
                self.faults.push(Fault { ends: at, outcome, ..skipped });
            }
        }
    }

    /// Whether this player plays at a table with tight clocks, so that only their ledger records what they do.
    pub(crate) fn has_tight_clocks(&self, player: &str) -> bool {
        let next = self.ledgers.range((player.to_owned(), String::new())..).next();
        let first = next.filter(|((it, _), _)| it == player).and_then(|(_, it)| it.first());
        first.is_some_and(|(_, entry)| matches!(entry.event, LedgerEvent::Terms { .. }))
    }

    /// Returns the start time of a phase of the run.
    pub(crate) fn phase(&self, name: &str) -> Option<Nanos> {
        self.phases.iter().find(|(_, phase)| phase == name).map(|(at, _)| *at)
    }

    /// Returns the time and the new node id of the latest wipe of the node's directory, up to time `at`.
    pub(crate) fn last_wipe(&self, node: usize, at: Nanos) -> Option<(Nanos, u64)> {
        let events = self
            .lifecycle_events
            .iter()
            .filter(|(when, event_node, _)| *event_node == node && *when <= at);
        let wiped = events.filter_map(|(when, _, lifecycle)| match lifecycle {
            LifecycleEvent::Replaced { id } => Some((*when, *id)),
            _ => None,
        });
        wiped.max()
    }

    /// Returns the id that the node at this index had at the given time.
    pub(crate) fn id_at(&self, node: usize, at: Nanos) -> u64 {
        let first = u64::try_from(node + 1).unwrap_or_default();
        self.last_wipe(node, at).map_or(first, |(_, id)| id)
    }

    /// Returns the time of the last phase change or status sample.
    pub(crate) fn end(&self) -> Nanos {
        let phases = self.phases.iter().map(|(at, _)| *at);
        phases.chain(self.samples.iter().map(|(at, ..)| *at)).max().unwrap_or_default()
    }
}

/// Converts nanoseconds to seconds for display.
pub(crate) fn seconds(at: Nanos) -> f64 {
    at as f64 / 1e9
}
