//! Uploads a pack from its files: the assets that the cluster lacks, and then the rules. The same code runs in
//! `serverv2 deploy` and in a node that stores a pack of its own.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;

use serverv2_battle::scripted::pack::{LocalPack, stored};
use serverv2_machine::limits::PACK_PART_BYTES_MAX;
use serverv2_machine::{Asset, AssetChunk, Blob, PackRef};
use serverv2_raft::{Cluster, ProposeError};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::receive::{
    self, CHUNK_OVERHEAD_BYTES, Gaps, Piece, ROUND_BYTES, Round, StorePackError, Survey, part_hash,
};

/// Time for which a node repeats a round of its own, which outlasts the election of a leader.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A way to a cluster. It repeats the requests that fail for a passing reason.
pub trait PackStore {
    /// The error of a request.
    type Error: From<StorePackError>;

    /// Returns what the cluster lacks of a pack, or `None` if it is complete.
    fn survey(&self, survey: Survey) -> impl Future<Output = Result<Option<Gaps>, Self::Error>>;

    /// Stores a piece of a pack.
    fn store(&self, round: Round) -> impl Future<Output = Result<(), Self::Error>>;
}

impl PackStore for Cluster {
    type Error = StorePackError;

    async fn survey(&self, survey: Survey) -> Result<Option<Gaps>, StorePackError> {
        retry(|| receive::survey(self, survey.clone())).await
    }

    async fn store(&self, round: Round) -> Result<(), StorePackError> {
        retry(|| receive::store(self, round.clone())).await
    }
}

async fn retry<T, F>(request: impl Fn() -> F) -> Result<T, StorePackError>
where
    F: Future<Output = Result<T, StorePackError>>,
{
    let started = Instant::now();
    loop {
        match request().await {
            Err(StorePackError::Propose(ProposeError::Busy | ProposeError::Unknown))
                if started.elapsed() < RETRY_TIMEOUT => {}
            done => return done,
        }
        sleep(RETRY_DELAY).await;
    }
}

/// The upload of one pack.
pub struct Upload {
    pack: PackRef,
    local: LocalPack,
    /// The encoded rules, once the cluster has turned out to lack them.
    rules: Vec<u8>,
}

/// What is left to send.
struct Remaining {
    /// The missing chunks, each with its asset's name.
    chunks: VecDeque<(String, Asset, u16)>,
    /// The first part of the rules that is not stored with these bytes.
    part: usize,
    /// Whether another upload may have stored that part with other bytes. No later one may be appended to those.
    is_contested: bool,
    bytes: u64,
}

impl Upload {
    /// Sends nothing yet.
    pub fn new(pack: PackRef, local: LocalPack) -> Self {
        Self { pack, local, rules: Vec::new() }
    }

    /// Returns the number of bytes that the cluster lacks, or `None` if it has the pack.
    pub async fn missing_bytes<S: PackStore>(&mut self, to: &S) -> Result<Option<u64>, S::Error> {
        Ok(self.remaining(to).await?.map(|it| it.bytes))
    }

    /// Sends what the cluster lacks, and reports the size of each piece that is stored.
    pub async fn run<S: PackStore>(
        &mut self,
        to: &S,
        on_stored: impl Fn(u64),
    ) -> Result<(), S::Error> {
        let Some(mut remaining) = self.remaining(to).await? else { return Ok(()) };
        if !self.local.assets.is_empty() {
            let list = self.local.assets.iter().map(|(name, it)| (&**name, it.asset)).collect();
            to.store(self.round(remaining.bytes, Piece::List(list))).await?;
            // A new upload discards the parts of an earlier one.
            let Some(now) = self.remaining(to).await? else { return Ok(()) };
            remaining = now;
        }
        while remaining.bytes > 0 {
            let before = remaining.bytes;
            let piece = match remaining.chunks.is_empty() {
                true => self.next_parts(&mut remaining),
                false => self.next_chunks(&mut remaining).await.map_err(StorePackError::File)?,
            };
            to.store(self.round(before, piece)).await?;
            on_stored(before - remaining.bytes);
        }
        Ok(())
    }

