//! Links between players and their ids in a studio's own login. They are stored in the cluster's records even if
//! accounts are external.
//!
//! The link is committed before the account is created, so concurrent first logins agree on the player, and a crash in
//! between leaves no account that works without a token.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::external::check_size;
use crate::applied::{Done, Issued};
use crate::bans::BansView;
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::guests;
use crate::ids::PlayerId;
use crate::levels::EXTERNAL_IDS_LEVEL;
use crate::limits::EXTERNAL_ID_BYTES_MAX;
use crate::records::{KeyKind, Player, Records};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::tokens::TokenLifetimes;

fn id_key(external_id: &str) -> Vec<u8> {
    KeyKind::EXTERNAL_ID.key(&[&Sha256::digest(external_id)])
}

fn player_key(player: PlayerId) -> Vec<u8> {
    KeyKind::PLAYER_LINK.key(&[player.as_str().as_bytes()])
}

/// Returns the player who has this external id.
pub fn linked_player(records: &dyn Records, external_id: &str) -> Option<PlayerId> {
    std::str::from_utf8(&records.get(&id_key(external_id))?).ok()?.parse().ok()
}

/// Returns a player's external id.
pub fn external_id(records: &dyn Records, player: PlayerId) -> Option<Arc<str>> {
    records.get(&player_key(player)).map(|value| String::from_utf8_lossy(&value).into())
}

pub(crate) fn put(records: &mut dyn Records, player: PlayerId, external_id: &str) {
    records.set(id_key(external_id), Some(player.as_str().as_bytes().into()));
    records.set(player_key(player), Some(external_id.as_bytes().into()));
}

pub(crate) fn remove(records: &mut dyn Records, player: PlayerId) {
    if let Some(id) = external_id(records, player) {
        records.set(id_key(&id), None);
        records.set(player_key(player), None);
    }
}

/// Links an external id to a player, who needs a token from then on. Does nothing if the id is already linked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkPlayer {
    /// The player, whose account need not exist yet.
    pub player: PlayerId,
    /// The user's id in the studio's system: 1 to [`EXTERNAL_ID_BYTES_MAX`] bytes.
    pub external_id: Arc<str>,
}

impl CommandHandler for LinkPlayer {
    const POSITION: u32 = 68;
    const KIND: u8 = 81;
    const LEVEL: u32 = EXTERNAL_IDS_LEVEL;

    fn apply(&self, _machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        if !(1..=EXTERNAL_ID_BYTES_MAX).contains(&self.external_id.len()) {
            return Err(Rejection::InputInvalid);
        }
        if linked_player(ctx.records, &self.external_id).is_some() {
            return Ok(Done);
        }
        crate::erasures::state::check_not_erased(ctx, self.player)?;
        if BansView::new(ctx.records).for_external_id(&self.external_id, ctx.wall).is_some() {
            return Err(Rejection::Banned);
        }
        if external_id(ctx.records, self.player).is_some() {
            return Err(Rejection::PlayerExists);
        }
        put(ctx.records, self.player, &self.external_id);
        guests::protect(ctx.records, self.player);
        ctx.emit(Effect::PlayerVerified { player: self.player });
        Ok(Done)
    }
}

impl fmt::Display for LinkPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "link-player {}", self.player)
    }
}

/// Issues a token pair to a linked player.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogInLinked {
    /// The account, as the proposer found it.
    pub player: Player,
    /// Lifetimes of the pair.
    pub lifetimes: TokenLifetimes,
}

impl CommandHandler for LogInLinked {
    const POSITION: u32 = 69;
    const KIND: u8 = 82;
    const LEVEL: u32 = EXTERNAL_IDS_LEVEL;

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<Issued, Rejection> {
        check_size(&self.player)?;
        crate::erasures::state::check_not_erased(ctx, self.player.id)?;
        external_id(ctx.records, self.player.id).ok_or(Rejection::PlayerUnknown)?;
        Ok(machine.issue(ctx, self.player.clone(), self.lifetimes))
    }
}

impl fmt::Display for LogInLinked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log-in-linked {} {}", self.player.id, self.lifetimes)
    }
}
