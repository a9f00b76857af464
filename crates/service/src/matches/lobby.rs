//! Creating, finding, joining and leaving matches. Each change is one command.
//!
//! Ids and credentials are derived from a request's `Idempotency-Key` and address, so a repeated request gets the same.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serverv2_machine::limits::{
    MATCH_ID_BYTES_MAX, MATCH_SEATS_MAX, MATCH_TEXT_BYTES_MAX, MATCH_VALUE_BYTES_MAX,
};
use serverv2_machine::{
    Added, ChangeMatch, CreateMatch, Credential, GameId, InMatch, KeyScope, MatchChange, MatchKey,
    MatchKind, MatchPart, MatchRejection, MatchState, MatchesView, PackRef, PacksView, Rejection,
    ScopedKey, SeatProof,
};
use tokio::time::sleep;

use super::ids::{MatchId, number};
use super::{Claim, KEEP, MatchError, MatchInfo, RETRY_DELAY, held};
use crate::access::limit_key;
use crate::retry_keys::looks_random;
use crate::{Service, millis};

/// Maximum number of matches in a listing.
pub const LISTED_MAX: usize = 1_000;
/// Size of the players' and sites' texts at which a listing leaves out the older matches.
const LISTED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum size of a seat in a listing, without its texts.
const LISTED_SEAT_BYTES: usize = 48;
/// Number of matches that a listing reads at a time, during which no entry is applied.
const READ_AT_ONCE: usize = 25;
/// Number of ids that are drawn for one match, of which short ones may all be taken.
const ID_ATTEMPTS_MAX: u8 = 20;

/// Who has sent a request to the lobby.
#[derive(Clone, Copy, Debug)]
pub struct Caller<'a> {
    /// The address that pays for what it stores.
    pub from: Option<IpAddr>,
    /// Its `Idempotency-Key`.
    pub retry: Option<&'a str>,
}

/// A match to create.
#[derive(Clone, Debug)]
pub struct NewMatch {
    /// Its game.
    pub game: GameId,
    /// Its number of seats.
    pub seats: usize,
    /// Its `setupData` as JSON.
    pub setup_data: Option<String>,
    /// Whether the lobby leaves it out.
    pub is_unlisted: bool,
    /// Whether anybody may act for any seat, because its site has no lobby.
    pub is_open: bool,
    /// Its id.
    pub id: MatchId,
    /// Time for which it is kept while idle, if not the default.
    pub keep: Option<Duration>,
}

fn hex(nonce: &[u8; 32]) -> String {
    format!("{:032x}", u128::from_be_bytes(std::array::from_fn(|at| nonce[at])))
}

/// Returns the size of a match's seats and texts as JSON, which has six bytes for a control character in a name.
fn text_bytes(MatchInfo { row, setup_data, .. }: &MatchInfo) -> usize {
    let names = row.seats.iter().filter_map(|it| it.name.as_deref());
    let escapes = names.flat_map(str::bytes).map(|byte| match byte {
        0..0x20 => 5_usize,
        b'"' | b'\\' => 1,
        _ => 0,
    });
    let texts = row.seats.iter().flat_map(|it| [&it.name, &it.data]).chain([&row.gameover]);
    texts.flatten().map(|it| it.len()).chain(escapes).sum::<usize>()
        + LISTED_SEAT_BYTES * row.seats.len()
        + setup_data.as_ref().map_or(0, String::len)
}

/// Keeps a text that would be rejected out of the Raft log.
fn check_texts(texts: [Option<&str>; 2]) -> Result<(), MatchRejection> {
    let fit = texts.into_iter().flatten().all(|it| it.len() <= MATCH_TEXT_BYTES_MAX);
    fit.then_some(()).ok_or(MatchRejection::TooLarge)
}

