//! The node's side of an [upload](super::upload): says what the cluster lacks of a pack, and proposes what arrives.
//!
//! A node keeps nothing between two requests, and each is safe to repeat, so any node can take the next one.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serverv2_machine::limits::{
    ASSET_FILES_MAX, ASSETS_BYTES_MAX, PACK_PART_BYTES_MAX, REPORT_BYTES_MAX,
    STORED_ASSETS_BYTES_MAX,
};
use serverv2_machine::{
    ASSET_CHUNK_BYTES, Asset, AssetChunk, AssetList, AssetsView, Blob, Command, Digest, EvictPack,
    PackRef, PacksView, Rejection, StartUpload, StoreAssets, StorePack, StoreRules, UploadedAssets,
};
use serverv2_raft::{Cluster, ProposeError};
use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};
use tracing::info;

/// Space for a chunk's hash, number and length.
pub(super) const CHUNK_OVERHEAD_BYTES: usize = 40;
/// Size of a round that fits in three Raft log entries. A node has four in flight at most, so one is left for its
/// players.
pub(super) const ROUND_BYTES: usize =
    3 * (REPORT_BYTES_MAX - ASSET_CHUNK_BYTES - CHUNK_OVERHEAD_BYTES);
/// Minimum time between large rounds. Uploaded bytes stay in memory until the next snapshot. Proposals wait for this
/// node's snapshots, and this interval leaves time for those of the others.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);

/// Held during a round, so that concurrent uploads share the pace of one.
static ROUND: Mutex<()> = Mutex::const_new(());

/// Asks what the cluster lacks of a pack.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Survey {
    pub(super) pack: PackRef,
    pub(super) assets: Vec<Asset>,
}

/// What the cluster lacks of a pack that is not complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Gaps {
    /// The numbers of the missing chunks of each asset in the survey.
    pub(super) chunks: Vec<Vec<u16>>,
    /// The hash of each stored part of the rules.
    pub(super) stored_parts: Vec<Digest>,
    /// The largest encoding of rules that the cluster stores.
    pub(super) rules_bytes_max: u64,
}

/// A piece of a pack, which takes one round trip.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    pub(super) pack: PackRef,
    /// The bytes that are still to be stored, including these.
    pub(super) bytes_left: u64,
    pub(super) piece: Piece,
}

/// The pieces of a pack, in the order of their upload. Append-only.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Piece {
    List(AssetList),
    Chunks(Vec<AssetChunk>),
    /// Consecutive parts of the rules, from the part `first` of all `parts`.
    Parts {
        first: u16,
        parts: u16,
        has_assets: bool,
        bytes: Blob,
    },
}

/// Error in storing rules in the Raft log.
#[derive(Debug, thiserror::Error)]
pub enum StorePackError {
    /// This node has not loaded the rules.
    #[error("this node has not loaded {0}")]
    NotLoaded(PackRef),
    /// The rules have a mistake for which no new pack is accepted.
    #[error("{0}")]
    Refused(String),
    /// The rules are too large, even when deflated.
    #[error("the rules are {0} bytes after compression, but the limit is {1}")]
    TooLarge(u64, u64),
    /// The new assets do not fit.
    #[error(
        "the new assets would exceed the {} GiB for the assets of all versions that battles and reports still need",
        STORED_ASSETS_BYTES_MAX >> 30
    )]
    AssetsFull,
    /// The upload would raise the space alarm, or it is raised.
    #[error(
        "a node has too little disk space for this upload. The console shows each node's space: free some, and repeat \
         the command"
    )]
    SpaceLow,
    /// The piece does not continue what is stored.
    #[error(
        "other uploads have displaced this one, or an unfinished upload has the same rules with another pack.json or \
         source map. Repeat the command, in the second case after ten minutes"
    )]
    Displaced,
    /// A file cannot be read.
    #[error("{0}")]
    File(#[from] io::Error),
    /// The proposal failed.
    #[error("{0}. What is stored so far is not sent again if you repeat the command")]
    Propose(ProposeError),
}

impl From<ProposeError> for StorePackError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(Rejection::InputInvalid) => Self::Displaced,
            other => Self::Propose(other),
        }
    }
}

pub(super) fn part_hash(bytes: &[u8]) -> Digest {
    Digest(Sha256::digest(bytes).into())
}

/// Answers with everything that any node has acknowledged. Returns `None` if the pack is complete.
pub(crate) async fn survey(
    cluster: &Cluster,
    Survey { pack, assets }: Survey,
) -> Result<Option<Gaps>, StorePackError> {
    let bytes: u64 = assets.iter().map(|it| u64::from(it.bytes)).sum();
    if assets.len() > ASSET_FILES_MAX || bytes > ASSETS_BYTES_MAX {
        return Err(ProposeError::TooLarge.into());
    }
    let rules_bytes_max =
        cluster.read_linearizable(|it, _| it.pack_bytes_max() as u64).await?.value;
    if is_complete(cluster, &pack) {
        return Ok(None);
    }
    let cluster = cluster.clone();
    let reading = spawn_blocking(move || {
        let missing = |asset| cluster.read(|_, it| AssetsView::new(it).missing_chunks(asset)).value;
        let part = |part| cluster.read(|_, it| PacksView::new(it).part(&pack, part)).value;
        Gaps {
            chunks: assets.into_iter().map(missing).collect(),
            stored_parts: (0..u16::MAX).map_while(part).map(|it| part_hash(&it)).collect(),
            rules_bytes_max,
        }
    });
    Ok(Some(reading.await.map_err(io::Error::from)?))
}

