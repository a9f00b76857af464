//! Utilities that the server's other crates share: text decoding, translations, operating system access, TLS
//! certificates, trace spans and the names of Socket.IO events.

pub mod certificates;
pub mod events;
pub mod language;
pub mod system;
pub mod text;
pub mod traces;
