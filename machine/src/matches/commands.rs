//! The commands that create, change and remove matches.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::budget::{MatchBudget, Usage};
use super::store::{MatchPart, MatchWriter, MatchesView};
use super::{
    Credential, Match, MatchKey, MatchKind, MatchPosition, MatchRejection, MatchSeat, MatchWebhook,
    Presence, SeatProof,
};
use crate::applied::{InMatch, Swept};
use crate::battles::input::PackRef;
use crate::codec::{Added, Blob};
use crate::commands::CommandHandler;
use crate::effect::Effect;
use crate::erasures;
use crate::ids::{GameId, RequestId};
use crate::levels::{DEFAULTS_LEVEL, SAFEGUARDS_LEVEL};
use crate::limits::{
    MATCH_ID_BYTES_MAX, MATCH_LOG_BYTES_MAX, MATCH_MOVES_MAX, MATCH_SEAT_TEXTS_BYTES_MAX,
    MATCH_SEATS_MAX, MATCH_TEXT_BYTES_MAX, MATCH_VALUE_BYTES_MAX, MATCHES_MAX, MATCHES_REMOVED_MAX,
    RESULT_BYTES_MAX, STEP_RESULT_BYTES_MAX,
};
use crate::packs::PacksView;
use crate::records::{self, Counter};
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};
use crate::webhooks::{Subject, WebhooksView, WebhooksWriter};

/// What the rules have computed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchState {
    /// The state: 1 to [`STEP_RESULT_BYTES_MAX`] bytes.
    pub bytes: Blob,
    /// The result as JSON, if the match has ended.
    pub gameover: Option<Arc<str>>,
}

impl MatchState {
    fn check(&self) -> Result<(), MatchRejection> {
        check_size(self.gameover.as_deref(), MATCH_VALUE_BYTES_MAX)?;
        let fits = (1..=STEP_RESULT_BYTES_MAX).contains(&self.bytes.0.len());
        fits.then_some(()).ok_or(MatchRejection::TooLarge)
    }
}

fn check_size(text: Option<&str>, bytes_max: usize) -> Result<(), MatchRejection> {
    text.is_none_or(|it| it.len() <= bytes_max).then_some(()).ok_or(MatchRejection::TooLarge)
}

/// Creates a match with free seats. It succeeds without a change if that match exists with this `serial`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateMatch {
    /// Its game.
    pub game: GameId,
    /// Its id.
    pub id: Arc<str>,
    /// A random number, which only a retry repeats.
    pub serial: u64,
    /// The rules that have computed its state.
    pub pack: PackRef,
    /// Its number of seats.
    pub seats: u8,
    /// The `setupData` as JSON.
    pub setup_data: Option<Arc<str>>,
    /// Whether the lobby leaves it out.
    pub is_unlisted: bool,
    /// Time for which it is kept after a join or a move, in milliseconds.
    pub keep_ms: u64,
    /// Its first state.
    pub state: MatchState,
    /// Who may act for its seats.
    pub kind: Added<MatchKind, SAFEGUARDS_LEVEL>,
    /// The limits on its bytes.
    pub budget: Added<Option<MatchBudget>, SAFEGUARDS_LEVEL>,
}

