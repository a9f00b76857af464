//! A state machine with scripted rules and six players, who are named by their numbers.

use serverv2_machine::*;

pub(crate) const GRACE_MS: u64 = 60_000;
pub(crate) const LIVE: Clocks = Clocks::live(600, 0, 0);
pub(crate) const DAYS: Clocks = Clocks::correspondence(259_200, 0);

#[derive(Default)]
pub(crate) struct World {
    pub(crate) machine: Machine,
    pub(crate) records: MemoryRecords,
    /// The rooms that have been opened.
    pub(crate) rooms: Vec<RoomId>,
    pub(crate) proposals: Vec<Proposal>,
    index: u64,
    now: u64,
}

pub(crate) fn player(number: usize) -> PlayerId {
    format!("player{number:_<15}").parse().unwrap()
}

pub(crate) fn session(number: usize) -> SessionKey {
    SessionKey { player: player(number), session: "1".parse().unwrap() }
}

pub(crate) fn pack() -> PackRef {
    PackRef { engine: "js/1".into(), digest: Digest([1; 32]) }
}

pub(crate) fn sides(sides: &[&[usize]]) -> Sides {
    Sides(sides.iter().map(|side| side.iter().map(|it| Seat::ALL[*it]).collect()).collect())
}

/// Returns a rated rule set for this many players, who may have one battle at once.
pub(crate) fn rule_set(seats: usize) -> QueueConfig {
    let mut queue = QueueConfig { battles_at_once: 1, ..QueueConfig::casual() };
    queue.seating.range = SeatRange::new(seats, seats).unwrap();
    queue
}

pub(crate) fn join(session: SessionKey, queue: QueueConfig, clocks: Clocks) -> JoinChecked {
    let join = JoinQueue { session, socket: "k".parse().unwrap(), team: "null".into(), clocks };
    JoinChecked {
        join,
        queue,
        known: None,
        pack: pack(),
        choice: RuleSetChoice::Default,
        rematch_of: Added(None),
    }
}

pub(crate) fn assign(players: &[usize], clocks: Clocks) -> StartBattle {
    let seat = |it: &usize| AssignedSeat {
        player: player(*it),
        name: "".into(),
        team: "null".into(),
        known: None,
    };
    StartBattle {
        seats: Seats::new(players.iter().map(seat).collect()).unwrap(),
        pack: pack(),
        queue: rule_set(players.len()),
        clocks,
        ready_ms: 90_000,
        assignment: Assignment {
            key: None,
            request: Digest([0; 32]),
            reference: None,
            is_listed: true,
        },
        options: None,
    }
}

impl World {
    pub(crate) fn new() -> Self {
        Self::at_level(LATEST_LEVEL)
    }

    pub(crate) fn at_level(level: u32) -> Self {
        let mut world = Self::default();
        world.ok(NodeUp { packs: vec![pack()], level, grace_ms: 0 });
        world.ok(RaiseLevel { level });
        world.ok(StorePack { pack: pack(), part: 0, parts: 1, bytes: Blob([1].into()) });
        world.ok(ActivatePack { pack: pack() });
        world.ok(SetReports { enabled: true });
        for number in 0..6 {
            world
                .ok(CreatePlayer { player: player(number), name: format!("Name {number}").into() });
            world.connect(session(number)).unwrap();
        }
        world
    }

