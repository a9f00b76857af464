//! What the handshake remembers about the clients that it admits.

pub mod guests;
