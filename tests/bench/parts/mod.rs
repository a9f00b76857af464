//! Code shared by the benchmarks: players that measure their latencies, and the recorder for the measurements.

#[path = "../../it/metrics/exposition.rs"]
#[allow(dead_code, reason = "shared with the tests")]
pub(crate) mod exposition;
pub(crate) mod player;
pub(crate) mod player_pair;
#[allow(dead_code, reason = "not every benchmark measures every latency")]
pub(crate) mod recorder;
