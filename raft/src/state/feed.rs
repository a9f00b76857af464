//! The effect feed: applied entries in log order, for the task that delivers their effects.
//!
//! The queue is bounded in entries and bytes. If it fills up, its contents are replaced by one [`FeedItem::Reset`]. The
//! reader must then read the state ([`crate::Cluster::read`]), resume from the index of that read, and skip feed items
//! up to that index. Installing a snapshot also resets the feed. A slow reader therefore uses bounded memory and never
//! slows down the applier.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use serverv2_machine::{Applied, AppliedEntry, Effect, Input, Member, PrivateRoom};
use serverv2_platform::shares;
use tokio::sync::Notify;

/// Maximum number of queued entries. Exceeding it resets the feed.
const FEED_ENTRIES_MAX: usize = 16_384;

/// An item of the effect feed.
#[derive(Clone, Debug)]
pub enum FeedItem {
    /// An entry was applied.
    Applied(AppliedEntry),
    /// Entries were skipped, so the reader must read the state again.
    Reset {
        /// The state is at this index or a later one.
        index: u64,
    },
}

#[derive(Default)]
struct FeedQueue {
    items: VecDeque<FeedItem>,
    bytes: usize,
    /// Whether a reader is attached. Nothing is published before that, so entries replayed at startup are not delivered
    /// again.
    open: bool,
    closed: bool,
}

#[derive(Default)]
struct FeedInner {
    queue: Mutex<FeedQueue>,
    item_ready: Notify,
}

/// Sending half of the feed, owned by the applier.
#[derive(Default)]
pub(crate) struct FeedSender(Arc<FeedInner>);

/// Handle for opening the feed from outside the applier.
#[derive(Clone)]
pub(crate) struct FeedGate(Arc<FeedInner>);

/// Receiving half of the feed. There is only one.
pub struct EffectFeed(Arc<FeedInner>);

impl FeedSender {
    pub(crate) fn gate(&self) -> FeedGate {
        FeedGate(Arc::clone(&self.0))
    }

    pub(crate) fn publish(&self, entry: AppliedEntry) {
        let mut queue = self.0.queue.lock();
        if !queue.open {
            return;
        }
        let bytes = entry_bytes(&entry);
        #[cfg(feature = "failpoints")]
        let full = crate::failpoints::feed_is_full();
        #[cfg(not(feature = "failpoints"))]
        let full = false;
        if full
            || queue.items.len() >= FEED_ENTRIES_MAX
            || queue.bytes + bytes > shares::FEED.bytes()
        {
            crate::log_limited!(warn, ""; raft.index = entry.index, "the effect feed is full; resetting it");
            queue.reset(entry.index);
        } else {
            queue.bytes += bytes;
            queue.items.push_back(FeedItem::Applied(entry));
        }
        drop(queue);
        self.0.item_ready.notify_one();
    }

    pub(crate) fn reset(&self, index: u64) {
        let mut queue = self.0.queue.lock();
        if queue.open {
            queue.reset(index);
            drop(queue);
            self.0.item_ready.notify_one();
        }
    }
}

impl Drop for FeedSender {
    fn drop(&mut self) {
        self.0.queue.lock().closed = true;
        self.0.item_ready.notify_one();
    }
}

impl FeedGate {
    /// Starts publishing entries and returns the receiver.
    pub(crate) fn open(&self) -> EffectFeed {
        self.0.queue.lock().open = true;
        EffectFeed(Arc::clone(&self.0))
    }
}

impl EffectFeed {
    /// Receives the next item. Returns `None` once the node has stopped and the queue is empty.
    pub async fn recv(&mut self) -> Option<FeedItem> {
        loop {
            {
                let mut queue = self.0.queue.lock();
                if let Some(item) = queue.pop() {
                    return Some(item);
                }
                if queue.closed {
                    return None;
                }
            }
            // `Notify` stores a permit, so an item published since the check above is not missed.
            self.0.item_ready.notified().await;
        }
    }

    /// Returns whether no item is waiting.
    pub fn is_empty(&self) -> bool {
        self.0.queue.lock().items.is_empty()
    }

    /// Receives the next item if there is one.
    pub fn try_recv(&mut self) -> Option<FeedItem> {
        self.0.queue.lock().pop()
    }
}

impl Drop for EffectFeed {
    fn drop(&mut self) {
        *self.0.queue.lock() = FeedQueue::default();
    }
}

impl FeedQueue {
    fn pop(&mut self) -> Option<FeedItem> {
        let item = self.items.pop_front()?;
        if let FeedItem::Applied(entry) = &item {
            self.bytes -= entry_bytes(entry);
        }
        Some(item)
    }