impl CommandHandler for CreateMatch {
    const POSITION: u32 = 102;
    const KIND: u8 = 115;
    const LEVEL: u32 = DEFAULTS_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        Self::LEVEL.max(self.kind.layout()).max(self.budget.layout())
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InMatch, Rejection> {
        let (key, matches) = (MatchKey::new(&self.game, &self.id), MatchesView::new(ctx.records));
        let reply = InMatch { id: self.id.clone(), seat: None };
        match matches.get(key) {
            Some(row) if row.serial == self.serial => return Ok(reply),
            Some(_) => return Err(MatchRejection::IdTaken.into()),
            None => {}
        }
        machine.game(Some(self.game.as_str())).map_err(|_| Rejection::GameUnknown)?;
        if !PacksView::new(ctx.records).is_complete(&self.pack) {
            return Err(Rejection::NoPack);
        }
        check_size(Some(&self.id), MATCH_ID_BYTES_MAX)?;
        check_size(self.setup_data.as_deref(), MATCH_VALUE_BYTES_MAX)?;
        self.state.check()?;
        if !(1..=MATCH_SEATS_MAX).contains(&self.seats) {
            return Err(MatchRejection::TooLarge.into());
        }
        if matches.count() >= MATCHES_MAX {
            return Err(MatchRejection::MatchesFull.into());
        }
        let mut row = Match {
            game: self.game.clone(),
            id: self.id.clone(),
            pack: self.pack.clone(),
            seats: vec![MatchSeat::default(); self.seats.into()],
            is_unlisted: self.is_unlisted,
            created: ctx.wall,
            updated: ctx.wall,
            gameover: self.state.gameover.clone(),
            next: None,
            moves: 0,
            revision: 0,
            serial: self.serial,
            log_bytes: 0,
            presence: Vec::new(),
            keep_ms: self.keep_ms,
            expires: ctx.now,
            indexed: (ctx.now, ctx.wall),
            kind: self.kind,
            usage: Added(None),
        };
        let (state, setup_data) = (&self.state.bytes.0, self.setup_data.as_deref().unwrap_or(""));
        if let Some(budget) = &*self.budget {
            *row.usage = Some(Usage::new((state.len() + setup_data.len()) as u64));
            row.pay(ctx.records, budget, state.len())?;
        }
        row.postpone_expiry(ctx.now, false);
        let mut writer = MatchWriter(ctx.records, key);
        writer.insert(&mut row);
        writer.put_part(MatchPart::State, state);
        writer.put_part(MatchPart::InitialState, state);
        writer.put_part(MatchPart::SetupData, setup_data.as_bytes());
        announce(machine, ctx, &row, false);
        ctx.emit(Effect::MatchChanged { key });
        Ok(reply)
    }
}

impl fmt::Display for CreateMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "create-match {} seats={}", MatchKey::new(&self.game, &self.id), self.seats)
    }
}

/// Tells the backend that a match was created or has ended, if webhooks are enabled.
fn announce(machine: &Machine, ctx: &mut ApplyContext<'_>, row: &Match, is_end: bool) {
    if WebhooksView::new(ctx.records).is_enabled() {
        let event = MatchWebhook {
            game: row.game.clone(),
            id: row.id.clone(),
            seats: u8::try_from(row.seats.len()).unwrap_or(u8::MAX),
            is_end,
            gameover: row.gameover.clone().filter(|it| it.len() <= RESULT_BYTES_MAX),
            at: ctx.now,
            wall: ctx.wall,
        };
        WebhooksWriter(ctx.records).push(&Subject::Match(event).into(), machine.level);
    }
}

/// Changes a match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMatch {
    /// The match.
    pub key: MatchKey,
    /// The change.
    pub change: MatchChange,
    /// The limits on what a join, an update or a move adds.
    pub budget: Added<Option<MatchBudget>, SAFEGUARDS_LEVEL>,
    /// A new first state, so that a seat's next holder gets secrets that nobody has seen. Before the first move, a leave
    /// takes it, and so does the join that gives an open match a lobby.
    pub deal: Added<Option<MatchState>, SAFEGUARDS_LEVEL>,
}

impl ChangeMatch {
    /// Returns the command without a budget or a deal.
    pub fn new(key: MatchKey, change: MatchChange) -> Self {
        Self { key, change, budget: Added(None), deal: Added(None) }
    }

    /// Returns the match, if the request may act for its seat.
    fn authorised(&self, matches: MatchesView<'_>) -> Result<Match, MatchRejection> {
        let mut row = matches.get(self.key).ok_or(MatchRejection::Unknown)?;
        // The kind of an older match shows once it has a holder or a move. Replays have no budget, and leave it unknown.
        if self.budget.is_some() && *row.kind == MatchKind::Unknown {
            *row.kind = match (row.is_open(), row.moves) {
                (false, _) => MatchKind::Lobby,
                (true, 1..) => MatchKind::Open,
                (true, 0) => MatchKind::Unknown,
            };
        }
        let is_anybodys = *row.kind == MatchKind::Unknown && !row.has_holder();
        match self.change.proof().map(|proof| row.authorise(proof)) {
            Some(Err(MatchRejection::Credentials)) if is_anybodys => Ok(row),
            outcome => outcome.transpose().map(|_| row),
        }
    }

