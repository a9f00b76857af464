//! All limits of the state machine, and what happens when each is reached.
//!
//! These limits decide outcomes, so they are part of the replicated behaviour: changing one requires a new feature
//! level (see `levels.rs`).

use std::sync::Arc;

/// Maximum number of proposals in one Raft log entry. At the limit, the batcher starts a new entry.
pub const ENTRY_PROPOSALS_MAX: usize = 1024;
/// Maximum encoded size of a Raft log entry. At the limit, the batcher starts a new entry.
pub const ENTRY_BYTES_MAX: usize = 256 * 1024;
/// Maximum encoded size of a proposal. A larger one is rejected before it is proposed.
pub const PROPOSAL_BYTES_MAX: usize = 64 * 1024;
/// Maximum encoded size of a snapshot. A larger one is not decoded.
pub const SNAPSHOT_BYTES_MAX: usize = 8 << 30;
/// Maximum size of a normalized team as JSON text. A join with a larger team is rejected.
pub const TEAM_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of the message that explains why a queued team was rejected. The proposer truncates a longer one.
pub const REJECTION_BYTES_MAX: usize = 2_000;
/// Maximum size of a selection as JSON text. A larger one is rejected, except in an owner's step, whose result it counts towards.
pub const SELECTION_BYTES_MAX: usize = 1024;
/// Maximum length in bytes of an animation's source (a pet or skill id). An input with a longer one is rejected.
pub const ANIMATION_TEXT_MAX: usize = 64;
/// Maximum length of a session id in bytes. A longer one is invalid.
pub const SESSION_ID_LEN_MAX: usize = 64;
/// Maximum length of a socket id in bytes.
pub const SOCKET_ID_LEN_MAX: usize = 64;
/// Maximum length of a client-chosen request id in bytes (docs/protocol §3.3).
pub const KEY_LEN_MAX: usize = 64;
/// Maximum length of a client's IP address in bytes. The gateway truncates longer ones.
pub const ADDRESS_LEN_MAX: usize = 64;
/// Maximum length of an email address in bytes (docs/protocol §1.7).
pub const EMAIL_LEN_MAX: usize = 254;
/// Maximum length of an id in the studio's own login, in bytes. A longer one is rejected.
pub const EXTERNAL_ID_BYTES_MAX: usize = 255;
/// Maximum length of a game's id in bytes. A longer one is invalid.
pub const GAME_ID_LEN_MAX: usize = 64;
/// Maximum length of a rule set id in bytes. A longer one is invalid.
pub const RULE_SET_ID_LEN_MAX: usize = 64;
/// Maximum length of a player name in characters (docs/protocol §6.2). A longer one is rejected.
pub const NAME_CHARS_MAX: usize = 50;

/// Maximum number of accounts in the records. Creating another is rejected (`PLAYERS_FULL`).
pub const PLAYERS_MAX: u64 = 10_000_000;
/// Number of guests examined, plus rated battles and blocks deleted, after which a command stops expiring guests.
pub const EXPIRY_WORK_MAX: u32 = 100;
/// Maximum size of one record.
pub const RECORD_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of connected sessions in the cluster. Opening another is rejected (`SESSIONS_FULL`).
pub const SESSIONS_MAX: usize = 200_000;
/// Maximum number of connected sessions per player. Opening another is rejected (`SESSIONS_FULL`).
pub const SESSIONS_PER_PLAYER_MAX: usize = 64;
/// Maximum number of sockets tracked per session besides the newest. The oldest is evicted.
pub const OLDER_SOCKETS_MAX: usize = 15;
/// Maximum number of queued tickets. Further joins are rejected (`QUEUE_FULL`).
pub const TICKETS_MAX: usize = 100_000;
/// Maximum number of rooms, including ended ones. Pairing waits until one is removed.
pub const ROOMS_MAX: usize = 50_000;
/// Maximum number of seats in a battle. Stored data with more cannot be decoded.
pub const SEATS_MAX: usize = 8;

/// Maximum size of the options that a host has set, as JSON text. Larger ones are rejected.
pub const OPTIONS_BYTES_MAX: usize = 1024;
/// Maximum number of inputs per battle, [for two seats](for_seats). One more aborts the battle.
pub const INPUTS_MAX: u32 = 5_000;
/// Maximum size of the result of one step. A larger one is rejected.
pub const STEP_RESULT_BYTES_MAX: usize = 248 * 1024;
/// Maximum total size of the results of a battle's steps, [for two seats](for_seats). A further one is rejected (`INPUTS_FULL`).
pub const STEP_RESULTS_BYTES_MAX: usize = 5 * 1024 * 1024;
/// Maximum number of clock pauses and resumes per seat of a battle. Further pauses are rejected.
pub const PAUSES_MAX: usize = 64;

