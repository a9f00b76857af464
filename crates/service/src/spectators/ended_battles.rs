//! The battles that have just ended, for viewers who were away at the end. A room is removed within seconds, so every
//! node keeps a copy in memory.
//!
//! A lost connection may be noticed only after the end, so all scripted battles are kept. Those for which a spectator is
//! known to be away are evicted last.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serverv2_battle::host::EndedBattle;
use serverv2_machine::{Machine, PlayerId, PrivateRoomCode, Records, RoomId, RoomView};
use serverv2_platform::shares;

/// Time for which a spectator can return to a battle that has ended.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Maximum number of battles.
const BATTLES_MAX: usize = 1_000;

/// An ended battle, and the private room to which it belongs.
#[derive(Clone)]
pub(crate) struct KeptBattle {
    pub(crate) battle: Arc<EndedBattle>,
    pub(crate) private_room: Option<PrivateRoomCode>,
    pub(crate) admits_strangers: bool,
}

impl KeptBattle {
    pub(crate) fn new(machine: &Machine, records: &dyn Records, room: &RoomView<'_>) -> Self {
        Self {
            battle: EndedBattle::new(machine, records, room).into(),
            admits_strangers: room.admits_strangers(),
            private_room: room.mode.and_then(|it| it.private_room.clone()),
        }
    }

    pub(crate) fn has_player(&self, player: PlayerId) -> bool {
        self.battle.setup().players.iter().any(|it| it.player == player)
    }
}

struct Entry {
    room: RoomId,
    kept: KeptBattle,
    bytes: usize,
    at: Instant,
}

#[derive(Default)]
pub(crate) struct EndedBattles {
    /// Oldest first.
    entries: VecDeque<Entry>,
    /// The last [`BATTLES_MAX`] battles of which a spectator has disconnected, and when.
    awaited: HashMap<RoomId, Instant>,
}

impl EndedBattles {
    pub(crate) fn mark_awaited(&mut self, room: RoomId) {
        self.awaited.insert(room, Instant::now());
        if self.awaited.len() > BATTLES_MAX
            && let Some((&oldest, _)) = self.awaited.iter().min_by_key(|(_, at)| **at)
        {
            self.awaited.remove(&oldest);
        }
    }

    pub(crate) fn is_awaited(&self, room: RoomId) -> bool {
        self.awaited.contains_key(&room)
    }

    pub(crate) fn insert(&mut self, room: RoomId, kept: KeptBattle) {
        let expired = self.entries.partition_point(|it| it.at.elapsed() > KEPT_FOR);
        self.entries.drain(..expired);
        self.entries.push_back(Entry {
            room,
            bytes: kept.battle.bytes(),
            kept,
            at: Instant::now(),
        });
        let mut bytes: usize = self.entries.iter().map(|it| it.bytes).sum();
        while self.entries.len() > BATTLES_MAX || bytes > shares::ENDED_BATTLES.bytes() {
            let at = self.entries.iter().position(|it| !self.is_awaited(it.room)).unwrap_or(0);
            bytes -= self.entries.remove(at).map_or(bytes, |it| it.bytes);
        }
    }

    pub(crate) fn get(&self, room: RoomId) -> Option<KeptBattle> {
        let entry = self.entries.iter().find(|it| it.room == room)?;
        (entry.at.elapsed() <= KEPT_FOR).then(|| entry.kept.clone())
    }

    /// Drops the battles of a player who has been erased.
    pub(crate) fn erase(&mut self, player: PlayerId) {
        self.entries.retain(|it| !it.kept.has_player(player));
    }
}
