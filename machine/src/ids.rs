//! Identifier types. Each kind of id has its own type, so a room id cannot be passed as a player id.
//!
//! Ids are validated when they are parsed, so every value is well formed.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

use crate::limits::{
    EMAIL_LEN_MAX, GAME_ID_LEN_MAX, KEY_LEN_MAX, RULE_SET_ID_LEN_MAX, SOCKET_ID_LEN_MAX,
};
use crate::seats::Seat;

/// Length of a [`NanoId`] in characters, on the wire and in storage.
pub(crate) const NANO_ID_LEN: usize = 21;

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-";

/// Error returned when a string is not a valid id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid id")]
pub struct InvalidId;

/// An id of 21 characters from `A-Z a-z 0-9 _ -`, used for players, pets, rooms, tokens and animations (docs/protocol
/// §0.2).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NanoId([u8; NANO_ID_LEN]);

impl NanoId {
    /// Creates an id from random or hashed bytes. It uses the low six bits of each of the first 21 bytes.
    pub fn from_entropy(bytes: &[u8; 32]) -> Self {
        let mut id = [0; NANO_ID_LEN];
        for (slot, byte) in id.iter_mut().zip(bytes) {
            *slot = ALPHABET[usize::from(byte & 63)];
        }
        Self(id)
    }

    /// Returns the id in its wire form.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("ids contain only ASCII")
    }
}

impl FromStr for NanoId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let bytes: [u8; NANO_ID_LEN] = text.as_bytes().try_into().map_err(|_| InvalidId)?;
        if is_nano(&bytes) { Ok(Self(bytes)) } else { Err(InvalidId) }
    }
}

fn is_nano(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'))
}

impl fmt::Display for NanoId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for NanoId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for NanoId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for NanoId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        text.parse().map_err(D::Error::custom)
    }
}

