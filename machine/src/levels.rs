//! Feature levels, which let different builds run in one cluster.
//!
//! All nodes apply the same Raft log. It must therefore contain nothing that an older build cannot decode, or would
//! apply with a different outcome, while such a build may be in the cluster. Each such feature belongs to a *feature
//! level*. A node announces the highest level it supports in [`NodeUp`](crate::NodeUp), and the active level is part of
//! the replicated state. [`RaiseLevel`](crate::RaiseLevel) raises it, and is rejected until every live node supports
//! the new level. The level never decreases. From then on, a node that does not support it is not admitted and cannot
//! load a snapshot taken at that level.
//!
//! | Level | Since | Feature |
//! |---|---|---|
//! | 1 | 0.1.0 | all commands up to `CloseStaleReports`, with their original outcomes |
//! | 2 | 0.1.0 | [`DrainNode`](crate::DrainNode): a node that is about to stop hands off the battles it coordinates |
//! | 2 | 0.1.0 | [`StateDigest`](crate::StateDigest): replicas of a battle are compared while it runs |
//! | 2 | 0.1.0 | [`ForgetNode`](crate::ForgetNode): a permanently removed node frees its slot |
//! | 3 | 0.1.0 | a session's older sockets are tracked, and one of them replaces the current one when it closes ([`SOCKETS_LEVEL`]) |
//! | 4 | 0.1.0 | [`StorePack`](crate::StorePack): the cluster stores scripted rules |
//! | 4 | 0.1.0 | such a pack can be activated once it is completely stored, whichever packs the nodes have loaded |
//! | 4 | 0.1.0 | [`FailBattle`](crate::FailBattle): the report of an aborted battle includes the cause |
//! | 4 | 0.1.0 | [`EndBattle`](crate::EndBattle) with [`EndReason::Rules`](crate::EndReason::Rules) |
//! | 4 | 0.1.0 | a larger backlog of pending reports ([`BACKLOG_LEVEL`]) |
//! | 5 | 0.1.0 | one queue per rule set, and rated battles ([`QUEUES_LEVEL`]) |
//! | 5 | 0.1.0 | [`OpenPrivateRoom`](crate::OpenPrivateRoom) and the other private room commands |
//! | 5 | 0.1.0 | [`BlockPlayer`](crate::BlockPlayer): prevents two players from being paired |
//! | 6 | 0.1.0 | [`PutBan`](crate::PutBan): bans |
//! | 6 | 0.1.0 | [`ErasePlayer`](crate::ErasePlayer): erases a player's data |
//! | 7 | 0.3.0 | [`SaveCheckpoint`](crate::SaveCheckpoint), [`PauseClocks`](crate::PauseClocks): scripted battles are rebuilt quickly and without using up clock time |
//! | 7 | 0.3.0 | [`EndBattleWithReason`](crate::EndBattleWithReason), and reports store their [`ReportDetails`](crate::ReportDetails) |
//! | 7 | 0.3.0 | [`JoinChecked`](crate::JoinChecked), [`RecheckTicket`](crate::RecheckTicket), [`StartCheckedPrivateRoom`](crate::StartCheckedPrivateRoom); activating a pack puts all tickets on hold ([`CHECKS_LEVEL`]) |
//! | 8 | 0.3.0 | [`Spectate`](crate::Spectate); tickets and spectators survive a disconnect, and absent members leave their private room ([`PRESENCE_LEVEL`]) |
//! | 8 | 0.3.0 | [`Input::Surrender`](crate::Input::Surrender); a battle has no winner if both players stay away, or if a ready player leaves before the start |
//! | 8 | 0.3.0 | an ended room is kept for a player who is away; a kicked player cannot rejoin at once |
//! | 8 | 0.3.0 | [`ProtectGuest`](crate::ProtectGuest), [`ClaimGuest`](crate::ClaimGuest): a guest can require a token ([`PROTECTION_LEVEL`]) |
//! | 8 | 0.3.0 | [`AdvanceErasure`](crate::AdvanceErasure): erasures are listed, finish by themselves and leave no id behind ([`COMPLETE_ERASURE_LEVEL`]) |
//! | 8 | 0.3.0 | [`SetGuestExpiry`](crate::SetGuestExpiry), [`RecordVisit`](crate::RecordVisit), [`ExpireGuests`](crate::ExpireGuests): inactive guests can be deleted ([`EXPIRY_LEVEL`]) |
//! | 8 | 0.3.0 | a scripted battle is coordinated by the less busy of its players' nodes, and all nodes share overdue reports ([`SPREAD_LEVEL`]) |
//! | 9 | 0.3.0 | a choice in a scripted battle can be the value of a form |
//! | 10 | 0.4.0 | logins and revocations are in the records, and refresh tokens are numbered ([`STORED_LOGINS_LEVEL`]) |
//! | 10 | 0.4.0 | a spectator who disconnects just after the end gets the result on reconnecting ([`MISSED_END_LEVEL`]) |
//! | 10 | 0.4.0 | [`Rendered::Deferred`](crate::Rendered::Deferred): a report is rendered when it is first read ([`DEFERRED_REPORTS_LEVEL`]) |
//! | 11 | 0.4.0 | [`OpenPersistentRoom`](crate::OpenPersistentRoom): a private room waits for its host, and its rematches swap seats ([`PERSISTENT_ROOMS_LEVEL`]) |
//! | 11 | 0.4.0 | a battle against a bot is unrated ([`UNRATED_BOTS_LEVEL`]) |
//! | 11 | 0.4.0 | [`PostTicket`](crate::PostTicket), [`OpenCorrespondence`](crate::OpenCorrespondence): correspondence battles, and clocks with an increment or a loss on timeout ([`CORRESPONDENCE_LEVEL`]) |
//! | 11 | 0.4.0 | [`SetWebhooks`](crate::SetWebhooks): events are written to an outbox ([`WEBHOOKS_LEVEL`]) |
//! | 11 | 0.4.0 | [`LinkPlayer`](crate::LinkPlayer): a player can have an id in the studio's own login ([`EXTERNAL_IDS_LEVEL`]) |
//! | 11 | 0.4.0 | a stored pack has room for the assets of its look ([`ASSETS_LEVEL`]) |
//! | 12 | 0.5.0 | [`ConfirmStep`](crate::ConfirmStep), [`AppendStep`](crate::AppendStep): the steps of scripted battles are stored with a fingerprint or their result ([`STEPS_LEVEL`]) |
//! | 12 | 0.5.0 | a scripted battle's set-up has the level at which it began, which selects its random generator ([`STEPS_LEVEL`]) |
//! | 12 | 0.5.0 | [`StartUpload`](crate::StartUpload) and the other asset commands: assets are stored by hash, apart from the rules ([`SHARED_ASSETS_LEVEL`]) |
//! | 13 | 0.5.0 | the rules decide the result of a forfeit, an unplayed battle is aborted, and the loss of a node pauses the clocks ([`RESULTS_LEVEL`]) |
//! | 13 | 0.5.0 | [`RecordRoundTrip`](crate::RecordRoundTrip), [`AdvanceRestore`](crate::AdvanceRestore); a ban outlives an erasure ([`RESULTS_LEVEL`]) |
//! | 13 | 0.5.0 | a spectator can join a persistent room during its battle ([`LATE_SPECTATORS_LEVEL`]) |
//! | 13 | 0.5.0 | [`DeclineRematch`](crate::DeclineRematch): a ticket can offer a rematch, and the host of a persistent room can be ready ([`REMATCH_LEVEL`]) |
//! | 13 | 0.5.0 | a [`SharedLink`](crate::SharedLink) finds its battle after its private room or invitation is gone ([`LINKS_LEVEL`]) |
//! | 13 | 0.5.0 | a battle has one to eight seats, and a host can set its options ([`SEATING_LEVEL`]) |
//! | 13 | 0.5.0 | [`NodeUp`](crate::NodeUp) and [`ActivatePack`](crate::ActivatePack) check the engines in Node.js, and [`SetEngines`](crate::SetEngines) changes a node's ([`ENGINES_LEVEL`]) |
//! | 13 | 0.5.0 | [`EndReason::Undecided`](crate::EndReason::Undecided) ([`RESULTS_LEVEL`]) |
//! | 13 | 0.5.0 | a lost seat has the id of its last socket ([`LOST_SOCKET_LEVEL`]) |
//! | 13 | 0.5.0 | [`StartBattle`](crate::StartBattle) and the other commands of a studio's backend ([`BACKEND_LEVEL`]) |
//! | 13 | 0.5.0 | [`ChangeWebhooks`](crate::ChangeWebhooks): failed events are kept; events for little time and for news ([`BACKEND_LEVEL`]) |
//! | 14 | 0.6.0 | [`BeginEpoch`](crate::BeginEpoch) and the other commands that keep results and protections across a restore ([`EPOCH_LEVEL`]) |
//! | 14 | 0.6.0 | [`CommitStep`](crate::CommitStep) and the other commands of the one node that runs a scripted battle ([`OWNER_LEVEL`]) |
//! | 15 | 0.7.0 | [`ChangeAccess`](crate::ChangeAccess), [`SetOpenGuests`](crate::SetOpenGuests): a guest without a token has a secret id ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`Binding`](crate::Binding), [`ExpiryStep::Retire`](crate::ExpiryStep::Retire): an external database cannot bring back an email address or a guest ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`Serving`](crate::Serving), [`HoldAbsentSeats`](crate::HoldAbsentSeats), [`AwaitOwner`](crate::AwaitOwner): readings and excuses replace the pauses and credits of clocks ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | after [`BeginEpoch`](crate::BeginEpoch), no deadline decides a battle against a player who has not returned ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`ChangePrivateRoom`](crate::ChangePrivateRoom): a removal can be undone, and a room goes on without its absent host ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`RecordTurn`](crate::RecordTurn): the row keeps the news that a player has not answered ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`OfferGames`](crate::OfferGames), [`ChangeGames`](crate::ChangeGames): a cluster has several games ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | [`CreateMatch`](crate::CreateMatch), [`ChangeMatch`](crate::ChangeMatch): matches of boardgame.io games ([`DEFAULTS_LEVEL`]) |
//! | 15 | 0.7.0 | the other safe defaults that nodes of 0.6.0 would not keep ([`DEFAULTS_LEVEL`]) |
//! | 16 | 0.8.0 | a new scripted battle has frozen built-ins, stores the shape of its state and the failures of `validate` and `leave`, and gets its rule set's tables in order ([`SAFEGUARDS_LEVEL`]) |
//! | 16 | 0.8.0 | [`GameChange::MakeFirst`](crate::GameChange::MakeFirst): a new cluster has its database's first game ([`SAFEGUARDS_LEVEL`]) |
//! | 16 | 0.8.0 | [`MatchKind`](crate::MatchKind), [`MatchBudget`](crate::MatchBudget), [`RemoveMatches`](crate::RemoveMatches): a match knows whether it has a lobby, can be dealt again, and its bytes are limited ([`SAFEGUARDS_LEVEL`]) |
//! | 16 | 0.8.0 | [`RefreshTokens`](crate::RefreshTokens), [`ClaimGuest`](crate::ClaimGuest), [`AccessChange::TokenUsed`](crate::AccessChange::TokenUsed): a request for tokens can be repeated until they are used ([`SAFEGUARDS_LEVEL`]) |
//! | 16 | 0.8.0 | [`Protection::Renewal`](crate::Protection::Renewal); [`BeginEpoch`](crate::BeginEpoch) ends verification codes and invitations ([`SAFEGUARDS_LEVEL`]) |
//!
//! A new command declares its level next to its struct (the compiler enforces this), as does an existing command that
//! gains a new value. Below that level the proposal is rejected, and the proposer must do without the feature. Add a
//! row here. Put a changed decision into the command, as a field or a new variant, because a check of the level stays
//! forever. Where the outcome of an existing command must change, move the code of the old one to `replay/`. A node
//! proposes a command only after it has applied the required level, so the command always follows the level change in
//! the Raft log.

