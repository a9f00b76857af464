//! Renders a battle from an observer's view, and encodes the result for storage: a format byte followed by compressed
//! data.
//!
//! Like any replica, a replay depends only on the setup and the inputs. It is valid only if it produces the digest
//! recorded in the Raft log, which proves that its messages are those that the players received.

use std::io::{Read, Write};
use std::sync::Arc;

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde_json::value::RawValue;
use serverv2_battle::engine::owned::NodeTrouble;
use serverv2_battle::engines::Engines;
use serverv2_battle::recording::{Recorder, Recording};
use serverv2_battle::replica::Replica;
use serverv2_machine::limits::REPORT_BYTES_MAX;
use serverv2_machine::{BattleSetup, Digest, MissingReason, NumberedInput, RoomId, RuleSetId};
use tracing::warn;

/// Format version. It is followed by the length of the messages, then the deflated messages and final state.
const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 5;
/// Maximum size of a battle's messages and final state as JSON. Larger ones are not stored.
pub(super) const TEXT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Error in replaying a battle.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    #[error("this node has not loaded {0}")]
    NoEngine(String),
    #[error("{0}")]
    NoProcess(String),
    #[error("the battle cannot be set up: {0}")]
    Setup(String),
    #[error("an input is missing")]
    MissingInput,
    #[error("the engine failed")]
    Panic,
    #[error("the replay produced different messages than the original battle")]
    DigestMismatch,
    #[error("the battle has too many messages")]
    TooLarge,
}

impl RenderError {
    /// Logs this error, and returns the reason to store in the report.
    pub(super) fn log(&self, room: RoomId) -> MissingReason {
        warn!(room.id = %room, error = %self, "failed to render a battle; its report will have no messages");
        if *self == Self::TooLarge { MissingReason::TooLarge } else { MissingReason::ReplayFailed }
    }
}

/// The messages and final state of a reported battle.
#[derive(Debug)]
pub struct ReportBody {
    /// All messages, as a JSON array.
    pub messages: Box<RawValue>,
    /// The final state, as a JSON object.
    pub final_state: Box<RawValue>,
}

/// The data needed to replay a battle.
pub struct ReplaySource {
    /// The battle's room.
    pub room: RoomId,
    /// The setup from which the battle started.
    pub setup: Arc<BattleSetup>,
    /// The battle's rule set, if it has one.
    pub rule_set: Option<RuleSetId>,
    /// The battle's inputs, in order.
    pub inputs: Vec<NumberedInput>,
}

impl ReplaySource {
    /// Returns a replica before the first input.
    pub(super) fn open(&self, engines: &Engines) -> Result<Replica, RenderError> {
        let Self { room, setup, rule_set, .. } = self;
        let engine = engines
            .get(&setup.pack)
            .ok_or_else(|| RenderError::NoEngine(setup.pack.to_string()))?;
        Replica::resume(*room, setup, rule_set.as_ref(), engine.as_ref(), None)
            .map_err(|error| RenderError::Setup(error.to_string()))
    }
}

/// Encodes a battle's recording, replaying the battle if there is none. An engine panic is returned as an error.
pub(super) fn render(
    engines: &Engines,
    battle: &ReplaySource,
    digest: Digest,
    recorded: Option<Recording>,
) -> Result<Vec<u8>, RenderError> {
    let replay = || match replay_inputs(engines, battle)? {
        (Some(replayed), recording) if replayed == digest => Ok(recording),
        _ => Err(RenderError::DigestMismatch),
    };
    let mut recording = match recorded {
        Some(recording) => recording,
        None => std::panic::catch_unwind(std::panic::AssertUnwindSafe(replay))
            .unwrap_or(Err(RenderError::Panic))?,
    };
    if let Some(packed) = pack_within_limits(&recording) {
        return Ok(packed);
    }
    recording.drop_viewers();
    pack_within_limits(&recording).ok_or(RenderError::TooLarge)
}

fn pack_within_limits(recording: &Recording) -> Option<Vec<u8>> {
    let (messages, state) = (&recording.messages, recording.stored_state());
    if messages.len() + state.len() > TEXT_BYTES_MAX {
        return None;
    }
    pack(messages, state.as_bytes()).filter(|it| it.len() <= REPORT_BYTES_MAX)
}

/// Replays a battle and records its report. Also returns the messages' digest if the battle has ended.
fn replay_inputs(
    engines: &Engines,
    battle: &ReplaySource,
) -> Result<(Option<Digest>, Recording), RenderError> {
    let mut replica = battle.open(engines)?;
    let recorder = Recorder::start(&mut replica, TEXT_BYTES_MAX);
    replica.replay(&battle.inputs).map_err(|_| RenderError::MissingInput)?;
    let recording = recorder.finish(&mut replica).ok_or(RenderError::TooLarge)?;
    check_process(&replica)?;
    Ok((replica.end().map(|(_, digest)| digest), recording))
}

/// Fails if a replay has found no rules process.
pub(super) fn check_process(replica: &Replica) -> Result<(), RenderError> {
    match replica.trouble() {
        Some(NodeTrouble::NoProcess(why)) => Err(RenderError::NoProcess(why.clone())),
        _ => Ok(()),
    }
}

fn pack(messages: &[u8], state: &[u8]) -> Option<Vec<u8>> {
    let mut packed = vec![FORMAT];
    packed.extend_from_slice(&u32::try_from(messages.len()).ok()?.to_be_bytes());
    let mut encoder = DeflateEncoder::new(packed, Compression::default());
    encoder.write_all(messages).ok()?;
    encoder.write_all(state).ok()?;
    encoder.finish().ok()
}

