//! The released feature levels on which a draw or a property depends. The state machine does not export them, because no
//! other code may.

/// Scripted rules are stored.
pub const PACKS_LEVEL: u32 = 4;
/// A join names the pack that it was validated against.
pub const CHECKS_LEVEL: u32 = 7;
/// An erasure leaves no id behind.
pub const COMPLETE_ERASURE_LEVEL: u32 = 8;
/// Webhooks exist.
pub const WEBHOOKS_LEVEL: u32 = 11;
/// A battle can be undecided.
pub const RESULTS_LEVEL: u32 = 13;
/// A battle has one to eight seats.
pub const SEATING_LEVEL: u32 = 13;
/// All starts follow docs/starts.md.
pub const TABLES_LEVEL: u32 = 14;
/// A scripted battle has an owner.
pub const OWNER_LEVEL: u32 = 14;
/// Each ended battle has a result record.
pub const EPOCH_LEVEL: u32 = 14;
