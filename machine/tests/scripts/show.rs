//! The `show` script command, which prints the state machine's views.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{BansView, Checkpoint, Records, ReportId, ReportsView, RoomId, Seat, Value};

use crate::world::{ScriptError, World, positional};

impl World {
    pub(crate) fn show(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String, ScriptError> {
        let mut out = String::new();
        match positional(args)? {
            what @ ("wait" | "departure" | "private-room" | "ratings" | "unkept" | "board") => {
                out = self.show_matchmaking(what, args)?;
            }
            what @ ("games" | "webhooks" | "link") => out = self.show_correspondence(what, args)?,
            "results" => out = self.show_results()?,
            "counts" => {
                let counts = self.machine.counts();
                let (online, tickets) = (counts.online_players, counts.tickets);
                let (rooms, playing) = (counts.rooms, counts.players_in_rooms);
                writeln!(out, "online={online} tickets={tickets} rooms={rooms} playing={playing}")?;
            }
            "queue" => {
                for ticket in self.machine.all_tickets() {
                    let suspended = if ticket.suspended { " suspended" } else { "" };
                    writeln!(out, "{} since {}{suspended}", ticket.session, ticket.at)?;
                }
            }
            "tokens" => {
                let (families, revoked) = self.machine.token_counts(&self.records);
                writeln!(out, "families={families} revoked={revoked}")?;
                for (token, until) in
                    self.machine.revocations_after(&self.records, None, usize::MAX)
                {
                    writeln!(out, "{token} until {until}")?;
                }
            }
            "matches" => self.show_matches(&mut out)?,
            "offered" => self.show_games(&mut out)?,
            "nodes" => {
                for node in self.machine.nodes() {
                    let state = if node.live { "live" } else { "gone" };
                    writeln!(out, "{}.{} {state}", node.id, node.incarnation.0)?;
                }
                let pack = self.machine.game(None).ok().map(|game| game.pack.to_string());
                let pack = pack.unwrap_or_else(|| "none".into());
                writeln!(out, "pack {pack} level {}", self.machine.level())?;
            }
            "deadline" => match self.machine.next_deadline(&self.records) {
                Some(at) => writeln!(out, "{at}")?,
                None => writeln!(out, "none")?,
            },
            "session" => {
                let key = self.session(positional(args)?)?;
                match self.machine.session(&key) {
                    Some(view) if view.older_sockets > 0 => {
                        writeln!(
                            out,
                            "{} at {}, older {}",
                            view.socket, view.node, view.older_sockets
                        )?;
                    }
                    Some(view) => writeln!(out, "{} at {}", view.socket, view.node)?,
                    None => writeln!(out, "not connected")?,
                }
            }
            "watching" => {
                let key = self.session(positional(args)?)?;
                match self.machine.last_spectated_by(&key) {
                    Some(room) => writeln!(out, "{room}")?,
                    None => writeln!(out, "none")?,
                }
            }
            "seat" => {
                let key = self.session(positional(args)?)?;
                match self.machine.seat_of(&key) {
                    Some((room, seat)) => writeln!(out, "{seat} in {room}")?,
                    None => writeln!(out, "none")?,
                }
            }
            "email" => {
                let email = positional(args)?.parse()?;
                match self.records.player_by_email(&email) {
                    Some(player) => writeln!(out, "bound to {}", player.id)?,
                    None => writeln!(out, "free")?,
                }
            }
            "names" => {
                let room = self.room(positional(args)?)?;
                let room = self.machine.room(room).ok_or("no such room")?;
                let [a, b] = [Seat::A, Seat::B].map(|seat| &room.setup.players[seat]);
                writeln!(out, "A={:?} B={:?}", a.name, b.name)?;
            }
            "codes" => {
                let (codes, windows) = self.machine.code_counts();
                writeln!(out, "codes={codes} windows={windows}")?;
            }
            "reports" => self.show_reports(&mut out)?,
            "fault" => {
                let room = self.room(positional(args)?)?;
                match ReportsView::new(&self.records).failure(ReportId::for_room(room)) {
                    Some(message) => writeln!(out, "{message:?}")?,
                    None => writeln!(out, "none")?,
                }
            }
            "details" => {
                let id = ReportId::for_room(self.room(positional(args)?)?);
                let details = ReportsView::new(&self.records).details(id);
                let rule_set = details.rule_set.as_ref().map(|id| id.as_str());
                let (disconnected, reason) = (details.disconnected, &details.reason);
                writeln!(out, "rule set {rule_set:?} disconnected={disconnected} {reason:?}")?;
            }
            "checkpoint" => match Checkpoint::load(&self.records, self.room(positional(args)?)?) {
                Some(it) => writeln!(out, "after={} bytes={}", it.after, it.bytes.len())?,
                None => writeln!(out, "none")?,
            },
            "bans" => {
                let view = BansView::new(&self.records);
                for (target, ban) in view.after(None, 9, self.wall()) {
                    writeln!(out, "{target} {:?} by {}", ban.reason, ban.by)?;
                }
                writeln!(out, "{} kept", view.count())?;
            }
            "records" => {
                let player = self.player(positional(args)?);
                let has = |(key, value): (Vec<u8>, Value)| {
                    let text = player.as_str().as_bytes();
                    let has = |bytes: &[u8]| bytes.windows(text.len()).any(|part| part == text);
                    (has(&key) || has(&value)).then(|| char::from(key[0]))
                };
                let kinds: String = self.records.all().filter_map(has).collect();
                writeln!(out, "known in {kinds:?}")?;
            }
            "packs" => self.show_packs(&mut out)?,
            "stats" => {
                let player = self.player(positional(args)?);
                self.show_stats(&mut out, player)?;
            }
            "room" => {
                let room = self.room(positional(args)?)?;
                self.show_room(&mut out, room)?;
            }
            what => return Err(format!("cannot show {what}").into()),
        }
        Ok(out)
    }

    fn show_room(&self, out: &mut String, id: RoomId) -> Result<(), ScriptError> {
        let Some(room) = self.machine.room(id) else {
            writeln!(out, "no such room")?;
            return Ok(());
        };
        let state = match room.end {
            None => "live".into(),
            Some(end) => match end.result {
                Some((outcome, _)) => format!("ended: {outcome}, removed at {}", end.remove_at),
                None => format!("aborted, removed at {}", end.remove_at),
            },
        };
        writeln!(
            out,
            "{id} coordinator={} turn={}s {state}",
            room.coordinator, room.setup.clocks.turn_s
        )?;
        for (name, seat) in room.seats.entries() {
            let bound = if seat.bound { " bound" } else { "" };
            let gone = if seat.gone { " gone" } else { "" };
            let lost = seat.lost_until.map_or(String::new(), |at| format!(" lost until {at}"));
            writeln!(out, "{name} {}{bound}{lost}{gone}", seat.session)?;
        }
        for input in room.inputs {
            writeln!(out, "#{} {} {}", input.number, input.at, input.input)?;
        }
        Ok(())
    }
}
