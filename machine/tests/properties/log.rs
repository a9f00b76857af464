//! Builds a Raft log around generated commands: request ids, times, batches, duplicates and restores.

use std::collections::BTreeMap;

use serverv2_generator::{DAY_MS, Generator, Random, builtin_pack, engine};
use serverv2_machine::{
    Applied, Command, DedupFloor, Entry, Incarnation, KeyScope, LATEST_LEVEL, LogTime, Machine,
    MemoryRecords, NodeId, NodeUp, Position, Proposal, RequestId, ScopedKey, WallTime,
};

use crate::CheckResult;
use crate::checks::Checks;
use crate::no_records::NoRecords;

/// Maximum number of proposals in an entry, so that the largest ones fit.
const BATCH_MAX: usize = 4;

/// A state machine with its records.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) machine: Machine,
    pub(crate) records: MemoryRecords,
}

impl State {
    /// Applies an entry. An empty one stands for a restore from a backup, which has no command.
    pub(crate) fn apply(&mut self, index: u64, entry: &Entry) -> Vec<Applied> {
        if *entry == Entry::default() {
            self.machine.mark_restored();
        }
        self.machine.apply_entry(&mut self.records, index, entry)
    }
}

/// A log, with the state machine that applies each proposal as it is appended.
#[derive(Default)]
pub(crate) struct Log {
    pub(crate) state: State,
    pub(crate) entries: Vec<Entry>,
    pub(crate) replies: Vec<Applied>,
    now: u64,
    sequences: BTreeMap<NodeId, u64>,
    checks: Option<Checks>,
}

impl Log {
    /// Creates a log that runs these checks after each proposal.
    pub(crate) fn checked(checks: Checks) -> Self {
        Self { checks: Some(checks), ..Self::default() }
    }

    /// Starts three nodes, and takes the steps. Each step has its own seed, so that shrinking can remove any of them.
    pub(crate) fn generate(&mut self, seed: u64, steps: &[u64]) -> CheckResult {
        let generator = Generator::new(seed);
        (1..=3).try_for_each(|node| self.start_node(NodeId(node)))?;
        steps.iter().try_for_each(|step| self.step(&generator, &Random::new(*step)))
    }

