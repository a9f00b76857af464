//! The kinds of keys in the records.

use crate::ids::FAMILY_ID_LEN;

/// A kind of key: its first byte and the number of bytes that follow. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyKind {
    tag: u8,
    suffix_len: usize,
}

impl KeyKind {
    /// Guests who need a token, by id.
    pub(crate) const PROTECTED_GUEST: Self = Self::new(b'G', PLAYER_KEY);
    /// [`GuestAccess`](crate::GuestAccess), by player id.
    pub(crate) const GUEST_ACCESS: Self = Self::new(b'*', PLAYER_KEY);
    /// The player who has a secret id, by the id's hash.
    pub(crate) const SECRET_ID: Self = Self::new(b'+', 32);
    /// [`Binding`](crate::Binding), by player id.
    pub(crate) const BINDING: Self = Self::new(b',', PLAYER_KEY);
    /// The log time at which a guest's row was deleted from the external database, by player id.
    pub(crate) const RETIRED_GUEST: Self = Self::new(b'-', PLAYER_KEY);
    /// Those guests, by that time and id.
    pub(crate) const RETIRED_ORDER: Self = Self::new(b'.', NUMBER_KEY + PLAYER_KEY);
    /// Accounts, by id.
    pub(crate) const PLAYER: Self = Self::new(b'p', PLAYER_KEY);
    /// The owner of an email address. Keyed by the address's hash, because keys have a fixed length.
    pub(crate) const EMAIL: Self = Self::new(b'e', EMAIL_KEY);
    /// Counters, by [`Counter`](super::Counter).
    pub(crate) const COUNTER: Self = Self::new(b'c', 1);
    /// Battle reports, by number.
    pub(crate) const REPORT: Self = Self::new(b'r', NUMBER_KEY);
    /// Report numbers, by public id.
    pub(crate) const REPORT_ID: Self = Self::new(b'i', 16);
    /// A report's messages, as a blob.
    pub(crate) const REPORT_CHUNK: Self = Self::new(b'a', BLOB_KEY);
    /// Report numbers, by player and per-player sequence number.
    pub(crate) const PLAYER_REPORT: Self = Self::new(b'b', PLAYER_KEY + NUMBER_KEY);
    /// Each player's report index and statistics, by player id.
    pub(crate) const PLAYER_REPORT_INDEX: Self = Self::new(b's', PLAYER_KEY);
    /// Number of ended battles, by the day on which they started.
    pub(crate) const REPORT_DAY: Self = Self::new(b'd', 4);
    /// Numbers of the reports whose battles have not ended.
    pub(crate) const OPEN_REPORT: Self = Self::new(b'o', NUMBER_KEY);
    /// Reports whose messages have yet to be rendered, by number.
    pub(crate) const PENDING_REPORT: Self = Self::new(b'q', NUMBER_KEY);
    /// Reports whose messages are rendered when they are first read, by number.
    pub(crate) const DEFERRED_REPORT: Self = Self::new(b'Q', NUMBER_KEY);
    /// The number of a stored pack's newest deferred report, by the pack's number.
    pub(crate) const PACK_REPORT: Self = Self::new(b'K', NUMBER_KEY);
    /// The set-up and inputs of a pending or deferred report, as a blob.
    pub(crate) const PENDING_CHUNK: Self = Self::new(b'w', BLOB_KEY);
    /// Stored packs, by the hash of their reference.
    pub(crate) const PACK: Self = Self::new(b'k', PACK_KEY);
    /// A pack's bytes, as a blob in which each part starts a new chunk.
    pub(crate) const PACK_CHUNK: Self = Self::new(b'l', BLOB_KEY);
    /// Error messages of failed battles, by report number.
    pub(crate) const REPORT_FAILURE: Self = Self::new(b'f', NUMBER_KEY);

