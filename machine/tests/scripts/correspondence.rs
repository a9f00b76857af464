//! Parses the script commands for correspondence battles, webhooks and the studio's own login.
//!
//! `post ann/1 casual` leaves a ticket, with `invite` an invitation, and with `accept=bob` it accepts one.
//! `turn r1 after=2 A=1 deadline=9000` records that seat A has its first prompt.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    Added, Clocks, Command, CorrespondenceView, JoinChecked, JoinQueue, LeaveCorrespondence,
    LinkPlayer, LogInLinked, LogTime, OpenCorrespondence, PostTicket, RecordTurn, RemoveWebhooks,
    RuleSetChoice, Seat, SessionKey, SetWebhooks, Subject, TokenLifetimes, Turn, WantedOpponent,
    Webhook, WebhooksView, external_id,
};

use crate::matchmaking::{queue_config, terms};
use crate::world::{ScriptError, World, number, positional};

const CLOCKS: Clocks = Clocks::correspondence(259_200, 0);

impl World {
    pub(crate) fn correspondence_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let first = positional(args)?;
        Ok(match name {
            "post" => self.post_ticket(first, args)?,
            "open-correspondence" => {
                let session = args.next_pos().map(|text| self.session(text)).transpose()?;
                OpenCorrespondence { room: self.room(first)?, session }.into()
            }
            "leave-correspondence" => LeaveCorrespondence { session: self.session(first)? }.into(),
            "turn" => {
                let deadline = args.take_key("deadline").map(number).transpose()?.map(LogTime);
                let mut key = |name| args.take_key(name).map(number::<u32>).transpose();
                let (after, prompts) = (key("after")?.unwrap_or(0), [key("A")?, key("B")?].into());
                RecordTurn {
                    room: self.room(first)?,
                    turn: Turn { after, prompts, deadline, ..Turn::default() },
                    news: Added::default(),
                }
                .into()
            }
            "webhooks" => SetWebhooks { enabled: first == "on" }.into(),
            "deliver" | "give-up" => {
                RemoveWebhooks { events: vec![(number(first)?, name == "deliver")] }.into()
            }
            "link" => {
                let external_id = args.next_pos().unwrap_or_default().into();
                LinkPlayer { player: self.player(first), external_id }.into()
            }
            _ => {
                let lifetimes = TokenLifetimes { access_ms: 20_000, refresh_ms: 50_000 };
                LogInLinked { player: self.external_player(first, first), lifetimes }.into()
            }
        })
    }

    fn post_ticket(
        &mut self,
        session: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let (session, queue) = (self.session(session)?, queue_config(positional(args)?)?);
        let rematch_of = Added(args.take_key("rematch").map(|it| self.room(it)).transpose()?);
        let opponent = match (args.take_key("accept"), args.next_pos()) {
            (Some(name), _) => {
                let player = self.player(name);
                let mut keys = self.machine.all_tickets().map(|ticket| ticket.session);
                let found = keys.find(|key| key.player == player).cloned();
                WantedOpponent::Inviter(
                    found.unwrap_or(SessionKey { player, session: "none".parse()? }),
                )
            }
            (None, Some(_)) => WantedOpponent::Invited,
            (None, None) => WantedOpponent::Anyone,
        };
        let pack = self.machine.game_of(&queue.rule_set).ok_or("no pack is active")?.pack;
        let choice = RuleSetChoice::Named(queue.rule_set.clone());
        let join = JoinQueue { session, socket: "any".parse()?, team: "[]".into(), clocks: CLOCKS };
        let request = JoinChecked { join, queue, known: None, pack, choice, rematch_of };
        Ok(PostTicket { request, opponent, terms: terms(args)? }.into())
    }

    pub(crate) fn show_correspondence(
        &mut self,
        what: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, ScriptError> {
        let mut out = String::new();
        if what == "webhooks" {
            let view = WebhooksView::new(&self.records);
            for (number, entry) in view.list(0, 99) {
                let Subject::Battle(Webhook { room, players, event, .. }) = entry.subject else {
                    writeln!(out, "{number} restore")?;
                    continue;
                };
                let (a, b) = (players[Seat::A], players[Seat::B]);
                writeln!(out, "{number} {room} {a} {b} {event:?}")?;
            }
            writeln!(out, "pending={} dropped={}", view.pending(), view.dropped())?;
            return Ok(out);
        }
        let player = self.player(positional(args)?);
        if what == "link" {
            return Ok(format!("{:?}\n", external_id(&self.records, player)));
        }
        let view = CorrespondenceView::new(&self.records);
        for (room, game) in view.of_player(player) {
            let place = game.due.map_or_else(|| "loaded".into(), |due| format!("idle until {due}"));
            match &game.end {
                Some((result, _)) => writeln!(out, "{room} {place} {result:?}")?,
                None => {
                    let (prompts, by) =
                        (game.turn.prompts, self.machine.correspondence_deadline(&game, Seat::A));
                    writeln!(out, "{room} {place} {prompts:?} by {by}")?;
                }
            }
        }
        writeln!(out, "running={} in memory={}", view.running(), self.machine.counts().rooms)?;
        Ok(out)
    }
}
