//! Snapshots of the whole replicated state, and its digest.
//!
//! **Formats.** A snapshot starts with its version, and [`Snapshot`] has one variant per version. A variant and all
//! types in it never change once released (`testdata/` holds a sample of each, which must remain decodable). To change
//! a type, first copy it into the old version, then convert from old to new in `restore`. Indexes are not stored;
//! `restore` rebuilds them.
//!
//! A snapshot with a feature level that this build does not support is rejected; see `levels.rs`.

use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clock::LogTime;
use crate::codec::{self, CodecError};
use crate::ids::RoomId;
use crate::input::Digest;
use crate::levels::LATEST_LEVEL;
use crate::queues::BattleMode;
use crate::records::{KeyValue, Records};
use crate::state::Machine;
use crate::state::absences::Absences;
use crate::state::checks::TicketChecks;
use crate::state::departures::Departures;
use crate::state::kicks::Kicks;
use crate::state::last_opponents::LastOpponents;
use crate::state::private_rooms::PrivateRooms;
use crate::state::rule_set_queues::RuleSetQueues;
use crate::state::sockets::OlderSockets;
use crate::state::spectators::Spectators;

const VERSION_1: u8 = 1;
const VERSION_2: u8 = 2;
const VERSION_3: u8 = 3;
const VERSION_4: u8 = 4;
const VERSION_5: u8 = 5;
const VERSION_6: u8 = 6;

/// The replicated state at one Raft log position, with or without the records.
#[derive(Clone, Debug)]
pub enum Snapshot {
    /// The first version.
    V1(SnapshotV1),
    /// Adds sessions with several sockets. Written only if there are any, which requires a feature level at which all
    /// nodes can read this version.
    V2(SnapshotV2),
    /// Adds per-rule-set queues, battle modes and private rooms. Likewise written only if there are any.
    V3(SnapshotV3),
    /// Adds held tickets and rule set choices. Likewise written only if there are any.
    V4(SnapshotV4),
    /// Adds absences, spectators, kicks and departures. Likewise written only if there are any.
    V5(SnapshotV5),
    /// Adds the grace period after a restore. Written only while it lasts.
    V6(SnapshotV6),
}

/// Version 1.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV1 {
    machine: Machine,
    records: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Version 2: the contents of version 1 (`first`), and older sockets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV2 {
    first: SnapshotV1,
    older_sockets: OlderSockets,
}

/// Version 3: the contents of version 2, and the matchmaking state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV3 {
    first: SnapshotV1,
    older_sockets: OlderSockets,
    #[serde(rename = "company")]
    matchmaking: MatchmakingState,
}

/// Version 4: the contents of version 3 (`third`), and the validation state of tickets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV4 {
    third: SnapshotV3,
    checks: TicketChecks,
}

/// Version 5: the contents of version 4 (`fourth`), and the state added by feature level 8.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV5 {
    fourth: SnapshotV4,
    presence: PresenceState,
}

/// Version 6: the contents of version 5 (`fifth`), and the end of the grace period after a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV6 {
    fifth: SnapshotV5,
    restored_until: LogTime,
}

/// The state added by feature level 8.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct PresenceState {
    absences: Absences,
    spectators: Spectators,
    kicks: Kicks,
    departures: Departures,
}

impl PresenceState {
    /// Returns `None` if all parts are empty.
    fn from_machine(machine: &Machine) -> Option<Self> {
        let Machine { absences, spectators, kicks, departures, .. } = machine;
        let is_empty = absences.is_empty()
            && spectators.is_empty()
            && kicks.is_empty()
            && departures.is_empty();
        (!is_empty).then(|| Self {
            absences: absences.clone(),
            spectators: spectators.clone(),
            kicks: kicks.clone(),
            departures: departures.clone(),
        })
    }
}

/// The state added by feature level 5.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct MatchmakingState {
    by_rule_set: RuleSetQueues,
    #[serde(with = "crate::ord_map")]
    modes: OrdMap<RoomId, BattleMode>,
    last_opponents: LastOpponents,
    private_rooms: PrivateRooms,
}

impl MatchmakingState {
    fn from_machine(machine: &Machine) -> Self {
        Self {
            by_rule_set: machine.queue.by_rule_set.clone(),
            modes: machine.rooms.modes.clone(),
            last_opponents: machine.last_opponents.clone(),
            private_rooms: machine.private_rooms.clone(),
        }
    }

    fn is_empty(&self) -> bool {
        let Self { by_rule_set, modes, last_opponents, private_rooms } = self;
        by_rule_set.is_empty()
            && modes.is_empty()
            && last_opponents.is_empty()
            && private_rooms.is_empty()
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
        let first = SnapshotV1 { machine: machine.clone(), records };
        let older_sockets = machine.sessions.older.clone();
        let matchmaking = MatchmakingState::from_machine(machine);
        let presence = PresenceState::from_machine(machine);
        if presence.is_some()
            || machine.restored_until.is_some()
            || !machine.queue.checks.is_empty()
        {
            let third = SnapshotV3 { first, older_sockets, matchmaking };
            let fourth = SnapshotV4 { third, checks: machine.queue.checks.clone() };
            match (presence, machine.restored_until) {
                (presence, Some(restored_until)) => {
                    let fifth = SnapshotV5 { fourth, presence: presence.unwrap_or_default() };
                    Self::V6(SnapshotV6 { fifth, restored_until })
                }
                (Some(presence), None) => Self::V5(SnapshotV5 { fourth, presence }),
                (None, None) => Self::V4(fourth),
            }
        } else if !matchmaking.is_empty() {
            Self::V3(SnapshotV3 { first, older_sockets, matchmaking })
        } else if older_sockets.is_empty() {
            Self::V1(first)
        } else {
            Self::V2(SnapshotV2 { first, older_sockets })
        }
    }

