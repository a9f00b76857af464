//! Request deduplication: caches replies so that a retried request gets its original reply and is applied exactly once.
//!
//! There are two caches, one for each kind of retry:
//!
//! * **Windows.** A node retries with the same [`RequestId`] when a leader change loses the reply. Its window holds
//!   every reply, including rejections, from the lowest sequence number that the node still waits for. A late duplicate
//!   below that is rejected (`StaleRequest`). A window belongs to one incarnation and holds at most
//!   [`REPLIES_PER_NODE_MAX`] replies; a request beyond that is rejected (`WindowFull`) and not cached.
//! * **Client keys.** A client retries with an id that it chose itself, possibly through another node. Only successes
//!   are cached: a rejection changed nothing, so the client may retry with the same id. The same applies to a join that
//!   was undone by a lost connection: the client retries because of that loss, and a cached reply would wrongly report
//!   it as queued. Reusing an id for a different command is rejected (`KeyReused`). The cache is bounded per scope, by
//!   the number of scopes and by [`CLIENT_KEY_MS`] of log time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::applied::Reply;
use crate::clock::LogTime;
use crate::ids::{ClientKey, Incarnation, NodeId, PlayerId, RequestId};
use crate::limits::{
    ADDRESS_LEN_MAX, CLIENT_KEY_MS, CLIENT_KEY_SCOPES_MAX, CLIENT_KEYS_PER_SCOPE_MAX,
    REPLIES_PER_NODE_MAX, truncated,
};
use crate::ord_map::Retain as _;
use crate::rejection::Rejection;
use crate::state::Machine;

type CommandResult = Result<Reply, Rejection>;

/// A deduplication floor: declares that a node will never retry a sequence number below `lowest_open`. Replies below it
/// are dropped, and a late duplicate of such a request is rejected instead of being applied twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DedupFloor {
    /// The node that owns the window.
    pub node: NodeId,
    /// The node's incarnation. A floor from another incarnation is ignored.
    pub incarnation: Incarnation,
    /// Lowest sequence number for which the node still awaits a reply.
    pub lowest_open: u64,
}

/// A client-chosen request id with its scope.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ScopedKey {
    /// The scope. Ids in different scopes never collide.
    pub scope: KeyScope,
    /// The id as sent by the client.
    pub key: ClientKey,
}

/// Namespace of client-chosen request ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum KeyScope {
    /// A player.
    Player(PlayerId),
    /// The IP address of a client that has no player yet (`create-guest`).
    Address(Arc<str>),
}

/// Cached replies, by node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DedupWindows(BTreeMap<NodeId, DedupWindow>);

/// Cached replies to the requests of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct DedupWindow {
    incarnation: Incarnation,
    lowest_open: u64,
    #[serde(with = "crate::ord_map")]
    replies: OrdMap<u64, CommandResult>,
}

impl DedupWindows {
    /// Starts an empty window for this incarnation, replacing that of the node's previous process.
    pub(crate) fn open(&mut self, node: NodeId, incarnation: Incarnation) {
        let window = DedupWindow { incarnation, lowest_open: 0, replies: OrdMap::new() };
        self.0.insert(node, window);
    }

    /// Removes the window of a dead node. Its requests are rejected before they reach deduplication.
    pub(crate) fn close(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    pub(crate) fn advance_floor(&mut self, floor: DedupFloor) {
        if let Some(window) = self.0.get_mut(&floor.node)
            && window.incarnation == floor.incarnation
            && window.lowest_open < floor.lowest_open
        {
            window.lowest_open = floor.lowest_open;
            while let Some(&(oldest, _)) = window.replies.get_min()
                && oldest < floor.lowest_open
            {
                window.replies.remove(&oldest);
            }
        }
    }

    /// Returns the result for a request that must not be applied: its cached reply or a rejection.
    pub(crate) fn deduplicate(&self, request: RequestId) -> Option<CommandResult> {
        let window = self.0.get(&request.node)?;
        if window.incarnation != request.incarnation {
            return None;
        }
        if request.sequence < window.lowest_open {
            return Some(Err(Rejection::StaleRequest));
        }
        if let Some(outcome) = self.cached_reply(request) {
            return Some(outcome.clone());
        }
        (window.replies.len() >= REPLIES_PER_NODE_MAX).then_some(Err(Rejection::WindowFull))
    }

    pub(crate) fn cached_reply(&self, request: RequestId) -> Option<&CommandResult> {
        let window = self.0.get(&request.node)?;
        let same = window.incarnation == request.incarnation;
        window.replies.get(&request.sequence).filter(|_| same)
    }

    pub(crate) fn insert(&mut self, request: RequestId, outcome: &CommandResult) {
        if let Some(window) = self.0.get_mut(&request.node)
            && window.incarnation == request.incarnation
        {
            window.replies.insert(request.sequence, outcome.clone());
        }
    }

    /// Replaces the replies that contain a player's account. Their requests are still not applied twice.
    pub(crate) fn forget(&mut self, player: PlayerId) {
        for window in self.0.values_mut() {
            window.replies.retain(|_, cached| {
                if cached.as_ref().is_ok_and(|reply| account_in(reply) == Some(player)) {
                    *cached = Err(Rejection::PlayerUnknown);
                }
                true
            });
        }
    }
}

/// Cached replies to requests with a client-chosen id, by scope.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientKeys {
    #[serde(with = "crate::ord_map")]
    scopes: OrdMap<KeyScope, VecDeque<CachedReply>>,
    /// Index of scopes by their latest insertion. The first is evicted next.
    #[serde(skip)]
    by_last_insert: OrdSet<(LogTime, KeyScope)>,
}