/// Interval at which a node with live battles or their players commits [`Serving`](crate::Serving).
pub const SERVING_INTERVAL_MS: u64 = 1_000;
/// Most time per seat and battle that is given back for waits that the player could have provoked: for refusals, queries
/// and changes of node.
pub const ALLOWANCE_MS: u32 = 20_000;
/// Maximum number of excuses per seat of a battle, after which none is added for a change of node.
pub const EXCUSES_MAX: usize = 64;
/// Longest time for which a player's deadlines are held after the server has lost their connection.
pub const HOLD_MS: u32 = 60_000;
/// Time after which a live battle that the server's trouble keeps from going on is aborted.
pub const OUTAGE_MAX_MS: u64 = 300_000;
/// Below feature level 15, the most time before a suspension that is not charged to the players, in milliseconds. It covers
/// the time that the cluster takes to notice a hung owner.
pub const OUTAGE_CREDIT_MAX_MS: u32 = 10_000;

/// Number of nodes that try one step of a battle. It then stays among those, because it may itself be what kills
/// their rules processes.
pub const OWNERS_PER_STEP_MAX: usize = 3;
/// Maximum size of a checkpoint, which gets its own Raft log entry. A larger one is rejected.
pub const CHECKPOINT_BYTES_MAX: usize = REPORT_BYTES_MAX;
/// Maximum total size of all checkpoints. One that does not fit is dropped, and its room keeps the previous one.
pub const CHECKPOINTS_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// Maximum size of an end reason given by the rules. A longer one is truncated in the report.
pub const END_REASON_BYTES_MAX: usize = 200;
/// Maximum age of a room in log time. An older room is aborted, unless it holds a correspondence battle.
pub const ROOM_AGE_MAX_MS: u64 = 4 * 3_600_000;
/// Time for which a room stays readable after its battle ended normally.
pub const ENDED_ROOM_LINGER_MS: u64 = 5_000;
/// Time for which a room stays readable after a player left or the battle was aborted.
pub const LEFT_ROOM_LINGER_MS: u64 = 2_000;
/// Minimum grace period after the loss of a *node*. It applies even if the configured grace period is zero, because the
/// players are not at fault.
pub const NODE_LOSS_GRACE_MIN_MS: u64 = 60_000;
/// Minimum time for which a disconnected session keeps its ticket, its place in a private room and the battle that it
/// watches. A longer grace period extends it.
pub const ABSENCE_MIN_MS: u64 = 60_000;
/// Time for which a battle that leaves absence to its clocks waits for a disconnected player if it has no clocks, or if all
/// its players are disconnected. A private room that starts its own battles keeps a disconnected member for as long.
pub const TABLE_ABSENCE_MS: u64 = 15 * 60_000;
/// How long a member of a table must have been away before the others can go on without them.
pub const TABLE_REMOVAL_MS: u64 = 60_000;
/// Longest grace period that a proposal may request.
pub const GRACE_MAX_MS: u64 = 3_600_000;
/// Maximum number of client-chosen request ids cached per player (or per IP address). The oldest is evicted.
pub const CLIENT_KEYS_PER_SCOPE_MAX: usize = 64;
/// Maximum number of scopes with cached client-chosen request ids. The least recently used scope is evicted.
pub const CLIENT_KEY_SCOPES_MAX: usize = 200_000;
/// Time for which a client-chosen request id is cached, in log time.
pub const CLIENT_KEY_MS: u64 = 600_000;
/// Maximum number of token families whose newest refresh token is tracked, below feature level 10. The least recently
/// refreshed family is evicted; presenting one of its tokens then starts a new family.
pub const TOKEN_FAMILIES_MAX: usize = 200_000;
/// Replaces [`TOKEN_FAMILIES_MAX`] from feature level 10 on, with a limit for each player.
pub const LOGINS_PER_PLAYER_MAX: usize = 32;
/// Maximum number of secret ids of one player. Another replaces the oldest.
pub const SECRET_IDS_MAX: usize = 32;
/// Maximum number of expired families and revocations removed when one is added.
pub const LOGINS_SWEPT_MAX: usize = 4;
/// Maximum number of families and revocations that one tick moves to the records, and of expired ones that it removes.
pub const LOGINS_TICK_MAX: usize = 128;
/// Maximum number of active revocations. Another is rejected (`REVOCATIONS_FULL`); none is ever evicted early.
pub const REVOCATIONS_MAX: usize = 1_000_000;
/// Log time during which reusing the last exchanged refresh token returns the same token pair.
pub const REFRESH_REPEAT_MS: u64 = 600_000;
/// Maximum number of nodes that the state machine tracks: members and learners, including departed ones.
pub const NODES_MAX: usize = 64;
/// Maximum number of packs that a node may announce.
pub const PACKS_PER_NODE_MAX: usize = 16;
/// Maximum length in bytes of the engine name in a pack reference. A node that announces a longer one is rejected.
pub const PACK_ENGINE_LEN_MAX: usize = 64;
/// Maximum number of games. Another one replaces a retired game or is rejected (`TOO_MANY_GAMES`).
pub const GAMES_MAX: usize = 256;
/// Maximum number of stored packs, including incomplete ones. Another one evicts an unused pack or is rejected (`PACKS_FULL`).
/// These do not count: the active and the previous pack of each game, up to [`GAMES_MAX`] newer ones that await their activation,
/// and those that reports or correspondence battles retain.
pub const PACKS_STORED_MAX: usize = 16;
/// Maximum number of packs that are retained for deferred reports. The reports of further packs are rendered at once.
pub const PACKS_RETAINED_MAX: usize = 128;
/// Maximum number of packs that correspondence battles use. Another pack is rejected (`PACKS_FULL`).
pub const PACKS_PLAYED_MAX: usize = 2_000;
/// Maximum size of a stored pack as uploaded. The part that exceeds it is rejected.
pub const PACK_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Replaces [`PACK_BYTES_MAX`] from feature level 11 on, to make room for assets.
pub const PACK_BYTES_WIDE_MAX: usize = 36 * 1024 * 1024;
/// Maximum size of one part of a pack. A larger one is rejected.
pub const PACK_PART_BYTES_MAX: usize = 48 * 1024;
/// Log time without a new part after which the upload of an incomplete pack may be restarted with different bytes.
pub const PACK_RESTART_MS: u64 = 600_000;
/// Maximum total size of a pack's assets. A larger list of assets is rejected.
pub const ASSETS_BYTES_MAX: u64 = 24 * 1024 * 1024;
/// Maximum number of a pack's assets. A longer list is rejected.
pub const ASSET_FILES_MAX: usize = 5_000;
/// Maximum size of the assets of all stored packs and uploads. An upload that needs more is rejected (`PACKS_FULL`).
pub const STORED_ASSETS_BYTES_MAX: u64 = 4 << 30;
/// Maximum number of unfinished uploads of packs with assets. Another one replaces the one that is idle for longest.
pub const UPLOADS_MAX: usize = 4;
/// Log time without progress after which such an upload is deleted, with the assets that only it uses.
pub const UPLOAD_IDLE_MS: u64 = 3_600_000;
/// Maximum number of replies cached for one node's requests. Further in-flight requests are rejected (`WINDOW_FULL`).
pub const REPLIES_PER_NODE_MAX: usize = 16_384;