    /// Ratings, by player and the hash of the rule set's id.
    pub(crate) const RATING: Self = Self::new(b'g', PLAYER_KEY + RULE_SET_KEY);
    /// The leaderboard index: by rule set, rating, games played and player.
    pub(crate) const RATING_RANK: Self = Self::new(b'h', RULE_SET_KEY + 2 + 4 + PLAYER_KEY);
    /// Number of players with a rating or in a block of ratings, by rule set.
    pub(crate) const RATING_COUNT: Self = Self::new(b'j', RULE_SET_KEY + 1 + 2);
    /// Rating history, by player, rule set and per-player sequence number.
    pub(crate) const RATED_BATTLE: Self = Self::new(b'm', PLAYER_KEY + RULE_SET_KEY + 4);
    /// Blocks between players, by both player ids.
    pub(crate) const BLOCK: Self = Self::new(b'n', 2 * PLAYER_KEY);
    /// Ratings that have not been written to the external database yet.
    pub(crate) const UNSYNCED_RATING: Self = Self::new(b't', PLAYER_KEY + RULE_SET_KEY);
    /// Bans, by player or network.
    pub(crate) const BAN: Self = Self::new(b'u', BAN_KEY);
    /// Ban expiry index, by expiry time and player or network.
    pub(crate) const BAN_END: Self = Self::new(b'v', NUMBER_KEY + BAN_KEY);
    /// [`ReportDetails`](crate::ReportDetails), by report number.
    pub(crate) const REPORT_DETAILS: Self = Self::new(b'x', NUMBER_KEY);
    /// Chunks of checkpoints, by room, input number and chunk number.
    pub(crate) const CHECKPOINT: Self = Self::new(b'y', ROOM_KEY + 4 + 1);
    /// Erased players, by the hash of their id.
    pub(crate) const ERASED: Self = Self::new(b'E', 32);
    /// Unfinished erasures, by player id.
    pub(crate) const PENDING_ERASURE: Self = Self::new(b'P', PLAYER_KEY);
    /// The latest scrub request that a node has completed, by node id.
    pub(crate) const SCRUBBED: Self = Self::new(b'S', NUMBER_KEY);
    /// The log time of each player's last visit, by player id.
    pub(crate) const LAST_VISIT: Self = Self::new(b'L', PLAYER_KEY);
    /// Expired guests who may still have a row in the external database, by id.
    pub(crate) const EXPIRING_GUEST: Self = Self::new(b'X', PLAYER_KEY);
    /// Token families, by id.
    pub(crate) const LOGIN: Self = Self::new(b'F', FAMILY_ID_LEN);
    /// Each player's token families, by player and family.
    pub(crate) const PLAYER_LOGIN: Self = Self::new(b'O', PLAYER_KEY + FAMILY_ID_LEN);
    /// Revocations, by family.
    pub(crate) const REVOCATION: Self = Self::new(b'R', FAMILY_ID_LEN);
    /// Expiry index of token families and revocations, by log time and family.
    pub(crate) const LOGIN_END: Self = Self::new(b'D', NUMBER_KEY + FAMILY_ID_LEN);
    /// How long a persistent room waits for its host, by the code of its private room.
    pub(crate) const PERSISTENT_ROOM: Self = Self::new(b'I', crate::ids::PRIVATE_ROOM_CODE_LEN);
    /// Summaries of correspondence battles, by room.
    pub(crate) const CORRESPONDENCE: Self = Self::new(b'C', ROOM_KEY);
    /// Each player's correspondence battles, by player and room.
    pub(crate) const PLAYER_CORRESPONDENCE: Self = Self::new(b'B', PLAYER_KEY + ROOM_KEY);
    /// Idle correspondence battles, by the log time at which they are due and by room.
    pub(crate) const CORRESPONDENCE_DUE: Self = Self::new(b'T', NUMBER_KEY + ROOM_KEY);
    /// The rooms of idle correspondence battles, as blobs.
    pub(crate) const CORRESPONDENCE_CHUNK: Self = Self::new(b'H', ROOM_KEY + 2);
    /// The number of correspondence battles and matches that use a stored pack, by the pack's number.
    pub(crate) const PACK_CORRESPONDENCE: Self = Self::new(b'J', NUMBER_KEY);
    /// The names of players in an external database who have left a ticket, by id.
    pub(crate) const AWAY_NAME: Self = Self::new(b'N', PLAYER_KEY);
    /// The outbox of webhooks, by number.
    pub(crate) const WEBHOOK: Self = Self::new(b'W', NUMBER_KEY);
    /// The player who has an external id, by the id's hash.
    pub(crate) const EXTERNAL_ID: Self = Self::new(b'U', 32);
    /// External ids, by player id.
    pub(crate) const PLAYER_LINK: Self = Self::new(b'V', PLAYER_KEY);
    /// Results, by number.
    pub(crate) const RESULT: Self = Self::new(b'#', NUMBER_KEY);
    /// The numbers of results, by the id of their battle's report.
    pub(crate) const RESULT_ID: Self = Self::new(b'$', 16);
    /// Each player's results, by player and number.
    pub(crate) const PLAYER_RESULT: Self = Self::new(b'%', PLAYER_KEY + NUMBER_KEY);
    /// Why players have left a running battle, by room.
    pub(crate) const SEAT_STATUS: Self = Self::new(b'&', ROOM_KEY);
    /// Protections that the external database may lack, by version.
    pub(crate) const PROTECTION: Self = Self::new(b'(', NUMBER_KEY);
    /// Assets, by their hash.
    pub(crate) const ASSET: Self = Self::new(b'0', 32);
    /// The bytes of assets, by hash and chunk number.
    pub(crate) const ASSET_CHUNK: Self = Self::new(b'1', 32 + 2);
    /// The number of packs and uploads that use a list of assets, by the list's digest.
    pub(crate) const ASSET_LIST: Self = Self::new(b'2', 32);
    /// The entries of those lists, by the list's digest and the hash of the asset's name.
    pub(crate) const ASSET_ENTRY: Self = Self::new(b'3', 32 + 16);
    /// The digest of a stored pack's list of assets, by the pack's number.
    pub(crate) const PACK_ASSETS: Self = Self::new(b'4', NUMBER_KEY);
    /// The one record of all unfinished uploads.
    pub(crate) const UPLOADS: Self = Self::new(b'5', 0);
    /// What a backend has said about the battles that it has started, by room.
    pub(crate) const ASSIGNMENT: Self = Self::new(b'6', ROOM_KEY);
    /// The rooms of those battles, by the hash of their idempotency key.
    pub(crate) const ASSIGNMENT_KEY: Self = Self::new(b'7', 32);
    /// Timers, by log time, room and purpose.
    pub(crate) const TIMER: Self = Self::new(b'8', NUMBER_KEY + ROOM_KEY + 1);
    /// The log time at which a player's holiday ends, by player id.
    pub(crate) const HOLIDAY: Self = Self::new(b'9', PLAYER_KEY);
    /// Webhooks that were given up, by number.
    pub(crate) const FAILED_WEBHOOK: Self = Self::new(b'A', NUMBER_KEY);
    /// Whether a node has a receiver of webhooks, by node id.
    pub(crate) const WEBHOOK_NODE: Self = Self::new(b'M', NUMBER_KEY);
    /// Erased players who are banned, by the keyed hash of their external id.
    pub(crate) const BANNED_ID: Self = Self::new(b'Y', 32);
    /// The wall time at which all logins of a player were ended, by player id.
    pub(crate) const LOGINS_ENDED: Self = Self::new(b'Z', PLAYER_KEY);
    /// The last battle of a shared link, by the link's code or ticket.
    pub(crate) const LINK: Self = Self::new(b'<', crate::ids::NANO_ID_LEN);
    /// The keys of those links, in the order of their battles.
    pub(crate) const LINK_ORDER: Self = Self::new(b'=', NUMBER_KEY);
    /// The parts and the log of matches, by match, part and chunk.
    pub(crate) const MATCH: Self = Self::new(b'>', MATCH_KEY + 1 + 2);
    /// Matches, by the log time at which they may expire.
    pub(crate) const MATCH_DUE: Self = Self::new(b'?', NUMBER_KEY + MATCH_KEY);
    /// Matches, by the hash of their game, whether they are unlisted, and the wall time of their last move.
    pub(crate) const MATCH_LISTING: Self = Self::new(b'@', 16 + 1 + NUMBER_KEY + MATCH_KEY);
    /// The bytes of matches, by [`MatchTotal`](crate::MatchTotal).
    pub(crate) const MATCH_BYTES: Self = Self::new(b';', 1 + 8);
    /// Values that exist once, by [`Single`](super::Single).
    pub(crate) const SINGLE: Self = Self::new(b'z', 1);