impl Service {
    /// Creates a match, and returns its id. A match that exists with a given id stays as it is.
    pub async fn create_match(
        &self,
        new: NewMatch,
        caller: Caller<'_>,
    ) -> Result<Arc<str>, MatchError> {
        let nonce = self.nonce(caller, &format!("create {new:?}"));
        held(self.commit_new_match(new, &nonce, caller.from, None)).await
    }

    /// Returns the id of the match that follows this one, which the first caller creates.
    pub async fn play_again(
        &self,
        key: MatchKey,
        claim: &Claim,
        new: NewMatch,
    ) -> Result<Arc<str>, MatchError> {
        let row = self.find_match(key).await?.row;
        row.authorise(claim.proof())?;
        match row.next {
            Some(id) => Ok(id),
            None => {
                let previous = Some((key, claim.proof()));
                held(self.commit_new_match(new, &rand::random(), claim.from, previous)).await
            }
        }
    }

    async fn commit_new_match(
        &self,
        new: NewMatch,
        nonce: &[u8; 32],
        from: Option<IpAddr>,
        previous: Option<(MatchKey, SeatProof)>,
    ) -> Result<Arc<str>, MatchError> {
        let mut create = self.first_state(&new, number(nonce), from).await?;
        for attempt in 0..ID_ATTEMPTS_MAX {
            create.id = self.match_id(&new.id, nonce, attempt);
            let command = match previous {
                Some((key, by)) => {
                    ChangeMatch::new(key, MatchChange::PlayAgain(by, create.clone().into())).into()
                }
                None => create.clone().into(),
            };
            match (self.commit_to_match(command, None).await, &new.id) {
                (Err(Rejection::Match(MatchRejection::IdTaken)), MatchId::Drawn { .. }) => {}
                (Err(Rejection::Match(MatchRejection::IdTaken)), _) => return Ok(create.id),
                (outcome, _) => {
                    let id = outcome?.id;
                    self.matches.created.fetch_add((id == create.id).into(), Ordering::Relaxed);
                    return Ok(id);
                }
            }
        }
        Err(MatchError::Refused("the game's match ids are used up; make them longer".into()))
    }

    /// Runs the game's `setup`. The command has no id yet.
    async fn first_state(
        &self,
        new: &NewMatch,
        serial: u64,
        from: Option<IpAddr>,
    ) -> Result<CreateMatch, MatchError> {
        let seats = u8::try_from(new.seats).ok().filter(|it| (1..=MATCH_SEATS_MAX).contains(it));
        let Some(seats) = seats else {
            return Err(MatchError::Refused(format!("a match has 1 to {MATCH_SEATS_MAX} players")));
        };
        if new.setup_data.as_ref().is_some_and(|it| it.len() > MATCH_VALUE_BYTES_MAX) {
            let kib = MATCH_VALUE_BYTES_MAX >> 10;
            return Err(MatchError::Refused(format!("setupData may have {kib} KiB")));
        }
        if matches!(&new.id, MatchId::Given(id) if id.len() > MATCH_ID_BYTES_MAX) {
            return Err(MatchRejection::TooLarge.into());
        }
        if self.cluster.is_space_low() {
            return Err(MatchError::Unavailable);
        }
        let game = self.cluster.read(|machine, _| machine.game(Some(new.game.as_str()))).value;
        let pack = game.map_err(|_| MatchError::Refused("the game is retired".into()))?.pack;
        // A new cluster offers its games before it has stored their rules.
        while !self.cluster.read(|_, records| PacksView::new(records).is_complete(&pack)).value {
            sleep(RETRY_DELAY).await;
        }
        let setup_data: Option<Arc<str>> = new.setup_data.as_deref().map(Arc::from);
        let state = self.set_up(&pack, seats, setup_data.clone()).await?;
        let budget = self.match_budget(from);
        // The feature level that has budgets also has kinds.
        let kind = budget.map(|_| if new.is_open { MatchKind::Open } else { MatchKind::Lobby });
        Ok(CreateMatch {
            game: new.game.clone(),
            id: Arc::default(),
            serial,
            pack,
            seats,
            setup_data,
            is_unlisted: new.is_unlisted,
            keep_ms: millis(new.keep.unwrap_or(KEEP)),
            state,
            kind: Added(kind.unwrap_or_default()),
            budget: Added(budget),
        })
    }

