//! Draws players, sessions, tokens, verification codes, bans and erasures.

use std::sync::Arc;

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::{Draw, id};

/// Returns the email addresses that are drawn. Two differ only in case, and one has the maximum length.
pub fn emails() -> [Email; 4] {
    ["a@x.co", "A@x.co", "b@x.co", &format!("{}@x.co", "l".repeat(EMAIL_LEN_MAX - 5))].map(id)
}

/// Returns the step that removes a player from the records of others, as a node computes it.
pub fn mentions(records: &dyn Records, player: PlayerId) -> ErasureStep {
    use MentionKind::{Block, FailedWebhook, RatedBattle, Webhook};
    let scan = |kind| ErasuresView::new(records).mentions(kind, None, usize::MAX);
    let all = [Block, RatedBattle, Webhook, FailedWebhook].into_iter().flat_map(scan);
    let keys = all.filter(|it| it.players.contains(&player)).map(|it| it.key);
    ErasureStep::RemoveMentions(player, keys.collect())
}

fn player_id(number: usize) -> PlayerId {
    id(&format!("player{number:_<15}"))
}

impl Draw<'_> {
    pub(crate) fn internal(&self) -> Option<&Self> {
        self.when(!self.machine.uses_external_database())
    }

    pub(crate) fn external(&self) -> Option<&Self> {
        self.when(self.machine.uses_external_database())
    }

    pub(crate) fn player_count(&self) -> usize {
        (self.log.seats + 1).max(4)
    }

    /// Returns the player with this number. One who is erased is replaced with a new one.
    pub(crate) fn nth_player(&self, number: usize) -> PlayerId {
        let (player, erased) = (player_id(number), ErasuresView::new(self.records));
        if erased.contains(player) { self.nth_player(number + 100) } else { player }
    }

    pub(crate) fn player(&self) -> PlayerId {
        match self.errs() {
            true => player_id(self.below(self.player_count() + 2)),
            false => self.nth_player(self.below(self.player_count())),
        }
    }

    pub(crate) fn name(&self) -> Arc<str> {
        self.text(NAME_CHARS_MAX)
    }

    /// Mostly draws a guest who never connects, and so can expire.
    pub(crate) fn guest(&self) -> CreatePlayer {
        let player = self.nth_player(self.player_count() - 1 + self.below(5));
        CreatePlayer { player, name: self.name() }
    }

    pub(crate) fn account(&self, id: PlayerId) -> Player {
        let (name, at) = (self.text(4 * NAME_CHARS_MAX), WallTime(0));
        Player { id, name, created: at, last_login: at, email: None, email_bound: None }
    }

    /// Takes the next step towards connecting a player who has no session.
    pub(crate) fn connect(&self) -> Option<Command> {
        let player = self.player();
        self.when(self.machine.sessions_of(player).next().is_none())?;
        let (open, name) = (self.open_session(player), self.name());
        let wall = WallTime(self.machine.last_at().0);
        let ban = BansView::new(self.records).find(player, open.address.parse().ok(), wall);
        self.when(ban.is_none() || self.one_in(8))?;
        Some(if self.machine.uses_external_database() {
            OpenExternalSession { open, name }.into()
        } else if self.records.player(player).is_some() {
            open.into()
        } else if self.one_in(2) {
            CreatePlayer { player, name }.into()
        } else {
            CreateGuestWithTokens {
                guest: CreatePlayer { player, name },
                lifetimes: self.lifetimes(),
            }
            .into()
        })
    }

    fn any_session_of(&self, player: PlayerId) -> SessionKey {
        SessionKey { player, session: id(self.of(["s0", "s0", "s1", "s2"])) }
    }

    pub(crate) fn open_session(&self, player: PlayerId) -> OpenSession {
        // Truncation must not split a character of two bytes.
        let long = format!("x{}", "\u{e9}".repeat(ADDRESS_LEN_MAX));
        let expiry = WallTime(self.machine.last_at().0.saturating_add(self.ms()));
        OpenSession {
            session: self.any_session_of(player),
            socket: id(self.of(["k0", "k1", "k2"])),
            address: self.or_wrong(self.of(["10.0.0.0", "10.0.0.0", "10.0.0.1"]), &long).into(),
            client_chose_id: !self.one_in(3),
            authenticated: !self.one_in(6),
            token_expires: Added((self.has_defaults() && self.one_in(2)).then_some(expiry)),
            replaces: Added(
                (self.has_defaults() && self.one_in(4)).then(|| id(self.of(["k0", "k1"]))),
            ),
        }
    }

    pub(crate) fn session_where(&self, fits: &dyn Fn(&SessionKey) -> bool) -> Option<SessionKey> {
        match self.errs() {
            true => Some(self.any_session_of(self.player())),
            false => self.pick(self.machine.sessions().map(|(key, _)| key).filter(fits)),
        }
    }

    pub(crate) fn session(&self) -> Option<SessionKey> {
        self.session_where(&|_| true)
    }

    /// Mostly draws a session that is in no queue, private room or battle.
    pub(crate) fn free_session(&self) -> Option<SessionKey> {
        let (machine, takes_any) = (self.machine, self.one_in(6));
        self.session_where(&|key| {
            let is_waiting =
                machine.ticket(key).is_some() || machine.private_room_of(key).is_some();
            takes_any || !is_waiting && machine.live_seat_of(key).is_none()
        })
    }

    /// Draws a session with its current socket, or with one that may be older.
    pub(crate) fn socket(&self) -> Option<(SessionKey, SocketId)> {
        let session = self.session()?;
        let current = self.machine.session(&session).filter(|_| !self.one_in(4));
        Some((session, current.map_or_else(|| id("k0"), |it| it.socket.clone())))
    }

    pub(crate) fn lifetimes(&self) -> TokenLifetimes {
        let access_ms = self.or_wrong(self.of([5_000, 1_000_000, 1_000_000]), u64::MAX);
        TokenLifetimes { access_ms, refresh_ms: access_ms.saturating_mul(2) }
    }

    /// Presents a token that is current, used or revoked, or that the cluster has not issued.
    pub(crate) fn refresh(&self) -> Option<RefreshTokens> {
        let player = self.player();
        let pair = self.pick(self.machine.logins_of(self.records, player)).map(|it| it.pair);
        let (player, token) = match self.below(8) {
            0 => (player, id(&player.as_str().replace("player", "token-"))),
            1 => (player, self.pick(self.machine.revocations_after(self.records, None, 8))?.0),
            2 => (player, pair?.access),
            3 => self.log.last_token.get()?,
            _ => (self.or_wrong(player, self.player()), pair?.refresh),
        };
        self.log.last_token.set(Some((player, token)));
        let lifetimes = self.lifetimes();
        let level = self.of([0, self.machine.level(), self.machine.level()]);
        Some(RefreshTokens::new((player, token), lifetimes.refresh_ms, lifetimes, level))
    }

    pub(crate) fn claim(&self) -> ClaimGuest {
        let player = self.player();
        let login = self.of([None, Some(id(&player.as_str().replace("player", "claim-")))]);
        ClaimGuest::new(self.account(player), self.lifetimes(), login, self.machine.level())
    }

    pub(crate) fn change_access(&self) -> ChangeAccess {
        let (player, hash) = (self.player(), [self.below(6) as u8; 32]);
        let binding = Binding { at: WallTime(self.below(6) as u64), is_undone: self.one_in(2) };
        let login = self.pick(self.machine.logins_of(self.records, player));
        if let Some(Login { pair, .. }) = login
            && self.machine.awaits_use(self.records, pair.access)
        {
            return ChangeAccess { player, change: AccessChange::TokenUsed(pair.access) };
        }
        let change = self.of([
            AccessChange::AddSecret(hash),
            AccessChange::KeepOnly(hash, TokenId(self.player().0)),
            AccessChange::MarkUnproven,
            AccessChange::RevokeUnproven,
            AccessChange::Binding(binding),
        ]);
        ChangeAccess { player, change }
    }

    pub(crate) fn email(&self) -> Email {
        emails()[self.of([0, 0, 0, 0, 1, 2, 3])].clone()
    }

    pub(crate) fn purpose(&self) -> Purpose {
        self.of([Purpose::Bind, Purpose::Recover])
    }

    /// Presents a requested code, which may be mistyped or used already.
    pub(crate) fn code(&self, purpose: Purpose) -> Option<CheckCode> {
        let mut codes = self.log.codes.borrow_mut();
        let at = codes.iter().rposition(|it| it.purpose == purpose || self.errs())?;
        let code = if !self.one_in(3) { codes.remove(at) } else { codes[at].clone() };
        Some(CheckCode {
            purpose,
            hash: if self.one_in(6) { CodeHash([1; 32]) } else { code.hash },
            ..code
        })
    }

    pub(crate) fn registered(&self) -> Option<PlayerId> {
        self.or_wrong(
            self.records.player_by_email(&self.email()).map(|it| it.id),
            Some(self.player()),
        )
    }

    pub(crate) fn create_code(&self) -> CreateCode {
        let (email, hash) = (self.email(), CodeHash([self.one_in(8).into(); 32]));
        let fitting =
            self.records.player_by_email(&email).map_or(Purpose::Bind, |_| Purpose::Recover);
        let purpose = self.of([fitting, fitting, fitting, fitting, fitting, self.purpose()]);
        self.log.codes.borrow_mut().push(CheckCode { email: email.clone(), purpose, hash });
        let (player, source) =
            (self.or_wrong(Some(self.player()), None), self.of(["192.0.2.0", "192.0.2.1"]).into());
        CreateCode {
            email,
            purpose,
            player,
            source,
            hash,
            limits: CodeLimits { per_address: 3, per_source: 4 },
        }
    }

    pub(crate) fn link(&self) -> LinkPlayer {
        let external_id = self.of(["a", "b", "c"]).repeat(self.size(1, EXTERNAL_ID_BYTES_MAX));
        LinkPlayer { player: self.player(), external_id: external_id.into() }
    }

    pub(crate) fn linked(&self) -> Option<PlayerId> {
        self.or_wrong(linked_player(self.records, &self.link().external_id), Some(self.player()))
    }

    pub(crate) fn ban_target(&self) -> BanTarget {
        match self.one_in(5) {
            true => BanTarget::Network(id("10.0.0.1/32")),
            false => BanTarget::Player(self.nth_player(self.below(2))),
        }
    }

    pub(crate) fn erasing(&self) -> Option<(PlayerId, PendingErasure)> {
        self.pick(ErasuresView::new(self.records).pending(None, 2))
    }

    pub(crate) fn erasure_step(&self) -> ErasureStep {
        let pending = self.erasing();
        let player = pending.map_or_else(|| self.player(), |it| it.0);
        let next = pending.map_or(0, |(_, it)| it.deleted.map_or(1, |_| self.of([2, 3])));
        match self.of([next, self.below(7)]) {
            0 => ErasureStep::Begin(player),
            1 => ErasureStep::Deleted(player),
            2 => mentions(self.records, player),
            3 => ErasureStep::Finish(player),
            // A node lists only players about whom the cluster has no data.
            4 => ErasureStep::List(vec![player_id(99).into()]),
            5 if pending.is_some_and(|(_, it)| *it.waits_for_battles) => {
                ErasureStep::EndBattles(player)
            }
            5 => ErasureStep::ScrubNow,
            _ => ErasureStep::Scrubbed(self.serial()),
        }
    }
}
