//! The ways to start a battle, and the rules that each of them follows (docs/starts.md).
//!
//! A rule is about one player ([`Machine::check_player`]) or between two ([`Machine::check_pair`]). Every origin calls
//! both, so a new rule is checked in one place. What differs between origins is a field of [`Policy`].
//!
//! | The rules are checked | If one refuses |
//! |---|---|
//! | when a backend or a private room starts a battle, unless that is peer-to-peer | the start is rejected |
//! | when a player joins a queue, offers a rematch, or posts or accepts an invitation | the request is rejected |
//! | when a queue searches for opponents (only pairs) | it takes others; `wait_status` says `NoEligibleOpponent` |
//!
//! A ticket that waits is not checked again. A command that makes a rule refuse it removes it, as bans and blocks do.

use serde::{Deserialize, Serialize};

use super::blocks::BlocksView;
use crate::backend::AssignmentsView;
use crate::bans::BansView;
use crate::battles::input::Clocks;
use crate::erasures::state::check_not_erased;
use crate::ids::{PlayerId, SessionKey};
use crate::levels::CORRESPONDENCE_LEVEL;
use crate::limits::ASSIGNMENTS_MAX;
use crate::nodes::capacity::StartKind;
use crate::private_rooms::PrivateRoomRejection;
use crate::queues::QueueConfig;
use crate::ratings::{RATING_START, Rating, RatingsView, RatingsWriter};
use crate::records::Records;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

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

/// The battle that a rule is asked about.
#[derive(Clone, Copy)]
pub(crate) struct Start<'a> {
    pub(crate) origin: Origin,
    pub(crate) policy: Policy,
    pub(crate) rule_set: &'a QueueConfig,
    /// The ratings from the external database that the request has brought. Rules read [`Start::rating`].
    known: &'a [Known<'a>],
}

/// A player's rating in the external database.
pub(crate) type Known<'a> = (PlayerId, Option<&'a Rating>);

impl<'a> Start<'a> {
    pub(crate) fn new(
        machine: &Machine,
        origin: Origin,
        rule_set: &'a QueueConfig,
        known: &'a [Known<'a>],
    ) -> Self {
        let known = if machine.uses_external_database() { known } else { &[] };
        Self { origin, policy: Policy::of(origin, machine.level), rule_set, known }
    }

    /// Returns a player's rating in the rule set: the cluster's, or else the one that the request has brought.
    pub(crate) fn rating(self, records: &dyn Records, player: PlayerId) -> u32 {
        let stored = RatingsView::new(records).rating(player, &self.rule_set.rule_set);
        let known = || self.known.iter().find(|it| it.0 == player)?.1.map(Rating::bounded);
        stored.or_else(known).map_or(RATING_START, |it| it.value)
    }

    /// Stores the ratings that the request has brought, once nothing can reject it any more.
    pub(crate) fn import_ratings(self, records: &mut dyn Records) {
        for (player, rating) in self.known.iter().filter_map(|it| Some((it.0, it.1?))) {
            RatingsWriter(records).import(player, &self.rule_set.rule_set, rating);
        }
    }
}

impl Machine {
    /// Checks the rules about one player.
    pub(crate) fn check_player(
        &self,
        ctx: &ApplyContext<'_>,
        start: Start<'_>,
        player: PlayerId,
    ) -> Result<(), Rejection> {
        if start.policy.checks_accounts {
            self.check_account(ctx, start.origin, player)?;
        }
        Ok(())
    }

    /// Checks the rules between two players, whose order must not matter. A queue asks for each candidate, so they have
    /// to be cheap, and it asks again only when a ticket searches.
    pub(crate) fn check_pair(
        &self,
        records: &dyn Records,
        start: Start<'_>,
        (one, other): (PlayerId, PlayerId),
    ) -> Result<(), Rejection> {
        // A host's blocks apply only to joining their room.
        if start.policy.blocks == Blocks::All
            && BlocksView::new(records).is_either_blocked(one, other)
        {
            // A player is never told of a block.
            return Err(PrivateRoomRejection::Unknown.into());
        }
        Ok(())
    }