    /// All kinds, ordered by their first byte.
    pub(crate) const ALL: [Self; 78] = [
        Self::RESULT,
        Self::RESULT_ID,
        Self::PLAYER_RESULT,
        Self::SEAT_STATUS,
        Self::PROTECTION,
        Self::GUEST_ACCESS,
        Self::SECRET_ID,
        Self::BINDING,
        Self::RETIRED_GUEST,
        Self::RETIRED_ORDER,
        Self::ASSET,
        Self::ASSET_CHUNK,
        Self::ASSET_LIST,
        Self::ASSET_ENTRY,
        Self::PACK_ASSETS,
        Self::UPLOADS,
        Self::ASSIGNMENT,
        Self::ASSIGNMENT_KEY,
        Self::TIMER,
        Self::HOLIDAY,
        Self::MATCH_BYTES,
        Self::LINK,
        Self::LINK_ORDER,
        Self::MATCH,
        Self::MATCH_DUE,
        Self::MATCH_LISTING,
        Self::FAILED_WEBHOOK,
        Self::PLAYER_CORRESPONDENCE,
        Self::CORRESPONDENCE,
        Self::LOGIN_END,
        Self::ERASED,
        Self::LOGIN,
        Self::PROTECTED_GUEST,
        Self::CORRESPONDENCE_CHUNK,
        Self::PERSISTENT_ROOM,
        Self::PACK_CORRESPONDENCE,
        Self::PACK_REPORT,
        Self::LAST_VISIT,
        Self::WEBHOOK_NODE,
        Self::AWAY_NAME,
        Self::PLAYER_LOGIN,
        Self::PENDING_ERASURE,
        Self::DEFERRED_REPORT,
        Self::REVOCATION,
        Self::SCRUBBED,
        Self::CORRESPONDENCE_DUE,
        Self::EXTERNAL_ID,
        Self::PLAYER_LINK,
        Self::WEBHOOK,
        Self::EXPIRING_GUEST,
        Self::BANNED_ID,
        Self::LOGINS_ENDED,
        Self::REPORT_CHUNK,
        Self::PLAYER_REPORT,
        Self::COUNTER,
        Self::REPORT_DAY,
        Self::EMAIL,
        Self::REPORT_FAILURE,
        Self::RATING,
        Self::RATING_RANK,
        Self::REPORT_ID,
        Self::RATING_COUNT,
        Self::PACK,
        Self::PACK_CHUNK,
        Self::RATED_BATTLE,
        Self::BLOCK,
        Self::OPEN_REPORT,
        Self::PLAYER,
        Self::PENDING_REPORT,
        Self::REPORT,
        Self::PLAYER_REPORT_INDEX,
        Self::UNSYNCED_RATING,
        Self::BAN,
        Self::BAN_END,
        Self::PENDING_CHUNK,
        Self::REPORT_DETAILS,
        Self::CHECKPOINT,
        Self::SINGLE,
    ];

