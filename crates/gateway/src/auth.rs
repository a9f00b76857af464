//! Admission checks that Socket.IO and REST share: whether a token is valid now, and whether a player or network is
//! banned.

pub mod access;
pub mod bans;
pub mod guests;
