//! The upgrade from polling to a WebSocket. The client opens a WebSocket while it is still polling and sends a probe on
//! it. When the probe is answered, it lets its last poll finish and sends the upgrade packet. Until then the session is
//! unchanged, and a failure of the WebSocket does not affect it.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

use crate::sockets::traffic::Traffic;

/// A server frame with the text `3probe`, the reply to a probe.
pub(super) const PROBE_REPLY: &[u8] = b"\x81\x063probe";
/// The client's probe and upgrade packets.
const PROBE: &[u8] = b"2probe";
const UPGRADE: &[u8] = b"5";
/// Maximum time that an upgrading client waits for its poll to finish.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// The sessions that started with polling, and those that a request being served names.
#[derive(Default)]
pub(super) struct Upgrades(Mutex<HashMap<String, Weak<SessionUpgrade>>>);

/// State shared between the polls and the WebSocket of one session.
pub(super) struct SessionUpgrade {
    all: Arc<Upgrades>,
    sid: String,
    /// Empty if there is no such session.
    pub(super) traffic: OnceLock<Arc<Traffic>>,
    has_websocket: AtomicBool,
    probed: watch::Sender<bool>,
}

impl Upgrades {
    /// Returns whether there is a session with this id that started with polling.
    pub(super) fn has_session(&self, sid: &str) -> bool {
        let found = self.0.lock().get(sid).and_then(Weak::upgrade);
        found.is_some_and(|it| it.traffic.get().is_some())
    }

    pub(super) fn get_or_create(self: &Arc<Self>, sid: &str) -> Arc<SessionUpgrade> {
        let mut all = self.0.lock();
        if let Some(upgrade) = all.get(sid).and_then(Weak::upgrade) {
            return upgrade;
        }
        let upgrade = Arc::new(SessionUpgrade {
            all: self.clone(),
            sid: sid.to_owned(),
            traffic: OnceLock::new(),
            has_websocket: AtomicBool::new(false),
            probed: watch::Sender::new(false),
        });
        all.insert(sid.to_owned(), Arc::downgrade(&upgrade));
        upgrade
    }
}

impl Drop for SessionUpgrade {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        // The entry may already belong to a newer one.
        if all.get(&self.sid).is_some_and(|upgrade| upgrade.strong_count() == 0) {
            all.remove(&self.sid);
        }
    }
}

impl SessionUpgrade {
    /// Waits until the client's upgrade is blocked only by its pending poll.
    pub(super) async fn blocked_by_poll(&self) {
        let mut probed = self.probed.subscribe();
        loop {
            // The sender is in `self`, so this cannot fail.
            let _ = probed.wait_for(|probed| *probed).await;
            tokio::time::sleep(POLL_TIMEOUT).await;
            if *probed.borrow() {
                return;
            }
        }
    }
}

/// Guard that ensures a session has only one WebSocket, until it is dropped.
pub(super) struct WebSocketGuard(Arc<SessionUpgrade>);

impl WebSocketGuard {
    pub(super) fn traffic(&self) -> Arc<Traffic> {
        self.0.traffic.get().cloned().unwrap_or_default()
    }

    /// Returns `None` if the session already has a WebSocket.
    pub(super) fn acquire(upgrade: Arc<SessionUpgrade>) -> Option<Self> {
        let has_one = upgrade.has_websocket.swap(true, Ordering::Relaxed);
        (!has_one).then(|| Self(upgrade))
    }
}

impl Drop for WebSocketGuard {
    fn drop(&mut self) {
        self.0.probed.send_replace(false);
        self.0.has_websocket.store(false, Ordering::Relaxed);
    }
}

/// Waits until the client has upgraded to this WebSocket, and returns all bytes received on it.
pub(super) async fn await_upgrade<S>(stream: &mut S, guard: &WebSocketGuard) -> io::Result<Vec<u8>>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut received = Vec::new();
    let probe = read_frame(stream, &mut received, 0, PROBE).await?;
    stream.write_all(PROBE_REPLY).await?;
    stream.flush().await?;
    guard.0.probed.send_replace(true);
    read_frame(stream, &mut received, probe, UPGRADE).await?;
    Ok(received)
}

/// Reads until the buffer contains a frame with this text at offset `from`, and returns the frame's end.
async fn read_frame<S: AsyncRead + Unpin>(
    stream: &mut S,
    received: &mut Vec<u8>,
    from: usize,
    text: &[u8],
) -> io::Result<usize> {
    loop {
        let mut rest = io::Cursor::new(&received[from..]);
        if let Some((header, length)) = FrameHeader::parse(&mut rest).map_err(io::Error::other)? {
            let start = from + usize::try_from(rest.position()).map_err(io::Error::other)?;
            let is_text = header.is_final && header.opcode == OpCode::Data(Data::Text);
            if !is_text || length != text.len() as u64 {
                return Err(io::Error::other("unexpected frame during the upgrade"));
            }
            let end = start + text.len();
            if let Some(payload) = received.get(start..end) {
                let mask = header.mask.unwrap_or_default();
                let unmasked =
                    payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask);
                return if unmasked.eq(text.iter().copied()) {
                    Ok(end)
                } else {
                    Err(io::Error::other("unexpected frame during the upgrade"))
                };
            }
        }
        if stream.read_buf(received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    fn frame(text: &[u8], mask: [u8; 4]) -> Vec<u8> {
        let masked = text.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask);
        [0x81, 0x80 | text.len() as u8].into_iter().chain(mask).chain(masked).collect()
    }

    proptest! {
        #[test]
        fn upgrade_frames_are_returned_verbatim_or_rejected(
            mask in any::<[u8; 4]>(),
            trailing in vec(any::<u8>(), 0..20),
            damage in vec(any::<(Index, u8)>(), 0..4),
            split in any::<Index>(),
        ) {
            let mut sent = [frame(PROBE, mask), frame(UPGRADE, mask), trailing].concat();
            for (at, byte) in &damage {
                *at.get_mut(&mut sent) = *byte;
            }
            let (first, second) = sent.split_at(split.index(sent.len()));
            let mut stream = tokio::io::join(first.chain(second), Vec::new());
            let guard = WebSocketGuard::acquire(Arc::<Upgrades>::default().get_or_create("session")).unwrap();
            match await_upgrade(&mut stream, &guard).now_or_never().unwrap() {
                Ok(received) => prop_assert!(sent.starts_with(&received)),
                Err(_) => prop_assert!(!damage.is_empty()),
            }
        }
    }
}