    /// Checks that a player may play with each of these.
    pub(crate) fn check_against<'a>(
        &self,
        records: &dyn Records,
        start: Start<'_>,
        player: PlayerId,
        others: impl IntoIterator<Item = &'a SessionKey>,
    ) -> Result<(), Rejection> {
        let mut others = others.into_iter().filter(|it| it.player != player);
        others.try_for_each(|it| self.check_pair(records, start, (player, it.player)))
    }

    /// Checks that a player may have a ticket, for which no opponent is known yet.
    pub(crate) fn admit_ticket(
        &self,
        ctx: &ApplyContext<'_>,
        mut start: Start<'_>,
        player: PlayerId,
    ) -> Result<(), Rejection> {
        // The account was checked when the player's session opened, and a ban or an erasure ends that session.
        start.policy.checks_accounts = false;
        self.check_player(ctx, start, player)
    }

    /// Checks that a battle may start at once for these sessions. A player who takes part without a session of their own
    /// has their away session. The order of the checks decides which error clients get.
    pub(crate) fn admit(
        &self,
        ctx: &ApplyContext<'_>,
        start: Start<'_>,
        clocks: Clocks,
        sessions: &[SessionKey],
    ) -> Result<(), Rejection> {
        let Start { origin, policy, rule_set, .. } = start;
        self.check_capacity(StartKind::direct(clocks))?;
        if origin == Origin::Backend && AssignmentsView::new(ctx.records).count() >= ASSIGNMENTS_MAX
        {
            return Err(Rejection::CorrespondenceFull);
        }
        if sessions.iter().any(|it| !it.is_away() && self.rooms.live_seat(it).is_some()) {
            return Err(PrivateRoomRejection::InBattle.into());
        }
        for (at, session) in sessions.iter().enumerate() {
            self.check_player(ctx, start, session.player)?;
            self.check_against(ctx.records, start, session.player, &sessions[..at])?;
            let limit = match policy.when_busy {
                WhenBusy::Waits | WhenBusy::RefusesTicket => continue,
                WhenBusy::Refuses => rule_set.battles_at_once,
                WhenBusy::RefusesSecond => 1,
            };
            if clocks.is_correspondence() {
                self.check_correspondent(ctx.records, session)?;
            } else if self.has_battles(session.player, limit) {
                return Err(PrivateRoomRejection::InBattle.into());
            }
        }
        Ok(())
    }

    fn check_account(
        &self,
        ctx: &ApplyContext<'_>,
        origin: Origin,
        player: PlayerId,
    ) -> Result<(), Rejection> {
        check_not_erased(ctx, player)?;
        // Only the backend can name a player who has had no session.
        let may_be_unknown = origin == Origin::Backend && !self.uses_external_database();
        if may_be_unknown && ctx.records.player(player).is_none() {
            Err(Rejection::PlayerUnknown)
        } else if BansView::new(ctx.records).find(player, None, ctx.wall).is_some() {
            Err(Rejection::Banned)
        } else {
            Ok(())
        }
    }

    /// Checks that a session may have one more correspondence battle.
    fn check_correspondent(
        &self,
        records: &dyn Records,
        session: &SessionKey,
    ) -> Result<(), Rejection> {
        if self.level < CORRESPONDENCE_LEVEL {
            return Err(Rejection::UnsupportedByNode);
        }
        if !session.is_away() {
            self.check_authenticated(session)?;
        }
        self.check_game_limit(records, session.player)
    }

    /// Opponents learn a guest's id, which must not be enough to play that guest's moves while they are away.
    pub(crate) fn check_authenticated(&self, key: &SessionKey) -> Result<(), Rejection> {
        let session = self.sessions.get(key).ok_or(Rejection::NotConnected)?;
        if session.authenticated { Ok(()) } else { Err(Rejection::TokenRequired) }
    }

    /// Returns whether a player has reached a limit on live battles. 0 is no limit.
    pub(crate) fn has_battles(&self, player: PlayerId, limit: u32) -> bool {
        limit > 0 && self.rooms.live_of_player(player).nth(limit as usize - 1).is_some()
    }

    /// Returns whether the host of a private room has blocked a newcomer.
    pub(crate) fn is_kept_out(
        &self,
        records: &dyn Records,
        newcomer: PlayerId,
        host: PlayerId,
    ) -> bool {
        Policy::of(Origin::PrivateRoom, self.level).blocks == Blocks::OfHost
            && !newcomer.is_bot()
            && BlocksView::new(records).has_blocked(host, newcomer)
    }
}
