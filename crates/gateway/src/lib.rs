//! Client connections: accepts and authenticates them, and translates between Socket.IO and the use cases of
//! `serverv2_service`. Start reading at [`socketio`].

pub mod announce;
pub mod health;
pub mod net;
pub mod secret_id;
pub mod socketio;
pub mod sockets;
