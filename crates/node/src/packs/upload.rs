//! Uploads a pack from this node's files: the assets that the cluster lacks, and then the rules.
//!
//! What remains to be sent is always read from the replicated state, so any node can resume an upload. Commands are
//! proposed in *rounds*, each of which takes one round trip.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serverv2_battle::scripted::assets::AssetFiles;
use serverv2_battle::scripted::pack::{LocalPack, stored};
use serverv2_machine::limits::{PACK_PART_BYTES_MAX, REPORT_BYTES_MAX, STORED_ASSETS_BYTES_MAX};
use serverv2_machine::{
    Asset, AssetChunk, AssetList, AssetsView, Blob, Command, EvictPack, PackRef, PacksView,
    Rejection, StartUpload, StoreAssets, StorePack, StoreRules, UploadedAssets,
};
use serverv2_raft::{Cluster, ProposeError};
use tempfile::SpooledTempFile;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};
use tracing::info;

/// Number of Raft log entries in a round. A node has four in flight at most, so one is left for its players.
const ROUND_ENTRIES: usize = 3;
/// Number of parts of the rules that fill those entries.
const ROUND_PARTS: usize = ROUND_ENTRIES * (REPORT_BYTES_MAX / PACK_PART_BYTES_MAX);
/// Minimum time between rounds. Uploaded bytes stay in memory until the next snapshot. Proposals wait for this node's
/// snapshots, and this interval leaves time for those of the others.
const ROUND_INTERVAL: Duration = Duration::from_millis(100);
/// Space for a chunk's hash, number and length in a command.
const CHUNK_OVERHEAD_BYTES: usize = 40;
/// Time without progress for which commands are repeated, which outlasts the election of a leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// Size up to which the encoded rules stay in memory during the upload.
const IN_MEMORY_BYTES_MAX: usize = 1024 * 1024;

/// The progress of an upload, in bytes that the cluster lacked when it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UploadProgress {
    /// The bytes that are stored by now.
    pub done: u64,
    /// The bytes to store.
    pub total: u64,
}

/// Receives the progress after each round.
pub(crate) type Report<'a> = &'a (dyn Fn(UploadProgress) + Sync);

/// Error in storing rules in the Raft log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StorePackError {
    /// This node has not loaded the rules.
    #[error("this node has not loaded {0}")]
    NotLoaded(PackRef),
    /// The rules have a mistake for which no new pack is accepted.
    #[error("{0}")]
    Refused(String),
    /// The rules are too large, even when deflated.
    #[error("the rules are {0} bytes after compression, but the limit is {1}")]
    TooLarge(u64, usize),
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
    /// A file cannot be read or written.
    #[error("{0}")]
    File(#[from] io::Error),
    /// The proposal failed.
    #[error("{0}. What is stored so far is not sent again if you repeat the command")]
    Propose(#[from] ProposeError),
}

/// The upload of one pack.
pub(super) struct Upload<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) pack: &'a PackRef,
    pub(super) local: LocalPack,
    /// The directory for large encodings.
    pub(super) data_dir: &'a Path,
    pub(super) report: Report<'a>,
}

/// What is left to send. Its methods block on disk I/O.
struct Remaining {
    cluster: Cluster,
    pack: PackRef,
    /// The assets that are stored apart from the rules.
    files: Arc<AssetFiles>,
    /// The missing chunks, each with its asset's name.
    chunks: VecDeque<(Arc<str>, Asset, u16)>,
    /// The encoded rules, and their size.
    rules: (SpooledTempFile, u64),
    /// The first part of the rules that is not known to be stored with these bytes.
    part: u16,
}