    async fn set_up(
        &self,
        pack: &PackRef,
        seats: u8,
        data: Option<Arc<str>>,
    ) -> Result<MatchState, MatchError> {
        self.call_match_rules(pack, move |it, seed| it.start_match(seats, data.as_deref(), seed))
            .await
    }

    /// Runs `setup` again for a match in which nobody has moved.
    async fn deal_again(&self, info: &MatchInfo) -> Result<MatchState, MatchError> {
        let seats = u8::try_from(info.row.seats.len()).unwrap_or(MATCH_SEATS_MAX);
        held(self.set_up(&info.row.pack, seats, info.setup_data.as_deref().map(Arc::from))).await
    }

    /// Returns whether the seats of a match see different things.
    async fn has_secrets(&self, info: &MatchInfo) -> Result<bool, MatchError> {
        let state =
            self.cluster.read(|_, it| MatchesView::new(it).part(info.row.key(), MatchPart::State));
        let Some(state) = state.value else { return Ok(false) };
        let seats: Vec<_> = (0..=u8::MAX).take(info.row.seats.len()).map(Some).collect();
        let differ = self.call_match_rules(&info.row.pack, move |rules, seed| {
            let views = rules.view_match(&state, seats.clone(), seed)?;
            Ok(seats.iter().any(|seat| views.of(*seat) != views.of(Some(0))))
        });
        held(differ).await
    }

    /// Returns secret random bytes. A retry gets the same, if nobody else can guess its key.
    fn nonce(&self, Caller { from, retry }: Caller<'_>, request: &str) -> [u8; 32] {
        let derive = |key: &str| {
            self.codes.derive(key.as_bytes(), &format!("{request} {:?}", from.map(limit_key)))
        };
        retry.filter(|it| looks_random(it.trim_matches('"'))).map_or_else(rand::random, derive)
    }

    /// Returns a match, as it is after all that any node has acknowledged.
    pub async fn find_match(&self, key: MatchKey) -> Result<MatchInfo, MatchError> {
        held(self.read_barrier()).await?;
        let info = self.cluster.read(|machine, records| MatchInfo::read(machine, records, key));
        info.value.ok_or(MatchError::Unknown)
    }

    /// Returns the [`LISTED_MAX`] matches of a game that were updated last, in the order of their creation.
    pub async fn list_matches(
        &self,
        game: &GameId,
        with_unlisted: bool,
    ) -> Result<Vec<MatchInfo>, MatchError> {
        held(self.read_barrier()).await?;
        let latest = self.cluster.read(|_, records| {
            let latest =
                |is_unlisted| MatchesView::new(records).latest(game, is_unlisted).take(LISTED_MAX);
            let unlisted = with_unlisted.then(|| latest(true));
            latest(false).chain(unlisted.into_iter().flatten()).collect::<Vec<_>>()
        });
        let (mut latest, mut listed, mut bytes) = (latest.value, Vec::new(), 0);
        latest.sort_by(|a, b| b.cmp(a));
        latest.truncate(LISTED_MAX);
        for keys in latest.chunks(READ_AT_ONCE) {
            let read = self.cluster.read(|machine, records| {
                keys.iter()
                    .filter_map(|it| MatchInfo::read(machine, records, it.1))
                    .collect::<Vec<_>>()
            });
            bytes += read.value.iter().map(text_bytes).sum::<usize>();
            listed.extend(read.value);
            if bytes >= LISTED_BYTES_MAX {
                break;
            }
            tokio::task::yield_now().await;
        }
        listed.sort_by_key(|it| it.row.created);
        Ok(listed)
    }

