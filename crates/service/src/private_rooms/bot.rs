//! Seats the server's bots in a private room. A bot that has stayed from the last battle gets ready before another joins.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;
use serverv2_battle::admission::TeamPurpose;
use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{
    ChangePrivateRoom, JoinPrivateRoom, PrivateRoom, PrivateRoomChange, PrivateRoomRejection,
    SessionKey,
};
use tokio::time::{Instant, sleep};

use crate::{Error, Request, Service};

/// Interval between checks whether the bot of the last battle has left.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Service {
    /// Seats bots with this team in the host's room until `count` are ready, so that a retry adds none.
    pub async fn seat_bots(
        self: &Arc<Self>,
        req: &Request,
        count: usize,
        team: &Json,
    ) -> Result<(), Error> {
        if !(1..=SEATS_MAX).contains(&count) {
            return Err(Error::Config(format!(
                "count must be a whole number from 1 to {SEATS_MAX}"
            )));
        }
        for number in 1..=count {
            self.seat_bot(req, number, team).await?;
        }
        Ok(())
    }

    /// Seats a bot, unless the room has this many.
    async fn seat_bot(
        self: &Arc<Self>,
        req: &Request,
        count: usize,
        team: &Json,
    ) -> Result<(), Error> {
        let host = &req.socket.session;
        let private_room = loop {
            let private_room = self.private_room_of(host)?;
            if private_room.host != host.player {
                return Err(PrivateRoomRejection::NotHost.into());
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
                return self.ready_bot(&bot.session, team).await;
            }
            if ready == bots().count()
                || !private_room.is_waiting()
                || Instant::now() >= req.deadline
            {
                break private_room;
            }
            sleep(POLL_INTERVAL).await;
        };
        let active = self.active_pack_of(&private_room.config.rule_set).await?;
        let rule_set = active.engine.rule_sets().get(private_room.config.rule_set.name());
        let is_correspondence = rule_set.is_some_and(|it| it.clocks().is_correspondence());
        let has_bots = self.settings.pages.play || self.settings.pages.bots > 0;
        if !has_bots || private_room.config.is_among_peers || is_correspondence {
            return Err(Error::NoBot);
        }
        let bot = self.hire_bot(&active).await.ok_or(Error::NoBot)?;
        let seated = self.prepare_bot(&private_room, &bot.session, team).await;
        // A bot without a team leaves by itself.
        tokio::spawn(bot.run());
        seated
    }

    async fn prepare_bot(
        &self,
        private_room: &PrivateRoom,
        bot: &SessionKey,
        team: &Json,
    ) -> Result<(), Error> {
        let config = &private_room.config;
        let join = JoinPrivateRoom {
            session: bot.clone(),
            code: private_room.code.clone(),
            password: config.password.map(|password| password.hash),
            packs: config.pack_lock.clone(),
            assets: config.asset_lock.clone(),
            watches: false,
        };
        self.commit_and_deliver(join.into()).await?;
        self.ready_bot(bot, team).await
    }

    async fn ready_bot(&self, bot: &SessionKey, team: &Json) -> Result<(), Error> {
        let joined = self.private_room_of(bot)?;
        let team = self.private_room_team(&joined, bot, team, TeamPurpose::Battle).await?;
        let rule_set = joined.config.rule_set.clone();
        let change = PrivateRoomChange::GetReady { team: Some(team), rule_set };
        let ready = ChangePrivateRoom { session: bot.clone(), change };
        Ok(self.commit_and_deliver(ready.into()).await?)
    }
}
