//! What a deployment sends: a format byte and a binary value, which leaves a request's size to the pack's bytes. An
//! error is JSON. A change to any type here that is not an appended variant needs another format.

use bincode::config;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serverv2_machine::{GameChange, GameId, PackRef};

use crate::packs::receive::{Round, Survey};

/// The content type of a request, and of a successful answer.
pub const MEDIA_TYPE: &str = "application/vnd.serverv2.deploy";
/// The route on the players' port.
pub(super) const PATH: &str = "/api/v1/deploy";
/// Header in which a command names its user, for the history.
pub(super) const USER_HEADER: &str = "x-operator";
const FORMAT: u8 = 1;
/// Maximum memory for a decoded value.
const MEMORY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A request of a deployment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Answered with [`Games`].
    Games,
    /// See [`PackStore::survey`](super::PackStore::survey).
    Survey(Survey),
    /// See [`PackStore::store`](super::PackStore::store).
    Store(Round),
    /// Fails unless the node can run the pack.
    Load(PackRef),
    /// Makes all of these changes or none. Answered with an optional warning.
    Switch(Vec<GameChange>),
    /// A switch that makes this pack the default game. Without an id, the node derives one.
    Activate(Option<GameId>, PackRef),
}

/// What a command needs to know to plan a deployment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Games {
    /// All games, by id.
    pub games: Vec<GameState>,
    /// The engines in Node.js that all live nodes have.
    pub engines: Vec<String>,
    /// Whether no battle has been played in the cluster.
    pub is_unused: bool,
    /// The pack whose assets are the site.
    pub site: Option<PackRef>,
    /// Whether the answering node refuses to serve a site, because of its console.
    pub refuses_site: bool,
}

/// A game of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GameState {
    /// Its id.
    pub id: GameId,
    /// The version that new battles use.
    pub pack: PackRef,
    /// The version before that.
    pub previous: Option<PackRef>,
    /// Whether clients that name no game get this one.
    pub is_default: bool,
    /// Whether it starts no more battles.
    pub is_retired: bool,
}

/// Encodes a request or an answer.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let encoded = bincode::serde::encode_to_vec((FORMAT, value), config::standard());
    encoded.expect("these types have known lengths")
}

/// Decodes a request or an answer. Returns `None` for any other bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let bytes = bytes.strip_prefix(&[FORMAT])?;
    let config = config::standard().with_limit::<MEMORY_BYTES_MAX>();
    let (value, read) = bincode::serde::decode_from_slice(bytes, config).ok()?;
    (read == bytes.len()).then_some(value)
}
