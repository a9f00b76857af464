//! The replicated state machine: all state that the cluster agrees on, as one total, deterministic function.
//!
//! The Raft log is a sequence of [`Entry`]s. Every node applies the same entries to its own [`Machine`] and so gets the
//! same state, replies and [`Effect`]s. Each node delivers the effects that concern its own sockets. Nodes have no
//! other way to agree on game state.
//!
//! # Guarantees
//!
//! * **Pure.** Replies and effects depend only on the state, the records and the entry. The leader stamps time,
//!   randomness and ids into the [`Proposal`]. This crate does no I/O and never iterates in an order that differs
//!   between nodes; `clippy.toml` bans the APIs that would.
//! * **Total.** Every entry that decodes can be applied. A rejection is a value ([`Rejection`]) and changes nothing;
//!   invalid values are rejected or clamped. Disk errors are handled outside this crate.
//! * **Bounded.** Everything that grows has a limit in [`limits`], which also documents what happens at the limit. A
//!   limit has the same outcome on every node.
//! * **Exactly once.** A retried request gets its original reply and has no effects.
//! * **Append-only.** Entries and snapshots of every released version remain decodable. Changed behaviour is gated by a
//!   feature level that all nodes support.
//!
//! # Glossary
//!
//! | Term | Meaning |
//! |---|---|
//! | session | a player's login context: (player, session id). It exists while it is connected |
//! | socket | a connection of a session; the newest open one is the session's current socket |
//! | ticket | a session's entry in the queue; *suspended* while the session is disconnected; *held* until it is validated against a new pack |
//! | room | the seats, a battle's set-up and its inputs; *live* until an end is recorded |
//! | seat | one player's position in a room; A is the oldest ticket. *Lost* during the grace period, *gone* after it |
//! | bound | describes a seat whose session replaced a lost one |
//! | step | an input of a scripted battle that calls its rules; it is stored with a fingerprint or with its result |
//! | coordinator | the node that is first to propose a battle's ticks and its end |
//! | owner | the coordinator of a scripted battle, which alone runs its steps |
//! | secret id | what a client without tokens keeps in place of its player's public id; an *open* guest has neither that nor a token |
//! | family | all tokens derived from one login; they are revoked together |
//! | process | one run of a node, identified by its incarnation |
//! | window | the replies cached to deduplicate one process's requests |
//! | code | verification code that proves ownership of an email address; stored as a keyed hash |
//! | source | a client's IP address, as used to rate-limit verification codes |
//! | outside | stored in an external database that the server queries, instead of in the records |
//! | stored pack | scripted rules stored in the records; *complete* once all parts are stored |
//! | queue | the tickets of one rule set |
//! | ban | bars a player, or all clients in a network, from playing |
//! | private room | a lobby that players join by code; its *host* controls it |
//! | persistent room | a private room that waits for its host while they are away |
//! | invitation | a ticket for a correspondence battle that only its recipient can accept |
//! | correspondence battle | a battle whose players come and go; *idle* while its room is in the records instead of in memory |
//! | away session | holds the seat or ticket of a correspondence battle while no client does |
//! | assignment | what a studio's backend has said about a battle that it has started |
//! | holiday | a time during which a player's clocks are paused in all their correspondence battles |
//! | report | the stored record of a battle; *open* while the battle runs, its messages *pending* until rendered |
//! | due | an action scheduled for a log time; [`Machine::next_deadline`] returns the earliest such time |
//!
//! # Map
//!
//! A proposal (`entry`) passes through `apply`, which deduplicates it (`dedup`), runs what is `due`, and dispatches it by
//! the table in `commands`. The command changes the [`Machine`] (`state`) and the [`Records`], and returns a reply
//! (`applied`) or a `rejection`, with its `effect`s. A `snapshot` holds the whole state, and `inventory` counts it.
//! `timers` schedules actions for battles that may not be in memory.
//!
//! Each feature has a directory. Its `mod.rs` describes it and has its data, `commands.rs` has its commands, `state.rs`
//! the transitions that they share, and `view.rs` its queries, which borrow the state at one Raft log position. A small
//! part of a feature has all of these in one file. Features call each other, mostly through methods of [`Machine`].
//!
//! | Directory | Feature |
//! |---|---|
//! | `nodes` | processes, the feature level, and the limits on each node's battles |
//! | `games` | games, their active packs, and the game of a stored rule set |
//! | `packs` | stored rules and their assets, uploads, and engines in Node.js |
//! | `accounts` | players, email addresses and their codes, the external database, and external ids |
//! | `guests` | secret ids, and the expiry of inactive guests |
//! | `tokens` | logins and revocations |
//! | `sessions` | sessions, their sockets, and what is kept for one that is away |
//! | `bans` | bans of players and networks |
//! | `erasures` | the removal of a player's data |
//! | `queues` | tickets, and the search for opponents |
//! | `private_rooms` | lobbies and their members |
//! | `rematches` | offers of another battle, and last opponents |
//! | `correspondence` | battles whose players come and go, and invitations to them |
//! | `backend` | battles that a studio's backend starts |
//! | `starts` | what these five ways to start a battle share: their rules, blocks, seating and links |
//! | `battles` | rooms, inputs, the presence of players, spectators, coordinators and the end |
//! | `scripted` | the steps and checkpoints of scripted battles |
//! | `matches` | matches of boardgame.io games, which have neither rooms nor accounts |
//! | `results` | the result record of each ended battle |
//! | `ratings` | ratings and leaderboards |
//! | `reports` | battle reports and statistics |
//! | `webhooks` | the outbox of events |
//! | `restores` | epochs, and what a restore must not undo |
//! | `replay` | the behaviour of lower feature levels; skip it unless you work on upgrades |
//!
//! The base modules import no feature: `limits`, `levels`, `codec`, `ord_map`, `seats`, `ids`, `networks`, `clock` and
//! `records`.
//!
//! # Adding a command
//!
//! 1. Add its struct with `Display` and `CommandHandler` implementations to its feature's `commands.rs`. The
//!    `CommandHandler` defines the command's behaviour and its constants: the next `POSITION`, a unique `KIND`, and the
//!    `LEVEL` that proposers must wait for (a new one if older builds may run in the same cluster; see `levels.rs`).
//! 2. Add a row with its reply type at the **end** of the table in `commands/mod.rs`. Add a new kind of reply at the end of
//!    [`Reply`] and to the list in `applied.rs`.
//! 3. Add a script to `testscripts/`, a row to `generator/src/table.rs`, and its encoding to `tests/golden/`.
//!
//! Everything else is generated from the table, and an incomplete command does not compile.