    /// Pays for what a join or an update has added.
    fn pay_for_seats(
        &self,
        ctx: &mut ApplyContext<'_>,
        row: &mut Match,
    ) -> Result<(), MatchRejection> {
        let Some(budget) = &*self.budget else { return Ok(()) };
        let state = MatchesView::new(ctx.records).part(self.key, MatchPart::State);
        row.pay(ctx.records, budget, state.map_or(0, |it| it.len()))
    }
}

/// A change to a match. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MatchChange {
    /// Takes a seat. Credentials that have a seat already get that one again. An open match gets a lobby, unless it has begun.
    Join {
        /// The seat, or `None` for the first free one.
        seat: Option<u8>,
        /// The seat's new credentials.
        credential: Credential,
        /// The player's name.
        name: Arc<str>,
        /// The site's data about the player, as JSON.
        data: Option<Arc<str>>,
    },
    /// Frees a seat. The last player to leave removes the match, unless it is open.
    Leave(SeatProof),
    /// Replaces a seat's name, data or both.
    Update {
        /// The seat.
        by: SeatProof,
        /// The new name.
        name: Option<Arc<str>>,
        /// The new data, as JSON.
        data: Option<Arc<str>>,
    },
    /// Creates the next match, unless there is one. The reply has its id.
    PlayAgain(SeatProof, Box<CreateMatch>),
    /// Stores a move. It is rejected (`StaleInput`) if the match has moved on.
    Move {
        /// The seat that has moved.
        by: SeatProof,
        /// The position on which the rules have run the move.
        after: MatchPosition,
        /// The state after it.
        state: MatchState,
        /// What it adds to the log.
        log: Blob,
    },
    /// Passes a message, as JSON, to the match's sockets. The match does not keep it.
    Chat(SeatProof, Arc<str>),
    /// Sets the seats that have a socket on the proposing process, as bits.
    Connected(u128),
    /// Removes the match for an operator, and asks the nodes to scrub their files.
    Remove,
}

impl Match {
    /// Checks and sets what a player has said about themselves.
    fn describe(
        &mut self,
        seat: u8,
        name: Option<&Arc<str>>,
        data: Option<&Arc<str>>,
    ) -> Result<&mut MatchSeat, MatchRejection> {
        name.into_iter()
            .chain(data)
            .try_for_each(|it| check_size(Some(it), MATCH_TEXT_BYTES_MAX))?;
        self.revision = self.revision.wrapping_add(1);
        let at = usize::from(seat);
        let seat = self.seats.get_mut(at).ok_or(MatchRejection::SeatUnknown)?;
        seat.name = name.or(seat.name.as_ref()).cloned();
        seat.data = data.or(seat.data.as_ref()).cloned();
        let texts = self.seats.iter().flat_map(|it| [&it.name, &it.data]).flatten();
        let fit = texts.map(|it| it.len()).sum::<usize>() <= MATCH_SEAT_TEXTS_BYTES_MAX;
        self.seats.get_mut(at).filter(|_| fit).ok_or(MatchRejection::TooLarge)
    }

    fn find_seat(&self, is_wanted: impl Fn(&MatchSeat) -> bool) -> Option<u8> {
        (0..).zip(&self.seats).find(|(_, seat)| is_wanted(seat)).map(|(at, _)| at)
    }

    fn free_seat(&self, wanted: Option<u8>) -> Result<u8, MatchRejection> {
        let Some(wanted) = wanted else {
            return self.find_seat(|it| it.name.is_none()).ok_or(MatchRejection::SeatsFull);
        };
        let seat = self.seats.get(usize::from(wanted)).ok_or(MatchRejection::SeatUnknown)?;
        seat.name.is_none().then_some(wanted).ok_or(MatchRejection::SeatTaken)
    }

    fn set_connected(&mut self, machine: &Machine, by: RequestId, seats: u128) {
        self.presence.retain(|it| it.node != by.node && it.is_live(machine));
        if seats != 0 {
            self.presence.push(Presence { node: by.node, incarnation: by.incarnation, seats });
        }
        for (at, seat) in self.seats.iter_mut().enumerate() {
            seat.was_connected |= seats >> at & 1 == 1;
        }
    }

