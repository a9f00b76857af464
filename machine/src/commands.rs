//! All commands of the state machine.
//!
//! Each family of commands has its own file. It holds everything about a command: the struct, its `Display` form for
//! the expected output of test scripts, and its [`CommandHandler`] implementation, with its numeric ids, feature level
//! and behaviour. The table below lists all commands with their replies. [`Command`], and all code that must cover
//! every command, is generated from it.
//!
//! **Append-only.** Rows of the table and fields of the structs are stored in Raft logs, so they must never be changed,
//! moved or removed. To change a command, add a new one at the end. Golden bytes in `testdata/` enforce this.
//!
//! In the `Display` forms, `outside` and `elsewhere` refer to the external database.

use std::fmt;

use crate::applied::{
    Abandoned, Done, Ended, InPrivateRoom, Issued, Numbered, Opened, Posted, Queued, Reply,
    Started, Swept, UnexpectedReply,
};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::state::start::check_not_erased;
use crate::state::{ApplyContext, Machine};

mod assets;
mod backend;
mod bans;
mod battles;
mod capacity;
mod checks;
mod clocks;
mod codes;
mod correspondence;
mod ends;
mod epochs;
mod erase;
mod erasures;
mod expiry;
mod external_accounts;
mod external_ids;
mod guests;
mod nodes;
mod owners;
mod packs;
mod players;
mod private_battles;
mod private_changes;
mod private_rooms;
mod queue;
mod ratings;
mod rematches;
mod replaced;
mod reports;
mod restore;
mod scripted;
mod sessions;
mod spectators;
mod table;
mod tick;
mod tokens;
mod webhooks;

pub use assets::*;
pub use backend::*;
pub use bans::*;
pub use battles::*;
pub use capacity::*;
pub use checks::*;
pub use clocks::*;
pub use codes::*;
pub use correspondence::*;
pub use ends::*;
pub use epochs::*;
pub use erase::*;
pub use erasures::*;
pub use expiry::*;
pub use external_accounts::*;
pub use external_ids::*;
pub use guests::*;
pub use nodes::*;
pub use owners::*;
pub use packs::*;
pub use players::*;
pub use private_battles::*;
pub use private_changes::*;
pub use private_rooms::*;
pub use queue::*;
pub use ratings::*;
pub use rematches::*;
pub use replaced::*;
pub use reports::*;
pub use restore::*;
pub use scripted::*;
pub use sessions::*;
pub use spectators::*;
pub use tick::*;
pub use tokens::*;
pub use webhooks::*;