/// Feature level of a new cluster.
pub const FIRST_LEVEL: u32 = 1;

/// Lowest feature level at which a node serves anybody: the highest of the previous release. Lower ones are only replayed.
pub const SERVED_LEVEL_MIN: u32 = 15;

/// Highest feature level that this build supports. A node announces it in [`NodeUp`](crate::NodeUp).
pub const LATEST_LEVEL: u32 = 16;

/// From this level on, a session lasts as long as any of its sockets is open.
pub(crate) const SOCKETS_LEVEL: u32 = 3;

/// From this level on, up to 50,000 reports can be pending.
pub(crate) const BACKLOG_LEVEL: u32 = 4;

/// From this level on, the cluster stores scripted rules.
pub(crate) const PACKS_LEVEL: u32 = 4;

/// From this level on, each rule set has its own queue, and ratings, blocks and private rooms are available.
pub(crate) const QUEUES_LEVEL: u32 = 5;

/// From this level on, players and networks can be banned.
pub(crate) const BANS_LEVEL: u32 = 6;

/// From this level on, players can be erased.
pub(crate) const ERASURE_LEVEL: u32 = 6;

/// From this level on, scripted battles have checkpoints and clock pauses, and reports store the actual end reason.
pub(crate) const SCRIPTED_LEVEL: u32 = 7;

