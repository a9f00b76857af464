//! Lua scripts that write the mirror. Each first checks the key's *fence*, a fencing token that holds the cluster ID
//! and the log index of the last write. A write of an older state is ignored. A removed key keeps its fence for an hour
//! as a tombstone, so that a late write cannot recreate it. A key without a fence is another program's, and is neither
//! changed nor removed without a takeover.
//!
//! All keys of a script are in one Redis Cluster slot. On a standalone server the scripts also check `mirror:applied`,
//! so that a deposed leader cannot write at all, even to keys that have no fence yet.

use std::sync::LazyLock;

use redis::Script;

/// Time to live of a removed key's fence, in milliseconds.
pub(super) const FENCE_TTL_MS: u64 = 3_600_000;

/// A Lua script and its source.
pub(super) struct LuaScript {
    pub(super) text: String,
    pub(super) script: Script,
}

impl LuaScript {
    fn new(text: String) -> Self {
        Self { script: Script::new(&text), text }
    }
}

/// Result of a write script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScriptOutcome {
    /// The key was written.
    Written,
    /// The key was removed.
    Removed,
    /// Redis holds a newer state.
    Stale,
    /// `mirror:applied` is missing or belongs to another writer, so earlier writes may have been lost.
    OutOfSync,
    /// Another node is the leader.
    Deposed,
    /// The key belongs to another cluster.
    Foreign,
    /// Another program has written the key.
    Unfenced,
}

impl ScriptOutcome {
    /// Converts a script's return code.
    pub(super) fn from_code(code: i64) -> Self {
        match code {
            1 => Self::Written,
            5 => Self::Removed,
            0 => Self::Stale,
            3 => Self::Deposed,
            4 => Self::Foreign,
            6 => Self::Unfenced,
            _ => Self::OutOfSync,
        }
    }
}

/// Prelude of the fenced scripts. Their first arguments are the cluster ID, the term, the index, and 1 to take over
/// the keys of others. The Lua function `check_writer` checks `mirror:applied`, and `check_fence` checks a key's
/// fence. Both return 1 to allow the write, and otherwise a code of [`ScriptOutcome::from_code`].
const FENCE_PRELUDE: &str = r"
local function check_writer(key)
  if not key then return 1 end
  local stored = redis.call('HMGET', key, 'cluster', 'term')
  if stored[1] ~= ARGV[1] then return 2 end
  if tonumber(stored[2]) > tonumber(ARGV[2]) then return 3 end
  return 1
end
local function check_fence(key)
  local kind = redis.call('TYPE', key).ok
  if kind == 'none' then return 1 end
  local cluster, index = string.match(kind == 'hash' and redis.call('HGET', key, 'fence') or '', '^(%x+):(%d+)$')
  if cluster == ARGV[1] then return tonumber(index) > tonumber(ARGV[3]) and 0 or 1 end
  if ARGV[4] ~= '1' then return cluster and 4 or 6 end
  if kind ~= 'hash' then redis.call('DEL', key) end
  return 1
end
local fence = ARGV[1] .. ':' .. ARGV[3]
";

/// Writes a hash. Keys: the hash and, on a standalone server, `mirror:applied`. Further arguments: the time to live in
/// milliseconds (0 for none), then fields and values.
pub(super) static PUT: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(format!(
        "{FENCE_PRELUDE}{}",
        r"
local status = check_writer(KEYS[2])
if status == 1 then status = check_fence(KEYS[1]) end
if status ~= 1 then return status end
redis.call('HSET', KEYS[1], 'fence', fence, unpack(ARGV, 6))
if ARGV[5] == '0' then redis.call('PERSIST', KEYS[1]) else redis.call('PEXPIRE', KEYS[1], ARGV[5]) end
return 1
"
    ))
});

/// Writes a login. Keys: as for [`PUT`]. Further arguments: the time to live in milliseconds, the login's ID, its
/// creation time (used only if the login is new), then fields and values. Previously stored tokens are deleted unless
/// the fields include them.
pub(super) static PUT_LOGIN: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(format!(
        "{FENCE_PRELUDE}{}",
        r"
local status = check_writer(KEYS[2])
if status == 1 then status = check_fence(KEYS[1]) end
if status ~= 1 then return status end
local stored = redis.call('HMGET', KEYS[1], 'sessionId', 'createdAt')
local created_at = stored[1] == ARGV[6] and stored[2] or ARGV[7]
redis.call('HDEL', KEYS[1], 'accessToken', 'refreshToken')
redis.call('HSET', KEYS[1], 'fence', fence, 'sessionId', ARGV[6], 'createdAt', created_at, unpack(ARGV, 8))
redis.call('PEXPIRE', KEYS[1], ARGV[5])
return 1
"
    ))
});

