//! Snapshots of the whole replicated state, and its digest.
//!
//! The types in a snapshot never change once released, except that a struct can gain an [`Added`] field. `testdata/`
//! holds samples, which must remain decodable. Indexes are not stored; `restore` rebuilds them.
//!
//! A snapshot with a feature level that this build does not support is rejected; see `levels.rs`.

use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::battles::input::Digest;
use crate::battles::spectators::Spectators;
use crate::clock::LogTime;
use crate::codec::{self, Added, CodecError};
use crate::ids::RoomId;
use crate::levels::{
    CHECKS_LEVEL, CORRESPONDENCE_LEVEL, LATEST_LEVEL, PRESENCE_LEVEL, QUEUES_LEVEL, SOCKETS_LEVEL,
};
use crate::private_rooms::members::Kicks;
use crate::private_rooms::state::PrivateRooms;
use crate::queues::BattleMode;
use crate::queues::checks::TicketChecks;
use crate::queues::pairing::RuleSetQueues;
use crate::records::{KeyValue, Records};
use crate::rematches::last_opponents::LastOpponents;
use crate::sessions::OlderSockets;
use crate::sessions::absences::Absences;
use crate::sessions::departures::Departures;
use crate::state::Machine;

/// The replicated state at one Raft log position, with or without the records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    machine: Machine,
    records: Vec<(Vec<u8>, Vec<u8>)>,
    appendix: Appendix,
}

/// The parts of the [`Machine`] that released builds store after the records. A new part belongs in the machine itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Appendix {
    older_sockets: Added<OlderSockets, SOCKETS_LEVEL>,
    matchmaking: Added<MatchmakingState, QUEUES_LEVEL>,
    checks: Added<TicketChecks, CHECKS_LEVEL>,
    presence: Added<(Absences, Spectators, Kicks, Departures), PRESENCE_LEVEL>,
    restored_until: Added<LogTime, CORRESPONDENCE_LEVEL>,
}

type MatchmakingState = (RuleSetQueues, Modes, LastOpponents, PrivateRooms);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Modes(#[serde(with = "crate::ord_map")] OrdMap<RoomId, BattleMode>);

impl Appendix {
    fn of(machine: &Machine) -> Self {
        let machine = machine.clone();
        let Machine { sessions, queue, rooms, last_opponents, private_rooms, .. } = machine;
        let Machine { absences, spectators, kicks, departures, .. } = machine;
        Self {
            older_sockets: Added(sessions.older),
            matchmaking: Added((
                queue.by_rule_set,
                Modes(rooms.modes),
                last_opponents,
                private_rooms,
            )),
            checks: Added(queue.checks),
            presence: Added((absences, spectators, kicks, departures)),
            restored_until: Added(machine.restored_until.unwrap_or_default()),
        }
    }

    fn move_into(self, machine: &mut Machine) {
        let Self { older_sockets, matchmaking, checks, presence, restored_until } = self;
        let (queues, Modes(modes), last_opponents, private_rooms) = matchmaking.0;
        (machine.sessions.older, machine.queue.checks) = (older_sockets.0, checks.0);
        (machine.queue.by_rule_set, machine.rooms.modes) = (queues, modes);
        (machine.last_opponents, machine.private_rooms) = (last_opponents, private_rooms);
        (machine.absences, machine.spectators, machine.kicks, machine.departures) = presence.0;
        machine.restored_until = Some(restored_until.0).filter(|it| *it != LogTime::default());
    }

    /// Returns the layout that these parts need. The encoder would find it too, but only after writing all the rest.
    fn layout(&self) -> u32 {
        let Self { older_sockets, matchmaking, checks, presence, restored_until } = self;
        let first = older_sockets.layout().max(matchmaking.layout()).max(checks.layout());
        first.max(presence.layout()).max(restored_until.layout())
    }
}

impl Snapshot {
    /// Takes a snapshot of the current state. Cheap except for the records (see [`Machine`]).
    pub fn take(machine: &Machine, records: &dyn Records) -> Self {
        let records = records.all().map(|(key, value)| (key, value.to_vec())).collect();
        Self::build(machine, records)
    }

    /// Takes a snapshot without the records, for callers that store the records of this position separately.
    pub fn without_records(machine: &Machine) -> Self {
        Self::build(machine, Vec::new())
    }

    fn build(machine: &Machine, records: Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        let machine = machine.clone();
        Self { appendix: Appendix::of(&machine), machine, records }
    }

    /// Encodes the snapshot, starting with its version.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode_snapshot(self.appendix.layout(), self)
    }

    /// Decodes a snapshot from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let snapshot: Self = codec::decode_snapshot(bytes)?;
        let level = snapshot.machine.level;
        if level > LATEST_LEVEL {
            return Err(CodecError::UnknownLevel { level, known: LATEST_LEVEL });
        }
        Ok(snapshot)
    }

    /// Returns the state machine, ready to apply the next entry, and the snapshot's records.
    pub fn restore(self) -> (Machine, Vec<KeyValue>) {
        let Self { mut machine, records, appendix } = self;
        appendix.move_into(&mut machine);
        machine.departures.reindex();
        machine.keys.reindex();
        machine.sessions.reindex();
        machine.rooms.reindex();
        machine.queue.reindex();
        machine.tokens.reindex();
        machine.codes.reindex();
        machine.last_opponents.reindex();
        machine.private_rooms.reindex();
        machine.index_all_tickets();
        machine.rebuild_due();
        (machine, records.into_iter().map(|(key, value)| (key, value.into())).collect())
    }
}

impl Machine {
    /// Returns a digest of all replicated state, including the records. Equal Raft logs give equal digests.
    pub fn digest(&self, records: &dyn Records) -> Digest {
        let mut hasher = Hasher(Sha256::new());
        codec::write(&(self, Appendix::of(self)), &mut hasher);
        for (key, value) in records.all() {
            codec::write(&(&key[..], &value[..]), &mut hasher);
        }
        Digest(hasher.0.finalize().into())
    }
}

struct Hasher(Sha256);

impl Writer for Hasher {
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.update(bytes);
        Ok(())
    }
}
