//! Everything that can be asked of the machine.
//!
//! Each family of commands has a file. There a command stands as a whole: its struct, how transcripts show it
//! (`Display`), and its [`Rule`]: its numbers, its behaviour level, and what it does. The table below lists all of
//! them with their replies; [`Command`] and whatever has to know every command is made of it.
//!
//! **Append-only.** Lines of the table and fields of the structs never change, never move and
//! never go: they stand in logs. What has to change becomes a new command at the end. Golden bytes
//! in `testdata/` prove it.

use std::fmt;

use crate::applied::{
    Abandoned, Done, Ended, InParty, Issued, Numbered, Opened, Queued, Rejection, Reply, Swept,
    Unexpected,
};
use crate::records::Player;
use crate::state::{Machine, Turn};

mod bans;
mod battles;
mod checks;
mod codes;
mod erase;
mod nodes;
mod outside;
mod packs;
mod parties;
mod players;
mod queue;
mod ratings;
mod reports;
mod scripted;
mod sessions;
mod table;
mod tick;
mod tokens;

pub use bans::*;
pub use battles::*;
pub use checks::*;
pub use codes::*;
pub use erase::*;
pub use nodes::*;
pub use outside::*;
pub use packs::*;
pub use parties::*;
pub use players::*;
pub use queue::*;
pub use ratings::*;
pub use reports::*;
pub use scripted::*;
pub use sessions::*;
pub use tick::*;
pub use tokens::*;

table::commands! {
    /// What is asked. See the module's rule before touching it.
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
        SetRecords => Done,
        OpenSessionOutside => Opened,
        IssueTokens => Issued,
        RefreshTokensOutside => Issued,
        SetReports => Done,
        StoreReport => Done,
        ExpireReports => Swept,
        CloseStaleReports => Swept,
        DrainNode => Done,
        StateDigest => Done,
        ForgetNode => Done,
        StorePack => Done,
        FailBattle => Done,
        JoinLine => Queued,
        BlockPlayer => Done,
        KeepRatings => Done,
        OpenParty => InParty,
        JoinParty => InParty,
        ChangeParty => Done,
        StartParty => InParty,
        PutBan => Ended,
        LiftBan => Done,
        ErasePlayer => Swept,
        EndBattleBecause => Done,
        SaveCheckpoint => Done,
        PauseClocks => Done,
        JoinChecked => Queued,
        RecheckTicket => Done,
        StartCheckedParty => InParty,
    }
}

/// A command with its own type of reply: what a caller gets is never a match with an unreachable arm.
pub trait Request: Into<Command> + fmt::Display {
    /// What a success says.
    type Reply: TryFrom<Reply, Error = Unexpected>;
}

/// What makes a command of a struct, in the file of its family.
pub(crate) trait Rule: Request {
    /// Its line in the table, from 0: by this number entries know it.
    const POSITION: u32;

    /// By this number remembered answers know it. No two commands have the same.
    const KIND: u8;

    /// The lowest behaviour level at which it may be proposed: see `levels.rs`.
    const LEVEL: u32;

    /// The same for this one, where a value in it came later than the command.
    fn since_level(&self) -> u32 {
        Self::LEVEL
    }

    /// Where a cluster must keep its accounts for it.
    const ACCOUNTS: Accounts = Accounts::Anywhere;

    /// Whether it may be as large as [`crate::limits::REPORT_BYTES_MAX`] and needs an entry of its own.
    const IS_LARGE: bool = false;

    /// What it does.
    fn apply(&self, machine: &mut Machine, turn: &mut Turn<'_>) -> Result<Self::Reply, Rejection>;
}

/// Where accounts are kept, as far as a command depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accounts {
    /// It has nothing to do with them.
    Anywhere,
    /// It reads or writes those among the records.
    Here,
    /// It brings what a database knows.
    Outside,
}

impl Command {
    /// Does what is asked, if it may be asked of this cluster.
    pub(crate) fn apply(
        &self,
        machine: &mut Machine,
        turn: &mut Turn<'_>,
    ) -> Result<Reply, Rejection> {
        // No proposer gets this far below a command's level; if one did, the answer would be the same everywhere.
        if self.since_level() > machine.level {
            return Err(Rejection::NotEverywhere);
        }
        let elsewhere = match self.accounts() {
            Accounts::Anywhere => false,
            Accounts::Here => machine.keeps_records_outside(),
            Accounts::Outside => !machine.keeps_records_outside(),
        };
        if elsewhere {
            return Err(Rejection::RecordsElsewhere);
        }
        self.dispatch(machine, turn)
    }
}