table::commands! {
    /// A state machine command. Append-only: never change, move or remove a variant.
    pub enum Command {
        NodeUp => Done,
        NodeGone => Done,
        ActivatePack => Done,
        RaiseLevel => Done,
        CreatePlayer => Player,
        RenamePlayer => Player,
        OpenSession => Opened,
        CloseSession => Done,
        JoinQueue => Queued,
        LeaveQueue => Done,
        AbandonBattle => Abandoned,
        AppendInput => Numbered,
        TickBattle => Done,
        EndBattle => Done,
        AbortBattle => Done,
        Tick => Done,
        RefreshTokens => Issued,
        RevokeToken => Done,
        CreateGuestWithTokens => Issued,
        EndSessions => Ended,
        CreateCode => Done,
        CheckCode => Done,
        BindEmail => Issued,
        RecoverPlayer => Issued,
        UnbindEmail => Done,
        SetAccountsLocation => Done,
        OpenExternalSession => Opened,
        IssueTokens => Issued,
        RefreshExternalTokens => Issued,
        SetReports => Done,
        StoreReport => Done,
        ExpireReports => Swept,
        CloseStaleReports => Swept,
        DrainNode => Done,
        StateDigest => Done,
        ForgetNode => Done,
        StorePack => Done,
        FailBattle => Done,
        JoinRuleSetQueue => Queued,
        BlockPlayer => Done,
        MarkRatingsStored => Done,
        OpenPrivateRoom => InPrivateRoom,
        JoinPrivateRoom => InPrivateRoom,
        ChangePrivateRoom => Done,
        StartPrivateRoom => InPrivateRoom,
        PutBan => Ended,
        LiftBan => Done,
        ErasePlayer => Swept,
        EndBattleWithReason => Done,
        SaveCheckpoint => Done,
        PauseClocks => Done,
        JoinChecked => Queued,
        RecheckTicket => Done,
        StartCheckedPrivateRoom => InPrivateRoom,
        Spectate => Done,
        ProtectGuest => Done,
        ClaimGuest => Issued,
        AdvanceErasure => Done,
        SetGuestExpiry => Done,
        RecordVisit => Done,
        ExpireGuests => Swept,
        OpenPersistentRoom => InPrivateRoom,
        PostTicket => Posted,
        OpenCorrespondence => Done,
        LeaveCorrespondence => Done,
        RecordTurn => Done,
        SetWebhooks => Done,
        RemoveWebhooks => Done,
        LinkPlayer => Done,
        LogInLinked => Issued,
        StartUpload => Done,
        StoreAssets => Done,
        StoreRules => Done,
        EvictPack => Done,
        ConfirmStep => Done,
        AppendStep => Numbered,
        StartBattle => Started,
        EndLogins => Ended,
        AddTime => Done,
        SetHoliday => Swept,
        RecordRoundTrip => Done,
        ChangeWebhooks => Swept,
        AdvanceRestore => Done,
        DeclineRematch => Done,
        SetEngines => Done,
        CommitStep => Numbered,
        SuspendBattle => Done,
        ResumeBattle => Done,
        ReassignBattles => Done,
        LimitBattles => Done,
        MoveBattles => Done,
        BeginEpoch => Done,
        MarkArchived => Done,
        AdoptArchived => Done,
        EndWithDetails => Done,
        ChangeAccess => Done,
        SetOpenGuests => Done,
    }
}

/// A command with its own reply type, so that callers need no match with unreachable arms.
pub trait Request: Into<Command> + fmt::Display {
    /// The reply on success.
    type Reply: TryFrom<Reply, Error = UnexpectedReply>;
}

/// The definition of a command, implemented in the file of its family.
pub(crate) trait CommandHandler: Request {
    /// The command's row in the table, starting at 0. Identifies it in Raft log entries.
    const POSITION: u32;

    /// Identifies the command in cached replies. Must be unique.
    const KIND: u8;

    /// The lowest feature level at which the command may be proposed. See `levels.rs`.
    const LEVEL: u32;

    /// Returns the feature level that this instance needs. Override it if a field value is newer than the command.
    fn required_level(&self) -> u32 {
        Self::LEVEL
    }

    /// The account storage that the command requires.
    const ACCOUNTS: AccountRequirement = AccountRequirement::Any;

    /// Whether the command may be as large as [`crate::limits::REPORT_BYTES_MAX`], and so needs its own entry.
    const IS_LARGE: bool = false;

    /// Applies the command.
    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Self::Reply, Rejection>;
}

/// The account storage that a command requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountRequirement {
    /// The command does not use accounts.
    Any,
    /// The command reads or writes accounts in the cluster's records.
    Internal,
    /// The command carries account data from an external database.
    External,
}

impl Command {
    /// Applies the command, if the cluster's feature level and account storage allow it.
    pub(crate) fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Reply, Rejection> {
        // Proposers check the feature level first. Checking it again here keeps the result the same on every node.
        if self.since_level() > machine.level {
            return Err(Rejection::UnsupportedByNode);
        }
        let is_wrong_storage = match self.accounts() {
            AccountRequirement::Any => false,
            AccountRequirement::Internal => machine.uses_external_database(),
            AccountRequirement::External => !machine.uses_external_database(),
        };
        if is_wrong_storage {
            return Err(Rejection::WrongAccountStore);
        }
        self.dispatch(machine, ctx)
    }
}