mod accounts;
mod applied;
mod apply;
mod backend;
mod bans;
mod battles;
mod clock;
mod codec;
mod commands;
mod correspondence;
mod dedup;
mod due;
mod effect;
mod entry;
mod erasures;
mod games;
mod guests;
mod ids;
mod inventory;
mod levels;
pub mod limits;
mod matches;
mod networks;
mod nodes;
mod ord_map;
mod packs;
mod private_rooms;
mod queues;
mod ratings;
mod records;
mod rejection;
mod rematches;
mod replay;
mod reports;
mod restores;
mod results;
mod scripted;
mod seats;
mod sessions;
mod snapshot;
mod starts;
mod state;
mod timers;
mod tokens;
mod webhooks;

pub use accounts::AccountsLocation;
pub use accounts::codes::{CodeLimits, Purpose};
pub use accounts::external_ids::{external_id, linked_player};
pub use applied::{
    Abandoned, Applied, AppliedEntry, Done, Ended, InMatch, InPrivateRoom, Issued, Numbered,
    Opened, Posted, Queued, Reply, Started, Swept, TokenPair, UnexpectedReply,
};
pub use backend::{Assignment, AssignmentsView};
pub use bans::{Ban, BanTarget, BansView};
pub use battles::input::{
    BattleSetup, ClockKind, Clocks, CodeHash, Digest, Grace, Input, LeaveReason, NumberedInput,
    PackRef, SetupSeat,
};
pub use battles::outcome::{
    ABORTED, BattleResult, EXPIRED, EndReason, Outcome, Score, Standing, UNDECIDED,
};
pub use battles::version::BattleVersion;
pub use battles::view::{EndView, RoomView, SeatView};
pub use clock::{LogTime, WallTime};
pub use codec::{Added, Blob, CodecError, with_fields_of};
pub use commands::*;
pub use correspondence::invitations::Invitation;
pub use correspondence::{CorrespondenceRow, CorrespondenceView, News, Turn};
pub use dedup::{DedupFloor, KeyScope, ScopedKey};
pub use effect::Effect;
pub use entry::{Entry, Proposal, decode_entry, encode_entry, encoded_len};
pub use erasures::{ErasedId, ErasuresView, InvalidErasedId, Mention, MentionKind, PendingErasure};
pub use games::{Game, UnknownGame};
pub use guests::visits::VisitsView;
pub use guests::{
    Binding, GuestAccess, SecretId, has_no_open_guests, has_secret_id, is_about_guests,
    is_open_guest, is_protected,
};
pub use ids::{
    ClientKey, Email, FamilyId, GameId, Incarnation, InvalidId, NanoId, NodeId, PlayerId,
    PrivateRoomCode, RequestId, RoomId, RuleSetId, SessionId, SessionKey, SocketId, TokenId,
};
pub use inventory::Inventory;
pub use levels::{DEFAULTS_LEVEL, FIRST_LEVEL, LATEST_LEVEL, SAFEGUARDS_LEVEL, SERVED_LEVEL_MIN};
pub use matches::budget::{MatchBudget, MatchTotal, Payer};
pub use matches::store::{MatchPart, MatchesView};
pub use matches::{
    Credential, Match, MatchKey, MatchKind, MatchPosition, MatchRejection, MatchSeat, MatchWebhook,
    SeatProof,
};
pub use networks::{InvalidNetwork, Network};
pub use nodes::view::{NodeTable, NodeView};
pub use packs::assets::{ASSET_CHUNK_BYTES, Asset, AssetList, AssetsView};
pub use packs::{PacksView, StoredPack};
pub use private_rooms::{
    HashedPassword, Member, PrivateRoom, PrivateRoomChanged, PrivateRoomConfig, PrivateRoomNotice,
    PrivateRoomRejection, PrivateRoomResult, PrivateRoomStage,
};
pub use queues::view::{TicketView, WaitReason, WaitStatus};
pub use queues::{
    BattleMode, Candidate, CandidatePool, Eligibility, Pairing, QueueConfig, RatingSystem,
    RatingWindow, RuleSetChoice, SearchResult,
};
pub use ratings::{
    GlickoState, RATING_MAX, RATING_MIN, RATING_START, RatedBattle, Rating, RatingsView,
};
pub use records::{KeyKind, KeyValue, MemoryRecords, Order, Player, RecordIter, Records, Value};
pub use rejection::Rejection;
pub use rematches::Rematch;
pub use reports::{
    ERASED_NAME, MissingReason, PendingReport, PlayerStats, RULES_FAILED, ReportDetails, ReportEnd,
    ReportId, ReportMessages, ReportResult, ReportRow, ReportStatistics, ReportsView,
};
pub use restores::protections::Protection;
pub use restores::{Epoch, RestoreStage};
pub use results::status::SeatStatus;
pub use results::{ResultRecord, ResultSeat, ResultsView};
pub use scripted::checkpoints::Checkpoint;
pub use scripted::{Fingerprint, OwnedStep, StepRecord};
pub use seats::{PerSeat, Seat, Seats};
pub use sessions::departures::Departure;
pub use sessions::view::SessionView;
pub use snapshot::Snapshot;
pub use starts::blocks::BlocksView;
pub use starts::links::SharedLink;
pub use starts::rules::{Audience, Origin};
pub use starts::seating::{EndSides, SeatRange, Seating, Sides, Terms};
pub use state::{ClusterCounts, Machine, Position};
pub use tokens::{Login, TokenLifetimes};
pub use webhooks::{EventId, OutboxEntry, Subject, Webhook, WebhookEvent, WebhooksView};
