//! Takes in a snapshot that a leader sends, and has it installed: one at a time.
//!
//! A leader that begins anew has lost its connection, or is a new one: what came before it ends, so that it need not
//! wait until that has noticed.
//!
//! openraft must not hear of a snapshot while it installs another one. It would forget at once the entries that the second
//! one covers, and panic when it is their turn to be applied between the two. So the [`Place`] is held to the end of an
//! installation, also if the connection's task is ended before.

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

/// Time between two pieces of a snapshot.
const PIECE_PATIENCE: Duration = Duration::from_secs(10);

/// Who is at it.
#[derive(Default)]
pub(crate) struct Intake {
    /// The newest to have begun.
    newest: watch::Sender<Begun>,
    place: Arc<Mutex<()>>,
}

/// Held by the snapshot that is being taken in, or installed.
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
    /// Of the leader that sends it.
    term: u64,
}

impl Intake {
    /// Begins, and ends what came before; `None` for a leader that is none any more.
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
        // The sender lives here.
        let _ = self.newest.subscribe().wait_for(|newest| *newest != begun).await;
    }

    /// Takes in a snapshot's parts and has it installed. An error ends the connection.
    pub(crate) async fn receive(
        &self,
        stream: &mut ReadHalf<BufStream<Stream>>,
        (raft, disk): (&Raft, &Disk),
        (vote, meta, head): (Vote, Vec<u8>, Head),
    ) -> io::Result<Response> {
        let about = codec::decode_snapshot_meta(&meta).map_err(|why| frame::invalid(&why))?;
        let newer = || io::Error::other("a newer leader, or a newer connection, sends a snapshot");
        let begun = self.begin(vote.leader_id.term).ok_or_else(newer)?;
        let place = self.place().await;
        let incoming = Incoming::begin(disk.clone(), meta, position(&about), head);
        let taken = tokio::select! {
            taken = take_parts(stream, &incoming) => taken,
            () = self.replaced(begun) => Err(newer()),
        };
        // Also what broke off is waited for: only then is there room for the next one.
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

/// Gives on all parts up to the last one.
async fn take_parts(stream: &mut (impl AsyncRead + Unpin), to: &Incoming) -> io::Result<()> {
    loop {
        let frame = timeout(PIECE_PATIENCE, frame::read(stream, FRAME_BYTES_MAX)).await;
        let (part, is_last) = match frame.map_err(|_| io::ErrorKind::TimedOut)?? {
            (Kind::Piece, bytes) => (Part::Piece(bytes), false),
            (Kind::End, bytes) => (end(&bytes)?, true),
            (kind, _) => return Err(frame::invalid(&format!("{kind:?} amid a snapshot"))),
        };
        let is_taken = to.add(part).await;
        if is_last {
            return Ok(());
        }
        if !is_taken {
            // The rest would have to be read to say so in order.
            return Err(io::Error::other("it can't be written"));
        }
    }
}

/// What the end of a snapshot says.
fn end(bytes: &[u8]) -> io::Result<Part> {
    let parts = bytes.split_first_chunk::<4>();
    let (crc, records) = parts.ok_or_else(|| frame::invalid("the end of a snapshot is cut"))?;
    let records: [u8; 8] =
        records.try_into().map_err(|_| frame::invalid("the end of a snapshot is cut"))?;
    Ok(Part::End { crc: u32::from_be_bytes(*crc), records: u64::from_be_bytes(records) })
}

#[cfg(test)]
mod tests;