    fn reset(&mut self, index: u64) {
        self.items.clear();
        self.bytes = 0;
        self.items.push_back(FeedItem::Reset { index });
    }
}

/// Returns the memory that an entry keeps in use, apart from ids and other short texts.
fn entry_bytes(entry: &AppliedEntry) -> usize {
    let bytes = |Applied { effects, .. }: &Applied| {
        effects.capacity() * size_of::<Effect>() + effects.iter().map(payload_bytes).sum::<usize>()
    };
    size_of_val(&*entry.applied) + entry.applied.iter().map(bytes).sum::<usize>()
}

fn payload_bytes(effect: &Effect) -> usize {
    match effect {
        Effect::InputAppended { input, .. } => {
            let choice = if let Input::Select(_, text) = &input.input { text.len() } else { 0 };
            choice + input.result().map_or(0, <[u8]>::len)
        }
        Effect::RoomOpened { setup, .. } => setup.players.iter().map(|it| it.team.len()).sum(),
        Effect::PrivateRoomChanged(changed)
        | Effect::BattleEnded { private_room: Some(changed), .. } => {
            private_room_bytes(&changed.private_room)
        }
        Effect::TicketRechecked { rejection: Some(text), .. } => text.len(),
        _ => 0,
    }
}

/// Each change copies the list of members. The versions of a room share their texts, of which a change brings at most
/// one team and the locks.
fn private_room_bytes(room: &PrivateRoom) -> usize {
    let PrivateRoom { players, spectators, config, .. } = room;
    let teams = players.iter().chain(spectators).filter_map(|it| it.team.as_deref());
    let locks = config.pack_lock.iter().chain(&config.asset_lock);
    size_of::<PrivateRoom>()
        + (players.len() + spectators.len()) * size_of::<Member>()
        + teams.map(str::len).max().unwrap_or(0)
        + locks.map(|it| it.len()).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{
        Done, Incarnation, LogTime, NodeId, NumberedInput, RequestId, Seat, WallTime,
    };

    use super::*;

    fn entry(index: u64) -> AppliedEntry {
        AppliedEntry { index, term: 1, applied: Arc::new([]) }
    }

    fn names(items: &[FeedItem]) -> Vec<String> {
        let name = |item: &FeedItem| match item {
            FeedItem::Applied(entry) => format!("applied {}", entry.index),
            FeedItem::Reset { index } => format!("reset {index}"),
        };
        items.iter().map(name).collect()
    }

    async fn read(feed: &mut EffectFeed, count: usize) -> Vec<String> {
        let mut items = Vec::new();
        for _ in 0..count {
            items.extend(feed.recv().await);
        }
        names(&items)
    }

    #[tokio::test]
    async fn delivers_entries_in_order_once_opened() {
        let sender = FeedSender::default();
        sender.publish(entry(1));
        sender.reset(2);
        let mut feed = sender.gate().open();
        sender.publish(entry(3));
        sender.publish(entry(4));
        assert_eq!(read(&mut feed, 2).await, ["applied 3", "applied 4"]);
        drop(sender);
        assert!(feed.recv().await.is_none());
    }

    #[tokio::test]
    async fn full_feed_is_reset() {
        let sender = FeedSender::default();
        let mut feed = sender.gate().open();
        let full = FEED_ENTRIES_MAX as u64;
        for index in 0..full + 3 {
            sender.publish(entry(index));
        }
        let expected = [("reset", full), ("applied", full + 1), ("applied", full + 2)]
            .map(|(what, index)| format!("{what} {index}"));
        assert_eq!(read(&mut feed, 3).await, expected);
    }

    #[tokio::test]
    async fn feed_is_reset_when_its_unread_effects_exceed_their_memory() {
        let choice = Input::Select(Seat::ALL[0], "x".repeat(shares::FEED.bytes() / 16).into());
        let applied: Arc<[Applied]> = Arc::new([Applied {
            request: RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence: 1 },
            outcome: Ok(Done.into()),
            effects: vec![Effect::InputAppended {
                room: "room-________________".parse().unwrap(),
                input: NumberedInput::new(1, LogTime(0), WallTime(0), choice),
            }],
        }]);
        let sender = FeedSender::default();
        let mut feed = sender.gate().open();
        let publish =
            |index| sender.publish(AppliedEntry { index, term: 1, applied: applied.clone() });
        (1..=15).for_each(publish);
        assert_eq!(read(&mut feed, 1).await, ["applied 1"]);
        publish(16);
        assert_eq!(read(&mut feed, 1).await, ["applied 2"], "what was read does not count");
        (17..=19).for_each(publish);
        assert_eq!(read(&mut feed, 2).await, ["reset 18", "applied 19"]);
    }
}
