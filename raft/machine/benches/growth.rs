//! Benchmarks the cost of a match as the numbers of battles and queued players grow. It should stay constant.
//!
//! Run with `cargo bench -p serverv2-machine --bench growth`. In the first table, both players of each battle are
//! queued for their next one, so there are twice as many tickets as battles. In the second, all queued players are
//! eligible but have no suitable opponent. It shows the cost of finding an opponent in such a queue, and the ratio to a
//! queue of ten. The benchmark only prints results, and enforces no thresholds.

#![expect(clippy::unwrap_used, reason = "benchmarks may panic on failure")]
#![expect(
    clippy::disallowed_methods,
    reason = "the state machine must not read a clock, but its benchmark does"
)]

use std::time::{Duration, Instant};

use serverv2_machine::{
    ActivatePack, Applied, Candidate, CandidatePool, Clocks, Command, CreatePlayer, DedupFloor,
    Digest, Effect, Eligibility, EndBattle, EndReason, Entry, Incarnation, JoinQueue, LATEST_LEVEL,
    LogTime, Machine, MemoryRecords, NanoId, NodeId, NodeUp, OpenSession, Outcome, PackRef,
    Pairing, PlayerId, Proposal, RaiseLevel, RatingWindow, RequestId, SearchResult, SessionKey,
    WallTime,
};

/// Number of matches to time, one after another.
const MATCHES: u32 = 2_000;

#[derive(Default)]
struct Fixture {
    machine: Machine,
    records: MemoryRecords,
    index: u64,
}

impl Fixture {
    fn apply(&mut self, command: impl Into<Command>) -> Applied {
        self.index += 1;
        let (node, incarnation, sequence) = (NodeId(1), Incarnation(1), self.index);
        let proposal = Proposal {
            request: RequestId { node, incarnation, sequence },
            client_key: None,
            at: LogTime(self.index),
            wall: WallTime(self.index),
            seed: [1; 16],
            command: command.into(),
        };
        let floors = vec![DedupFloor { node, incarnation, lowest_open: sequence }];
        let entry = Entry { floors, proposals: vec![proposal] };
        let applied = self.machine.apply_entry(&mut self.records, self.index, &entry).remove(0);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied
    }

    fn connect(&mut self, number: u32) -> SessionKey {
        let player = player(number);
        let session = SessionKey { player, session: "tab".parse().unwrap() };
        self.apply(CreatePlayer { player, name: "p".into() });
        self.apply(OpenSession {
            session: session.clone(),
            socket: "k".parse().unwrap(),
            address: "home".into(),
            client_chose_id: true,
            authenticated: false,
        });
        session
    }

    fn join(&mut self, session: &SessionKey) -> Applied {
        let clocks = Clocks { turn_s: 30, total_s: 900, animation_max_ms: 1_000 };
        let (session, socket) = (session.clone(), "k".parse().unwrap());
        self.apply(JoinQueue { session, socket, team: "[]".into(), clocks })
    }
}

fn player(number: u32) -> PlayerId {
    let mut entropy = [0; 32];
    // Six bits of each byte determine one character of the id.
    (0..6).for_each(|at| entropy[at] = (number >> (6 * at) & 63) as u8);
    PlayerId(NanoId::from_entropy(&entropy))
}

/// Number of distinct unmatchable players in a first-come queue. Blocks can keep apart only about twice as many players
/// as one player may block, so larger queues use several sessions per player.
const BLOCKED_PLAYERS: u32 = 200;

/// Measures the time to find an opponent in a queue that holds `waiting` unmatched tickets. In a rated queue their
/// ratings are out of range, and in a first-come queue they are blocked.
fn time_match(waiting: u32, pairing: Pairing) -> Duration {
    let (is_rated, now) = (pairing != Pairing::FirstCome, LogTime(1));
    let mut queue = CandidatePool::default();
    for position in 0..waiting {
        let player = player(if is_rated { position } else { position % BLOCKED_PLAYERS });
        let (rating, since) = (2_000 + position % 1_000, LogTime(0));
        queue.add(position.into(), Candidate { player, rating, since });
    }
    let eligibility = |one: &Candidate, other: &Candidate| {
        if is_rated || one.rating == other.rating { Eligibility::Now } else { Eligibility::Never }
    };
    let enqueue = |queue: &mut CandidatePool, position: u32| {
        let candidate = Candidate { player: player(position), rating: 1_200, since: now };
        queue.add(position.into(), candidate);
        queue.find_opponent(position.into(), pairing, now, eligibility)
    };
    let started = Instant::now();
    for first in (waiting..).step_by(2).take(MATCHES as usize) {
        assert!(!matches!(enqueue(&mut queue, first), SearchResult::Opponent(_)));
        assert_eq!(enqueue(&mut queue, first + 1), SearchResult::Opponent(first.into()));
        for position in [first, first + 1] {
            queue.remove(position.into());
        }
    }
    started.elapsed() / MATCHES
}

fn main() {
    bench_battles();
    bench_queue_length();
}

fn bench_queue_length() {
    println!("\n{:>8} {:>10} {:>6} {:>10} {:>6}", "waiting", "by rating", "", "first come", "");
    let window = RatingWindow { initial: 100, per_second: 15, max: 400, timeout_s: 180 };
    let mut baseline = None;
    for waiting in [10, 1_000, 100_000, 1_000_000] {
        let costs = [Pairing::ByRating(window), Pairing::FirstCome]
            .map(|pairing| time_match(waiting, pairing));
        let [rated, first] = costs;
        let baseline_costs: [Duration; 2] = *baseline.get_or_insert(costs);
        let [rated_ratio, first_come_ratio] =
            [0, 1].map(|at| costs[at].as_secs_f64() / baseline_costs[at].as_secs_f64());
        println!(
            "{waiting:>8} {rated:>10.1?} {rated_ratio:>5.1}x {first:>10.1?} {first_come_ratio:>5.1}x"
        );
    }
}

fn bench_battles() {
    println!("{:>8} {:>8} {:>10}", "battles", "waiting", "per match");
    for battles in [10, 100, 1_000, 10_000, 45_000] {
        let mut world = Fixture::default();
        let pack = PackRef { engine: "builtin/test".into(), digest: Digest([7; 32]) };
        world.apply(NodeUp { packs: vec![pack.clone()], level: LATEST_LEVEL, grace_ms: 0 });
        world.apply(RaiseLevel { level: LATEST_LEVEL });
        world.apply(ActivatePack { pack });
        let players: Vec<_> = (0..2 * battles).map(|number| world.connect(number)).collect();
        for _ in ["for this battle", "for the next one"] {
            players.iter().for_each(|player| drop(world.join(player)));
        }
        let waiting = world.machine.counts().tickets;
        let others: Vec<_> =
            (0..2 * MATCHES).map(|number| world.connect(2 * battles + number)).collect();
        let started = Instant::now();
        for pair in others.chunks(2) {
            world.join(&pair[0]);
            let matched = world.join(&pair[1]);
            let room = matched.effects.iter().find_map(|effect| match effect {
                Effect::RoomOpened { room, .. } => Some(*room),
                _ => None,
            });
            let outcome = Outcome { winner: None, reason: EndReason::AllPetFainted };
            world.apply(EndBattle {
                room: room.unwrap(),
                after: 0,
                outcome,
                digest: Digest([3; 32]),
            });
        }
        println!("{battles:>8} {waiting:>8} {:>10.1?}", started.elapsed() / MATCHES);
    }
}