    pub(crate) fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.entries.iter().flat_map(|entry| &entry.proposals)
    }

    /// Appends a command from a live node after a delay.
    pub(crate) fn propose(&mut self, command: impl Into<Command>, delay_ms: u64) -> CheckResult {
        self.now += delay_ms;
        let proposal = self.proposal(self.live_nodes()[0], command.into());
        self.append(proposal, false)
    }

    fn start_node(&mut self, node: NodeId) -> CheckResult {
        let up = NodeUp { packs: vec![builtin_pack(), engine()], level: LATEST_LEVEL, grace_ms: 0 };
        let proposal = self.proposal(node, up.into());
        self.append(proposal, false)
    }

    fn live_nodes(&self) -> Vec<NodeId> {
        self.state.machine.nodes().filter(|it| it.live).map(|it| it.id).collect()
    }

    fn step(&mut self, generator: &Generator, random: &Random) -> CheckResult {
        self.now += match random.below(100) {
            0 | 1 => random.of([50_000, 60_000, 200_000, 700_000]),
            2..10 => random.of([700, 2_000, 5_000]),
            10..13 if generator.takes_days() => random.of([1, 2, 4, 15, 31]) * DAY_MS,
            13..25 if generator.takes_days() => 10_000,
            25..45 => 10,
            _ => 0,
        };
        let node = random.pick(self.live_nodes()).unwrap();
        match random.below(150) {
            0 => self.append_entry(Entry::default()),
            1..8 => {
                let RequestId { incarnation, sequence, .. } = self.request(node);
                let lowest_open = sequence.saturating_sub(random.of([0, 1, 3]));
                let floors = vec![DedupFloor { node, incarnation, lowest_open }];
                self.append_entry(Entry { floors, proposals: Vec::new() });
            }
            8..11 => self.append(random.pick(self.proposals()).unwrap().clone(), true)?,
            _ => {
                let command = generator.draw(random, &self.state.machine, &self.state.records);
                let proposal = self.random_proposal(random, node, command);
                self.append(proposal, random.one_in(2))?;
            }
        }
        if self.live_nodes().is_empty() { self.start_node(node) } else { Ok(()) }
    }

    fn random_proposal(&mut self, random: &Random, live: NodeId, command: Command) -> Proposal {
        let is_from_any = matches!(command, Command::NodeUp(_)) || random.one_in(40);
        let live = serverv2_generator::usual_sender(&command, &self.state.machine)
            .filter(|_| !random.one_in(8))
            .unwrap_or(live);
        let node = if is_from_any { NodeId(random.of([1, 2, 3, 4])) } else { live };
        let mut proposal = self.proposal(node, command);
        let RequestId { incarnation, sequence, .. } = &mut proposal.request;
        match random.below(200) {
            0 => *sequence = random.number() % *sequence,
            1 => incarnation.0 = incarnation.0.saturating_sub(1),
            2 => incarnation.0 += 1,
            // Timestamps may go back slightly; the state machine's clock must not.
            3..20 => proposal.at.0 = self.now.saturating_sub(30),
            _ => {}
        }
        let sender = match &proposal.command {
            Command::JoinQueue(it) => Some(&it.session),
            Command::JoinChecked(it) => Some(&it.join.session),
            Command::AppendStep(it) => it.session.as_ref(),
            Command::CommitStep(it) => it.session.as_ref(),
            _ => None,
        };
        proposal.client_key = sender.filter(|_| random.one_in(3)).map(|it| ScopedKey {
            scope: KeyScope::Player(it.player),
            key: random.of(["a", "b", "c"]).parse().unwrap(),
        });
        proposal
    }

    fn request(&mut self, node: NodeId) -> RequestId {
        let sequence = self.sequences.entry(node).or_default();
        *sequence += 1;
        let known = self.state.machine.nodes().find(|it| it.id == node);
        // A forgotten node never has an earlier incarnation again.
        let incarnation = known.map_or(Incarnation(2 * *sequence), |it| it.incarnation);
        RequestId { node, incarnation, sequence: *sequence }
    }

    fn proposal(&mut self, node: NodeId, command: Command) -> Proposal {
        let mut request = self.request(node);
        request.incarnation.0 += u64::from(matches!(command, Command::NodeUp(_)));
        let (at, wall) = (LogTime(self.now), WallTime(self.now));
        Proposal { request, client_key: None, at, wall, seed: [5; 16], command }
    }

    fn append_entry(&mut self, entry: Entry) {
        self.state.apply(self.entries.len() as u64 + 1, &entry);
        self.entries.push(entry);
    }

    fn append(&mut self, proposal: Proposal, may_batch: bool) -> CheckResult {
        let has_room = |it: &Entry| (1..BATCH_MAX).contains(&it.proposals.len());
        if !may_batch || proposal.command.is_large() || !self.entries.last().is_some_and(has_room) {
            self.entries.push(Entry::default());
        }
        let index = self.entries.len() as u64;
        let batch = &mut self.entries.last_mut().unwrap().proposals;
        let position = Position { index, offset: batch.len() as u32 };
        let State { machine, records } = &mut self.state;
        let before = self.checks.is_some().then(|| machine.clone());
        let applied = match machine.only_appends_inputs(std::slice::from_ref(&proposal)) {
            true => machine.apply(&mut NoRecords, position, &proposal),
            false => machine.apply(records, position, &proposal),
        };
        let checks = self.checks.as_mut().zip(before);
        let result = checks.map(|(it, before)| it.check(&before, &proposal, &applied, &self.state));
        batch.push(proposal);
        self.replies.push(applied);
        result.unwrap_or(Ok(()))
    }
}