/// Lifetime of a verification code in log time (docs/protocol §9).
pub const CODE_TTL_MS: u64 = 600_000;
/// Minimum interval between codes for the same email address and purpose (docs/protocol §9). An earlier request is
/// rejected.
pub const CODE_RESEND_MS: u64 = 60_000;
/// Number of failed attempts that invalidate a code.
pub const CODE_TRIES_MAX: u8 = 5;
/// Length in log time of the window in which codes are counted per email address and per source.
pub const CODE_WINDOW_MS: u64 = 3_600_000;
/// Maximum number of codes, including invalidated ones. Another is rejected (`CODES_FULL`).
pub const CODES_MAX: usize = 100_000;
/// Maximum number of email addresses and sources with a rate limit window. A code that needs another is rejected
/// (`CODES_FULL`).
pub const CODE_WINDOWS_MAX: usize = 400_000;

/// Number of battles kept in the rating history per player and rule set. The oldest is evicted.
pub const RATING_HISTORY_MAX: u32 = 100;
/// Maximum number of ratings that one command marks as written to the database.
pub const RATINGS_SYNCED_MAX: usize = 200;
/// Maximum number of players that one player can block. Another block is rejected (`BLOCKS_FULL`).
pub const BLOCKS_MAX: usize = 100;
/// Maximum number of bans. Another is rejected (`BANS_FULL`).
pub const BANS_MAX: u64 = 1_000_000;
/// Maximum number of expired bans removed when a ban is added.
pub const BANS_SWEPT_MAX: usize = 16;
/// Maximum size of a ban's reason, and of its author. A ban with a longer one is rejected.
pub const BAN_TEXT_BYTES_MAX: usize = 1_000;
/// Number of later battles from shared links after which a link no longer finds its own.
pub const LINKS_MAX: u64 = 200_000;
/// Maximum number of players whose last opponent is tracked. The oldest entry is evicted.
pub const LAST_OPPONENTS_MAX: usize = 200_000;
/// Time for which the last opponent is tracked and can be offered a live rematch, in log time.
pub const LAST_OPPONENT_TTL_MS: u64 = 300_000;
/// Log time that both players must wait for an immediate rematch while other players are queued.
pub const REMATCH_MS: u64 = 10_000;