/// A cached reply. Each scope stores them oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct CachedReply {
    key: ClientKey,
    kind: u8,
    at: LogTime,
    reply: Reply,
}

impl ClientKeys {
    /// Returns the result for a request that must not be applied: its cached reply, or `KeyReused` if the command
    /// differs.
    pub(crate) fn deduplicate(
        &self,
        key: &ScopedKey,
        kind: u8,
        now: LogTime,
    ) -> Option<CommandResult> {
        let found = self.find(key, now)?;
        Some(if found.kind == kind { Ok(found.reply.clone()) } else { Err(Rejection::KeyReused) })
    }

    /// Returns the reply cached under this id, whatever the command was.
    pub(crate) fn cached_reply(&self, key: &ScopedKey, now: LogTime) -> Option<&Reply> {
        self.find(key, now).map(|found| &found.reply)
    }

    fn find(&self, key: &ScopedKey, now: LogTime) -> Option<&CachedReply> {
        let replies = self.scopes.get(&truncated_scope(&key.scope))?;
        replies.iter().find(|it| it.key == key.key && is_fresh(it, now))
    }

    pub(crate) fn insert(&mut self, key: &ScopedKey, kind: u8, now: LogTime, reply: &Reply) {
        let scope = truncated_scope(&key.scope);
        let new_scopes = usize::from(!self.scopes.contains_key(&scope));
        self.evict(now, CLIENT_KEY_SCOPES_MAX - new_scopes);
        let list = self.scopes.entry(scope.clone()).or_default();
        if let Some(last) = list.back() {
            self.by_last_insert.remove(&(last.at, scope.clone()));
        }
        list.retain(|it| is_fresh(it, now) && it.key != key.key);
        if list.len() >= CLIENT_KEYS_PER_SCOPE_MAX {
            list.pop_front();
        }
        list.push_back(CachedReply { key: key.key.clone(), kind, at: now, reply: reply.clone() });
        self.by_last_insert.insert((now, scope));
    }

    /// Removes an id whose command was undone, so that it can be used again.
    pub(crate) fn remove(&mut self, key: &ScopedKey) {
        let scope = truncated_scope(&key.scope);
        let Some(list) = self.scopes.get_mut(&scope) else { return };
        if let Some(last) = list.back() {
            self.by_last_insert.remove(&(last.at, scope.clone()));
        }
        list.retain(|it| it.key != key.key);
        if let Some(last) = list.back() {
            self.by_last_insert.insert((last.at, scope));
        } else {
            self.scopes.remove(&scope);
        }
    }

    /// Evicts scopes whose entries have all expired, and the oldest scopes beyond `max`.
    fn evict(&mut self, now: LogTime, max: usize) {
        while let Some((at, _)) = self.by_last_insert.get_min() {
            let stale = now.ms_since(*at) >= CLIENT_KEY_MS;
            if !stale && self.scopes.len() <= max {
                break;
            }
            if let Some((_, scope)) = self.by_last_insert.remove_min() {
                self.scopes.remove(&scope);
            }
        }
    }

    pub(crate) fn reindex(&mut self) {
        self.scopes.retain(|_, list| !list.is_empty());
        let index_entry = |(scope, list): (&KeyScope, &VecDeque<CachedReply>)| {
            list.back().map(|last| (last.at, scope.clone()))
        };
        self.by_last_insert = self.scopes.iter().filter_map(index_entry).collect();
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        let owners = self.scopes.keys().filter_map(|scope| match scope {
            KeyScope::Player(player) => Some(*player),
            KeyScope::Address(_) => None,
        });
        owners.chain(self.scopes.values().flatten().filter_map(|it| account_in(&it.reply)))
    }

    /// Removes a player's request ids, and the replies that contain their account.
    pub(crate) fn forget(&mut self, player: PlayerId) {
        let mut keys = Vec::new();
        for (scope, replies) in &self.scopes {
            let is_own = *scope == KeyScope::Player(player);
            let found = replies.iter().filter(|it| is_own || account_in(&it.reply) == Some(player));
            keys.extend(found.map(|it| ScopedKey { scope: scope.clone(), key: it.key.clone() }));
        }
        keys.iter().for_each(|key| self.remove(key));
    }
}

fn is_fresh(cached: &CachedReply, now: LogTime) -> bool {
    now.ms_since(cached.at) < CLIENT_KEY_MS
}

fn truncated_scope(scope: &KeyScope) -> KeyScope {
    match scope {
        KeyScope::Player(player) => KeyScope::Player(*player),
        KeyScope::Address(address) => KeyScope::Address(truncated(address, ADDRESS_LEN_MAX)),
    }
}

/// Returns the player whose account a reply contains.
fn account_in(reply: &Reply) -> Option<PlayerId> {
    match reply {
        Reply::Player(player) => Some(player.id),
        Reply::Issued(issued) => Some(issued.player.id),
        _ => None,
    }
}

impl Machine {
    /// Returns the cached reply to a request, for a caller whose entry was skipped by installing a snapshot.
    pub fn cached_reply(&self, request: RequestId) -> Option<&Result<Reply, Rejection>> {
        self.windows.cached_reply(request)
    }

    /// Returns the cached reply for a client-chosen request id. This lets a caller detect a retry before validating
    /// state that may have changed since the first attempt.
    pub fn cached_reply_for_key(&self, key: &ScopedKey) -> Option<&Reply> {
        self.keys.cached_reply(key, self.now)
    }
}
