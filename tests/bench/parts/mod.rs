//! Code shared by the Redis benchmarks: players that measure their latencies, and the recorder for the measurements.

#[allow(dead_code, reason = "not every benchmark measures Redis costs")]
pub(crate) mod costs;
#[path = "../../it/metrics/exposition.rs"]
#[allow(dead_code, reason = "shared with the tests")]
pub(crate) mod exposition;
#[allow(dead_code, reason = "not every benchmark uses every event")]
pub(crate) mod player;
pub(crate) mod player_pair;
#[allow(dead_code, reason = "not every benchmark measures every latency")]
pub(crate) mod recorder;