    pub(crate) fn apply(&mut self, command: impl Into<Command>) -> Result<Reply, Rejection> {
        self.index += 1;
        let request =
            RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence: self.index };
        let (at, wall, command) =
            (LogTime(self.now), WallTime(self.now + self.index), command.into());
        let proposal = Proposal { request, client_key: None, at, wall, seed: [1; 16], command };
        let applied = self.machine.apply(
            &mut self.records,
            Position { index: self.index, offset: 0 },
            &proposal,
        );
        for effect in &applied.effects {
            if let Effect::RoomOpened { room, .. } = effect {
                self.rooms.push(*room);
            }
        }
        self.proposals.push(proposal);
        applied.outcome
    }

    #[track_caller]
    pub(crate) fn ok(&mut self, command: impl Into<Command>) -> Reply {
        self.apply(command).unwrap()
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.now += ms;
        self.ok(Tick);
    }

    pub(crate) fn connect(&mut self, session: SessionKey) -> Result<Reply, Rejection> {
        let (socket, address) = ("k".parse().unwrap(), "home".into());
        self.apply(OpenSession {
            session,
            socket,
            address,
            client_chose_id: true,
            authenticated: true,
            token_expires: Default::default(),
            replaces: Default::default(),
        })
    }

    pub(crate) fn disconnect(&mut self, number: usize) {
        self.ok(CloseSession {
            session: session(number),
            socket: "k".parse().unwrap(),
            grace_ms: GRACE_MS,
            was_isolated: Added::default(),
            lag_ms: Added::default(),
        });
    }

    /// Returns the newest battle.
    pub(crate) fn battle(&self) -> RoomView<'_> {
        self.machine.room(*self.rooms.last().unwrap()).unwrap()
    }

    /// Returns the numbers of the newest battle's players.
    pub(crate) fn seating(&self) -> Vec<usize> {
        let number = |seat: &SetupSeat| (0..6).find(|it| player(*it) == seat.player).unwrap();
        self.battle().setup.players.iter().map(number).collect()
    }

    pub(crate) fn all_ready(&mut self) {
        let (room, sessions) = (self.battle().id, self.battle().seats.map(|it| it.session.clone()));
        for (seat, session) in sessions.seats().zip(sessions) {
            self.ok(AppendInput {
                session,
                room,
                input: Input::Ready(seat),
                reading: Added::default(),
            });
        }
    }

    /// Ends the newest battle with these places, of which 1 wins.
    pub(crate) fn end(&mut self, places: &[u8], sides: impl Into<EndSides>) {
        let standing =
            |&place| Standing { place, score: if place == 1 { Score::Won } else { Score::Lost } };
        let standings = Seats::new(places.iter().map(standing).collect()).unwrap();
        let (room, after) = (self.battle().id, self.battle().last_number());
        let end = EndBattle {
            room,
            after,
            outcome: Outcome::with_standings(&standings, EndReason::Rules),
            digest: Digest([2; 32]),
        };
        self.ok(EndWithDetails {
            end: Ok(end),
            timed_out: PerSeat::default(),
            reason: Some("Name 0 was the wolf".into()),
            sides: sides.into(),
        });
    }

    /// Opens a persistent room whose host is player 0.
    pub(crate) fn open_room(
        &mut self,
        seats: usize,
        sides: Sides,
        auto_start: bool,
    ) -> Result<Reply, Rejection> {
        let QueueConfig { rule_set, seating, .. } = rule_set(seats);
        let config = PrivateRoomConfig {
            rule_set,
            is_private: false,
            password: None,
            is_among_peers: false,
            transport: "auto".into(),
            pack_lock: None,
            asset_lock: None,
            terms: Added(Terms { seats: seating.range, options: None, sides: Added(sides) }),
            auto_start: Added(auto_start),
        };
        self.apply(OpenPersistentRoom {
            open: OpenPrivateRoom { session: session(0), config },
            wait_ms: 86_400_000,
        })
    }

    pub(crate) fn room(&self) -> &PrivateRoom {
        self.machine.private_rooms().next().unwrap()
    }

    pub(crate) fn enter(&mut self, session: SessionKey) -> Result<Reply, Rejection> {
        let code = self.room().code.clone();
        self.apply(JoinPrivateRoom {
            session,
            code,
            password: None,
            packs: None,
            assets: None,
            watches: false,
        })
    }

    pub(crate) fn change(
        &mut self,
        number: usize,
        change: PrivateRoomChange,
    ) -> Result<Reply, Rejection> {
        self.apply(ChangePrivateRoom { session: session(number), change })
    }

    pub(crate) fn get_ready(&mut self, session: SessionKey) -> Result<Reply, Rejection> {
        let change = PrivateRoomChange::GetReady {
            team: Some("null".into()),
            rule_set: rule_set(2).rule_set,
        };
        self.apply(ChangePrivateRoom { session, change })
    }

    /// Starts the battle of the private room, as the server does for a host who is ready.
    pub(crate) fn start_room(&mut self, clocks: Clocks) -> Result<Reply, Rejection> {
        let room = self.machine.private_rooms().next().ok_or(PrivateRoomRejection::Unknown)?;
        let PrivateRoomConfig { rule_set, terms, .. } = room.config.clone();
        let session = room.member_of(room.host).unwrap().session.clone();
        let rules = Added(RoomRules { battles_at_once: 1, lists_report: false });
        self.apply(StartPrivateRoom { session, team: None, rule_set, clocks, terms, rules })
    }
}