/// Stores a piece. Success means that the cluster has all of it. What an earlier attempt has stored is not proposed
/// again, so an upload advances even if all its proposals time out.
pub(crate) async fn store(
    cluster: &Cluster,
    Round { pack, bytes_left, piece }: Round,
) -> Result<(), StorePackError> {
    let _turn = ROUND.lock().await;
    if !cluster.has_space_for(bytes_left) {
        return Err(StorePackError::SpaceLow);
    }
    let started = Instant::now();
    let stored = match piece {
        Piece::List(list) => return start(cluster, pack, list).await,
        Piece::Chunks(mut chunks) => {
            chunks.retain(|it| !has_chunk(cluster, it));
            propose_all(cluster, chunk_commands(&pack, chunks)).await
        }
        Piece::Parts { first, parts, has_assets, bytes } => {
            let command = |(part, bytes): (u16, &[u8])| -> Command {
                let part = StorePack { pack: pack.clone(), part, parts, bytes: Blob(bytes.into()) };
                if has_assets { StoreRules(part).into() } else { part.into() }
            };
            let all = (first..parts).zip(bytes.0.chunks(PACK_PART_BYTES_MAX));
            let missing = all.filter(|(part, bytes)| !has_part(cluster, &pack, *part, bytes));
            let commands = missing.map(command).collect();
            propose_all(cluster, commands).await
        }
    };
    // An earlier attempt, or another node with different bytes for the same rules, may have completed the pack.
    if is_complete(cluster, &pack) {
        info!(%pack, "stored the rules in the Raft log");
        return Ok(());
    }
    if bytes_left > REPORT_BYTES_MAX as u64 {
        sleep_until(started + ROUND_INTERVAL).await;
    }
    Ok(stored?)
}

/// Starts or resumes the upload of assets, and evicts unused packs if the new ones need their space.
async fn start(cluster: &Cluster, pack: PackRef, list: AssetList) -> Result<(), StorePackError> {
    const FULL: ProposeError = ProposeError::Rejected(Rejection::PacksFull);
    let digest = list.digest();
    loop {
        let assets = match cluster.read(|_, it| AssetsView::new(it).has_list(digest)).value {
            true => UploadedAssets::Stored(digest),
            false => UploadedAssets::Listed(list.clone()),
        };
        match propose(cluster, StartUpload { pack: pack.clone(), assets }.into()).await {
            Err(error) if error == FULL => match propose(cluster, EvictPack.into()).await {
                Err(error) if error == FULL => return Err(StorePackError::AssetsFull),
                evicted => evicted?,
            },
            started => return Ok(started?),
        }
    }
}

/// Fills each command with as many chunks as fit in a Raft log entry.
fn chunk_commands(pack: &PackRef, chunks: Vec<AssetChunk>) -> Vec<Command> {
    let (mut entries, mut bytes) = (Vec::<Vec<AssetChunk>>::new(), 0);
    for chunk in chunks {
        let size = CHUNK_OVERHEAD_BYTES + chunk.bytes.0.len();
        bytes += size;
        match entries.last_mut().filter(|_| bytes <= REPORT_BYTES_MAX) {
            Some(entry) => entry.push(chunk),
            None => {
                entries.push(vec![chunk]);
                bytes = size;
            }
        }
    }
    entries.into_iter().map(|chunks| StoreAssets { pack: pack.clone(), chunks }.into()).collect()
}

/// Proposes commands at once. A part that has overtaken an earlier one is rejected, so those that fail are repeated for
/// as long as others succeed.
async fn propose_all(cluster: &Cluster, mut commands: Vec<Command>) -> Result<(), ProposeError> {
    loop {
        let proposals: Vec<_> = commands.iter().map(|it| propose(cluster, it.clone())).collect();
        let outcomes = join_all(proposals).await;
        if outcomes.iter().all(Result::is_err) {
            return outcomes.into_iter().next().unwrap_or(Ok(()));
        }
        let mut outcomes = outcomes.into_iter();
        commands.retain(|_| outcomes.next().is_some_and(|it| it.is_err()));
    }
}

async fn propose(cluster: &Cluster, command: Command) -> Result<(), ProposeError> {
    let applied = cluster.submit(cluster.next_request(), command, None).await?;
    Ok(applied.outcome.map(drop)?)
}

fn has_chunk(cluster: &Cluster, chunk: &AssetChunk) -> bool {
    cluster.read(|_, it| AssetsView::new(it).chunk(chunk.hash, chunk.number).is_some()).value
}

fn has_part(cluster: &Cluster, pack: &PackRef, part: u16, bytes: &[u8]) -> bool {
    cluster.read(|_, it| PacksView::new(it).part(pack, part)).value.is_some_and(|it| it == bytes)
}

fn is_complete(cluster: &Cluster, pack: &PackRef) -> bool {
    cluster.read(|_, records| PacksView::new(records).is_complete(pack)).value
}
