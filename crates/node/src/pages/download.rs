//! Streams large public responses, so that all downloads together use a bounded amount of memory.
//!
//! A download reads its next chunk once the connection has sent the previous one, so a slow client holds one chunk.

use std::io;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use futures::stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Chunks in memory, each of about 16 KiB. Beyond this number, downloads take turns.
static CHUNKS: Semaphore = Semaphore::const_new(768);
/// Reads that run at once. Each needs a thread.
static READS: Semaphore = Semaphore::const_new(2);

/// Size of the chunks of a body that is in memory.
const SHARED_CHUNK_BYTES: usize = 16 * 1024;

/// A chunk that holds its permits until the connection drops it.
struct Chunk {
    bytes: Vec<u8>,
    _permits: (OwnedSemaphorePermit, SemaphorePermit<'static>),
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Returns a body of these chunks, which may block on disk I/O. An error closes the connection.
pub(super) fn body(chunks: impl Iterator<Item = io::Result<Vec<u8>>> + Send + 'static) -> Body {
    let turn = Arc::new(Semaphore::new(1));
    Body::from_stream(stream::try_unfold(chunks, move |chunks| next(chunks, turn.clone())))
}

/// Returns a body of bytes that many downloads share. A connection may copy all that it is given.
pub(super) fn shared(bytes: Bytes) -> Body {
    if bytes.len() <= SHARED_CHUNK_BYTES {
        return bytes.into();
    }
    let starts = (0..bytes.len()).step_by(SHARED_CHUNK_BYTES);
    body(starts.map(move |at| Ok(bytes[at..bytes.len().min(at + SHARED_CHUNK_BYTES)].to_vec())))
}

async fn next<I>(mut chunks: I, turn: Arc<Semaphore>) -> io::Result<Option<(Bytes, I)>>
where
    I: Iterator<Item = io::Result<Vec<u8>>> + Send + 'static,
{
    let turn = turn.acquire_owned().await.map_err(io::Error::other)?;
    let memory = CHUNKS.acquire().await.map_err(io::Error::other)?;
    let thread = READS.acquire().await.map_err(io::Error::other)?;
    let reading = tokio::task::spawn_blocking(move || {
        let _thread = thread;
        (chunks.next(), chunks)
    });
    let (bytes, chunks) = reading.await?;
    let chunk = bytes.transpose()?.map(|bytes| Chunk { bytes, _permits: (turn, memory) });
    Ok(chunk.map(|chunk| (Bytes::from_owner(chunk), chunks)))
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, StreamExt as _};

    use super::*;

    #[tokio::test]
    async fn next_chunk_is_read_once_the_previous_one_is_sent() {
        let (read, mut reads) = tokio::sync::mpsc::unbounded_channel();
        let chunks = (1..=2).inspect(move |number| read.send(*number).unwrap());
        let mut body = body(chunks.map(|number| Ok(vec![number]))).into_data_stream();
        let first = body.next().await.unwrap().unwrap();
        assert_eq!((&first[..], reads.recv().await), (&[1][..], Some(1)));
        assert!(body.next().now_or_never().is_none());
        // A read that had started would hold one of these permits until it has finished.
        drop(READS.acquire_many(2).await);
        assert!(reads.is_empty());
        drop(first);
        assert_eq!(body.next().await.unwrap().unwrap(), [2][..]);
        assert!(body.next().await.is_none());
    }
}