/// From this level on, a guest can require a token whatever the settings are.
pub(crate) const PROTECTION_LEVEL: u32 = 8;

/// From this level on, a team is only used with the pack that it was validated against.
pub(crate) const CHECKS_LEVEL: u32 = 7;

/// From this level on, a session that reconnects gets back all that it was in, and no player waits for an absent one
/// indefinitely.
pub(crate) const PRESENCE_LEVEL: u32 = 8;

/// From this level on, an erasure is replicated until it is finished, and the nodes then scrub their files.
pub(crate) const COMPLETE_ERASURE_LEVEL: u32 = 8;

/// From this level on, inactive guests can expire.
pub(crate) const EXPIRY_LEVEL: u32 = 8;

/// From this level on, coordinating scripted battles and rendering overdue reports is spread over the nodes.
pub(crate) const SPREAD_LEVEL: u32 = 8;

/// From this level on, logins and revocations are stored in the records, and limited per player.
pub(crate) const STORED_LOGINS_LEVEL: u32 = 10;

/// From this level on, a disconnect keeps a spectator of an ended battle for as long as its room exists.
pub(crate) const MISSED_END_LEVEL: u32 = 10;

/// From this level on, the report of a scripted battle can be deferred, and its pack is retained.
pub(crate) const DEFERRED_REPORTS_LEVEL: u32 = 10;