    fn round(&self, bytes_left: u64, piece: Piece) -> Round {
        Round { pack: self.pack.clone(), bytes_left, piece }
    }

    async fn remaining<S: PackStore>(&mut self, to: &S) -> Result<Option<Remaining>, S::Error> {
        // Files with the same contents are sent once.
        let files = self.local.assets.iter().map(|(name, it)| (it.asset, name.clone()));
        let distinct: BTreeMap<Asset, String> = files.collect();
        let survey = Survey { pack: self.pack.clone(), assets: distinct.keys().copied().collect() };
        let Some(gaps) = to.survey(survey).await? else { return Ok(None) };
        self.encode().await.map_err(StorePackError::File)?;
        if self.rules.len() as u64 > gaps.rules_bytes_max {
            return Err(
                StorePackError::TooLarge(self.rules.len() as u64, gaps.rules_bytes_max).into()
            );
        }
        let mut chunks = VecDeque::new();
        for ((asset, name), missing) in distinct.into_iter().zip(gaps.chunks) {
            chunks.extend(missing.into_iter().map(|number| (name.clone(), asset, number)));
        }
        let parts = self.rules.chunks(PACK_PART_BYTES_MAX).zip(&gaps.stored_parts);
        let part = parts.take_while(|(own, stored)| part_hash(own) == **stored).count();
        // The last part completes the pack, so it is always sent.
        let part = part.min(self.parts() - 1);
        let assets = chunks.iter().map(|(_, asset, number)| asset.chunk_bytes(*number));
        let bytes = assets.sum::<usize>() + self.rules.len() - part * PACK_PART_BYTES_MAX;
        let is_contested = part == 0 || part < gaps.stored_parts.len();
        Ok(Some(Remaining { chunks, part, is_contested, bytes: bytes as u64 }))
    }

    async fn encode(&mut self) -> io::Result<()> {
        if self.rules.is_empty() {
            let (bundle, mut rules) = (self.local.bundle.clone(), Vec::new());
            let encode = move || stored::encode(&bundle, &mut rules).map(|()| rules);
            self.rules = spawn_blocking(encode).await??;
        }
        Ok(())
    }

    fn parts(&self) -> usize {
        self.rules.len().div_ceil(PACK_PART_BYTES_MAX)
    }

    async fn next_chunks(&self, remaining: &mut Remaining) -> io::Result<Piece> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while let Some((_, asset, number)) = remaining.chunks.front() {
            let size = asset.chunk_bytes(*number);
            bytes += CHUNK_OVERHEAD_BYTES + size;
            if bytes > ROUND_BYTES {
                break;
            }
            remaining.bytes -= size as u64;
            taken.extend(remaining.chunks.pop_front());
        }
        let files = self.local.assets.clone();
        let read = move |(name, asset, number): (String, Asset, u16)| {
            let bytes = files.get(&name).ok_or(io::ErrorKind::NotFound)?.chunk(number)?;
            Ok(AssetChunk { hash: asset.hash, number, bytes: Blob(bytes.into()) })
        };
        let chunks = spawn_blocking(move || taken.into_iter().map(read).collect::<io::Result<_>>());
        Ok(Piece::Chunks(chunks.await??))
    }

    fn next_parts(&self, remaining: &mut Remaining) -> Piece {
        let count = if remaining.is_contested { 1 } else { ROUND_BYTES / PACK_PART_BYTES_MAX };
        let rest = &self.rules[remaining.part * PACK_PART_BYTES_MAX..];
        let bytes = &rest[..rest.len().min(count * PACK_PART_BYTES_MAX)];
        // The size of the rules is limited, so these numbers fit.
        let [first, parts] = [remaining.part, self.parts()].map(|it| it as u16);
        remaining.part += count;
        remaining.is_contested = false;
        remaining.bytes -= bytes.len() as u64;
        let has_assets = !self.local.assets.is_empty();
        Piece::Parts { first, parts, has_assets, bytes: Blob(bytes.into()) }
    }
}
