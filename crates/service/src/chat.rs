//! Who may chat after a battle, whose rules take no more choices. The texts are relayed, and never stored.

use std::time::Duration;

use serverv2_base::system::random;
use serverv2_machine::{BlocksView, Machine, PlayerId, Records, RoomId, Seat};
use tokio::time::{Instant, sleep};

use crate::{Error, Service};

/// Time after a battle's end in which its players can chat, in milliseconds.
const OPEN_MS: u64 = 3_600_000;
/// How long a text waits for the end to be recorded, which players see earlier, and the polling interval.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);
const RECORD_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The sender's seat, and the players who get the text, including the sender.
pub type ChatAudience = (Seat, Vec<PlayerId>);

impl Service {
    /// Finds those who get a player's text about an ended battle.
    pub async fn chat_audience(
        &self,
        sender: PlayerId,
        room: RoomId,
    ) -> Result<ChatAudience, Error> {
        let is_playing = |machine: &Machine| {
            let room = machine.room(room).filter(|it| it.is_live() && it.setup.pack.is_scripted());
            room.is_some_and(|it| it.setup.player_ids().as_slice().contains(&sender))
        };
        let until = Instant::now() + RECORD_TIMEOUT;
        while self.cluster.read(|it, _| is_playing(it)).value && Instant::now() < until {
            sleep(RECORD_POLL_INTERVAL).await;
        }
        let found = self.cluster.read(|machine, records| audience(machine, records, sender, room));
        found.value.ok_or(Error::NoBattle)
    }
}

fn audience(
    machine: &Machine,
    records: &dyn Records,
    sender: PlayerId,
    room: RoomId,
) -> Option<ChatAudience> {
    let result = machine.result_of(records, room)?;
    if !result.is_scripted || random::wall_ms().saturating_sub(result.ended.0) > OPEN_MS {
        return None;
    }
    let seat = result.seats.find(|it| it.player == sender)?;
    let listens = |player: &PlayerId| {
        !player.is_bot() && !BlocksView::new(records).is_either_blocked(sender, *player)
    };
    Some((seat, result.seats.iter().map(|it| it.player).filter(listens).collect()))
}
