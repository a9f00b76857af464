//! Test configuration for a node, and sample commands.

use std::path::Path;
use std::time::Duration;

use serverv2_machine::{
    Clocks, CreatePlayer, Digest, JoinQueue, NanoId, NodeId, OpenSession, PackRef, PlayerId,
    SessionKey, SocketId,
};
use serverv2_raft::{Cluster, EffectFeed, NodeConfig, StartError};

pub(crate) const DEADLINE: Duration = Duration::from_secs(30);

pub(crate) fn config(dir: &Path) -> NodeConfig {
    NodeConfig {
        packs: vec![PackRef { engine: "builtin/test".into(), digest: Digest([7; 32]) }],
        ..NodeConfig::new(NodeId(1), dir.to_path_buf())
    }
}

/// Starts a node, retrying while the directory's previous user is still closing it.
pub(crate) async fn start(config: &NodeConfig) -> (Cluster, EffectFeed) {
    let open = async {
        loop {
            match Cluster::start(config.clone()).await {
                Ok(started) => return started,
                Err(StartError::Storage {
                    error: serverv2_storage::StorageError::InUse { .. },
                }) => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    };
    tokio::time::timeout(DEADLINE, open).await.expect("the directory is released in time")
}

pub(crate) fn player_id(number: u8) -> PlayerId {
    PlayerId(NanoId::from_entropy(&[number; 32]))
}

pub(crate) fn create(number: u8) -> CreatePlayer {
    CreatePlayer { player: player_id(number), name: format!("player {number}").into() }
}

pub(crate) fn session(number: u8) -> SessionKey {
    SessionKey { player: player_id(number), session: "tab".parse().unwrap() }
}

pub(crate) fn socket(number: u8) -> SocketId {
    format!("socket-{number}").parse().unwrap()
}

pub(crate) fn connect(number: u8) -> OpenSession {
    OpenSession {
        session: session(number),
        socket: socket(number),
        address: "127.0.0.1".into(),
        client_chose_id: true,
        authenticated: false,
        token_expires: Default::default(),
        replaces: Default::default(),
    }
}

pub(crate) fn join(number: u8) -> JoinQueue {
    JoinQueue {
        session: session(number),
        socket: socket(number),
        team: "{}".into(),
        clocks: Clocks::live(30, 600, 5000),
    }
}