    /// Encodes the snapshot, starting with its version.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::V1(snapshot) => codec::encode(VERSION_1, snapshot),
            Self::V2(snapshot) => codec::encode(VERSION_2, snapshot),
            Self::V3(snapshot) => codec::encode(VERSION_3, snapshot),
            Self::V4(snapshot) => codec::encode(VERSION_4, snapshot),
            Self::V5(snapshot) => codec::encode(VERSION_5, snapshot),
            Self::V6(snapshot) => codec::encode(VERSION_6, snapshot),
        }
    }

    /// Decodes a snapshot from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let snapshot = match codec::format_of(bytes) {
            Some(VERSION_2) => Self::V2(codec::decode_snapshot(VERSION_2, bytes)?),
            Some(VERSION_3) => Self::V3(codec::decode_snapshot(VERSION_3, bytes)?),
            Some(VERSION_4) => Self::V4(codec::decode_snapshot(VERSION_4, bytes)?),
            Some(VERSION_5) => Self::V5(codec::decode_snapshot(VERSION_5, bytes)?),
            Some(VERSION_6) => Self::V6(codec::decode_snapshot(VERSION_6, bytes)?),
            _ => Self::V1(codec::decode_snapshot(VERSION_1, bytes)?),
        };
        let level = snapshot.v1().machine.level;
        if level > LATEST_LEVEL {
            return Err(CodecError::UnknownLevel { level, known: LATEST_LEVEL });
        }
        Ok(snapshot)
    }

    fn v1(&self) -> &SnapshotV1 {
        match self {
            Self::V1(first)
            | Self::V2(SnapshotV2 { first, .. })
            | Self::V3(SnapshotV3 { first, .. }) => first,
            Self::V4(fourth) | Self::V5(SnapshotV5 { fourth, .. }) => &fourth.third.first,
            Self::V6(SnapshotV6 { fifth, .. }) => &fifth.fourth.third.first,
        }
    }

    /// Returns the state machine, ready to apply the next entry, and the snapshot's records.
    pub fn restore(self) -> (Machine, Vec<KeyValue>) {
        let (mut checks, mut presence) = (TicketChecks::default(), PresenceState::default());
        let (first, older_sockets, matchmaking) = match self {
            Self::V6(SnapshotV6 { fifth, restored_until }) => {
                let (machine, records) = Self::V5(fifth).restore();
                return (Machine { restored_until: Some(restored_until), ..machine }, records);
            }
            Self::V1(first) => (first, OlderSockets::default(), MatchmakingState::default()),
            Self::V2(SnapshotV2 { first, older_sockets }) => {
                (first, older_sockets, MatchmakingState::default())
            }
            Self::V3(SnapshotV3 { first, older_sockets, matchmaking }) => {
                (first, older_sockets, matchmaking)
            }
            Self::V4(SnapshotV4 { third, checks: stored }) => {
                checks = stored;
                (third.first, third.older_sockets, third.matchmaking)
            }
            Self::V5(SnapshotV5 {
                fourth: SnapshotV4 { third, checks: stored },
                presence: added,
            }) => {
                (checks, presence) = (stored, added);
                (third.first, third.older_sockets, third.matchmaking)
            }
        };
        let SnapshotV1 { mut machine, records } = first;
        machine.sessions.older = older_sockets;
        let MatchmakingState { by_rule_set, modes, last_opponents, private_rooms } = matchmaking;
        (machine.queue.by_rule_set, machine.rooms.modes) = (by_rule_set, modes);
        (machine.last_opponents, machine.private_rooms) = (last_opponents, private_rooms);
        let PresenceState { absences, spectators, kicks, departures } = presence;
        (machine.absences, machine.spectators, machine.kicks) = (absences, spectators, kicks);
        (machine.queue.checks, machine.departures) = (checks, departures);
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
        codec::write(self, &mut hasher);
        // Skip empty parts, so that builds without them compute the same digest.
        if !self.sessions.older.is_empty() {
            codec::write(&self.sessions.older, &mut hasher);
        }
        let matchmaking = MatchmakingState::from_machine(self);
        if !matchmaking.is_empty() {
            codec::write(&matchmaking, &mut hasher);
        }
        if !self.queue.checks.is_empty() {
            codec::write(&self.queue.checks, &mut hasher);
        }
        if let Some(presence) = PresenceState::from_machine(self) {
            codec::write(&presence, &mut hasher);
        }
        self.restored_until.iter().for_each(|until| codec::write(until, &mut hasher));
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
