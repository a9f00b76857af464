//! The players who were recently kicked from a private room, and may not join it again yet.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::ids::{PlayerId, PrivateRoomCode};
use crate::limits::{KICK_MS, KICKS_MAX};
use crate::ord_map::Retain as _;

/// Each private room's kicked players, with the time from which they may join again. Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kicks(
    #[serde(with = "crate::ord_map")] OrdMap<PrivateRoomCode, Vec<(PlayerId, LogTime)>>,
);

impl Kicks {
    pub(crate) fn contains(&self, code: &PrivateRoomCode, player: PlayerId, now: LogTime) -> bool {
        let mut kicks = self.0.get(code).into_iter().flatten();
        kicks.any(|(kicked, until)| *kicked == player && *until > now)
    }

    pub(crate) fn insert(&mut self, code: &PrivateRoomCode, player: PlayerId, now: LogTime) {
        let kicks = self.0.entry(code.clone()).or_default();
        kicks.retain(|(_, until)| *until > now);
        if kicks.len() >= KICKS_MAX {
            kicks.remove(0);
        }
        kicks.push((player, now.plus_ms(KICK_MS)));
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        self.0.values().flatten().map(|(player, _)| *player)
    }

    pub(crate) fn forget(&mut self, player: PlayerId) {
        self.0.retain(|_, kicks| {
            kicks.retain(|(kicked, _)| *kicked != player);
            !kicks.is_empty()
        });
    }

    pub(crate) fn remove_room(&mut self, code: &PrivateRoomCode) {
        self.0.remove(code);
    }
}