/// Maximum number of private rooms. Another is rejected (`PARTIES_FULL`).
pub const PRIVATE_ROOMS_MAX: usize = 50_000;
/// Maximum number of private rooms in which a player has sessions, including disconnected ones. Another is rejected
/// (`PARTIES_FULL`).
pub const PRIVATE_ROOMS_PER_PLAYER_MAX: usize = 64;
/// Number of private rooms above which a persistent room waits for its host only as long as any other private room.
pub const PERSISTENT_ROOMS_MAX: usize = PRIVATE_ROOMS_MAX / 2;
/// Longest time for which a persistent room can wait for its host. A longer one is shortened.
pub const HOST_WAIT_MAX_MS: u64 = 30 * 24 * 3_600_000;
/// Maximum number of spectators per private room. Another is rejected.
pub const PRIVATE_ROOM_SPECTATORS_MAX: usize = 100;
/// Time for which the cluster remembers the ticket or private room that a session has lost, in log time.
pub const DEPARTURE_MS: u64 = 24 * 3_600_000;
/// Maximum number of sessions whose lost ticket or private room is remembered. The oldest entry is evicted.
pub const DEPARTURES_MAX: usize = 50_000;
/// Time for which a kicked player cannot join that private room again, in log time.
pub const KICK_MS: u64 = 600_000;
/// Maximum number of kicked players that are tracked per private room. The oldest entry is evicted.
pub const KICKS_MAX: usize = 128;
/// Time for which an idle private room is kept, in log time.
pub const PRIVATE_ROOM_TTL_MS: u64 = 24 * 3_600_000;
/// Maximum size of a private room's list of required packs, and of its list of required assets, as JSON. A larger one
/// is rejected.
pub const PRIVATE_ROOM_LOCK_BYTES_MAX: usize = 4 * 1024;
/// Maximum length in bytes of a private room's peer-to-peer transport name. A longer one is rejected.
pub const PRIVATE_ROOM_TRANSPORT_LEN_MAX: usize = 16;

