//! The loads applied to each server, and their measurements.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::join_all;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::harness::light_player::LightPlayer;
use crate::harness::team;
use crate::parts::player::{Player, PlayerEvent};
use crate::parts::player_pair::{BattlePacing, PairGate, PlayerPair};
use crate::parts::recorder::{LatencyKind, Recorder, WindowStats};
use crate::sides::ComparedServer;
use crate::table::{Row, ServerResults};
use crate::usage::Usage;

/// Number of idle sockets.
const IDLE: usize = 2_000;
/// Number of players that queue as fast as possible, and how many do so concurrently.
const BURST_PLAYERS: usize = 6_000;
const BURST_CONCURRENCY: usize = 64;
/// Number of players that queue at a steady rate, and the interval between them.
const STEADY: usize = 800;
const STEADY_INTERVAL: Duration = Duration::from_millis(5);
/// Numbers of battling pairs for the light and heavy loads, and the interval between turns. The heavy load leaves two
/// cores some idle time.
const QUIET_PAIRS: usize = 25;
const BUSY_PAIRS: usize = 100;
const TURN_MS: u64 = 500;
/// Warm-up time after the last pair is matched.
const WARM_UP: Duration = Duration::from_secs(2);
/// Time after which the warm-up starts even if some pairs are not matched.
const MATCHING_TIMEOUT: Duration = Duration::from_secs(30);
/// Lengths of the measurements, in whole ping intervals. A battle has about 25 turns, so the heavy load includes the
/// end of each battle, its report and the next match.
const QUIET_FOR: Duration = Duration::from_secs(5);
const BUSY_FOR: Duration = Duration::from_secs(15);
/// Number of concurrent connection attempts.
const CONCURRENT_CONNECTS: usize = 64;

