//! Client connections: accepts and authenticates them, turns Socket.IO events into commands, and delivers the effects
//! of the Raft log to sockets in log order. Start reading at [`socketio`].

pub mod announce;
pub mod auth;
pub mod health;
pub mod net;
pub mod secret_id;
pub mod socketio;
pub mod sockets;