/// Maximum number of running correspondence battles. A further ticket is rejected (`GAMES_FULL`).
pub const CORRESPONDENCE_MAX: u64 = 10_000_000;
/// Maximum number of a player's running correspondence battles and their tickets. Another is rejected (`GAMES_FULL`).
pub const CORRESPONDENCE_PER_PLAYER_MAX: usize = 100;
/// Maximum number of ended correspondence battles that are kept per player. The oldest is deleted.
pub const ENDED_CORRESPONDENCE_PER_PLAYER_MAX: usize = 100;
/// Time for which an ended correspondence battle can be opened, in log time.
pub const ENDED_CORRESPONDENCE_MS: u64 = 14 * 24 * 3_600_000;
/// Log time without a move after which a correspondence battle without clocks is aborted.
pub const CORRESPONDENCE_IDLE_MAX_MS: u64 = 30 * 24 * 3_600_000;
/// Time for which a correspondence battle stays in memory after its last player has left.
pub const CORRESPONDENCE_LINGER_MS: u64 = 10_000;
/// Maximum number of idle battles that one tick loads, closes or deletes.
pub const CORRESPONDENCE_WOKEN_MAX: usize = 8;
/// Delay of the next such tick for each battle that was loaded. It bounds the replays after a long outage.
pub const WAKE_INTERVAL_MS: u64 = 25;
/// Log time after a restore during which no correspondence battle times out.
pub const RESTORE_GRACE_MS: u64 = 24 * 3_600_000;
/// Time for which a ticket or invitation for a correspondence battle waits, in log time.
pub const AWAY_TICKET_MS: u64 = 30 * 24 * 3_600_000;
/// Number of tickets above which those for correspondence battles are rejected (`QUEUE_FULL`).
pub const AWAY_TICKETS_MAX: usize = TICKETS_MAX / 2;
/// Maximum number of idle battles that one command announces after a restore, and of other items in such a command.
pub const RESTORED_MAX: usize = 200;
/// Maximum number of results and protections that one command adopts after a restore. More are rejected.
pub const ADOPTED_MAX: usize = 50;
/// Maximum size of a result. The limits on its parts keep it smaller, and a larger one is not adopted.
pub const RESULT_BYTES_MAX: usize = 4 * 1024;
/// Time for which a result is kept, in log time. An external database keeps results and protections for as long.
pub const RESULT_MS: u64 = 30 * 24 * 3_600_000;
/// Maximum number of results in the cluster. A new one evicts the oldest.
pub const RESULTS_MAX: u64 = 10_000_000;
/// Maximum number of results that one command anonymises. The erasure then takes another.
pub const RESULTS_ERASED_MAX: usize = 1_000;
/// Maximum number of protections that wait for an external database. The oldest stays in force, but is not written.
pub const PROTECTIONS_WAITING_MAX: u64 = 100_000;
/// Maximum size of the reference that a studio gives a battle. A longer one is rejected.
pub const REFERENCE_BYTES_MAX: usize = 255;
/// Maximum number of battles that a backend has started, and that run or have ended within [`ASSIGNMENT_MS`]. Another is
/// rejected (`GAMES_FULL`).
pub const ASSIGNMENTS_MAX: u64 = 10_000_000;
/// Time after a battle's end for which its idempotency key and reference are kept, in log time.
pub const ASSIGNMENT_MS: u64 = 30 * 24 * 3_600_000;
/// Maximum time that one command adds to a clock. More is rejected.
pub const ADDED_TIME_MAX_MS: u32 = 14 * 24 * 3_600_000;
/// Maximum length of a holiday, in log time. A longer one is rejected.
pub const HOLIDAY_MAX_MS: u64 = 90 * 24 * 3_600_000;
/// Maximum number of times that one seat of a battle gets more time, and likewise a holiday.
pub const ADJUSTMENTS_MAX: usize = 200;
/// Maximum number of round trip times that are recorded per seat of a battle. The last one then stays.
pub const ROUND_TRIPS_MAX: usize = 32;
/// Maximum number of timers in the records that one tick fires.
pub const TIMERS_FIRED_MAX: usize = 100;
/// Maximum number of items of news in one recorded turn. More are rejected.
pub const NEWS_MAX: usize = 16;
/// Maximum size of the name of an item of news, and of the reason why an event has failed. A longer one is truncated.
pub const WEBHOOK_TEXT_BYTES_MAX: usize = 200;
/// Maximum number of failed events that are kept. The oldest is evicted.
pub const FAILED_WEBHOOKS_MAX: u64 = 100_000;
/// Maximum number of events in the outbox of webhooks. Further ones fail at once.
pub const WEBHOOKS_MAX: u64 = 1_000_000;
/// Maximum number of events that one command removes from the outbox.
pub const WEBHOOKS_REMOVED_MAX: usize = 1_000;

/// Maximum number of stored matches of boardgame.io games. A further one is rejected.
pub const MATCHES_MAX: u64 = 1_000_000;
/// Maximum size of a match's id. A longer one is rejected.
pub const MATCH_ID_BYTES_MAX: usize = 256;
/// Maximum size of a move's arguments, of a match's `setupData` and of its result. A larger one is rejected.
pub const MATCH_VALUE_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of a seat's name, of its data, and of a chat message in a match. A larger one is rejected.
pub const MATCH_TEXT_BYTES_MAX: usize = 4 * 1024;
/// Maximum number of seats in a match. Many a site creates its largest table, and starts with those who have come.
pub const MATCH_SEATS_MAX: u8 = 100;
/// Maximum size of the names and data of all seats of a match. A join or an update beyond it is rejected.
pub const MATCH_SEAT_TEXTS_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of moves in a match. Further ones are rejected, and the match stays.
pub const MATCH_MOVES_MAX: u32 = 20_000;
/// Maximum size of a match's log, with the same outcome.
pub const MATCH_LOG_BYTES_MAX: u32 = 8 * 1024 * 1024;
/// Time after which a match expires if nobody has joined or moved.
pub const UNUSED_MATCH_MS: u64 = 24 * 3_600_000;
/// Maximum number of matches that one tick examines for expiry. The next tick goes on.
pub const MATCHES_EXPIRED_MAX: usize = 16;
/// Maximum number of matches that one command removes. A longer list is rejected.
pub const MATCHES_REMOVED_MAX: usize = 32;
/// The unit in which a match counts against the limits on bytes.
pub const MATCH_BLOCK_BYTES: u64 = 4 * 1024;
/// Maximum number of addresses that pay for one match. What others add counts only for its game and the cluster.
pub const MATCH_PAYERS_MAX: usize = 128;

