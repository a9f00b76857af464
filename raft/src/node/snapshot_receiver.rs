//! Receives and installs snapshots from the leader, one at a time.
//!
//! A new transfer means that the leader has lost its connection or that there is a new leader. It cancels the previous
//! transfer, so that it need not wait for that one to time out.
//!
//! The store holds only one incoming generation of records, which an installation still needs. The [`InstallPermit`]
//! is therefore held until the installation finishes, even if the connection's task is cancelled.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::Fatal;
use openraft::raft::SnapshotResponse;
use tokio::io::{AsyncRead, BufStream, ReadHalf};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::timeout;

use crate::consensus::Raft;
use crate::disk::Disk;
use crate::disk::snapshot_format::SnapshotHeader;
use crate::disk::state_machine::{BuiltSnapshot, position};
use crate::disk::transfer::{IncomingSnapshot, SnapshotPart, discard_unused};
use crate::environment::Stream;
use crate::transport::frame::{self, FRAME_BYTES_MAX, FrameKind};
use crate::transport::message::PeerResponse;
use crate::types::codec;
use crate::types::{TypeConfig, Vote};

/// Timeout between two chunks of a snapshot.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);

/// Serialises incoming snapshot transfers.
#[derive(Default)]
pub(crate) struct SnapshotReceiver {
    /// The most recently started transfer.
    newest: watch::Sender<TransferId>,
    permit: Arc<Mutex<()>>,
    /// Why the last complete transfer could not be stored, if it failed.
    pub(crate) failure: Arc<parking_lot::Mutex<Option<String>>>,
}

/// Permit held while a snapshot is being received or installed.
#[derive(Clone)]
struct InstallPermit(Arc<OwnedMutexGuard<()>>);

impl InstallPermit {
    async fn install(
        self,
        raft: Raft,
        vote: Vote,
        snapshot: BuiltSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, Fatal<TypeConfig>> {
        let installing = async move {
            let _held = self.0;
            raft.install_full_snapshot(vote, snapshot).await
        };
        tokio::spawn(installing).await.unwrap_or(Err(Fatal::Stopped))
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct TransferId {
    number: u64,
    /// Term of the sending leader.
    term: u64,
}

impl SnapshotReceiver {
    /// Starts a transfer and cancels the previous one. Returns `None` for a leader with a stale term.
    fn start_transfer(&self, term: u64) -> Option<TransferId> {
        let mut transfer = None;
        self.newest.send_if_modified(|newest| {
            if term >= newest.term {
                *newest = TransferId { number: newest.number + 1, term };
                transfer = Some(*newest);
            }
            transfer.is_some()
        });
        transfer
    }

    async fn permit(&self) -> InstallPermit {
        InstallPermit(Arc::new(self.permit.clone().lock_owned().await))
    }

    async fn superseded(&self, transfer: TransferId) {
        // The sender is owned by `self`, so this cannot fail.
        let _ = self.newest.subscribe().wait_for(|newest| *newest != transfer).await;
    }

    /// Receives a snapshot's chunks and installs it. An error closes the connection.
    pub(crate) async fn receive(
        &self,
        stream: &mut ReadHalf<BufStream<Stream>>,
        (raft, disk): (&Raft, &Disk),
        (vote, meta, header): (Vote, Vec<u8>, SnapshotHeader),
    ) -> io::Result<PeerResponse> {
        let snapshot_meta =
            codec::decode_snapshot_meta(&meta).map_err(|error| frame::invalid(&error))?;
        let newer =
            || io::Error::other("superseded by a snapshot from a newer leader or connection");
        let transfer = self.start_transfer(vote.leader_id.term).ok_or_else(newer)?;
        let permit = self.permit().await;
        let incoming =
            IncomingSnapshot::start(disk.clone(), meta, position(&snapshot_meta), header);
        let received = tokio::select! {
            received = receive_parts(stream, &incoming) => received,
            () = self.superseded(transfer) => Err(newer()),
        };
        // Wait for the writer even after a failed transfer, because the next one cannot start until it has finished.
        let file = incoming.finish().await;
        received?;
        let file = file.map_err(|error| format!("cannot store the leader's snapshot: {error}"));
        *self.failure.lock() = file.as_ref().err().cloned();
        let snapshot = match file {
            Ok(file) => BuiltSnapshot { meta: snapshot_meta, snapshot: file },
            Err(error) => return Ok(PeerResponse::Failed(error)),
        };
        let stored = disk.stores().upgrade().zip(snapshot.snapshot.file().cloned());
        let installed = permit.clone().install(raft.clone(), vote, snapshot).await;
        if let Some((stores, file)) = stored.filter(|_| installed.is_ok()) {
            // openraft ignores a snapshot that is no longer needed. After an error, the next start removes it.
            let _ = tokio::task::spawn_blocking(move || {
                let _held = permit;
                discard_unused(&stores, &file)
            })
            .await;
        }
        Ok(installed
            .map_or_else(|error| PeerResponse::Failed(error.to_string()), PeerResponse::Snapshot))
    }
}

/// Forwards all chunks to the writer, up to the end frame. They are read even if the writer has failed, so that the
/// leader gets its error in the response.
async fn receive_parts(
    stream: &mut (impl AsyncRead + Unpin),
    to: &IncomingSnapshot,
) -> io::Result<()> {
    loop {
        let frame = timeout(CHUNK_TIMEOUT, frame::read(stream, FRAME_BYTES_MAX)).await;
        let (part, is_last) = match frame.map_err(|_| io::ErrorKind::TimedOut)?? {
            (FrameKind::Chunk, bytes) => (SnapshotPart::Chunk(bytes), false),
            (FrameKind::End, bytes) => (parse_end(&bytes)?, true),
            (kind, _) => {
                return Err(frame::invalid(&format!("unexpected {kind:?} frame in a snapshot")));
            }
        };
        to.add(part).await;
        if is_last {
            return Ok(());
        }
    }
}

/// Parses a snapshot's end frame.
fn parse_end(bytes: &[u8]) -> io::Result<SnapshotPart> {
    let parts = bytes.split_first_chunk::<4>();
    let (crc, records) =
        parts.ok_or_else(|| frame::invalid("the snapshot's end frame is truncated"))?;
    let records: [u8; 8] =
        records.try_into().map_err(|_| frame::invalid("the snapshot's end frame is truncated"))?;
    Ok(SnapshotPart::End { crc: u32::from_be_bytes(*crc), records: u64::from_be_bytes(records) })
}

#[cfg(test)]
mod tests;
