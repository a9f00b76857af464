//! Data kept outside the state machine's memory: accounts and battle reports (embedded or in PostgreSQL) and the Redis
//! mirror, with the keys that sign the tokens and verification codes stored there.

pub mod accounts;
pub mod credentials;
pub mod redis;
pub mod reports;
