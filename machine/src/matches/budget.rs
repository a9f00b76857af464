//! Bounds the bytes of the matches, for a client's address, a game and the cluster.
//!
//! Whoever makes a match grow pays for it, in whole blocks, so most moves change no total. The bytes are given back when
//! the match is removed. The last quarter of a game's or the cluster's limit is kept for running matches. There, an address
//! may hold only a small part of what is left, so those who have used up the rest are refused first.

use serde::{Deserialize, Serialize};

use super::store::{MatchPart, MatchesView};
use super::{Match, MatchKey, MatchRejection};
use crate::ids::GameId;
use crate::limits::{MATCH_BLOCK_BYTES, MATCH_PAYERS_MAX};
use crate::records::{self, KeyKind, Records, read_number};

/// What a match's keys, indexes and row take, without its seats and texts.
const ROW_BYTES: usize = 1024;
/// What a seat takes, without its texts.
const SEAT_BYTES: usize = 48;
/// In the last quarter of a limit, an address may hold what is left divided by this.
const FAIR_SHARES: u64 = 32;

/// The keyed hash of a client's IP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payer(pub [u8; 8]);

/// Who pays for a request, and the proposer's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchBudget {
    /// The client. Without one, only the game and the cluster are limited.
    pub payer: Option<Payer>,
    /// Limit for what it holds in all games.
    pub address_bytes: u64,
    /// Limit for the game's matches.
    pub game_bytes: u64,
    /// Limit for all matches.
    pub cluster_bytes: u64,
}

/// A subject whose bytes are counted.
#[derive(Clone, Copy, Debug)]
pub enum MatchTotal<'a> {
    /// All matches.
    Cluster,
    /// A game's matches.
    Game(&'a GameId),
    /// What an address has paid for.
    Address(Payer),
}

impl MatchTotal<'_> {
    fn key(self) -> Vec<u8> {
        match self {
            Self::Cluster => KeyKind::MATCH_BYTES.key(&[&[0; 9]]),
            Self::Game(id) => KeyKind::MATCH_BYTES.key(&[&[1], &MatchKey::new(id, "").0[..8]]),
            Self::Address(Payer(hash)) => KeyKind::MATCH_BYTES.key(&[&[2], &hash]),
        }
    }

    /// Returns its bytes.
    pub fn read(self, records: &dyn Records) -> u64 {
        records.get(&self.key()).map_or(0, |it| read_number(&it))
    }
}

/// What has been paid for a match. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Usage {
    /// Size of the first state and the `setupData`.
    pub(super) fixed_bytes: u64,
    /// The bytes of each payer, in the order of their first payment.
    shares: Vec<(Option<Payer>, u64)>,
}

impl Usage {
    pub(super) fn new(fixed_bytes: u64) -> Self {
        Self { fixed_bytes, shares: Vec::new() }
    }

    pub(super) fn read_fixed_bytes(matches: MatchesView<'_>, key: MatchKey) -> u64 {
        let parts = [MatchPart::InitialState, MatchPart::SetupData];
        parts.into_iter().filter_map(|it| matches.part(key, it)).map(|it| it.len() as u64).sum()
    }
}

impl MatchBudget {
    fn check(
        &self,
        records: &dyn Records,
        game: &GameId,
        (bytes, is_new): (u64, bool),
    ) -> Result<(), MatchRejection> {
        let after = |total: MatchTotal<'_>| total.read(records).saturating_add(bytes);
        let held = self.payer.map_or(0, |it| after(MatchTotal::Address(it)));
        if held > self.address_bytes {
            return Err(MatchRejection::AddressFull(self.address_bytes));
        }
        let fits = |total, limit: u64| match limit.checked_sub(after(total)) {
            Some(left) if left >= limit / 4 => true,
            Some(left) => !is_new && held <= left / FAIR_SHARES,
            None => false,
        };
        if !fits(MatchTotal::Cluster, self.cluster_bytes) {
            return Err(MatchRejection::ClusterFull(self.cluster_bytes));
        }
        let fits = fits(MatchTotal::Game(game), self.game_bytes);
        fits.then_some(()).ok_or(MatchRejection::GameFull(self.game_bytes))
    }
}

impl Match {
    /// Returns the bytes that have been paid for it.
    pub fn paid_bytes(&self) -> u64 {
        self.usage.iter().flat_map(|it| &it.shares).map(|it| it.1).sum()
    }

    /// Returns who has paid first, which is its creator unless it was created without a budget.
    pub fn first_payer(&self) -> Option<Payer> {
        self.usage.as_ref()?.shares.first()?.0
    }

    /// Pays for what the match has outgrown, with a state of this size. A rejection changes no record.
    pub(super) fn pay(
        &mut self,
        records: &mut dyn Records,
        budget: &MatchBudget,
        state_bytes: usize,
    ) -> Result<(), MatchRejection> {
        let seats = self.seats.iter().flat_map(|it| [&it.name, &it.data]);
        let texts: usize = seats.chain([&self.gameover]).flatten().map(|it| it.len()).sum();
        let row = ROW_BYTES + SEAT_BYTES * self.seats.len() + self.id.len() + texts;
        let (paid, is_new) =
            (self.paid_bytes(), self.usage.as_ref().is_some_and(|it| it.shares.is_empty()));
        if self.usage.is_none() {
            let fixed_bytes = Usage::read_fixed_bytes(MatchesView::new(records), self.key());
            *self.usage = Some(Usage::new(fixed_bytes));
        }
        let Some(Usage { fixed_bytes, shares }) = &mut *self.usage else { return Ok(()) };
        let size = (row + state_bytes) as u64 + *fixed_bytes + u64::from(self.log_bytes);
        let bytes = size.next_multiple_of(MATCH_BLOCK_BYTES).saturating_sub(paid);
        if bytes == 0 {
            return Ok(());
        }
        budget.check(records, &self.game, (bytes, is_new))?;
        let has_room = shares.len() < MATCH_PAYERS_MAX;
        let payer =
            budget.payer.filter(|_| has_room || shares.iter().any(|it| it.0 == budget.payer));
        match shares.iter_mut().find(|it| it.0 == payer) {
            Some(share) => share.1 += bytes,
            None => shares.push((payer, bytes)),
        }
        count(records, &self.game, payer, bytes.cast_signed());
        Ok(())
    }

    /// Gives back all that has been paid for it.
    pub(super) fn refund(&self, records: &mut dyn Records) {
        for (payer, bytes) in self.usage.iter().flat_map(|it| &it.shares) {
            count(records, &self.game, *payer, -bytes.cast_signed());
        }
    }
}

fn count(records: &mut dyn Records, game: &GameId, payer: Option<Payer>, bytes: i64) {
    let totals = [MatchTotal::Cluster, MatchTotal::Game(game)];
    for total in totals.into_iter().chain(payer.map(MatchTotal::Address)) {
        records::adjust(records, total.key(), bytes);
    }
}
