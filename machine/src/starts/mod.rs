//! Starts battles. Each origin makes a [`BattlePlan`], has its players checked by the [`rules`], and passes it to
//! [`Machine::start`].

pub(crate) mod blocks;
pub(crate) mod links;
pub(crate) mod rules;
pub(crate) mod seating;

use std::sync::Arc;

use self::rules::{Audience, Origin, Policy, Rated};
use crate::battles::input::{BattleSetup, Clocks, PackRef, SetupSeat};
use crate::battles::presence::SeatState;
use crate::battles::rooms::Room;
use crate::codec::Added;
use crate::correspondence::CorrespondenceView;
use crate::due::Due;
use crate::effect::Effect;
use crate::ids::{PrivateRoomCode, RoomId, SessionKey};
use crate::levels::{STEPS_LEVEL, TABLES_LEVEL};
use crate::limits::ROOM_AGE_MAX_MS;
use crate::queues::{BattleMode, QueueConfig};
use crate::records::Records;
use crate::seats::Seats;
use crate::state::{ApplyContext, Machine};
use crate::webhooks::WebhookEvent;

/// All that decides a new battle.
pub(crate) struct BattlePlan {
    pub(crate) origin: Origin,
    pub(crate) pack: PackRef,
    /// The rule set, with its rating system and sides.
    pub(crate) rule_set: QueueConfig,
    pub(crate) clocks: Clocks,
    pub(crate) options: Option<Arc<str>>,
    /// `None` stands for that of the origin.
    pub(crate) audience: Option<Audience>,
    pub(crate) seats: Seats<PlannedSeat>,
}

/// The session and team for one seat of a new room.
#[derive(Clone, Debug)]
pub(crate) struct PlannedSeat {
    pub(crate) session: SessionKey,
    pub(crate) team: Arc<str>,
}

impl Machine {
    /// Takes a session out of all that it cannot be in with a seat: an open correspondence battle, a queue, and any
    /// private room but the battle's own.
    pub(crate) fn free_for_seat(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
        own_room: Option<&PrivateRoomCode>,
    ) {
        self.leave_correspondence(ctx, session);
        if self.take_ticket(session).is_some() {
            ctx.emit(Effect::TicketRemoved { session: session.clone() });
        }
        if self.private_rooms.of_session(session).is_some_and(|it| Some(&it.code) != own_room) {
            // Cannot fail: the session is a member.
            let _ = self.leave_private_room(ctx, session, None);
        }
    }

    /// Returns the audience of a battle, in memory or idle.
    pub fn audience(&self, records: &dyn Records, id: RoomId) -> Option<Audience> {
        let mode = self.rooms.modes.get(&id);
        let view = CorrespondenceView::new(records);
        let stored = mode.map_or_else(|| *view.get(id)?.audience, |it| *it.audience);
        stored.or_else(|| self.derived_audience(records, id))
    }

    fn mode_of(&self, plan: &BattlePlan) -> BattleMode {
        let policy = Policy::of(plan.origin, self.level);
        let is_rated = match policy.rated {
            Rated::Always => true,
            Rated::WithoutBots => !plan.seats.iter().any(|it| it.session.player.is_bot()),
            Rated::Never => false,
        };
        let member = plan.seats.iter().next().filter(|_| plan.origin == Origin::PrivateRoom);
        BattleMode {
            rule_set: plan.rule_set.rule_set.clone(),
            rating: plan.rule_set.rating.filter(|_| is_rated),
            private_room: member
                .and_then(|it| Some(self.private_rooms.of_session(&it.session)?.code.clone())),
            sides: Added(plan.rule_set.seating.sides.clone()),
            end_sides: Added::default(),
            origin: Added(Some(plan.origin)),
            audience: Added(Some(plan.audience.unwrap_or(policy.audience))),
        }
    }

    /// Opens the room of a battle that has been admitted, and notifies its players.
    pub(crate) fn start(&mut self, ctx: &mut ApplyContext<'_>, plan: BattlePlan) -> RoomId {
        let mode = self.mode_of(&plan).at_level(self.level);
        let BattlePlan { origin, pack, clocks, options, seats, .. } = plan;
        let own_room = mode.as_ref().and_then(|it| it.private_room.as_ref());
        for seat in seats.iter().filter(|it| !it.session.is_away()) {
            if origin == Origin::Backend || self.level >= TABLES_LEVEL {
                self.free_for_seat(ctx, &seat.session, own_room);
            }
        }
        let id = self.new_room_id(ctx);
        let players = seats.each_ref().map(|PlannedSeat { session, team }| SetupSeat {
            player: session.player,
            session: session.session.clone(),
            name: self.display_name(ctx.records, session),
            team: Arc::clone(team),
        });
        let has_level = pack.is_scripted() && self.level >= STEPS_LEVEL;
        let setup = Arc::new(BattleSetup {
            pack,
            seed: battle_seed(ctx),
            players,
            clocks,
            at: ctx.now,
            wall: ctx.wall,
            level: Added(if has_level { self.level } else { 0 }),
            options: Added(options),
        });
        let keys = seats.map(|seat| seat.session);
        let is_matched = origin != Origin::PrivateRoom;
        let coordinator = self.choose_coordinator(&keys, &setup, &[]).unwrap_or(ctx.request.node);
        ctx.rooms_opened += 1;
        let room = Room {
            order: 0,
            setup: Arc::clone(&setup),
            inputs: Vec::new(),
            coordinator,
            seats: keys.clone().map(SeatState::new),
            end: None,
            step_bytes: 0,
        };
        if let Some(link) = self.link_to(ctx.records, mode.as_ref(), &keys) {
            link.lead_to(ctx.records, id);
        }
        self.rooms.insert(id, room, mode);
        for key in &keys {
            self.refresh_tickets_of(key.player);
            self.spectators.remove(key);
        }
        self.push_webhook(ctx, id, WebhookEvent::Started);
        ctx.emit(Effect::RoomOpened { room: id, setup: Arc::clone(&setup), coordinator });
        if clocks.is_correspondence() {
            self.start_correspondence(ctx, id);
            return id;
        }
        self.due.add(ctx.now.plus_ms(ROOM_AGE_MAX_MS), Due::RoomAge(id));
        if !setup.reports_at_end() {
            self.open_report(ctx, id, &setup);
        }
        for (seat, session) in keys.seats().zip(keys).filter(|_| is_matched) {
            let opponent = &setup.players[setup.players.after(seat)];
            ctx.emit(Effect::MatchFound {
                session,
                room: id,
                seat,
                opponent: opponent.player,
                opponent_name: Arc::clone(&opponent.name),
            });
        }
        id
    }
}

fn battle_seed(ctx: &ApplyContext<'_>) -> [u8; 16] {
    let mut seed = [0; 16];
    seed.copy_from_slice(&ctx.derive_bytes(b"battle")[..16]);
    seed
}
