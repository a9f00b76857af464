//! The ways to start a battle, and the rules that each of them follows. `state/start.rs` applies them.

use serde::{Deserialize, Serialize};

/// How the players of a battle have met. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// A queue has paired them.
    Queue,
    /// They are members of a private room.
    PrivateRoom,
    /// They have accepted an invitation to a correspondence battle.
    Invitation,
    /// A studio's backend has named them.
    Backend,
    /// They have played the battle before this one.
    Rematch,
}

/// Who may find and watch a battle, besides its players, the backend and operators. Append-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Audience {
    /// Everybody.
    Listed,
    /// Whoever has its id, which is in no public list.
    ByLink,
    /// The members of its private room.
    Members {
        /// Whether its report is in the public lists all the same, where the built-in game's clients look for it.
        lists_report: bool,
    },
}

impl Audience {
    /// Returns whether strangers find the battle's report in lists.
    pub fn lists_report(self) -> bool {
        matches!(self, Self::Listed | Self::Members { lists_report: true })
    }

    /// Returns whether whoever has the battle's id may watch it.
    pub fn admits_strangers(self) -> bool {
        matches!(self, Self::Listed | Self::ByLink)
    }
}

/// The rules for the battles of one origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Policy {
    /// Whether a start is refused for a player who is banned or erased. Both also remove a player's tickets and
    /// memberships.
    pub(crate) checks_accounts: bool,
    pub(crate) blocks: Blocks,
    pub(crate) when_busy: WhenBusy,
    pub(crate) rated: Rated,
    /// The audience, unless the plan has another.
    pub(crate) audience: Audience,
}

/// The blocks that keep a player out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocks {
    /// Those between the player and any other, in either direction.
    All,
    /// Those of the host.
    OfHost,
    Ignored,
}

/// What happens while the cluster is full, or a player has as many battles as they may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenBusy {
    /// The players' tickets wait.
    Waits,
    /// A ticket is refused if the cluster is full. It already counts as one of its player's battles.
    RefusesTicket,
    /// The start is refused.
    Refuses,
    /// The start is refused, and one live battle is a player's limit.
    RefusesSecond,
}

/// Whether a battle is rated, if its rule set has ratings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rated {
    Always,
    WithoutBots,
    Never,
}

impl Policy {
    /// Returns the rules that apply at a feature level.
    pub(crate) fn of(origin: Origin, level: u32) -> Self {
        let members = Audience::Members { lists_report: false };
        let (blocks, when_busy, rated, audience) = match origin {
            Origin::Queue => (Blocks::All, WhenBusy::Waits, Rated::WithoutBots, Audience::Listed),
            Origin::PrivateRoom => (Blocks::OfHost, WhenBusy::Refuses, Rated::Never, members),
            Origin::Invitation => {
                (Blocks::All, WhenBusy::RefusesTicket, Rated::Never, Audience::ByLink)
            }
            Origin::Backend => {
                (Blocks::Ignored, WhenBusy::RefusesSecond, Rated::Always, Audience::Listed)
            }
            Origin::Rematch => (Blocks::All, WhenBusy::Waits, Rated::Never, Audience::Listed),
        };
        Self { checks_accounts: true, blocks, when_busy, rated, audience }.at_level(origin, level)
    }
}