impl Upload<'_> {
    /// Runs until the pack is complete.
    pub(super) async fn run(self) -> Result<(), StorePackError> {
        match self.send().await {
            // A node with another build may have stored the same rules first, with different bytes.
            Err(_) if self.is_complete() => Ok(()),
            sent => sent,
        }
    }

    async fn send(&self) -> Result<(), StorePackError> {
        self.check_space(0)?;
        let mut remaining = self.prepare().await?;
        let total = remaining.bytes();
        let (mut progress, mut progress_at) = (UploadProgress { done: 0, total }, Instant::now());
        while !self.is_complete() {
            self.check_space(remaining.bytes())?;
            (self.report)(progress);
            let started = Instant::now();
            let (commands, mut failure);
            (remaining, commands) = remaining.blocking(Remaining::next_round).await?;
            // Without commands, the pack was evicted right after its last part.
            failure = commands.is_empty().then(|| Rejection::PacksFull.into());
            for outcome in join_all(commands.into_iter().map(|it| self.propose(it))).await {
                failure = failure.or_else(|| outcome.err());
            }
            (remaining, ()) = remaining.blocking(Remaining::skip_stored).await?;
            let done = total.saturating_sub(remaining.bytes());
            if done > progress.done {
                // A part that has overtaken an earlier one is rejected, and is sent again with the next round.
                (progress.done, progress_at) = (done, Instant::now());
            } else if let Some(error) = failure.filter(|it| !may_retry(it, progress_at)) {
                return Err(error.into());
            }
            // A small round needs no pause.
            if remaining.bytes() > REPORT_BYTES_MAX as u64 || progress_at < started {
                sleep_until(started + ROUND_INTERVAL).await;
            }
        }
        (self.report)(UploadProgress { done: total, total });
        info!(pack = %self.pack, bytes = total, "stored the rules in the Raft log");
        Ok(())
    }

    /// Encodes the rules, announces the assets, and finds out what the cluster lacks.
    async fn prepare(&self) -> Result<Remaining, StorePackError> {
        let bytes_max = self.cluster.read(|machine, _| machine.pack_bytes_max()).value;
        let LocalPack { bundle, assets: files } = self.local.clone();
        let mut file = tempfile::spooled_tempfile_in(IN_MEMORY_BYTES_MAX, self.data_dir);
        let encoding = spawn_blocking(move || {
            stored::encode(&bundle, &mut file)?;
            file.stream_position().map(|bytes| (file, bytes))
        });
        let rules = encoding.await.map_err(io::Error::from)??;
        if rules.1 > bytes_max as u64 {
            return Err(StorePackError::TooLarge(rules.1, bytes_max));
        }
        if !files.is_empty() {
            self.start(files.iter().map(|(name, file)| (&**name, file.asset)).collect()).await?;
        }
        let (cluster, pack) = (self.cluster.clone(), self.pack.clone());
        let remaining = Remaining { cluster, pack, files, chunks: VecDeque::new(), rules, part: 0 };
        Ok(remaining.blocking(Remaining::find_missing).await?.0)
    }

    /// Starts or resumes the upload of assets, and evicts unused packs if the new ones need their space.
    async fn start(&self, list: AssetList) -> Result<(), StorePackError> {
        let (digest, started) = (list.digest(), Instant::now());
        loop {
            let attempt = Instant::now();
            let is_stored = self.cluster.read(|_, it| AssetsView::new(it).has_list(digest)).value;
            let assets = if is_stored {
                UploadedAssets::Stored(digest)
            } else {
                UploadedAssets::Listed(list.clone())
            };
            let is_full =
                |it: &ProposeError| matches!(it, ProposeError::Rejected(Rejection::PacksFull));
            match self.propose(StartUpload { pack: self.pack.clone(), assets }.into()).await {
                Ok(()) => return Ok(()),
                Err(error) if is_full(&error) => match self.propose(EvictPack.into()).await {
                    Err(error) if is_full(&error) => return Err(StorePackError::AssetsFull),
                    evicted => evicted?,
                },
                Err(error) if may_retry(&error, started) => {
                    sleep_until(attempt + ROUND_INTERVAL).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn propose(&self, command: Command) -> Result<(), ProposeError> {
        let applied = self.cluster.submit(self.cluster.next_request(), command, None).await?;
        Ok(applied.outcome.map(drop)?)
    }

    fn check_space(&self, bytes: u64) -> Result<(), StorePackError> {
        if self.cluster.has_space_for(bytes) { Ok(()) } else { Err(StorePackError::SpaceLow) }
    }

    fn is_complete(&self) -> bool {
        self.cluster.read(|_, records| PacksView::new(records).is_complete(self.pack)).value
    }
}

fn may_retry(error: &ProposeError, progress_at: Instant) -> bool {
    matches!(error, ProposeError::Busy | ProposeError::Unknown)
        && progress_at.elapsed() < RETRY_TIMEOUT
}

impl Remaining {
    /// Calls a method on a thread that may block.
    async fn blocking<T: Send + 'static>(
        mut self,
        method: fn(&mut Self) -> io::Result<T>,
    ) -> io::Result<(Self, T)> {
        spawn_blocking(move || method(&mut self).map(|value| (self, value))).await?
    }

    fn bytes(&self) -> u64 {
        let chunks = self.chunks.iter().map(|(_, asset, chunk)| asset.chunk_bytes(*chunk) as u64);
        chunks.sum::<u64>() + self.rules.1.saturating_sub(offset_of(self.part))
    }

    fn find_missing(&mut self) -> io::Result<()> {
        // Files with the same contents are sent once.
        let distinct: BTreeMap<_, _> =
            self.files.iter().map(|(name, it)| (it.asset, name)).collect();
        for (asset, name) in distinct {
            let missing = self.cluster.read(|_, it| AssetsView::new(it).missing_chunks(asset));
            let name: Arc<str> = name.as_str().into();
            self.chunks.extend(missing.value.into_iter().map(|chunk| (name.clone(), asset, chunk)));
        }
        self.skip_stored()
    }

    /// Advances to the first chunk and the first part that are not stored.
    fn skip_stored(&mut self) -> io::Result<()> {
        while let Some(&(_, asset, chunk)) = self.chunks.front()
            && self
                .cluster
                .read(|_, it| AssetsView::new(it).chunk(asset.hash, chunk))
                .value
                .is_some()
        {
            self.chunks.pop_front();
        }
        while let Some(stored) =
            self.cluster.read(|_, it| PacksView::new(it).part(&self.pack, self.part)).value
            && stored == self.read_part(self.part)?
        {
            self.part += 1;
        }
        Ok(())
    }

    fn next_round(&mut self) -> io::Result<Vec<Command>> {
        if self.chunks.is_empty() { self.next_parts() } else { self.next_chunks() }
    }

    fn next_chunks(&self) -> io::Result<Vec<Command>> {
        let (mut rest, mut commands) = (self.chunks.iter().peekable(), Vec::new());
        while commands.len() < ROUND_ENTRIES && rest.peek().is_some() {
            let (mut chunks, mut bytes) = (Vec::new(), 0);
            while let Some((name, asset, number)) = rest.next_if(|(_, asset, number)| {
                bytes += CHUNK_OVERHEAD_BYTES + asset.chunk_bytes(*number);
                bytes <= REPORT_BYTES_MAX
            }) {
                let file = self.files.get(&**name).ok_or(io::ErrorKind::NotFound)?;
                let bytes = Blob(file.chunk(*number)?.into());
                chunks.push(AssetChunk { hash: asset.hash, number: *number, bytes });
            }
            commands.push(StoreAssets { pack: self.pack.clone(), chunks }.into());
        }
        Ok(commands)
    }

    fn next_parts(&mut self) -> io::Result<Vec<Command>> {
        let parts = self.rules.1.div_ceil(PACK_PART_BYTES_MAX as u64);
        let parts = u16::try_from(parts).map_err(io::Error::other)?;
        // If another build has stored this part with different bytes, later ones must not be appended to it.
        let other = self.cluster.read(|_, it| PacksView::new(it).part(&self.pack, self.part)).value;
        let count = if self.part == 0 || other.is_some() { 1 } else { ROUND_PARTS };
        let first = self.part;
        let command = |part| {
            let bytes = Blob(self.read_part(part)?.into());
            let part = StorePack { pack: self.pack.clone(), part, parts, bytes };
            Ok(if self.files.is_empty() { part.into() } else { StoreRules(part).into() })
        };
        (first..parts).take(count).map(command).collect()
    }

    fn read_part(&mut self, part: u16) -> io::Result<Vec<u8>> {
        let (rules, mut bytes) = (&mut self.rules.0, Vec::with_capacity(PACK_PART_BYTES_MAX));
        rules.seek(SeekFrom::Start(offset_of(part)))?;
        rules.take(PACK_PART_BYTES_MAX as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

fn offset_of(part: u16) -> u64 {
    u64::from(part) * PACK_PART_BYTES_MAX as u64
}