macro_rules! nano_newtype {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub NanoId);

        impl $name {
            /// Returns the id in its wire form.
            pub fn as_str(&self) -> &str {
                self.0.as_str()
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            fn from_str(text: &str) -> Result<Self, InvalidId> {
                text.parse().map(Self)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

nano_newtype!(
    /// Id of a player account, guest or registered.
    PlayerId
);

const BOT_PREFIX: &str = "serverv2_bot_";

impl PlayerId {
    /// The placeholder for the opponent in the report of a solo battle.
    pub const NOBODY: Self = Self(NanoId(*b"no_player____________"));

    /// The placeholders: for an erased player in seat A, for one in any other seat, and [`Self::NOBODY`]. No account has
    /// these ids.
    pub const PLACEHOLDERS: [Self; 3] = [
        Self(NanoId(*b"deleted_player______A")),
        Self(NanoId(*b"deleted_player______B")),
        Self::NOBODY,
    ];

    /// Returns the placeholder id that replaces an erased player in reports.
    pub fn erased(seat: Seat) -> Self {
        Self::PLACEHOLDERS[usize::from(seat != Seat::A)]
    }

    /// Returns whether this is a placeholder, such as that for an erased player.
    pub fn is_erased(self) -> bool {
        Self::PLACEHOLDERS.contains(&self)
    }

    /// Returns the id of one of the server's bots. Ids sort by this number.
    pub fn bot(number: u16) -> Self {
        let mut id = [0; NANO_ID_LEN];
        id.copy_from_slice(format!("{BOT_PREFIX}{number:08}").as_bytes());
        Self(NanoId(id))
    }

    /// Returns whether this is one of the server's bots.
    pub fn is_bot(self) -> bool {
        self.0.0.starts_with(BOT_PREFIX.as_bytes())
    }
}

nano_newtype!(
    /// A token's `jti`. The first 14 characters identify its family, which all tokens of one login share. The rest
    /// distinguishes the tokens within the family.
    TokenId
);

impl TokenId {
    /// Returns the token's family.
    pub fn family(&self) -> FamilyId {
        let mut family = [0; FAMILY_ID_LEN];
        family.copy_from_slice(&self.0.0[..FAMILY_ID_LEN]);
        FamilyId(family)
    }

    /// Creates a token id in `family`, taking the remaining characters from `end`.
    pub(crate) fn in_family(family: FamilyId, end: NanoId) -> Self {
        let mut id = end;
        id.0[..FAMILY_ID_LEN].copy_from_slice(&family.0);
        Self(id)
    }

    /// Returns this id with the number after that of `previous`. The number is the first character after the family's,
    /// and wraps around. It orders tokens that were issued within one second.
    pub(crate) fn numbered_after(mut self, previous: Self) -> Self {
        self.0.0[FAMILY_ID_LEN] = ALPHABET[(previous.number() + 1) % ALPHABET.len()];
        self
    }

    /// Returns whether this token's number is among the 16 that follow the other's.
    pub(crate) fn follows(self, other: Self) -> bool {
        (1..=16).contains(&((ALPHABET.len() + self.number() - other.number()) % ALPHABET.len()))
    }

    fn number(self) -> usize {
        ALPHABET.iter().position(|it| *it == self.0.0[FAMILY_ID_LEN]).unwrap_or_default()
    }
}

nano_newtype!(
    /// Id of a battle room. It is derived from the log position and the seed, so it is never reused.
    RoomId
);

macro_rules! text_newtype {
    ($(#[$doc:meta])* $name:ident, $max:expr, $allowed:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
        #[serde(transparent)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Returns the id in its wire form.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            fn from_str(text: &str) -> Result<Self, InvalidId> {
                let allowed: fn(char) -> bool = $allowed;
                if text.is_empty() || text.len() > $max || !text.chars().all(allowed) {
                    return Err(InvalidId);
                }
                Ok(Self(text.into()))
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
                text.parse().map_err(D::Error::custom)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text_newtype!(
    /// Id of a Socket.IO connection. A session may use many over time.
    SocketId,
    SOCKET_ID_LEN_MAX,
    |c| !c.is_control()
);
text_newtype!(
    /// A request id chosen by a client (`requestId`, `Idempotency-Key`).
    ClientKey,
    KEY_LEN_MAX,
    |c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-')
);

text_newtype!(
    /// An email address. Its format is validated at the API boundary. Addresses are compared as exact strings
    /// (docs/protocol §9).
    Email,
    EMAIL_LEN_MAX,
    |c| c.is_ascii_graphic()
);

text_newtype!(
    /// The code that players type to join a private room: six upper-case letters and digits.
    PrivateRoomCode,
    PRIVATE_ROOM_CODE_LEN,
    |c| c.is_ascii_uppercase() || c.is_ascii_digit()
);

text_newtype!(
    /// Id of a game.
    GameId,
    GAME_ID_LEN_MAX,
    is_name_character
);

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.')
}

impl GameId {
    /// Returns the game of the packs with this `id`, or the one that a request means by it. That can be any text. Blanks
    /// around it do not count, and one that is no game's id loses its other characters and gets a hash.
    pub fn of_pack(id: &str) -> Self {
        let id =
            id.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{200b}' | '\u{feff}'));
        id.parse().unwrap_or_else(|InvalidId| {
            let words = id.split(|c| !is_name_character(c)).filter(|word| !word.is_empty());
            let kept = words.flat_map(|word| word.chars().chain(['-']));
            let kept: String = kept.take(GAME_ID_LEN_MAX - 8).collect();
            let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(id).into();
            Self(format!("{kept}{:08x}", u32::from_be_bytes([a, b, c, d])).into())
        })
    }

    /// Returns whether this id ends like one that [`Self::of_pack`] has given a hash.
    pub fn may_have_hash(&self) -> bool {
        self.0.rsplit('-').next().is_some_and(|it| {
            it.len() >= 8 && it.bytes().rev().take(8).all(|c| c.is_ascii_hexdigit())
        })
    }

    /// Returns the id of a cluster's only game, until a node has named it.
    pub(crate) fn provisional() -> Self {
        Self("default".into())
    }
}

impl std::borrow::Borrow<str> for GameId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// Id of a rule set, which also identifies its queue and its ratings.
///
/// Packs and clients know only its [name](Self::name), and `parse` accepts no more. In stored data, the name has the prefix
/// `GAME/`, except in the cluster's first game: see [`Game::key`](crate::Game::key).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct RuleSetId(Arc<str>);

impl RuleSetId {
    /// Parses the stored form.
    pub fn from_stored(text: &str) -> Result<Self, InvalidId> {
        let Some((game, name)) = text.split_once('/') else { return text.parse() };
        Ok(name.parse::<Self>()?.within(Some(&game.parse()?)))
    }

    /// Returns the stored form.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the id within its game.
    pub fn name(&self) -> &str {
        self.0.split_once('/').map_or(self.as_str(), |(_, name)| name)
    }

    /// Returns the game of a stored id. `first` is from [`Machine::first_game`](crate::Machine::first_game).
    pub fn game(&self, first: &GameId) -> GameId {
        self.named_game().unwrap_or_else(|| first.clone())
    }

    /// Returns the game of a stored id, unless that is the first game.
    pub fn named_game(&self) -> Option<GameId> {
        self.prefix().map(|game| GameId(game.into()))
    }

    pub(crate) fn prefix(&self) -> Option<&str> {
        self.0.split_once('/').map(|(game, _)| game)
    }

    pub(crate) fn within(&self, game: Option<&GameId>) -> Self {
        match game {
            _ if game.map(GameId::as_str) == self.prefix() => self.clone(),
            Some(game) => Self(format!("{game}/{}", self.name()).into()),
            None => Self(self.name().into()),
        }
    }
}

impl FromStr for RuleSetId {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let fits = (1..=RULE_SET_ID_LEN_MAX).contains(&text.len());
        (fits && text.chars().all(is_name_character)).then(|| Self(text.into())).ok_or(InvalidId)
    }
}

impl<'de> Deserialize<'de> for RuleSetId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        Self::from_stored(&text).map_err(D::Error::custom)
    }
}

impl fmt::Display for RuleSetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(crate) const PRIVATE_ROOM_CODE_LEN: usize = 6;

/// Letters and digits that are not easily confused with each other.
const UNAMBIGUOUS_ALPHABET: &[u8; 30] = b"23456789ABCDEFGHJKMNPQRSTVWXYZ";

impl PrivateRoomCode {
    /// Creates a code from random or hashed bytes.
    pub(crate) fn from_entropy(bytes: &[u8; 32]) -> Self {
        let letter = |pair: &[u8]| {
            let number = u16::from_be_bytes([pair[0], pair[1]]);
            char::from(UNAMBIGUOUS_ALPHABET[usize::from(number) % UNAMBIGUOUS_ALPHABET.len()])
        };
        Self(bytes.chunks(2).take(PRIVATE_ROOM_CODE_LEN).map(letter).collect::<String>().into())
    }
}

/// Number of leading characters of a [`TokenId`] that identify its family.
pub(crate) const FAMILY_ID_LEN: usize = 14;

/// Id of a token family: all tokens derived from one login. They are revoked together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct FamilyId([u8; FAMILY_ID_LEN]);

impl FamilyId {
    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the id with which a record's key ends.
    pub(crate) fn at_end_of(key: &[u8]) -> Option<Self> {
        key.last_chunk().copied().filter(|bytes: &[u8; FAMILY_ID_LEN]| is_nano(bytes)).map(Self)
    }
}

impl<'de> Deserialize<'de> for FamilyId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <[u8; FAMILY_ID_LEN]>::deserialize(deserializer)?;
        if is_nano(&bytes) { Ok(Self(bytes)) } else { Err(D::Error::custom(InvalidId)) }
    }
}

