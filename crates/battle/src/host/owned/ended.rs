//! Shows the end of a battle to those who were away at the time.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{BattleSetup, Machine, Records, RoomView, Seat, SessionKey};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::rebuild::Source;
use crate::host::{BattleHost, BattleSubscriber, Closing, is_queued_or_in_battle};

/// Time for which a player waits for a replay before they get only the result. The npm client waits for 2 s.
const REPLAY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Limits the replays that run at once.
static REPLAYS: Semaphore = Semaphore::const_new(2);

/// All that is needed to show a battle after its room has been removed.
pub struct EndedBattle {
    pub(super) source: Source,
    closing: Closing,
}

impl EndedBattle {
    /// Copies a room whose end is committed.
    pub fn new(machine: &Machine, records: &dyn Records, room: &RoomView<'_>) -> Self {
        let source = Source {
            room: room.id,
            setup: room.setup.clone(),
            rule_set: room.mode.map(|mode| mode.rule_set.clone()),
            inputs: room.inputs.to_vec(),
            checkpoint: None,
        };
        Self { source, closing: Closing::read(machine, records, room.id) }
    }

    /// Returns the battle's setup.
    pub fn setup(&self) -> &BattleSetup {
        &self.source.setup
    }

    /// Returns its approximate size in memory.
    pub fn bytes(&self) -> usize {
        let Source { setup, inputs, .. } = &self.source;
        let encoded = bincode::serde::encode_into_std_write(
            (setup, inputs),
            &mut std::io::sink(),
            bincode::config::standard(),
        );
        encoded.unwrap_or_default() + size_of_val(inputs.as_slice())
    }

    /// Sends a player the committed result, unless the battle was aborted.
    pub(in crate::host) fn send_result(&self, client: &dyn BattleSubscriber) {
        if let Some(result) = &self.closing.result
            && let Some(outcome) = result.outcome
        {
            let reason = result.scripted_reason();
            client.result(self.source.room, &self.setup().player_ids(), outcome, reason, 0);
        }
    }
}

impl BattleHost {
    /// Like [`Self::repeat_end`], for a battle whose room has been removed.
    pub fn replay_end(
        &self,
        (battle, seat): (Arc<EndedBattle>, Seat),
        session: SessionKey,
        client: Arc<dyn BattleSubscriber>,
    ) {
        let (cluster, engines, ended) =
            (self.cluster.clone(), self.engines.clone(), battle.clone());
        let replay = async move {
            let permit = REPLAYS.acquire().await;
            spawn_blocking(move || {
                let _permit = permit;
                ended.source.replay(&engines, None).ok()
            })
            .await
            .ok()?
        };
        self.runtime.spawn(async move {
            let replica = timeout(REPLAY_TIMEOUT, replay).await.ok().flatten();
            // A replica may call its rules, also when it is dropped.
            spawn_blocking(move || {
                if cluster.read(|machine, _| is_queued_or_in_battle(machine, &session)).value {
                    return;
                }
                replica.iter().for_each(|it| it.send_missed(seat, client.as_ref()));
                if !replica.as_ref().is_some_and(|it| it.resend_end(seat, client.as_ref())) {
                    battle.send_result(client.as_ref());
                }
                let closing = battle.closing.clone().or_failure_of(replica.as_ref());
                client.room_closed_for(battle.source.room, &closing);
            });
        });
    }
}
