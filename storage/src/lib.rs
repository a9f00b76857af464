//! Durable local storage for a node.
//!
//! This crate stores a Raft log, a vote, snapshots and records. It treats them as **opaque bytes**: the caller defines
//! their meaning, and supplies types that can encode themselves ([`Record`]).
//!
//! Guarantees:
//! * A write is reported as durable only after `fdatasync` of the file that holds it.
//! * Votes, appends, truncations and purges reach the disk in the order in which they were requested: one writer thread
//!   drains one queue (`durable.rs`).
//! * A data directory is bound to one node and records its format. One of another node or of an unsupported format is
//!   rejected with an explanation ([`DataDir`]).
//! * Corruption is detected by checksums and reported. Corrupt data is never returned, nor is the remainder after a
//!   partial loss (`wal.rs`, `high_water_mark.rs`, `records.rs`). One case cannot be detected: a disk that confirms a
//!   sync, then loses both the end of the Raft log and the last second's update of the high-water mark.
//!
//! A failed `fsync` is never retried: the kernel may have dropped the dirty pages, so a successful retry proves
//! nothing. The first error is fatal. Every waiter receives it, and the node must be restarted.
//!
//! Layout of a data directory:
//!
//! ```text
//! header      format, directory id, node id, checksum (text)
//! lock        held exclusively by the running process
//! wal/        the Raft log: append-only `<number>.wal` files, and `spare`, a file kept for reuse
//! records/    one LSM tree per generation, one of which is active: `<generation>/current`, `v<version>`, `tables/`
//! witness     high-water mark of the Raft log
//! unfinished  marker of an offline operation; exists only until the operation finishes
//! snapshots/  <position>-<number>.snap files and `current`, which names the valid one
//! history/    the console's history: a sled database that may be discarded at any time
//! control.sock, jwt-secret   not managed by this crate
//! ```
//!
//! This is format 3. In format 2 the records were a sled database, and in format 1 so was the Raft log, in `log/`. The
//! first start migrates them (`released.rs`).

mod durable;
mod error;
mod files;
#[cfg(test)]
mod fuzz;
mod header;
mod high_water_mark;
mod histogram;
mod history;
mod leftovers;
mod log_cache;
mod log_store;
mod offline_marker;
mod offline_operation;
mod permissions;
mod records;
mod released;
mod snapshot_file;
mod snapshot_store;
mod values;
mod wal;

pub use durable::WriteCallback;
pub use error::StorageError;
pub use files::free_and_total_bytes;
pub use header::FORMAT as DATA_DIR_FORMAT;
pub use header::{DataDir, DataDirId};
pub use histogram::{DurationHistogram, HistogramCounts, SizeHistogram};
pub use history::HistoryStore;
pub use log_store::{LogStore, Record};
pub use offline_operation::OfflineOperation;
pub use records::{
    GenerationWriter, KeyValue, RECORD_KEY_MAX, RecordBase, RecordChange, RecordStore, RecordStream,
};
pub use snapshot_file::{SnapshotFile, SnapshotReader};
pub use snapshot_store::SnapshotStore;
pub use values::PurgedPosition;