    fn store_move(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (key, after): (MatchKey, MatchPosition),
        state: &MatchState,
        Blob(log): &Blob,
        budget: Option<&MatchBudget>,
    ) -> Result<(), Rejection> {
        if after != self.position() {
            return Err(Rejection::StaleInput);
        }
        state.check()?;
        let log_bytes = u32::try_from(self.log_bytes as usize + log.len()).unwrap_or(u32::MAX);
        if self.moves >= MATCH_MOVES_MAX || log_bytes > MATCH_LOG_BYTES_MAX {
            return Err(MatchRejection::LogFull.into());
        }
        (self.moves, self.log_bytes, self.updated) = (self.moves + 1, log_bytes, ctx.wall);
        self.gameover.clone_from(&state.gameover);
        self.postpone_expiry(ctx.now, true);
        if let Some(budget) = budget {
            self.pay(ctx.records, budget, state.bytes.0.len())?;
        }
        let mut writer = MatchWriter(ctx.records, key);
        writer.put_part(MatchPart::State, &state.bytes.0);
        writer.append_log(after.log_bytes, log);
        Ok(())
    }

    /// Replaces the first state. With another serial, a move on the earlier one is stale, and each socket gets a `sync`.
    fn deal_again(&mut self, ctx: &mut ApplyContext<'_>, key: MatchKey, state: &MatchState) {
        self.serial = self.serial.wrapping_add(1);
        self.gameover.clone_from(&state.gameover);
        let mut writer = MatchWriter(ctx.records, key);
        writer.put_part(MatchPart::State, &state.bytes.0);
        writer.put_part(MatchPart::InitialState, &state.bytes.0);
        if let Some(usage) = &mut *self.usage {
            usage.fixed_bytes = Usage::read_fixed_bytes(MatchesView::new(ctx.records), key);
        }
    }
}

impl MatchChange {
    fn proof(&self) -> Option<SeatProof> {
        match self {
            Self::Leave(by)
            | Self::Update { by, .. }
            | Self::PlayAgain(by, _)
            | Self::Move { by, .. }
            | Self::Chat(by, _) => Some(*by),
            Self::Join { .. } | Self::Connected(_) | Self::Remove => None,
        }
    }
}

impl CommandHandler for ChangeMatch {
    const POSITION: u32 = 103;
    const KIND: u8 = 116;
    const LEVEL: u32 = DEFAULTS_LEVEL;
    const IS_LARGE: bool = true;

    fn required_level(&self) -> u32 {
        let own = Self::LEVEL.max(self.budget.layout()).max(self.deal.layout());
        match &self.change {
            MatchChange::PlayAgain(_, next) => own.max(next.required_level()),
            _ => own,
        }
    }