/// Decodes the output of [`render`]. Returns `None` unless this version or an earlier one produced it.
pub(super) fn unpack(packed: &[u8]) -> Option<ReportBody> {
    let (header, deflated) = packed.split_at_checked(HEADER_BYTES)?;
    let (FORMAT, length) = (header[0], u32::from_be_bytes(header[1..].try_into().ok()?) as usize)
    else {
        return None;
    };
    let mut text = String::new();
    let bounded = DeflateDecoder::new(deflated).take(TEXT_BYTES_MAX as u64 + 1);
    { bounded }.read_to_string(&mut text).ok()?;
    if text.len() > TEXT_BYTES_MAX || !text.is_char_boundary(length) {
        return None;
    }
    let state = text.split_off(length);
    let raw = |text| RawValue::from_string(text).ok();
    Some(ReportBody { messages: raw(text)?, final_state: raw(state)? })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::Value;
    use serverv2_battle::builtin::testing::sample_setup;
    use serverv2_machine::{Input, LogTime, NodeId, PendingReport, Seat, WallTime};

    use super::*;

    pub(in crate::reports) fn battle() -> (BattleSetup, Vec<NumberedInput>) {
        let surrender = |seat| Input::Select(seat, r#"{"type":"surrender"}"#.into());
        let [a, b] = [Seat::A, Seat::B];
        let inputs = [Input::Ready(a), Input::Ready(b), surrender(a), surrender(b)];
        let numbered = |(number, input)| NumberedInput::new(number, LogTime(0), WallTime(0), input);
        (sample_setup(), (1..).zip(inputs).map(numbered).collect())
    }

    fn render(
        engines: &Engines,
        pending: &PendingReport,
        setup: BattleSetup,
        inputs: &[NumberedInput],
    ) -> Result<Vec<u8>, RenderError> {
        let (room, setup, inputs) = (pending.room, Arc::new(setup), inputs.to_vec());
        super::render(
            engines,
            &ReplaySource { room, setup, rule_set: None, inputs },
            pending.digest,
            None,
        )
    }

    fn recorded(engines: &Engines) -> PendingReport {
        let (setup, inputs) = battle();
        let room = "room-________________".parse().unwrap();
        let engine = engines.get(&setup.pack).unwrap();
        let mut replica = Replica::new(room, Arc::new(setup), None, engine.as_ref()).unwrap();
        inputs.iter().for_each(|input| replica.consume(input).unwrap());
        let digest = replica.end().unwrap().1;
        PendingReport::new(room, NodeId(1), LogTime(0), digest)
    }

    #[test]
    fn report_contains_all_messages_and_final_state() {
        let engines = Engines::load(None).unwrap();
        let pending = recorded(&engines);
        let (setup, inputs) = battle();
        let packed = render(&engines, &pending, setup, &inputs).unwrap();
        let body = unpack(&packed).unwrap();
        let messages: Vec<Value> = serde_json::from_str(body.messages.get()).unwrap();
        for (number, message) in messages.iter().enumerate() {
            assert_eq!(message["sequenceId"], number, "{message}");
        }
        assert_eq!(messages.last().unwrap()["type"], "BATTLE_END");
        let state: Value = serde_json::from_str(body.final_state.get()).unwrap();
        assert_eq!(state["status"], "Ended");
        let unknown = |player: usize| {
            let team = state["players"][player]["team"].as_array().unwrap();
            team.iter().filter(|pet| pet["isUnknown"] == true).count()
        };
        assert_eq!([unknown(0), unknown(1)], [0, 0], "nothing is hidden from an observer");
    }

    #[test]
    fn mismatched_or_failed_replay_is_an_error() {
        let engines = Engines::load(None).unwrap();
        let pending = recorded(&engines);
        let (setup, inputs) = battle();
        let other =
            PendingReport::new(pending.room, pending.coordinator, pending.since, Digest([1; 32]));
        let attempt = |pending: &PendingReport, setup: &BattleSetup, inputs: &[NumberedInput]| {
            render(&engines, pending, setup.clone(), inputs).unwrap_err()
        };
        assert_eq!(attempt(&other, &setup, &inputs), RenderError::DigestMismatch);
        assert_eq!(attempt(&pending, &setup, &inputs[..3]), RenderError::DigestMismatch);
        assert_eq!(attempt(&pending, &setup, &inputs[1..]), RenderError::MissingInput);
        let mut unknown_pack = setup.clone();
        unknown_pack.pack.digest = Digest([1; 32]);
        assert!(matches!(attempt(&pending, &unknown_pack, &inputs), RenderError::NoEngine(_)));
        let mut broken = setup;
        broken.players[Seat::A].team = "no team".into();
        assert_eq!(
            attempt(&pending, &broken, &inputs).log(pending.room),
            MissingReason::ReplayFailed
        );
    }

    #[test]
    fn corrupt_bytes_do_not_unpack() {
        let packed = pack(b"[1,2]", b"{}").unwrap();
        assert!(unpack(&packed).is_some());
        for end in 0..packed.len() {
            assert!(unpack(&packed[..end]).is_none(), "truncated at {end}");
        }
        for at in 0..HEADER_BYTES {
            let mut bytes = packed.clone();
            bytes[at] ^= 0x41;
            assert!(unpack(&bytes).is_none(), "changed at {at}");
        }
    }
}