/// Maximum number of reports. A new one evicts the oldest, or is not written if that report's battle is still running.
pub const REPORTS_MAX: u64 = 10_000_000;
/// Maximum number of ended battles whose reports wait to be written to the external database. At the limit, new battles
/// get no report.
pub const REPORTS_WAITING_MAX: u64 = 500_000;
/// Maximum size of a battle's rendered messages. Above it, the report has no messages. Unlike ordinary proposals, a
/// report may exceed [`PROPOSAL_BYTES_MAX`], because it gets its own entry.
pub const REPORT_BYTES_MAX: usize = ENTRY_BYTES_MAX - 4096;
/// Maximum number of ended battles waiting to be rendered, below feature level 4. Further reports get no messages.
pub const PENDING_REPORTS_MAX: u64 = 2_000;
/// Maximum total size of their set-ups and inputs, below feature level 4. Further reports get no messages.
pub const PENDING_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Replaces [`PENDING_REPORTS_MAX`] from feature level 4 on. Large enough to defer rendering past a peak in load.
pub const PENDING_REPORTS_WIDE_MAX: u64 = 50_000;
/// Replaces [`PENDING_BYTES_MAX`] from feature level 4 on.
pub const PENDING_BYTES_WIDE_MAX: u64 = 512 * 1024 * 1024;
/// Maximum size of one pending battle's set-up and inputs, [for two seats](for_seats). Above it, the report has no messages.
pub const PENDING_REPORT_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of the error message of a failed battle. A longer one is truncated.
pub const FAILURE_BYTES_MAX: usize = 2_000;
/// Maximum number of reports that one command deletes or examines.
pub const REPORTS_SWEPT_MAX: u32 = 100;

const _: () = assert!(PROPOSAL_BYTES_MAX < REPORT_BYTES_MAX && REPORT_BYTES_MAX < ENTRY_BYTES_MAX);
const _: () =
    assert!(for_seats(PENDING_REPORT_BYTES_MAX, SEATS_MAX) / RECORD_BYTES_MAX < u16::MAX as usize);
const _: () = assert!(CHECKPOINT_BYTES_MAX / RECORD_BYTES_MAX < u8::MAX as usize);
const _: () = assert!(PROPOSAL_BYTES_MAX < ENTRY_BYTES_MAX);
const _: () = assert!(PACK_PART_BYTES_MAX + 4096 <= PROPOSAL_BYTES_MAX);
const _: () = assert!(STEP_RESULT_BYTES_MAX + 2 * SELECTION_BYTES_MAX <= REPORT_BYTES_MAX);
const _: () = assert!(TEAM_BYTES_MAX < PROPOSAL_BYTES_MAX);
const _: () = assert!(CODE_RESEND_MS < CODE_TTL_MS && CODE_TTL_MS < CODE_WINDOW_MS);
const _: () = assert!(LEFT_ROOM_LINGER_MS <= ENDED_ROOM_LINGER_MS);
const _: () = assert!(ABSENCE_MIN_MS <= NODE_LOSS_GRACE_MIN_MS);
const _: () = assert!(NODE_LOSS_GRACE_MIN_MS <= GRACE_MAX_MS);

/// Returns a limit for a battle with this many seats. Each seat after the second adds half of the limit for two.
pub const fn for_seats(limit: usize, seats: usize) -> usize {
    if seats > 2 { limit / 2 * seats } else { limit }
}

/// Truncates `text` to at most `max` bytes, at a character boundary.
pub(crate) fn truncated(text: &Arc<str>, max: usize) -> Arc<str> {
    if text.len() <= max { Arc::clone(text) } else { text[..text.floor_char_boundary(max)].into() }
}