    pub(crate) const fn new(tag: u8, suffix_len: usize) -> Self {
        Self { tag, suffix_len }
    }

    /// Builds a key by concatenating these parts.
    pub(crate) fn key(self, parts: &[&[u8]]) -> Vec<u8> {
        let key = [&[&[self.tag][..]], parts].concat().concat();
        debug_assert_eq!(
            key.len(),
            1 + self.suffix_len,
            "all keys of a kind must have the same length"
        );
        key
    }

    /// Returns whether a key is of this kind.
    pub(crate) fn contains(self, key: &[u8]) -> bool {
        key.first() == Some(&self.tag) && key.len() == 1 + self.suffix_len
    }

    /// Returns the first and last possible keys with this prefix.
    pub(crate) fn span(self, parts: &[&[u8]]) -> (Vec<u8>, Vec<u8>) {
        let mut first = [&[&[self.tag][..]], parts].concat().concat();
        let mut last = first.clone();
        first.resize(1 + self.suffix_len, 0);
        last.resize(1 + self.suffix_len, u8::MAX);
        (first, last)
    }
}

/// Length of an email address's hash in a key.
const EMAIL_KEY: usize = 32;
/// Length of a pack reference's hash in a key.
const PACK_KEY: usize = 32;
/// Length of a rule set id's hash in a key.
const RULE_SET_KEY: usize = 8;
/// Length of a number in a key.
const NUMBER_KEY: usize = 8;
/// Length of a chunk's id in a key: the blob's number followed by the chunk's.
const BLOB_KEY: usize = NUMBER_KEY + 2;
/// Length of a [`MatchKey`](crate::MatchKey).
const MATCH_KEY: usize = 16;
/// Length of a room id in a key.
const ROOM_KEY: usize = crate::ids::NANO_ID_LEN;
/// Length of a player id in a key.
pub(crate) const PLAYER_KEY: usize = crate::ids::NANO_ID_LEN;
/// Length of a banned player or network in a key.
pub(crate) const BAN_KEY: usize = PLAYER_KEY;