    fn apply(
        &self,
        machine: &mut Machine,
        ctx: &mut ApplyContext<'_>,
    ) -> Result<InMatch, Rejection> {
        let (key, mut row) = (self.key, self.authorised(MatchesView::new(ctx.records))?);
        let deal = self.deal.as_ref().filter(|_| row.moves == 0);
        deal.map(MatchState::check).transpose()?;
        let (mut reply, mut is_removed) = (InMatch { id: row.id.clone(), seat: None }, false);
        match &self.change {
            MatchChange::Join { seat, credential, name, data } => {
                reply.seat = row.find_seat(|it| it.credential == Some(*credential));
                if reply.seat.is_some() {
                    return Ok(reply);
                }
                let deal = deal.filter(|_| row.is_open());
                if deal.is_some() {
                    *row.kind = MatchKind::Lobby;
                    row.seats.iter_mut().for_each(|it| (it.name, it.data) = (None, None));
                } else if *row.kind == MatchKind::Open {
                    return Err(MatchRejection::NoLobby.into());
                }
                let seat = row.free_seat(*seat)?;
                row.describe(seat, Some(name), data.as_ref())?.credential = Some(*credential);
                self.pay_for_seats(ctx, &mut row)?;
                if let Some(state) = deal {
                    row.deal_again(ctx, key, state);
                }
                row.postpone_expiry(ctx.now, true);
                reply.seat = Some(seat);
            }
            MatchChange::Leave(by) => {
                let seat = row.describe(by.seat, None, None)?;
                (seat.name, seat.credential) = (None, None);
                let is_empty = row.seats.iter().all(|it| it.name.is_none());
                is_removed = is_empty && *row.kind != MatchKind::Open;
                if let Some(state) = deal.filter(|_| !is_removed) {
                    row.deal_again(ctx, key, state);
                }
                records::count(ctx.records, Counter::MatchDeletions, 1);
            }
            MatchChange::Update { by, name, data } => {
                row.describe(by.seat, name.as_ref(), data.as_ref())?;
                self.pay_for_seats(ctx, &mut row)?;
            }
            MatchChange::PlayAgain(_, next) => {
                if let Some(id) = row.next {
                    return Ok(InMatch { id, seat: None });
                }
                reply = next.apply(machine, ctx)?;
                row.next = Some(reply.id.clone());
            }
            MatchChange::Move { after, state, log, .. } => {
                let is_end = row.gameover.is_none() && state.gameover.is_some();
                row.store_move(ctx, (key, *after), state, log, self.budget.as_ref())?;
                if is_end {
                    announce(machine, ctx, &row, true);
                }
            }
            MatchChange::Chat(_, message) => {
                check_size(Some(message), MATCH_TEXT_BYTES_MAX)?;
                ctx.emit(Effect::MatchChat { key, id: row.id, message: message.clone() });
                return Ok(reply);
            }
            MatchChange::Connected(seats) => row.set_connected(machine, ctx.request, *seats),
            MatchChange::Remove => {
                erasures::request_scrub(ctx.records, false);
                is_removed = true;
            }
        }
        match is_removed {
            true => MatchWriter(ctx.records, key).remove(&row),
            false => MatchWriter(ctx.records, key).put(&mut row),
        }
        ctx.emit(Effect::MatchChanged { key });
        Ok(reply)
    }
}

impl fmt::Display for ChangeMatch {
    /// Leaves out the players' texts.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "change-match {} ", self.key)?;
        match &self.change {
            MatchChange::Join { seat: None, .. } => f.write_str("join"),
            MatchChange::Join { seat: Some(seat), .. } => write!(f, "join {seat}"),
            MatchChange::Leave(by) => write!(f, "leave {}", by.seat),
            MatchChange::Update { by, .. } => write!(f, "update {}", by.seat),
            MatchChange::PlayAgain(by, next) => write!(f, "play-again {} {next}", by.seat),
            MatchChange::Move { by, after, .. } => {
                write!(f, "move {} after={}", by.seat, after.moves)
            }
            MatchChange::Chat(by, _) => write!(f, "chat {}", by.seat),
            MatchChange::Connected(seats) => write!(f, "connected {seats:#b}"),
            MatchChange::Remove => f.write_str("remove"),
        }
    }
}

/// Removes matches. The reply counts those that existed and were idle for long enough.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveMatches {
    /// Up to [`MATCHES_REMOVED_MAX`] matches.
    pub keys: Vec<MatchKey>,
    /// A match stays if somebody has joined or moved within this many milliseconds.
    pub idle_ms: u64,
    /// Whether they count as expired. Otherwise the nodes are asked to scrub their files.
    pub is_expiry: bool,
}

impl CommandHandler for RemoveMatches {
    const POSITION: u32 = 104;
    const KIND: u8 = 117;
    const LEVEL: u32 = SAFEGUARDS_LEVEL;

    fn apply(&self, _: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        if self.keys.len() > MATCHES_REMOVED_MAX {
            return Err(MatchRejection::TooLarge.into());
        }
        let mut affected = 0;
        for &key in &self.keys {
            let row = MatchesView::new(ctx.records).get(key);
            let Some(row) = row.filter(|it| it.idle_ms(ctx.now) >= self.idle_ms) else { continue };
            MatchWriter(ctx.records, key).remove(&row);
            ctx.emit(Effect::MatchChanged { key });
            affected += 1;
        }
        if self.is_expiry {
            records::count(ctx.records, Counter::MatchDeletions, affected.into());
        } else if affected > 0 {
            erasures::request_scrub(ctx.records, false);
        }
        Ok(Swept { affected, next: None })
    }
}

impl fmt::Display for RemoveMatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "remove-matches {} idle={}ms", self.keys.len(), self.idle_ms)
    }
}
