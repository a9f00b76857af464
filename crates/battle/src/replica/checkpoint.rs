//! Replica checkpoints, encoded as a format byte followed by deflated JSON.
//!
//! A checkpoint is only an optimisation. If it cannot be decoded or loaded, the battle is replayed from its first
//! input.

use std::collections::VecDeque;
use std::io::{BufReader, Read as _, Write as _};
use std::sync::Arc;

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serverv2_machine::limits::CHECKPOINT_BYTES_MAX;
use serverv2_machine::{
    BattleSetup, BattleVersion, Checkpoint, Digest, PerSeat, RoomId, RuleSetId,
};
use serverv2_raft::log_limited;

use super::fanout::SavedFanout;
use super::missed::SavedHistory;
use super::{InputResult, REPLAY_CPU_FACTOR, Replica};
use crate::engine::{BattleEngine, ChoiceResult, SetupError};

/// The format of a battle that began below feature level 15. It has the result of every input, and every call of the rules.
const WHOLE_FORMAT: u8 = 1;
/// The format of any later battle. It has only the latest of both, so its size does not depend on the battle's length.
const SHORT_FORMAT: u8 = 2;
/// Number of those results. Only a retried request asks for one, and an older input counts as an accepted choice.
const RESULTS_KEPT: usize = 256;
/// Maximum size of the inflated JSON, in bytes.
const TEXT_BYTES_MAX: u64 = 64 * 1024 * 1024;

#[derive(Serialize, Deserialize)]
struct SavedReplica {
    battle: Box<RawValue>,
    #[serde(rename = "stage")]
    fanout: SavedFanout,
    /// Number of inputs before those of `results`.
    #[serde(default)]
    earlier: u16,
    results: Vec<InputResult>,
    /// Number of optional inputs, such as a repeated `ready`, that each seat has used.
    optional: PerSeat<u32>,
    digests: VecDeque<(u32, Digest)>,
    #[serde(default)]
    prompts: PerSeat<u32>,
    #[serde(default)]
    renewals: PerSeat<u32>,
    #[serde(default)]
    timed_out: PerSeat<bool>,
}

impl SavedReplica {
    fn encode(&self, format: u8) -> Option<Vec<u8>> {
        let mut encoder = DeflateEncoder::new(vec![format], Compression::new(3));
        encoder.write_all(&serde_json::to_vec(self).ok()?).ok()?;
        encoder.finish().ok()
    }
}

impl Replica {
    /// Returns a checkpoint after the last input, if the battle supports checkpoints and one is due.
    pub fn checkpoint_if_due(&mut self) -> Option<Checkpoint> {
        let battle = self.battle.save_if_due()?;
        self.checkpoint_with(battle, CHECKPOINT_BYTES_MAX)
    }

    /// Leaves out the viewers' last messages if it would exceed `bytes_max` with them.
    pub(super) fn checkpoint_with(
        &self,
        battle: Box<RawValue>,
        bytes_max: usize,
    ) -> Option<Checkpoint> {
        let (format, earlier) = match BattleVersion::of(&self.setup).has_short_checkpoints() {
            true => (SHORT_FORMAT, self.results.len().saturating_sub(RESULTS_KEPT)),
            false => (WHOLE_FORMAT, 0),
        };
        let mut saved = SavedReplica {
            battle,
            fanout: self.fanout.save(),
            earlier: earlier.try_into().ok()?,
            results: self.results[earlier..].to_vec(),
            optional: self.optional,
            digests: self.digests.clone(),
            prompts: self.prompts,
            renewals: self.renewals,
            timed_out: self.timed_out,
        };
        let mut bytes = saved.encode(format)?;
        if bytes.len() > bytes_max {
            saved.fanout.history = SavedHistory::default();
            bytes = saved.encode(format)?;
        }
        Some(Checkpoint { after: self.last_input(), bytes })
    }

    /// Creates a replica for a replay: at the checkpoint if it can be loaded, and otherwise before the first input.
    pub fn resume(
        room: RoomId,
        setup: &Arc<BattleSetup>,
        rule_set: Option<&RuleSetId>,
        engine: &dyn BattleEngine,
        checkpoint: Option<&Checkpoint>,
    ) -> Result<Self, SetupError> {
        let fresh = || {
            let mut replica = Self::new(room, setup.clone(), rule_set, engine)?;
            replica.set_time_limit_factor(REPLAY_CPU_FACTOR);
            Ok(replica)
        };
        let mut replica = fresh()?;
        match checkpoint.map_or(Ok(()), |checkpoint| replica.load(&checkpoint.bytes)) {
            Ok(()) => Ok(replica),
            Err(error) => {
                log_limited!(warn, ""; room.id = %room, error, "cannot load a checkpoint; replaying the battle from the start");
                fresh()
            }
        }
    }

    /// Whether the battle's [record](crate::engine::Battle::record) is known. Otherwise only a replay from the start has it.
    pub(crate) fn has_history(&self) -> bool {
        self.has_history
    }

    pub(crate) fn load(&mut self, bytes: &[u8]) -> Result<(), String> {
        let [format @ (WHOLE_FORMAT | SHORT_FORMAT), deflated @ ..] = bytes else {
            return Err("unknown checkpoint format".to_owned());
        };
        let text = BufReader::new(DeflateDecoder::new(deflated).take(TEXT_BYTES_MAX));
        let text = std::io::read_to_string(text).map_err(|error| error.to_string())?;
        let SavedReplica {
            battle,
            fanout,
            earlier,
            results,
            optional,
            digests,
            prompts,
            renewals,
            timed_out,
        } = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        self.battle.load(&battle)?;
        self.fanout.load(fanout)?;
        self.ready = self.ready.map_seats(|_| true);
        self.results = vec![InputResult::Choice(ChoiceResult::Accepted); earlier.into()];
        self.results.extend(results);
        self.has_history = *format == WHOLE_FORMAT;
        (self.optional, self.timed_out) = (optional, timed_out);
        (self.digests, self.prompts, self.progress) = (digests, prompts, self.battle.progress());
        self.renewals = renewals;
        self.note_checkpoint();
        Ok(())
    }
}
