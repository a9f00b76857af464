//! Recovers a single-node cluster from a surviving node's data directory.
//!
//! The membership is part of the Raft log, so recovery appends a new one: only this node, with a new cluster id, in a
//! term higher than any that this node has voted in. That entry is committed immediately, which commits every earlier
//! entry in this node's log, whether or not it was committed before. Entries that only other nodes had are lost.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::vote::leader_id_adv::LeaderId;
use serverv2_machine::NodeId;
use serverv2_storage::{DataDir, OfflineOperation, StorageError};

use super::{DataDirStatus, OfflineError};
use crate::disk::stores::{Stores, write_durably};
use crate::types::codec::{self, LogRecord};
use crate::types::{LogEntry, LogId, Member, Membership, Vote};

/// Maximum number of log bytes held in memory while scanning for the last membership.
const READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Returns the status of a data directory that no node is running on.
pub fn inspect(path: &Path) -> Result<DataDirStatus, OfflineError> {
    let stores = open(path, |node| DataDir::open(path, node))?;
    Ok(RecoveryState::read(&stores)?.status)
}

/// Turns the directory into a single-node cluster, and returns its status before and after. Safe to run again after a
/// crash.
pub fn recover(path: &Path) -> Result<(DataDirStatus, DataDirStatus), OfflineError> {
    let stores = open(path, |node| {
        // Check that the directory can be opened before marking it as unfinished.
        let dir = match DataDir::open(path, node) {
            Err(StorageError::Unfinished { what: OfflineOperation::Recovery, .. }) => None,
            opened => Some(opened?),
        };
        drop(dir);
        DataDir::begin_operation(path, node, OfflineOperation::Recovery)
    })?;
    let RecoveryState { status: before, member, last, vote } = RecoveryState::read(&stores)?;
    let node = before.node.0;
    let term = 1 + vote.map_or(0, |vote| vote.leader_id.term).max(before.term);
    let sole_member = Member { cluster: rand::random(), dir: stores.dir_id().0, ..member };
    let members =
        Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, sole_member)]))
            .map_err(|error| StorageError::Stopped(error.to_string()))?;
    let leader_id = LeaderId { term, node_id: node };
    let id = LogId { leader_id, index: last.map_or(0, |last| last.index + 1) };
    let entry = LogRecord(LogEntry::new(id, EntryPayload::Membership(members)));

    failpoint("begun");
    let vote = codec::encode_vote(&Vote { leader_id, committed: true });
    write_durably(|done| stores.log.save_vote(vote.clone(), done))?;
    failpoint("voted");
    write_durably(|done| stores.log.append(vec![entry], done))?;
    failpoint("appended");
    stores.log.save_committed(codec::encode_log_id(id))?;
    // The commit index is only written with the next log write, so force one.
    write_durably(|done| stores.log.save_vote(vote, done))?;
    failpoint("committed");
    let after = RecoveryState::read(&stores)?.status;
    stores.dir.finish()?;
    Ok((before, after))
}

/// Failpoint at which tests can kill the process.
fn failpoint(_name: &str) {
    #[cfg(feature = "failpoints")]
    {
        crate::failpoints::arm();
        crate::failpoints::recovery(_name);
    }
}

fn open(
    path: &Path,
    open: impl FnOnce(u64) -> Result<DataDir, StorageError>,
) -> Result<Arc<Stores>, OfflineError> {
    let node = DataDir::owner(path)?.ok_or_else(|| OfflineError::NotADataDir(path.into()))?;
    Ok(Stores::from_dir(open(node)?, 0)?.0)
}

/// Raft state read from a data directory.
struct RecoveryState {
    status: DataDirStatus,
    /// This node's membership record, or the default if it is no longer a member.
    member: Member,
    last: Option<LogId>,
    vote: Option<Vote>,
}

impl RecoveryState {
    fn read(stores: &Stores) -> Result<Self, OfflineError> {
        let corrupt = StorageError::Corrupt;
        let log = &stores.log;
        let purged = log.purged().map(|purged| codec::decode_log_id(&purged.meta));
        let mut last = purged.transpose().map_err(corrupt)?;
        let meta = stores.snapshots.current().map(|file| codec::decode_snapshot_meta(file.meta()));
        let meta = meta.transpose().map_err(corrupt)?;
        let mut members = meta.map(|meta| meta.last_membership.membership().clone());
        let mut next = log.range().start;
        while next < log.range().end {
            let read = log.read(next..log.range().end, READ_BYTES_MAX)?;
            let Some(newest) = read.last() else { break };
            (last, next) = (Some(newest.0.log_id), newest.0.log_id.index + 1);
            for LogRecord(entry) in read {
                if let EntryPayload::Membership(found) = entry.payload {
                    members = Some(found);
                }
            }
        }
        let members = members.filter(|members| members.nodes().next().is_some());
        let members = members.ok_or(OfflineError::NoCluster)?;
        let node = stores.dir.node();
        let any_member =
            members.get_node(&node).or_else(|| members.nodes().next().map(|(_, it)| it));
        let cluster = any_member.map(|member| member.cluster).unwrap_or_default();
        let member = members.get_node(&node).cloned().unwrap_or_default();
        let committed = log.committed().map(|bytes| codec::decode_log_id(&bytes));
        let committed = committed.transpose().map_err(corrupt)?;
        let snapshot = stores.snapshots.position();
        let vote =
            log.vote().map(|bytes| codec::decode_vote(&bytes)).transpose().map_err(corrupt)?;
        let status = DataDirStatus {
            node: NodeId(node),
            cluster,
            members: members.nodes().map(|(id, _)| NodeId(*id)).collect(),
            term: last.map_or(0, |last| last.leader_id.term),
            last: last.map_or(0, |last| last.index),
            committed: committed.map_or(0, |committed| committed.index).max(snapshot),
            snapshot,
        };
        Ok(Self { status, member, last, vote })
    }
}
