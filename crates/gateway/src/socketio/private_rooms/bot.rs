//! `addPrivateRoomBot`: seats one of the server's bots in a private room. With `count`, it goes on until that many are
//! ready, so that a retry adds none. A bot that has stayed from the last battle gets ready before another joins.

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::events::Event;
use serverv2_battle::admission::TeamPurpose;
use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{
    ChangePrivateRoom, JoinPrivateRoom, PrivateRoom, PrivateRoomChange, PrivateRoomRejection,
    SessionKey,
};
use serverv2_raft::ProposeError;
use tokio::time::{Instant, sleep};

use super::errors::{self, from_rejection};
use crate::socketio::{EventRequest, Gateway};
use crate::sockets::wire::{AckError, Status, unavailable_error};

/// Interval between checks whether the bot of the last battle has left.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Gateway {
    pub(in crate::socketio) async fn add_private_room_bot(self: &Arc<Self>, req: EventRequest) {
        match self.seat_bots(&req).await {
            Ok(()) => req.responder.success(Status::new("JOINED")),
            Err(error) => req.responder.reject(error),
        }
        Box::pin(self.start_if_due(&req.socket)).await;
    }

    async fn seat_bots(self: &Arc<Self>, req: &EventRequest) -> Result<(), AckError> {
        let count = match &req.payload()["count"] {
            serde_json::Value::Null => Some(1),
            count => count
                .as_u64()
                .and_then(|it| usize::try_from(it).ok())
                .filter(|it| (1..=SEATS_MAX).contains(it)),
        };
        let invalid =
            || errors::bad_config(format!("count must be a whole number from 1 to {SEATS_MAX}"));
        for number in 1..=count.ok_or_else(invalid)? {
            self.seat_bot(req, number).await?;
        }
        Ok(())
    }

    /// Seats a bot, unless the room has this many.
    async fn seat_bot(self: &Arc<Self>, req: &EventRequest, count: usize) -> Result<(), AckError> {
        let (event, host) = (req.responder.event(), &req.socket.session);
        let private_room = loop {
            let private_room = self.current_room_of(event, host)?;
            if private_room.host != host.player {
                return Err(from_rejection(event, &PrivateRoomRejection::NotHost.into()));
            }
            let bots =
                || private_room.players.iter().filter(|member| member.session.player.is_bot());
            let ready = bots().filter(|bot| bot.is_ready && bot.is_connected()).count();
            if ready >= count {
                return Ok(());
            }
            let stays =
                self.cluster.read(|it, records| it.keeps_table(records, &private_room.code)).value;
            if let Some(bot) = bots()
                .find(|it| stays && private_room.is_waiting() && !it.is_ready && it.team.is_some())
            {
                return self.ready_bot(req, &bot.session).await;
            }
            if ready == bots().count()
                || !private_room.is_waiting()
                || Instant::now() >= req.deadline
            {
                break private_room;
            }
            sleep(POLL_INTERVAL).await;
        };
        let is_correspondence = self.active_pack().await.is_some_and(|active| {
            let rule_set = active.engine.rule_sets().get(private_room.config.rule_set.as_str());
            rule_set.is_some_and(|it| it.clocks().is_correspondence())
        });
        if !self.settings.has_room_bots || private_room.config.is_among_peers || is_correspondence {
            return Err(errors::no_bot());
        }
        let bot = self.hire_bot().await.ok_or_else(errors::no_bot)?;
        let seated = self.prepare_bot(req, &private_room, &bot.session).await;
        // A bot without a team leaves by itself.
        tokio::spawn(bot.run());
        seated
    }

    async fn prepare_bot(
        &self,
        req: &EventRequest,
        private_room: &PrivateRoom,
        bot: &SessionKey,
    ) -> Result<(), AckError> {
        let (event, config) = (req.responder.event(), &private_room.config);
        let join = JoinPrivateRoom {
            session: bot.clone(),
            code: private_room.code.clone(),
            password: config.password.map(|password| password.hash),
            packs: config.pack_lock.clone(),
            assets: config.asset_lock.clone(),
            watches: false,
        };
        self.commit_and_deliver(join.into()).await.map_err(|error| failure(event, &error))?;
        self.ready_bot(req, bot).await
    }

    async fn ready_bot(&self, req: &EventRequest, bot: &SessionKey) -> Result<(), AckError> {
        let event = req.responder.event();
        let (joined, team) = (self.current_room_of(event, bot)?, &req.payload()["team"]);
        let team = self.private_room_team(&joined, bot, team, TeamPurpose::Battle).await?;
        let rule_set = joined.config.rule_set.clone();
        let change = PrivateRoomChange::GetReady { team: Some(team), rule_set };
        let ready = ChangePrivateRoom { session: bot.clone(), change };
        self.commit_and_deliver(ready.into()).await.map_err(|error| failure(event, &error))
    }
}

fn failure(event: Event, error: &ProposeError) -> AckError {
    match error {
        ProposeError::Rejected(rejection) => from_rejection(event, rejection),
        _ => unavailable_error(event),
    }
}