    /// Takes a seat, or else the first free one. Returns it with its credentials. Anybody may have seen the secrets of an
    /// open match, so that is dealt again.
    pub async fn join_match(
        &self,
        key: MatchKey,
        seat: Option<u8>,
        name: String,
        data: Option<String>,
        caller: Caller<'_>,
    ) -> Result<(u8, String), MatchError> {
        check_texts([Some(name.as_str()), data.as_deref()])?;
        let credentials =
            hex(&self.nonce(caller, &format!("join {:?}", (key, seat, &name, &data))));
        let (credential, name, data) =
            (Credential::of(&credentials), name.into(), data.map(Arc::from));
        let join = MatchChange::Join { seat, credential, name, data };
        let (info, mut command) = (self.find_match(key).await?, self.paid(key, join, caller.from));
        if command.budget.is_some() && info.row.is_open() && info.row.moves == 0 {
            *command.deal = Some(self.deal_again(&info).await?);
        }
        let reply = self.change_match(command, None).await?;
        Ok((reply.seat.ok_or(MatchError::Unavailable)?, credentials))
    }

    /// Frees a seat. The last player to leave removes the match. Before the first move, a match with secrets is dealt
    /// again, because the leaver knows those of the seat's next holder.
    pub async fn leave_match(
        &self,
        key: MatchKey,
        claim: &Claim,
        retry: Option<&str>,
    ) -> Result<(), MatchError> {
        let by = claim.proof();
        let mut command = self.paid(key, MatchChange::Leave(by), claim.from);
        let info = match self.find_match(key).await {
            Err(MatchError::Unknown) => None,
            found => Some(found?),
        };
        // Even the only player's leave needs a deal, because a join may be committed first.
        if let Some(info @ MatchInfo { row, .. }) = &info
            && (command.budget.is_some() && row.moves == 0 && row.authorise(by).is_ok())
            && self.has_secrets(info).await?
        {
            *command.deal = Some(self.deal_again(info).await?);
        }
        // The seat or the match is gone afterwards, so only the stored reply can answer a retry. It has no secret.
        let retry = retry.and_then(|retry| {
            let id = hex(&self.codes.derive(retry.as_bytes(), &format!("leave {:?}", (key, by))));
            let payer = claim.from.map_or(0, |it| u64::from_be_bytes(self.payer(it).0));
            let scope = KeyScope::Address(format!("leave {payer:x}").into());
            Some(ScopedKey { key: id.parse().ok()?, scope })
        });
        self.change_match(command, retry).await.map(drop)
    }

    /// Replaces a seat's name, data or both.
    pub async fn update_seat(
        &self,
        key: MatchKey,
        claim: &Claim,
        name: Option<String>,
        data: Option<String>,
    ) -> Result<(), MatchError> {
        check_texts([name.as_deref(), data.as_deref()])?;
        let (name, data) = (name.map(Arc::from), data.map(Arc::from));
        let change = MatchChange::Update { by: claim.proof(), name, data };
        self.change_match(self.paid(key, change, claim.from), None).await.map(drop)
    }

    /// Removes a match with its players' names, which the nodes then scrub from their files.
    pub async fn remove_match(&self, key: MatchKey) -> Result<(), MatchError> {
        self.change_match(ChangeMatch::new(key, MatchChange::Remove), None).await.map(drop)
    }

    /// Returns the command for a client's change, with its budget.
    pub(super) fn paid(
        &self,
        key: MatchKey,
        change: MatchChange,
        from: Option<IpAddr>,
    ) -> ChangeMatch {
        ChangeMatch { budget: Added(self.match_budget(from)), ..ChangeMatch::new(key, change) }
    }

    pub(super) async fn change_match(
        &self,
        command: ChangeMatch,
        retry: Option<ScopedKey>,
    ) -> Result<InMatch, MatchError> {
        held(async { Ok(self.commit_to_match(command.into(), retry).await?) }).await
    }
}