impl fmt::Display for FamilyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::str::from_utf8(&self.0).expect("ids contain only ASCII"))
    }
}

/// Id of one login context of a player. It is chosen by the client, which keeps it across page reloads, or generated by
/// the gateway.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId {
    /// The wire form, which also orders the ids.
    pub(crate) text: Arc<str>,
    pub(crate) away: Option<Arc<Away>>,
}

impl SessionId {
    /// Returns the id in its wire form.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// What an away session holds (`correspondence/state.rs`). No client can open such a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Away {
    /// A ticket for a correspondence battle. The session without one holds its player's vacant seats.
    pub(crate) ticket: Option<NanoId>,
    /// Whether the ticket is an invitation.
    pub(crate) is_invitation: bool,
}

impl SessionId {
    pub(crate) fn is_invitation(&self) -> bool {
        self.away.as_ref().is_some_and(|away| away.is_invitation)
    }
}

/// Identifies a session: one login context of a player. Tickets, seats and sockets belong to a session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionKey {
    /// The player.
    pub player: PlayerId,
    /// The session's id, unique per player.
    pub session: SessionId,
}

impl SessionKey {
    /// Returns a key that sorts before all session keys of the player.
    pub(crate) fn lower_bound(player: PlayerId) -> Self {
        Self { player, session: SessionId { text: "".into(), away: None } }
    }

    /// Returns the away session that holds a player's vacant seats (`correspondence/state.rs`).
    pub(crate) fn away(player: PlayerId) -> Self {
        Self { player, session: Away { ticket: None, is_invitation: false }.into() }
    }

    /// Returns the away session that holds a ticket or an invitation for a correspondence battle.
    pub fn for_ticket(player: PlayerId, id: NanoId, is_invitation: bool) -> Self {
        Self { player, session: Away { ticket: Some(id), is_invitation }.into() }
    }

    /// Returns whether this is an away session, which no client can open.
    pub fn is_away(&self) -> bool {
        self.session.away.is_some()
    }

    /// Returns whether this away session holds an invitation.
    pub fn is_invitation(&self) -> bool {
        self.session.is_invitation()
    }

    /// Returns the id of the ticket that this away session holds.
    pub fn ticket_id(&self) -> Option<NanoId> {
        self.session.away.as_ref()?.ticket
    }
}

impl fmt::Display for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.player, self.session)
    }
}

/// Id of a node in the cluster. It is permanently tied to one data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// Counts the starts of a node's process. The node increments and persists it at each start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);

/// Identifies one request of one process, so that it is applied only once even if it is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The node whose gateway created the request.
    pub node: NodeId,
    /// That node's incarnation.
    pub incarnation: Incarnation,
    /// Sequence number within the incarnation, starting at 1.
    pub sequence: u64,
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.incarnation.0, self.sequence)
    }
}