/// From this level on, a private room can be persistent.
pub(crate) const PERSISTENT_ROOMS_LEVEL: u32 = 11;

/// From this level on, bots have no ratings, and their opponents' ratings stay as they are.
pub(crate) const UNRATED_BOTS_LEVEL: u32 = 11;

/// From this level on, a battle can be played by correspondence. The replicas of older builds also know no optional
/// choices, increments or losses on timeout.
pub(crate) const CORRESPONDENCE_LEVEL: u32 = 11;

/// From this level on, events can be written to the outbox of webhooks.
pub(crate) const WEBHOOKS_LEVEL: u32 = 11;

/// From this level on, a player can have an external id.
pub(crate) const EXTERNAL_IDS_LEVEL: u32 = 11;

/// From this level on, a stored pack can be larger, for its assets.
pub(crate) const ASSETS_LEVEL: u32 = 11;

/// From this level on, the steps of scripted battles are stored with a fingerprint or their result, and a new battle
/// draws from a cryptographic generator.
pub(crate) const STEPS_LEVEL: u32 = 12;

/// From this level on, each asset is stored once, and packs share it.
pub(crate) const SHARED_ASSETS_LEVEL: u32 = 12;

/// From this level on, stored data can have another number of seats than two.
pub(crate) const SEATS_LEVEL: u32 = 12;

/// From this level on, a new scripted battle follows the rules for results in docs/battles.md, and restores and bans
/// are completed as docs/backup.md and docs/privacy.md describe.
pub(crate) const RESULTS_LEVEL: u32 = 13;

/// From this level on, a studio's backend can start and manage battles, and failed webhooks are kept.
pub(crate) const BACKEND_LEVEL: u32 = 13;

/// From this level on, a spectator can join a persistent room during its battle.
pub(crate) const LATE_SPECTATORS_LEVEL: u32 = 13;

/// From this level on, the players of an ended battle can agree on a rematch outside a private room, and the host of a
/// persistent room can be ready.
pub(crate) const REMATCH_LEVEL: u32 = 13;

/// From this level on, the battle that a shared link has led to is recorded.
pub(crate) const LINKS_LEVEL: u32 = 13;

/// From this level on, a lost seat has the id of its last socket.
pub(crate) const LOST_SOCKET_LEVEL: u32 = 13;

/// From this level on, a pack can run in Node.js, and a node needs the engines that are in use.
pub(crate) const ENGINES_LEVEL: u32 = 13;

/// From this level on, a battle can have another number of seats than two, sides, and options.
pub(crate) const SEATING_LEVEL: u32 = 13;

/// From this level on, all starts follow docs/starts.md, a private room keeps its seats and bots, a battle can have its
/// own grace period and sides that its rules have drawn, and an erasure lets the other players finish.
pub(crate) const TABLES_LEVEL: u32 = 14;

/// From this level on, each ended battle has a result record, and a restore or a recovery begins an epoch.
pub(crate) const EPOCH_LEVEL: u32 = 14;

/// From this level on, the coordinator of a scripted battle is its owner, which alone runs its steps.
pub(crate) const OWNER_LEVEL: u32 = 14;

/// From this level on, guests have secret ids, clocks have witnesses, and a cluster has several games.
pub const DEFAULTS_LEVEL: u32 = 15;

/// From this level on, the safeguards that need all nodes are in force. docs/upgrade.md lists them.
pub const SAFEGUARDS_LEVEL: u32 = 16;
