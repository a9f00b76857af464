//! Draws what players and replicas send about a running battle.

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::levels::RESULTS_LEVEL;
use crate::{DAY_MS, Draw, id};

impl Draw<'_> {
    fn room(&self) -> Option<RoomView<'_>> {
        let takes_ended = self.errs();
        let room = self.pick(self.machine.rooms().filter(|it| it.is_live() || takes_ended))?;
        let is_unknown = self.errs() && self.one_in(2);
        Some(if is_unknown { RoomView { id: id("nowhere______________"), ..room } } else { room })
    }

    fn last_number(&self, room: &RoomView<'_>) -> u32 {
        let last = room.last_number();
        self.or_wrong(last, self.of([last.wrapping_sub(1), last + 1, u32::MAX]))
    }

    pub(crate) fn after(&self) -> Option<(RoomId, u32)> {
        self.room().map(|room| (room.id, self.last_number(&room)))
    }

    pub(crate) fn seat(&self) -> Option<(RoomId, Seat, SessionKey)> {
        let room = self.room()?;
        self.when(room.seats.count() > 2 || !room.seats.iter().any(|it| it.gone))?;
        let (seat, view) = self.pick(room.seats.entries().filter(|it| !it.1.session.is_away()))?;
        let session = if self.errs() { self.session()? } else { view.session.clone() };
        Some((room.id, self.or_wrong(seat, self.of(Seat::ALL)), session))
    }

    pub(crate) fn get_ready(&self) -> Option<AppendInput> {
        let room = self.room()?;
        let is_ready = |seat| room.inputs.iter().any(|it| it.input == Input::Ready(seat));
        let waiting = room.seats.entries().filter(|it| !is_ready(it.0) && !it.1.session.is_away());
        let (seat, view) = self.pick(waiting).filter(|_| !room.seats.iter().any(|it| it.gone))?;
        Some(AppendInput {
            session: view.session.clone(),
            room: room.id,
            input: Input::Ready(seat),
            reading: Added::default(),
        })
    }

    fn selection(&self, by: Seat) -> Input {
        let number = self.log.selections.replace(self.log.selections.get() + 1);
        Input::Select(by, format!("{number:x<0$}", self.size(1, SELECTION_BYTES_MAX)).into())
    }

    pub(crate) fn reading(&self) -> AddedReading {
        let choice =
            Reading::Choice { used_ms: self.ms(), allowance_ms: self.ms() as u32, after: 1 };
        let reading = self.of([None, Some(choice), Some(Reading::Exhausted)]);
        Added(reading.filter(|_| self.has_defaults() || self.errs()))
    }

    pub(crate) fn append_input(&self) -> Option<AppendInput> {
        let (room, by, session) = self.seat()?;
        let input = match self.below(12) {
            _ if self.errs() => self.of([Input::Tick, Input::Leave(by, LeaveReason::GraceExpired)]),
            0 => Input::Ready(by),
            1 => Input::Surrender(by),
            2 => Input::EndAnimation { by, id: room.0 },
            3 => {
                let (source, owner) =
                    (self.text(ANIMATION_TEXT_MAX), self.or_wrong(by, self.of(Seat::ALL)));
                Input::StartAnimation { by, source, expected_ms: self.ms() as u32, owner }
            }
            _ => self.selection(by),
        };
        Some(AppendInput { session, room, input, reading: self.reading() })
    }

    /// Draws a step of a replica that may be a little behind.
    pub(crate) fn append_step(&self) -> Option<AppendStep> {
        let (room, by, session) = self.seat()?;
        let view = self.machine.room(room)?;
        self.when(view.setup.pack.is_scripted())?;
        let after = self.last_number(&view).saturating_sub(self.of([0, 0, 1, 2]));
        let is_choice = !self.one_in(3);
        let input =
            if is_choice { self.selection(by) } else { self.of([Input::Start, Input::Tick]) };
        let session = (is_choice != self.errs()).then_some(session);
        Some(AppendStep { session, room, after, input, result: self.blob() })
    }

    pub(crate) fn commit_step(&self) -> Option<CommitStep> {
        let AppendStep { session, room, after, input, result } = self.append_step()?;
        let input = match input {
            Input::Select(by, text) => {
                let padding = "x".repeat(self.of([0, 0, SELECTION_BYTES_MAX]));
                Input::Select(by, format!("{text}{padding}").into())
            }
            other => other,
        };
        let fingerprint =
            Fingerprint { events: self.of([None, Some(1)]), ..Fingerprint::default() };
        Some(CommitStep {
            session,
            room,
            after,
            input,
            step: OwnedStep { origin: None, fingerprint, result },
            reading: self.reading(),
        })
    }

    pub(crate) fn resume_battle(&self) -> Option<ResumeBattle> {
        let room = self.room()?;
        self.when(room.is_suspended())?;
        Some(ResumeBattle { room: room.id, after: self.last_number(&room) })
    }

    /// Draws some parts of a fingerprint, which now and then differ from those of another replica.
    pub(crate) fn confirm_step(&self) -> Option<ConfirmStep> {
        let room = self.room()?;
        self.when(room.setup.pack.is_scripted() && !room.inputs.is_empty())?;
        let part = || self.of([None, None, None, Some(1), Some(1), Some(2)]);
        let fingerprint =
            Fingerprint { events: part(), views: room.seats.seats().map(|_| part()).collect() };
        Some(ConfirmStep {
            room: room.id,
            number: self.of([1, self.last_number(&room)]),
            fingerprint,
        })
    }

    pub(crate) fn end_battle(&self) -> Option<EndBattle> {
        use EndReason::{AllPetFainted, Rules, Surrender, TotalTimeTimeout, Undecided};
        let room = self.room()?;
        let reason = self.of([AllPetFainted, Rules, Rules, Surrender, TotalTimeTimeout, Undecided]);
        self.when(reason != Undecided || self.machine.level() >= RESULTS_LEVEL)?;
        let standing =
            |place| Standing { place, score: if place == 1 { Score::Won } else { Score::Lost } };
        let outcome = if room.seats.count() != 2 && self.one_in(2) {
            Outcome::with_standings(&room.seats.map_seats(|_| standing(self.of([1, 2, 3]))), reason)
        } else {
            let winner = self.pick(room.seats.seats()).filter(|_| !self.one_in(4));
            Outcome::new(self.or_wrong(room.seats.count(), 3), winner, reason)
        };
        Some(EndBattle {
            room: room.id,
            after: self.last_number(&room),
            outcome,
            digest: Digest([1; 32]),
        })
    }

    pub(crate) fn open_correspondence(&self) -> Option<OpenCorrespondence> {
        let session = self.free_session()?;
        let player = self.or_wrong(session.player, self.player());
        let (room, _) = self.pick(CorrespondenceView::new(self.records).of_player(player))?;
        Some(OpenCorrespondence { room, session: (!self.one_in(5)).then_some(session) })
    }

    pub(crate) fn record_turn(&self) -> Option<RecordTurn> {
        let room = self.room()?;
        self.when(room.setup.clocks.is_correspondence())?;
        let (after, seats) = (self.last_number(&room), || room.seats.seats());
        let deadline = (!self.one_in(4)).then(|| self.machine.last_at().plus_ms(3 * DAY_MS));
        let prompts = seats().map(|_| self.of([None, Some(after)])).collect();
        let (mut turn, mut news) =
            (Turn { after, prompts, deadline, ..Turn::default() }, Vec::new());
        if self.one_in(2) {
            *turn.deadlines = seats().map(|seat| turn.prompts[seat].and(deadline)).collect();
            *turn.warning_ms = DAY_MS;
            *turn.left = seats()
                .map(|seat| room.inputs.iter().any(|it| it.input == Input::Surrender(seat)))
                .collect();
            let item = News { input: after, seat: self.pick(seats())?, name: "check".into() };
            news = vec![item; self.size(1, NEWS_MAX)];
        }
        Some(RecordTurn { room: room.id, turn, news: Added(news) })
    }
}

/// Returns the owner of a battle, if only it may send this command.
pub fn usual_sender(command: &Command, machine: &Machine) -> Option<NodeId> {
    match command {
        Command::CommitStep(CommitStep { room, .. })
        | Command::SuspendBattle(SuspendBattle { room, .. })
        | Command::ResumeBattle(ResumeBattle { room, .. }) => {
            Some(machine.room(*room)?.coordinator)
        }
        _ => None,
    }
}
