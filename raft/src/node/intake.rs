//! Receives and installs snapshots from the leader, one at a time.
//!
//! A new transfer means that the leader has lost its connection or that there is a new leader. It cancels the previous
//! transfer, so that it need not wait for that one to time out.
//!
//! openraft must not be given a snapshot while it is installing another. It would immediately purge the entries that
//! the second one covers, and then panic when it has to apply them between the two. The [`Place`] is therefore held
//! until an installation finishes, even if the connection's task is cancelled.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::Fatal;
use openraft::raft::SnapshotResponse;
use tokio::io::{AsyncRead, BufStream, ReadHalf};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::timeout;

use crate::consensus::Raft;
use crate::consensus::whole::whole;
use crate::disk::Disk;
use crate::disk::checkpoint::Head;
use crate::disk::pieces::{Incoming, Part};
use crate::disk::state_machine::{BuiltSnapshot, position};
use crate::ground::Stream;
use crate::transport::frame::{self, FRAME_BYTES_MAX, Kind};
use crate::transport::message::Response;
use crate::types::codec;
use crate::types::{TypeConfig, Vote};

/// Timeout between two chunks of a snapshot.
const PIECE_PATIENCE: Duration = Duration::from_secs(10);

/// Serialises incoming snapshot transfers.
#[derive(Default)]
pub(crate) struct Intake {
    /// The most recently started transfer.
    newest: watch::Sender<Begun>,
    place: Arc<Mutex<()>>,
}

/// Permit held while a snapshot is being received or installed.
struct Place(OwnedMutexGuard<()>);

impl Place {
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
        whole(installing).await.unwrap_or(Err(Fatal::Stopped))
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Begun {
    number: u64,
    /// Term of the sending leader.
    term: u64,
}

impl Intake {
    /// Starts a transfer and cancels the previous one. Returns `None` for a leader with a stale term.
    fn begin(&self, term: u64) -> Option<Begun> {
        let mut begun = None;
        self.newest.send_if_modified(|newest| {
            if term >= newest.term {
                *newest = Begun { number: newest.number + 1, term };
                begun = Some(*newest);
            }
            begun.is_some()
        });
        begun
    }

    async fn place(&self) -> Place {
        Place(self.place.clone().lock_owned().await)
    }

    async fn replaced(&self, begun: Begun) {
        // The sender is owned by `self`, so this cannot fail.
        let _ = self.newest.subscribe().wait_for(|newest| *newest != begun).await;
    }

    /// Receives a snapshot's chunks and installs it. An error closes the connection.
    pub(crate) async fn receive(
        &self,
        stream: &mut ReadHalf<BufStream<Stream>>,
        (raft, disk): (&Raft, &Disk),
        (vote, meta, head): (Vote, Vec<u8>, Head),
    ) -> io::Result<Response> {
        let about = codec::decode_snapshot_meta(&meta).map_err(|why| frame::invalid(&why))?;
        let newer = || io::Error::other("superseded by a snapshot from a newer leader or connection");
        let begun = self.begin(vote.leader_id.term).ok_or_else(newer)?;
        let place = self.place().await;
        let incoming = Incoming::begin(disk.clone(), meta, position(&about), head);
        let taken = tokio::select! {
            taken = take_parts(stream, &incoming) => taken,
            () = self.replaced(begun) => Err(newer()),
        };
        // Wait for the writer even after a failed transfer, because the next one cannot start until it has finished.
        let file = incoming.end().await;
        let snapshot = match file {
            _ if let Err(error) = taken => return Err(error),
            Ok(file) => BuiltSnapshot { meta: about, snapshot: file },
            Err(why) => return Ok(Response::Failed(why)),
        };
        let installed = place.install(raft.clone(), vote, snapshot).await;
        Ok(installed.map_or_else(|error| Response::Failed(error.to_string()), Response::Snapshot))
    }
}

/// Forwards all chunks to the writer, up to the end frame.
async fn take_parts(stream: &mut (impl AsyncRead + Unpin), to: &Incoming) -> io::Result<()> {
    loop {
        let frame = timeout(PIECE_PATIENCE, frame::read(stream, FRAME_BYTES_MAX)).await;
        let (part, is_last) = match frame.map_err(|_| io::ErrorKind::TimedOut)?? {
            (Kind::Piece, bytes) => (Part::Piece(bytes), false),
            (Kind::End, bytes) => (end(&bytes)?, true),
            (kind, _) => return Err(frame::invalid(&format!("unexpected {kind:?} frame in a snapshot"))),
        };
        let is_taken = to.add(part).await;
        if is_last {
            return Ok(());
        }
        if !is_taken {
            // Replying with an error would require reading the rest first, so close the connection instead.
            return Err(io::Error::other("cannot write the snapshot"));
        }
    }
}

/// Parses a snapshot's end frame.
fn end(bytes: &[u8]) -> io::Result<Part> {
    let parts = bytes.split_first_chunk::<4>();
    let (crc, records) = parts.ok_or_else(|| frame::invalid("the snapshot's end frame is truncated"))?;
    let records: [u8; 8] =
        records.try_into().map_err(|_| frame::invalid("the snapshot's end frame is truncated"))?;
    Ok(Part::End { crc: u32::from_be_bytes(*crc), records: u64::from_be_bytes(records) })
}

#[cfg(test)]
mod tests;
