//! Behaviour levels: how builds of different age stand in one cluster.
//!
//! Nodes apply the same log, so whatever an older build can't read, or would apply with another outcome, may
//! not be in it while such a node may follow. It belongs to a *level*: the highest one that a build knows it
//! states in [`NodeUp`](crate::NodeUp), and the one in force is part of the replicated state. It is
//! raised by [`RaiseLevel`](crate::RaiseLevel), which is refused until every live node knows it, and never goes
//! down; a node that does not know it is not let in from then on, and neither is a snapshot of it.
//!
//! | Level | Since | What needs it |
//! |---|---|---|
//! | 1 | 0.1.0 | every command up to `CloseStaleReports`, and the outcomes they had then |
//! | 2 | 0.1.0 | [`DrainNode`](crate::DrainNode): a node that is about to go gives its homes away |
//! | 2 | 0.1.0 | [`StateDigest`](crate::StateDigest): replicas of a battle are compared while it runs |
//! | 2 | 0.1.0 | [`ForgetNode`](crate::ForgetNode): a node that left for ever makes room for another |
//! | 3 | 0.1.0 | a session's older sockets are known, and one of them is its next ([`SOCKETS_LEVEL`]) |
//! | 4 | 0.1.0 | [`StorePack`](crate::StorePack): the cluster keeps the rules that a studio brings |
//! | 4 | 0.1.0 | such a pack may be active once it is whole in the records, whatever nodes have loaded |
//! | 4 | 0.1.0 | [`FailBattle`](crate::FailBattle): the report of an aborted battle says why |
//! | 4 | 0.1.0 | an [`EndBattle`](crate::EndBattle) for [`EndReason::Rules`](crate::EndReason::Rules) |
//! | 4 | 0.1.0 | more battles may wait for their reports ([`BACKLOG_LEVEL`]) |
//! | 5 | 0.1.0 | tickets stand in lines, one for each rule set, and battles are rated ([`LINES_LEVEL`]) |
//! | 5 | 0.1.0 | [`OpenParty`](crate::OpenParty) and the commands of parties |
//! | 5 | 0.1.0 | [`BlockPlayer`](crate::BlockPlayer): two who are never paired |
//! | 6 | 0.1.0 | [`PutBan`](crate::PutBan): who may not play |
//! | 6 | 0.1.0 | [`ErasePlayer`](crate::ErasePlayer): a player's data goes |
//! | 7 | 0.1.0 | [`SaveCheckpoint`](crate::SaveCheckpoint), [`PauseClocks`](crate::PauseClocks): scripted battles are rebuilt quickly and cost no clock time |
//! | 7 | 0.1.0 | [`EndBattleBecause`](crate::EndBattleBecause), and reports keep their [`ReportDetails`](crate::ReportDetails) |
//! | 7 | 0.1.0 | [`JoinChecked`](crate::JoinChecked), [`RecheckTicket`](crate::RecheckTicket), [`StartCheckedParty`](crate::StartCheckedParty); a new pack holds all tickets ([`CHECKS_LEVEL`]) |
//!
//! A new command states its level beside its struct (the compiler asks for it), and so does an older one for
//! a value that it did not have before; whoever would propose it below that level is refused, and does without.
//! A change of outcome is written as "if `level` ≥ n" and gets a row here. Nobody proposes a command before its
//! own node has applied the level, so it stands behind the level in every log.

/// The behaviour level of an empty cluster.
pub const FIRST_LEVEL: u32 = 1;

/// The highest behaviour level of this build: what a node states in [`NodeUp`](crate::NodeUp).
pub const LATEST_LEVEL: u32 = 7;

/// From this level on a session lives as long as any of its sockets.
pub(crate) const SOCKETS_LEVEL: u32 = 3;

/// From this level on 50,000 battles may wait for their reports.
pub(crate) const BACKLOG_LEVEL: u32 = 4;

/// From this level on the cluster keeps the rules that a studio brings.
pub(crate) const PACKS_LEVEL: u32 = 4;

/// From this level on there is a line for each rule set, and what belongs to it: ratings, blocks and parties.
pub(crate) const LINES_LEVEL: u32 = 5;

/// From this level on players and networks can be banned.
pub(crate) const BANS_LEVEL: u32 = 6;

/// From this level on a player can be forgotten.
pub(crate) const ERASING_LEVEL: u32 = 6;

/// From this level on scripted battles have checkpoints and clock pauses, and reports keep the true end reason.
pub const SCRIPTED_LEVEL: u32 = 7;

/// From this level on a team fights only with the pack that it was checked for.
pub(crate) const CHECKS_LEVEL: u32 = 7;
