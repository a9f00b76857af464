//! All commands of the state machine.
//!
//! Each command is in the directory of its feature: the struct, its `Display` form for the expected output of test
//! scripts, and its [`CommandHandler`] implementation, with its numeric ids, feature level and behaviour. The table below
//! lists all commands with their replies. [`Command`], and all code that must cover every command, is generated from it.
//!
//! **Append-only.** Rows of the table and fields of the structs are stored in Raft logs, so they must never be changed,
//! moved or removed. To change a command, add a new one at the end. Golden bytes in `testdata/` enforce this.
//!
//! In the `Display` forms, `outside` and `elsewhere` refer to the external database.

mod table;

use std::fmt;

use crate::applied::{
    Abandoned, Done, Ended, InMatch, InPrivateRoom, Issued, Numbered, Opened, Posted, Queued,
    Reply, Started, Swept, UnexpectedReply,
};
use crate::records::Player;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

pub use crate::accounts::codes::*;
pub use crate::accounts::commands::*;
pub use crate::accounts::external::*;
pub use crate::accounts::external_ids::*;
pub use crate::backend::commands::*;
pub use crate::bans::commands::*;
pub use crate::battles::clocks::*;
pub use crate::battles::commands::*;
pub use crate::battles::spectators::*;
pub use crate::battles::witnesses::*;
pub use crate::correspondence::commands::*;
pub use crate::due::*;
pub use crate::erasures::commands::*;
pub use crate::games::commands::*;
pub use crate::guests::commands::*;
pub use crate::guests::expiry::*;
pub use crate::matches::commands::*;
pub use crate::nodes::capacity::*;
pub use crate::nodes::commands::*;
pub use crate::packs::commands::*;
pub use crate::private_rooms::commands::*;
pub use crate::private_rooms::start::*;
pub use crate::queues::checks::*;
pub use crate::queues::commands::*;
pub use crate::ratings::commands::*;
pub use crate::rematches::commands::*;
pub use crate::replay::commands::*;
pub use crate::reports::commands::*;
pub use crate::restores::commands::*;
pub use crate::scripted::commands::*;
pub use crate::sessions::commands::*;
pub use crate::starts::blocks::*;
pub use crate::tokens::commands::*;
pub use crate::webhooks::commands::*;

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
        Serving => Done,
        HoldAbsentSeats => Done,
        AwaitOwner => Done,
        OfferGames => Done,
        ChangeGames => Done,
        CreateMatch => InMatch,
        ChangeMatch => InMatch,
        RemoveMatches => Swept,
    }
}

/// A command with its own reply type, so that callers need no match with unreachable arms.
pub trait Request: Into<Command> + fmt::Display {
    /// The reply on success.
    type Reply: TryFrom<Reply, Error = UnexpectedReply>;
}

/// The definition of a command, implemented in the directory of its feature.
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
