//! The whole state as bytes and back, and its digest.
//!
//! **Formats.** A snapshot starts with its version. [`Snapshot`] has one variant for each; a variant
//! and every type in it never change once released (`testdata/` holds bytes of each and must decode
//! for ever). A type that has to change is copied into its old version first, and `restore` leads
//! from old to new. Indexes are not stored: `restore` derives them.
//!
//! A snapshot of a behaviour level that this build doesn't know is refused: see `levels.rs`.

use std::collections::BTreeMap;

use bincode::enc::write::Writer;
use bincode::error::EncodeError;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::codec::{self, CodecError};
use crate::ids::RoomId;
use crate::input::Digest;
use crate::levels::LATEST_LEVEL;
use crate::lines::Terms;
use crate::records::{KeyValue, Records};
use crate::state::Machine;
use crate::state::checks::Checks;
use crate::state::lines::Lines;
use crate::state::met::Met;
use crate::state::parties::Parties;
use crate::state::sockets::OlderSockets;

const VERSION_1: u8 = 1;
const VERSION_2: u8 = 2;
const VERSION_3: u8 = 3;
const VERSION_4: u8 = 4;

/// Everything that is replicated, at one position of the log; records where it says so.
#[derive(Clone, Debug)]
pub enum Snapshot {
    /// The first version.
    V1(SnapshotV1),
    /// The one that has sessions with several sockets. Written only where there are any, and there are none
    /// before the behaviour level that all its readers know.
    V2(SnapshotV2),
    /// The one that has lines, what battles count for, and parties. Written where there is any of it, in the same way.
    V3(SnapshotV3),
    /// The one that says which tickets are held. Written where a ticket has such data, in the same way.
    V4(SnapshotV4),
}

/// Version 1.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV1 {
    machine: Machine,
    records: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Version 2.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV2 {
    first: SnapshotV1,
    older_sockets: OlderSockets,
}

/// Version 3.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV3 {
    first: SnapshotV1,
    older_sockets: OlderSockets,
    company: Company,
}

/// Version 4.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotV4 {
    third: SnapshotV3,
    checks: Checks,
}

/// What came with behaviour level 5.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Company {
    lines: Lines,
    terms: BTreeMap<RoomId, Terms>,
    met: Met,
    parties: Parties,
}

impl Company {
    fn of(machine: &Machine) -> Self {
        Self {
            lines: machine.queue.lines.clone(),
            terms: machine.rooms.terms.clone(),
            met: machine.met.clone(),
            parties: machine.parties.clone(),
        }
    }

    fn is_empty(&self) -> bool {
        let Self { lines, terms, met, parties } = self;
        lines.is_empty() && terms.is_empty() && met.is_empty() && parties.is_empty()
    }
}

impl Snapshot {
    /// The state as it is. Cheap to take where it is large (see [`Machine`]), records aside.
    pub fn take(machine: &Machine, records: &dyn Records) -> Self {
        let records = records.all().map(|(key, value)| (key, value.to_vec())).collect();
        Self::with(machine, records)
    }

    /// The machine alone, where somebody else keeps the records of this position.
    pub fn without_records(machine: &Machine) -> Self {
        Self::with(machine, Vec::new())
    }

    fn with(machine: &Machine, records: Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        let first = SnapshotV1 { machine: machine.clone(), records };
        let older_sockets = machine.sessions.older.clone();
        let company = Company::of(machine);
        if !machine.queue.checks.is_empty() {
            let third = SnapshotV3 { first, older_sockets, company };
            Self::V4(SnapshotV4 { third, checks: machine.queue.checks.clone() })
        } else if !company.is_empty() {
            Self::V3(SnapshotV3 { first, older_sockets, company })
        } else if older_sockets.is_empty() {
            Self::V1(first)
        } else {
            Self::V2(SnapshotV2 { first, older_sockets })
        }
    }

    /// Its bytes, version first.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::V1(snapshot) => codec::encode(VERSION_1, snapshot),
            Self::V2(snapshot) => codec::encode(VERSION_2, snapshot),
            Self::V3(snapshot) => codec::encode(VERSION_3, snapshot),
            Self::V4(snapshot) => codec::encode(VERSION_4, snapshot),
        }
    }

    /// The snapshot in these bytes, whoever wrote them.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let snapshot = match bytes.first() {
            Some(&VERSION_2) => Self::V2(codec::decode_snapshot(VERSION_2, bytes)?),
            Some(&VERSION_3) => Self::V3(codec::decode_snapshot(VERSION_3, bytes)?),
            Some(&VERSION_4) => Self::V4(codec::decode_snapshot(VERSION_4, bytes)?),
            _ => Self::V1(codec::decode_snapshot(VERSION_1, bytes)?),
        };
        let level = snapshot.first().machine.level;
        if level > LATEST_LEVEL {
            return Err(CodecError::UnknownLevel { level, known: LATEST_LEVEL });
        }
        Ok(snapshot)
    }

    fn first(&self) -> &SnapshotV1 {
        match self {
            Self::V1(first)
            | Self::V2(SnapshotV2 { first, .. })
            | Self::V3(SnapshotV3 { first, .. }) => first,
            Self::V4(fourth) => &fourth.third.first,
        }
    }

    /// The machine, ready to apply what comes next, and the records that came with it.
    pub fn restore(self) -> (Machine, Vec<KeyValue>) {
        let mut checks = Checks::default();
        let (first, older_sockets, company) = match self {
            Self::V1(first) => (first, OlderSockets::default(), Company::default()),
            Self::V2(SnapshotV2 { first, older_sockets }) => {
                (first, older_sockets, Company::default())
            }
            Self::V3(SnapshotV3 { first, older_sockets, company }) => {
                (first, older_sockets, company)
            }
            Self::V4(SnapshotV4 { third, checks: stored }) => {
                checks = stored;
                (third.first, third.older_sockets, third.company)
            }
        };
        let SnapshotV1 { mut machine, records } = first;
        machine.sessions.older = older_sockets;
        let Company { lines, terms, met, parties } = company;
        (machine.queue.lines, machine.rooms.terms) = (lines, terms);
        (machine.met, machine.parties) = (met, parties);
        machine.queue.checks = checks;
        machine.keys.reindex();
        machine.sessions.reindex();
        machine.rooms.reindex();
        machine.queue.reindex();
        machine.tokens.reindex();
        machine.codes.reindex();
        machine.met.reindex();
        machine.parties.reindex();
        machine.place_all_tickets();
        machine.rebuild_due();
        (machine, records.into_iter().map(|(key, value)| (key, value.into())).collect())
    }
}

impl Machine {
    /// Over everything that is replicated, records included. Equal logs give equal digests.
    pub fn digest(&self, records: &dyn Records) -> Digest {
        let mut hasher = Hasher(Sha256::new());
        codec::write(self, &mut hasher);
        // Builds that know of none must come to the same.
        if !self.sessions.older.is_empty() {
            codec::write(&self.sessions.older, &mut hasher);
        }
        let company = Company::of(self);
        if !company.is_empty() {
            codec::write(&company, &mut hasher);
        }
        if !self.queue.checks.is_empty() {
            codec::write(&self.queue.checks, &mut hasher);
        }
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
