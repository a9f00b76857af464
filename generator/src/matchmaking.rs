//! Draws the ways to start a battle: queues, rematches, invitations, private rooms and a studio's backend.

use std::sync::Arc;

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::levels::{SEATING_LEVEL, TABLES_LEVEL};
use crate::{Draw, id};

const PASSWORD: CodeHash = CodeHash([4; 32]);

impl Draw<'_> {
    fn clocks(&self, takes_days: bool) -> Clocks {
        let mut clocks =
            if takes_days { Clocks::correspondence(259_200, 0) } else { Clocks::live(30, 900, 1) };
        if self.has_tables() && !takes_days && self.one_in(3) {
            *clocks.grace = self.of([Grace::Clock, Grace::Seconds(self.or_wrong(5, u32::MAX))]);
        }
        clocks
    }

    fn has_tables(&self) -> bool {
        self.machine.level() >= TABLES_LEVEL
    }

    /// Draws a value for a field that [`TABLES_LEVEL`] has added.
    fn for_tables<T: Default>(&self, draw: impl FnOnce() -> T) -> Added<T, TABLES_LEVEL> {
        Added(if self.has_tables() { draw() } else { T::default() })
    }

    pub(crate) fn drawn_sides(&self) -> Sides {
        let split = || Sides(Seat::ALL.chunks(1 + self.below(3)).map(<[Seat]>::to_vec).collect());
        if self.one_in(2) { split() } else { Sides::default() }
    }

    fn team(&self) -> Arc<str> {
        self.text(TEAM_BYTES_MAX)
    }

    fn has_seating(&self) -> bool {
        self.machine.level() >= SEATING_LEVEL
    }

    fn options(&self) -> Option<Arc<str>> {
        (self.has_seating() && self.one_in(2)).then(|| self.text(OPTIONS_BYTES_MAX))
    }

    fn by_correspondence(&self) -> bool {
        self.one_in(if self.log.takes_days() { 2 } else { 6 })
    }

    /// Draws a rule set. As on a real node, live and correspondence battles never share one.
    pub(crate) fn queue(&self, takes_days: bool) -> QueueConfig {
        let casual = QueueConfig::casual().rule_set;
        let usual = if self.has_seating() { "table" } else { "ranked" };
        let name = self.or_wrong(
            self.of([casual.as_str(), "ranked", "steady", usual, usual, usual]),
            "strange",
        );
        let name = id(&format!("{}{name}", if takes_days { "days-" } else { "" }));
        self.queue_of(self.in_any_game(name))
    }

    fn queue_of(&self, rule_set: RuleSetId) -> QueueConfig {
        let mut queue = QueueConfig::casual();
        // The window is narrow enough for one win to matter, and some pauses exceed its timeout.
        let narrow =
            Pairing::ByRating(RatingWindow { initial: 20, per_second: 5, max: 60, timeout_s: 30 });
        let (elo, glicko, max) = (Some(RatingSystem::Elo), Some(RatingSystem::Glicko2), u32::MAX);
        (queue.pairing, queue.rating, queue.battles_at_once) =
            match rule_set.name().trim_start_matches("days-") {
                "ranked" => (narrow, elo, 1),
                "steady" => (narrow, glicko, 0),
                "strange" => {
                    let window =
                        RatingWindow { initial: max, per_second: max, max: 0, timeout_s: max };
                    (Pairing::ByRating(window), glicko, max)
                }
                "table" => {
                    *queue.seating = self.seating();
                    if self.log.seats.is_multiple_of(3) {
                        (narrow, glicko, 0)
                    } else {
                        (Pairing::FirstCome, elo, 0)
                    }
                }
                _ => (queue.pairing, queue.rating, queue.battles_at_once),
            };
        QueueConfig { rule_set, ..queue }
    }

    fn seating(&self) -> Seating {
        let max = self.log.seats;
        let (min, sides) = match self.log.has_sides {
            true => (max, Seat::ALL[..max].chunks(max / 2).map(<[Seat]>::to_vec).collect()),
            false => (max.div_ceil(3), Vec::new()),
        };
        Seating {
            range: SeatRange::new(min, max).unwrap_or_default(),
            fill_after_s: 5,
            sides: Sides(sides),
        }
    }

    fn seat_count(&self, queue: &QueueConfig) -> usize {
        let range = queue.seating.range;
        let any = range.min() + self.below(1 + range.max() - range.min());
        self.or_wrong(self.of([any, range.max()]), 1 + self.below(SEATS_MAX))
    }

    /// Draws a rating from the external database.
    pub(crate) fn known(&self) -> Option<Rating> {
        let (new, max) = (Rating::new(WallTime(0)), u32::MAX);
        let spread = Some(GlickoState { exact: max, deviation: 0, volatility: 0 });
        let extreme = Rating { value: max, highest: 0, wins: max, losses: max, spread, ..new };
        let usual = Rating { value: RATING_START - 30, losses: 2, ..new };
        self.external()?.of([None, Some(self.or_wrong(usual, extreme))])
    }

    pub(crate) fn mark_ratings(&self) -> MarkRatingsStored {
        let unsynced = self.pick(RatingsView::new(self.records).unsynced(4));
        let (player, rule_set) =
            unsynced.map_or_else(|| (self.player(), id("ranked")), |it| (it.0, it.1));
        let found = Vec::from_iter(
            self.known().filter(|_| self.log.has_database).map(|it| (player, rule_set.clone(), it)),
        );
        let stored = vec![(player, rule_set, self.of([0, 1, 3])); self.size(1, RATINGS_SYNCED_MAX)];
        MarkRatingsStored { stored, found }
    }

    pub(crate) fn join(&self, session: SessionKey, takes_days: bool) -> JoinQueue {
        JoinQueue {
            session,
            socket: id("k0"),
            team: self.team(),
            clocks: self.clocks(takes_days != self.errs()),
        }
    }

    /// Draws a player with a rematch that is on offer, or else with one that they could offer.
    pub(crate) fn rematch(&self) -> Option<(PlayerId, Rematch)> {
        if let Some(offer) = self.pick(self.machine.all_tickets().filter_map(|it| it.rematch)) {
            return Some((*self.pick(&offer.players)?, offer.clone()));
        }
        let room = self.pick(self.machine.rooms().filter(|it| !it.is_live()))?;
        let player = self.pick(&room.setup.players)?.player;
        Some((player, self.machine.rematch(self.records, player, room.id)?))
    }

    pub(crate) fn join_checked(&self, takes_days: bool) -> Option<JoinChecked> {
        let rematch =
            self.rematch().filter(|it| it.1.is_correspondence == takes_days && self.one_in(2));
        let (session, queue, of) = match rematch {
            Some((player, it)) => (
                self.session_where(&|key| key.player == player)?,
                self.queue_of(it.rule_set),
                Some(it.of),
            ),
            None if takes_days => (self.session()?, self.queue(true), None),
            None => (self.free_session()?, self.queue(false), None),
        };
        let named = RuleSetChoice::Named(queue.rule_set.clone());
        let choice = self.of([RuleSetChoice::Legacy, RuleSetChoice::Default, named]);
        let (join, pack) = (self.join(session, takes_days), self.active_pack(&queue.rule_set)?);
        Some(JoinChecked { join, queue, known: self.known(), pack, choice, rematch_of: Added(of) })
    }

    pub(crate) fn recheck(&self) -> Option<RecheckTicket> {
        let ticket = self.pick(self.machine.held_tickets())?;
        let takes_days = ticket.session.is_away() != self.errs();
        let queue = self.of([ticket.queue?.0.clone(), self.queue(takes_days)]);
        let kept = Readmission {
            team: self.team(),
            clocks: self.clocks(takes_days),
            queue,
            known: self.known(),
        };
        let result = if self.one_in(4) { Err("refused".into()) } else { Ok(kept) };
        let position = self.or_wrong(ticket.position, 1);
        let pack = self.active_pack(&ticket.queue?.0.rule_set)?;
        Some(RecheckTicket::new(ticket.session.clone(), position, pack, result))
    }

    pub(crate) fn post_ticket(&self) -> Option<PostTicket> {
        let (mut request, mut terms) = (self.join_checked(true)?, Terms::default());
        let opponent = match self.below(6) {
            _ if request.rematch_of.is_some() && !self.errs() => WantedOpponent::Anyone,
            0 | 1 => WantedOpponent::Anyone,
            2 => {
                let seats = self.seat_count(&request.queue);
                terms = Terms::new(SeatRange::new(seats, seats)?, self.options());
                WantedOpponent::Invited
            }
            _ => {
                let ticket = self.pick(
                    self.machine.all_tickets().filter(|it| it.is_invitation() || self.errs()),
                )?;
                request.queue = self.or_wrong(ticket.queue?.0.clone(), request.queue);
                request.pack = self.active_pack(&request.queue.rule_set)?;
                WantedOpponent::Inviter(ticket.session.clone())
            }
        };
        Some(PostTicket { request, opponent, terms: Added(terms) })
    }

    pub(crate) fn start_battle(&self) -> Option<StartBattle> {
        let takes_days = self.by_correspondence();
        let (queue, first) = (self.queue(takes_days), self.below(self.player_count()));
        let takes_busy = takes_days || self.one_in(4);
        let players =
            (0..self.player_count()).map(|it| self.nth_player((first + it) % self.player_count()));
        let players = players.filter(|it| takes_busy || !self.machine.has_live_seat(*it));
        let seat = |player| {
            let player = self.or_wrong(player, self.player());
            AssignedSeat { player, name: self.name(), team: self.team(), known: self.known() }
        };
        let seats = Seats::new(players.take(self.seat_count(&queue)).map(seat).collect())?;
        self.when(queue.seating.range.contains(seats.count()))?;
        let assignment = Assignment {
            key: self.one_in(2).then(|| Digest([self.of([0, 1, 2]); 32])),
            request: Digest([self.one_in(4).into(); 32]),
            reference: self.one_in(2).then(|| self.text(REFERENCE_BYTES_MAX)),
            is_listed: self.one_in(2),
        };
        let (pack, clocks, options) =
            (self.active_pack(&queue.rule_set)?, self.clocks(takes_days), self.options());
        Some(StartBattle { seats, pack, queue, clocks, ready_ms: self.ms(), assignment, options })
    }

    fn config(&self) -> PrivateRoomConfig {
        let queue = self.queue(false);
        let lock =
            || (self.one_in(8) || self.errs()).then(|| self.text(PRIVATE_ROOM_LOCK_BYTES_MAX));
        PrivateRoomConfig {
            terms: Added(Terms {
                seats: queue.seating.range,
                options: self.options(),
                sides: self.for_tables(|| queue.seating.sides.clone()),
            }),
            auto_start: self.for_tables(|| self.one_in(2)),
            rule_set: queue.rule_set,
            is_private: self.one_in(2),
            password: self.one_in(3).then_some(HashedPassword { salt: [0; 16], hash: PASSWORD }),
            is_among_peers: self.one_in(8),
            transport: self.text(PRIVATE_ROOM_TRANSPORT_LEN_MAX),
            pack_lock: lock(),
            asset_lock: lock(),
        }
    }

    pub(crate) fn open_private_room(&self) -> Option<OpenPrivateRoom> {
        self.when(self.one_in(1 + 3 * self.machine.private_room_count()))?;
        Some(OpenPrivateRoom { session: self.free_session()?, config: self.config() })
    }

    pub(crate) fn join_private_room(&self) -> Option<JoinPrivateRoom> {
        let room = self.pick(self.machine.private_rooms())?;
        self.when(
            room.is_waiting() && room.players.len() < room.config.terms.seats.max()
                || self.one_in(6),
        )?;
        Some(JoinPrivateRoom {
            session: self.free_session()?,
            code: self.or_wrong(room.code.clone(), id("NOBODY")),
            password: self.or_wrong(Some(PASSWORD), None),
            packs: self.or_wrong(room.config.pack_lock.clone(), None),
            assets: self.or_wrong(room.config.asset_lock.clone(), None),
            watches: self.one_in(5),
        })
    }

    pub(crate) fn change_private_room(&self) -> Option<ChangePrivateRoom> {
        use PrivateRoomChange::*;
        let room = self.pick(self.machine.private_rooms())?;
        let (host, any) = (room.member_of(room.host)?, self.pick(room.members())?);
        let (player, config) = (self.or_wrong(any.session.player, self.player()), self.config());
        let rule_set = self.or_wrong(&room.config, &config).rule_set.clone();
        let (member, change) = match self.below(24) {
            0 => (any, Leave),
            1 => (any, Watch),
            2 | 3 => (self.pick(&room.spectators)?, Play { team: self.team() }),
            4 => (host, Configure { config, again: self.one_in(2) }),
            5 => (host, SetRules { rule_set: config.rule_set, terms: config.terms }),
            6 => (host, TransferHost { to: player }),
            7 => (host, Kick { player }),
            8 => (any, GetReady { team: self.of([None, Some(self.team())]), rule_set }),
            11 | 12 if self.has_tables() => {
                let seat = self.or_wrong(self.below(room.config.terms.seats.max()), SEATS_MAX - 1);
                (self.of([host, any]), Sit { player, seat: Seat::ALL[seat] })
            }
            13 if self.has_tables() => (
                any,
                Kick {
                    player: self
                        .pick(room.members().filter(|it| !it.is_connected()))?
                        .session
                        .player,
                },
            ),
            14 => (host, Readmit { player: self.player() }),
            15 => (any, DropHost { wait_ms: self.of([0, 0, 1_000, u64::MAX]) }),
            9 | 10 => {
                let session = self.session_where(&|key| key.player == player)?;
                return Some(ChangePrivateRoom { session, change: Return });
            }
            _ => {
                let waiting = room.players.iter().filter(|it| !it.is_ready && *it != host);
                (self.pick(waiting)?, GetReady { team: Some(self.team()), rule_set })
            }
        };
        Some(ChangePrivateRoom {
            session: self.or_wrong(member.session.clone(), self.session()?),
            change,
        })
    }

    pub(crate) fn start_private_room(&self) -> Option<StartCheckedPrivateRoom> {
        let room = self.pick(self.machine.private_rooms())?;
        let guests = || room.players.iter().filter(|it| it.session.player != room.host);
        let is_full = room.config.terms.seats.contains(room.players.len());
        self.when(
            room.is_waiting()
                && is_full
                && guests().all(|it| it.is_ready)
                && room.players.iter().all(Member::is_connected)
                || self.one_in(25),
        )?;
        let PrivateRoomConfig { rule_set, terms, .. } =
            self.or_wrong(room.config.clone(), self.config());
        let session = self.or_wrong(room.member_of(room.host)?.session.clone(), self.session()?);
        let (team, clocks) =
            (self.or_wrong(Some(self.team()), None), self.clocks(self.by_correspondence()));
        let rules = self.for_tables(|| RoomRules {
            battles_at_once: self.of([0, 0, 1]),
            lists_report: self.one_in(4),
        });
        let check =
            |it: &Member| Some(CheckedTeam::new(it.session.player, it.team.as_ref()?, self.team()));
        Some(StartCheckedPrivateRoom {
            pack: self.active_pack(&rule_set)?,
            start: StartPrivateRoom { session, team, rule_set, clocks, terms, rules },
            others: guests().filter_map(check).collect(),
        })
    }
}