/// Removes a key, leaving its fence. Keys: as for [`PUT`]. Further argument: the fence's time to live in milliseconds.
pub(super) static REMOVE: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(format!(
        "{FENCE_PRELUDE}{}",
        r"
local status = check_writer(KEYS[2])
if status == 1 then status = check_fence(KEYS[1]) end
if status ~= 1 then return status end
if redis.call('HLEN', KEYS[1]) == 1 and redis.call('HEXISTS', KEYS[1], 'fence') == 1 then
  redis.call('HSET', KEYS[1], 'fence', fence)
  return 1
end
local deleted = redis.call('DEL', KEYS[1])
redis.call('HSET', KEYS[1], 'fence', fence)
redis.call('PEXPIRE', KEYS[1], ARGV[5])
return deleted == 1 and 5 or 1
"
    ))
});

/// Updates a set. Keys: the set, its fence and, on a standalone server, `mirror:applied`. Further arguments: the number
/// of members to add, those members, then the members to remove.
pub(super) static MEMBERS: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(format!(
        "{FENCE_PRELUDE}{}",
        r"
local status = check_writer(KEYS[3])
if status == 1 then status = check_fence(KEYS[2]) end
if status ~= 1 then return status end
local kind = redis.call('TYPE', KEYS[1]).ok
if kind ~= 'set' and kind ~= 'none' then
  if ARGV[4] ~= '1' then return 6 end
  redis.call('DEL', KEYS[1])
end
local added = tonumber(ARGV[5])
if added > 0 then redis.call('SADD', KEYS[1], unpack(ARGV, 6, 5 + added)) end
if #ARGV > 5 + added then redis.call('SREM', KEYS[1], unpack(ARGV, 6 + added)) end
redis.call('HSET', KEYS[2], 'fence', fence)
return 1
"
    ))
});

/// Makes this leader the writer. Key: `mirror:applied`. Arguments: the cluster ID, the term, 1 for a takeover, the
/// projection ID, the wall-clock time. No index is written until the projection is complete.
pub(super) static CLAIM: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(r"
local stored = redis.call('HMGET', KEYS[1], 'cluster', 'term')
if stored[1] and stored[1] ~= ARGV[1] then
  if ARGV[3] ~= '1' then return 4 end
  redis.call('DEL', KEYS[1])
elseif stored[1] and tonumber(stored[2]) > tonumber(ARGV[2]) then return 3 end
redis.call('HSET', KEYS[1], 'cluster', ARGV[1], 'term', ARGV[2], 'projection', ARGV[4], 'at', ARGV[5])
return 1
".to_owned())
});

/// Records that the mirror reflects at least this index. The stored index never decreases. Key: `mirror:applied`.
/// Arguments: the cluster ID, the term, the index, the projection ID, the wall-clock time.
pub(super) static ADVANCE: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(
        r"
local stored = redis.call('HMGET', KEYS[1], 'cluster', 'term', 'projection', 'index')
if stored[1] ~= ARGV[1] then return 2 end
if tonumber(stored[2]) > tonumber(ARGV[2]) then return 3 end
if stored[3] ~= ARGV[4] then return 2 end
if stored[4] and tonumber(stored[4]) > tonumber(ARGV[3]) then return 0 end
redis.call('HSET', KEYS[1], 'index', ARGV[3], 'at', ARGV[5])
return 1
"
        .to_owned(),
    )
});

/// Writes a battle's state if its room exists. Key: the room. Arguments: the cluster ID, the number of the battle's
/// last input, the state. The input number is the fence; the room's other fields have their own.
pub(super) static BATTLE: LazyLock<LuaScript> = LazyLock::new(|| {
    LuaScript::new(
        r"
if redis.call('TYPE', KEYS[1]).ok ~= 'hash' then return 2 end
local stored = redis.call('HMGET', KEYS[1], 'id', 'fence', 'battleInput')
if not stored[1] or not stored[2] then return 2 end
if string.match(stored[2], '^(%x+):') ~= ARGV[1] then return 4 end
if stored[3] and tonumber(stored[3]) > tonumber(ARGV[2]) then return 0 end
redis.call('HSET', KEYS[1], 'battleState', ARGV[3], 'battleInput', ARGV[2])
return 1
"
        .to_owned(),
    )
});