/// Measures memory use and matchmaking.
pub(crate) async fn matches(side: &ComparedServer) -> ServerResults {
    let mut values = ServerResults::default();
    let empty = side.memory();
    values.set(Row::EmptyNodeMemory, empty / 1024.0);

    let idle = side.players(IDLE).await;
    let before = side.memory();
    let dial = |id: String| async move {
        LightPlayer::try_connect(side.address(0), &id, Ipv4Addr::new(127, 0, 0, 2))
            .await
            .expect("the connection is accepted")
    };
    let sockets: Vec<_> =
        futures::stream::iter(idle).map(dial).buffer_unordered(CONCURRENT_CONNECTS).collect().await;
    let live: Vec<_> = sockets.into_iter().map(|socket| tokio::spawn(socket.idle())).collect();
    sleep(Duration::from_secs(3)).await;
    values.set(Row::IdleSocketMemory, (side.memory() - before) / IDLE as f64);
    live.iter().for_each(tokio::task::JoinHandle::abort);

    eprintln!("  {IDLE} idle sockets");
    let book = Arc::<Recorder>::default();
    let players = connect(side, STEADY, &book).await;
    let mut ticker = interval(STEADY_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut matching = Vec::new();
    for player in players {
        ticker.tick().await;
        matching.push(tokio::spawn(join(player)));
    }
    let waited = join_all(matching).await.into_iter().filter_map(|it| it.ok()?);
    values.times(Row::SteadyMedian, Row::SteadyP99, waited.map(|(_, waited)| waited).collect());

    eprintln!("  {STEADY} players at a steady rate, lost {}", book.take().lost);
    let players = connect(side, BURST_PLAYERS, &book).await;
    let (started_at, cpu) = (Instant::now(), side.cpu());
    let joining = futures::stream::iter(players.into_iter().map(|it| tokio::spawn(join(it))));
    let waited: Vec<_> = joining.buffer_unordered(BURST_CONCURRENCY).collect().await;
    let (seconds, cpu) = (started_at.elapsed().as_secs_f64(), side.cpu() - cpu);
    let waited: Vec<_> = waited.into_iter().filter_map(|it| it.ok()?).collect();
    eprintln!("  {} of {BURST_PLAYERS} players at once, lost {}", waited.len(), book.take().lost);
    let matches = waited.len() as f64 / 2.0;
    values.set(Row::Matches, matches / seconds);
    values.set(Row::MatchCpu, cpu * 1_000.0 / matches);
    values.times(Row::BurstMedian, Row::BurstP99, waited.iter().map(|(_, it)| *it).collect());
    values
}

/// Connects players across all nodes, each with a team.
async fn connect(
    side: &ComparedServer,
    count: usize,
    book: &Arc<Recorder>,
) -> Vec<(Player, serde_json::Value)> {
    let players = side.players(count).await.into_iter().enumerate();
    let dial = |(at, id): (usize, String)| async move {
        let player = Player::connect(side.address(at), &id, None, book).await.ok()?;
        Some((player, team::player_schema(at, &id)))
    };
    let connected = futures::stream::iter(players).map(dial).buffer_unordered(CONCURRENT_CONNECTS);
    connected.filter_map(std::future::ready).collect().await
}

/// Joins the queue and waits for the match. The connection stays open.
async fn join((mut player, team): (Player, serde_json::Value)) -> Option<(Player, Duration)> {
    let started_at = Instant::now();
    player.emit("joinMatchmaking", &[team]).await.ok()?;
    let matched_at = player.until(|_, event| matches!(event, PlayerEvent::Matched)).await.ok()?;
    Some((player, matched_at - started_at))
}

/// Measures battles at 100 and at 400 choices per second.
pub(crate) async fn choices(side: &ComparedServer) -> ServerResults {
    let mut values = ServerResults::default();
    let latencies = |stats: &mut WindowStats| {
        stats.times.remove(&LatencyKind::EventElsewhere).unwrap_or_default()
    };
    let (mut quiet, _) = play(side, QUIET_PAIRS, QUIET_FOR).await;
    values.times(Row::QuietMedian, Row::QuietP99, latencies(&mut quiet));

    let (mut busy, used) = play(side, BUSY_PAIRS, BUSY_FOR).await;
    values.times(Row::BusyMedian, Row::BusyP99, latencies(&mut busy));
    let choices = busy.choices as f64;
    values.set(Row::ChoiceRate, choices / BUSY_FOR.as_secs_f64());
    values.set(Row::ChoiceCpu, used.cpu * 1_000.0 / choices);
    values.set(Row::ChoiceMessages, busy.messages as f64 / choices);
    values.set(Row::ChoiceBytes, busy.message_bytes as f64 / choices);
    values.costs = used.parts.into_iter().map(|(name, total)| (name, total / choices)).collect();
    values
}

/// Lets pairs battle, and returns the players' measurements and the server's usage during `span`.
async fn play(side: &ComparedServer, pairs: usize, span: Duration) -> (WindowStats, Usage) {
    let book = Arc::<Recorder>::default();
    // Spread the pairs evenly over a turn.
    let queue = PairGate::new(Duration::from_millis(TURN_MS / pairs as u64));
    let stop = AtomicBool::new(false);
    let players = side.players(2 * pairs).await;
    let fights = players
        .as_chunks::<2>()
        .0
        .iter()
        .enumerate()
        .map(|(at, both)| fight(side, at, both.clone(), &queue, &book, &stop));
    let measured = async {
        let started_at = Instant::now();
        while book.matches() < pairs as u64 && started_at.elapsed() < MATCHING_TIMEOUT {
            sleep(Duration::from_millis(100)).await;
        }
        sleep(WARM_UP).await;
        let before = side.usage().await;
        let warm_up = book.take();
        sleep(span).await;
        let mut stats = book.take();
        stats.lost += warm_up.lost;
        let used = side.usage().await.since(&before);
        stop.store(true, Ordering::Relaxed);
        (stats, used)
    };
    let (_, (stats, used)) = tokio::join!(join_all(fights), measured);
    eprintln!(
        "  {:.0} choices/s, {:.2} ms of CPU time each, lost {}, refused {:?}",
        stats.choices as f64 / span.as_secs_f64(),
        used.cpu * 1_000.0 / stats.choices as f64,
        stats.lost,
        stats.refusals
    );
    (stats, used)
}

async fn fight(
    side: &ComparedServer,
    at: usize,
    [first, second]: [String; 2],
    queue: &PairGate,
    book: &Arc<Recorder>,
    stop: &AtomicBool,
) {
    let mut rng = StdRng::seed_from_u64(at as u64);
    let (nodes, players) =
        ([side.address(at), side.address(at + 1)], [(first, None), (second, None)]);
    // The lost connection has already been counted.
    let Ok(mut duo) = PlayerPair::connect(nodes, &players, book).await else { return };
    let style = BattlePacing { think_ms: (TURN_MS, TURN_MS), turns_max: u32::MAX };
    let fighting = async { while duo.fight(queue, style, &mut rng).await.is_ok() {} };
    let ended = async {
        while !stop.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = fighting => {}
        () = ended => {}
    }
}
