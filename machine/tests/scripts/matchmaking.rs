//! Parses the script commands for queues, ratings, blocks and private rooms.
//!
//! `queue ann/1 ranked` joins the queue of that rule set. `casual` is first come, first served; `ranked` pairs by rating
//! and allows one battle per player at a time; `steady` uses Glicko-2; `table` has 2 to 4 seats, and `pairs` two sides of
//! two. The teams of a join or a start are validated against the active pack, or against that of `for=PACK`.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    Added, BlockPlayer, ChangePrivateRoom, CheckedTeam, Clocks, CodeHash, Command, DeclineRematch,
    HashedPassword, JoinChecked, JoinPrivateRoom, JoinQueue, JoinRuleSetQueue, Machine,
    MarkRatingsStored, OpenPersistentRoom, OpenPrivateRoom, PackRef, Pairing, PrivateRoomChange,
    PrivateRoomCode, PrivateRoomConfig, QueueConfig, Rating, RatingSystem, RatingWindow,
    RatingsView, Readmission, RecheckTicket, RuleSetChoice, RuleSetId, Seat, SeatRange, Seating,
    SessionKey, Sides, StartCheckedPrivateRoom, StartPrivateRoom, Terms, WallTime,
};

use crate::packs::pack;
use crate::world::{ScriptError, World, number, positional};

const CLOCKS: Clocks = Clocks::live(30, 900, 10_000);

pub(crate) fn queue_config(name: &str) -> Result<QueueConfig, ScriptError> {
    let rule_set = RuleSetId::from_stored(name)?;
    let name = rule_set.name();
    let window = RatingWindow { initial: 100, per_second: 15, max: 400, timeout_s: 180 };
    let (pairing, battles_at_once) = match name {
        "casual" | "table" | "pairs" => (Pairing::FirstCome, 0),
        _ => (Pairing::ByRating(window), 1),
    };
    let rating = match name {
        "steady" => Some(RatingSystem::Glicko2),
        "unrated" => None,
        _ => Some(RatingSystem::Elo),
    };
    let seating = |min, sides| Seating {
        range: SeatRange::new(min, 4).unwrap_or_default(),
        fill_after_s: 20,
        sides: Sides(sides),
    };
    let seating = Added(match name {
        "table" => seating(2, Vec::new()),
        "pairs" => seating(4, vec![vec![Seat::A, Seat::C], vec![Seat::B, Seat::D]]),
        _ => Seating::default(),
    });
    Ok(QueueConfig { rule_set, pairing, rating, battles_at_once, seating })
}

/// Reads `seats=MIN-MAX` or `seats=COUNT`.
pub(crate) fn terms<const LEVEL: u32>(
    args: &mut ArgumentConsumer<'_>,
) -> Result<Added<Terms, LEVEL>, ScriptError> {
    let text = args.take_key("seats").unwrap_or("2");
    let (min, max) = text.split_once('-').unwrap_or((text, text));
    let seats = SeatRange::new(number(min)?, number(max)?).ok_or("invalid seats")?;
    Ok(Added(Terms::new(seats, None)))
}

fn password(text: &str) -> CodeHash {
    let mut hash = [0; 32];
    hash.iter_mut().zip(text.bytes()).for_each(|(slot, byte)| *slot = byte);
    CodeHash(hash)
}

impl World {
    pub(crate) fn matchmaking_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let first = positional(args)?;
        if let "block" | "unblock" = name {
            let (by, target) = (self.player(first), self.player(positional(args)?));
            return Ok(BlockPlayer { by, target, blocked: name == "block" }.into());
        }
        if name == "keep-ratings" {
            let rule_set: RuleSetId = positional(args)?.parse()?;
            let games = number(positional(args)?)?;
            let stored = vec![(self.player(first), rule_set, games)];
            return Ok(MarkRatingsStored { stored, found: Vec::new() }.into());
        }
        if name == "decline" {
            let of = self.room(positional(args)?)?;
            return Ok(DeclineRematch { player: self.player(first), of }.into());
        }
        if name == "found-rating" {
            let rule_set: RuleSetId = positional(args)?.parse()?;
            let value = number(positional(args)?)?;
            let wins = number(positional(args)?)?;
            // The creation time is earlier than that of any rating created here.
            let rating = Rating { value, highest: value, wins, ..Rating::new(WallTime(0)) };
            let found = vec![(self.player(first), rule_set, rating)];
            return Ok(MarkRatingsStored { stored: Vec::new(), found }.into());
        }
        let session = self.session(first)?;
        Ok(match name {
            "queue" => self.join_queue(session, args)?,
            "open-private-room" => {
                let wait = args.take_key("wait").map(number).transpose()?;
                let open = OpenPrivateRoom { session, config: config(args)? };
                let Some(wait_ms) = wait else { return Ok(open.into()) };
                OpenPersistentRoom { open, wait_ms }.into()
            }
            "join-private-room" => {
                let code = self.private_room_code(positional(args)?)?;
                let password = args.take_key("password").map(password);
                let packs = args.take_key("packs").map(Into::into);
                let watches = args.next_pos().is_some();
                JoinPrivateRoom { session, code, password, packs, assets: None, watches }.into()
            }
            "start-private-room" => self.start_private_room(session, args)?,
            "recheck" => {
                let pack = pack(args.take_key("for").ok_or("for=PACK is missing")?);
                let current = self.machine.ticket(&session).map_or(0, |ticket| ticket.position);
                let position = args.take_key("place").map_or(Ok(current), number)?;
                let result = match positional(args)? {
                    "refused" => Err("no".to_owned()),
                    name => {
                        let (team, queue) = ("[2]".into(), queue_config(name)?);
                        Ok(Readmission { team, clocks: CLOCKS, queue, known: None })
                    }
                };
                RecheckTicket::new(session, position, pack, result).into()
            }
            _ => {
                let change = self.private_room_change(args)?;
                ChangePrivateRoom { session, change }.into()
            }
        })
    }

    fn join_queue(
        &mut self,
        session: SessionKey,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let queue = queue_config(positional(args)?)?;
        let socket = session.to_string().replace(':', "-").parse()?;
        let join = JoinQueue { session, socket, team: "[]".into(), clocks: CLOCKS };
        let choice = RuleSetChoice::Named(queue.rule_set.clone());
        self.join(join, (queue, choice), args)
    }

    /// Returns the join that a node proposes at the cluster's feature level.
    pub(crate) fn join(
        &self,
        join: JoinQueue,
        (queue, choice): (QueueConfig, RuleSetChoice),
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let known = args.take_key("known").map(number::<u32>).transpose()?;
        let known = known.map(|value| Rating { value, wins: 40, ..Rating::new(WallTime(1)) });
        let rematch_of = Added(args.take_key("rematch").map(|it| self.room(it)).transpose()?);
        let pack = self.validated_against(&queue.rule_set, args);
        let unchecked =
            JoinRuleSetQueue { join: join.clone(), queue: queue.clone(), known: known.clone() };
        let checked = JoinChecked { join: join.clone(), queue, known, pack, choice, rematch_of };
        let mut commands = [checked.into(), unchecked.into()].into_iter();
        let is_known = |it: &Command| it.since_level() <= self.machine.level();
        Ok(commands.find(is_known).unwrap_or_else(|| join.into()))
    }

    fn validated_against(&self, rule_set: &RuleSetId, args: &mut ArgumentConsumer<'_>) -> PackRef {
        let active =
            || self.machine.game_of(rule_set).map_or_else(|| pack("starter"), |it| it.pack);
        args.take_key("for").map_or_else(active, pack)
    }

    fn start_private_room(
        &self,
        session: SessionKey,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        // `checked=TEXT` is the other players' team as the host's node saw it, and `unchecked=NAME` a player whom it missed.
        let (seen, missed) = (args.take_key("checked"), args.take_key("unchecked"));
        let players = self.machine.private_room_of(&session).into_iter().flat_map(|it| &it.players);
        let others = players
            .filter(|it| missed.is_none_or(|name| !it.session.player.as_str().starts_with(name)))
            .filter_map(|it| {
                let stored = seen.or(it.team.as_deref())?;
                Some(CheckedTeam::new(it.session.player, stored, "[2]".into()))
            });
        let others = others.collect();
        let start = StartPrivateRoom {
            session,
            team: args.take_key("team").map(Into::into),
            rule_set: RuleSetId::from_stored(args.take_key("rules").unwrap_or("casual"))?,
            clocks: CLOCKS,
            rules: Added::default(),
            terms: terms(args)?,
        };
        let pack = self.validated_against(&start.rule_set, args);
        Ok(StartCheckedPrivateRoom { start, pack, others }.into())
    }

    fn private_room_change(
        &mut self,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<PrivateRoomChange, ScriptError> {
        let rule_set = RuleSetId::from_stored(args.take_key("rules").unwrap_or("casual"))?;
        Ok(match positional(args)? {
            "leave" => PrivateRoomChange::Leave,
            "ready" => PrivateRoomChange::GetReady { team: Some("[]".into()), rule_set },
            "unready" => PrivateRoomChange::GetReady { team: None, rule_set },
            "watch" => PrivateRoomChange::Watch,
            "play" => PrivateRoomChange::Play { team: "[]".into() },
            "return" => PrivateRoomChange::Return,
            "rules" => PrivateRoomChange::SetRules {
                rule_set: RuleSetId::from_stored(positional(args)?)?,
                terms: terms(args)?,
            },
            "host" => PrivateRoomChange::TransferHost { to: self.player(positional(args)?) },
            "kick" => PrivateRoomChange::Kick { player: self.player(positional(args)?) },
            "configure" => {
                let config = PrivateRoomConfig { rule_set, ..config(args)? };
                PrivateRoomChange::Configure { config, again: true }
            }
            other => return Err(format!("unknown change {other}").into()),
        })
    }

    pub(crate) fn private_room_code(&self, name: &str) -> Result<PrivateRoomCode, ScriptError> {
        let number: usize = number(name.strip_prefix('p').ok_or("expected pN")?)?;
        Ok(self.private_rooms.get(number - 1).cloned().unwrap_or("NONE22".parse()?))
    }

    pub(crate) fn show_matchmaking(
        &mut self,
        what: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, ScriptError> {
        let mut out = String::new();
        match what {
            "wait" => {
                let session = self.session(positional(args)?)?;
                match self.machine.wait_status(&self.records, &session) {
                    None => writeln!(out, "does not wait")?,
                    Some(wait) => {
                        let accepts = wait
                            .accepted_difference
                            .map_or_else(|| "any".into(), |width| width.to_string());
                        let (set, rating, others) =
                            (&wait.queue.rule_set, wait.rating, wait.others);
                        let reason = wait.reason;
                        writeln!(out, "{set} {rating}±{accepts} others={others}: {reason:?}")?;
                    }
                }
            }
            "departure" => {
                let session = self.session(positional(args)?)?;
                writeln!(out, "{:?}", self.machine.departure_of(&session))?;
            }
            "private-room" => {
                let code = self.private_room_code(positional(args)?)?;
                show_private_room(&mut out, &self.machine, &code)?;
            }
            "ratings" => {
                let player = self.player(positional(args)?);
                let view = RatingsView::new(&self.records);
                for (set, rating) in view.for_player(player) {
                    let Rating { value, highest, wins, losses, draws, .. } = rating;
                    let rank = view.rank(&set, value);
                    write!(out, "{set} {value} (best {highest}) +{wins} -{losses} ={draws}")?;
                    writeln!(out, " rank {rank} of {}", view.count(&set))?;
                    for game in view.games(player, &set, 3) {
                        let (score, before, after) = (game.score, game.before, game.after);
                        writeln!(out, "  {score:?} {before} → {after} against {}", game.opponent)?;
                    }
                }
            }
            "unkept" => {
                for (player, set, rating) in RatingsView::new(&self.records).unsynced(9) {
                    writeln!(out, "{player} {set} {} after {}", rating.value, rating.games())?;
                }
            }
            _ => {
                let set: RuleSetId = positional(args)?.parse()?;
                let offset = args.take_key("offset").map_or(Ok(0), number)?;
                for (player, rating) in RatingsView::new(&self.records).leaderboard(&set, offset, 9)
                {
                    writeln!(out, "{player} {} after {}", rating.value, rating.games())?;
                }
            }
        }
        Ok(out)
    }
}

fn config(args: &mut ArgumentConsumer<'_>) -> Result<PrivateRoomConfig, ScriptError> {
    Ok(PrivateRoomConfig {
        rule_set: RuleSetId::from_stored(args.take_key("rules").unwrap_or("casual"))?,
        is_private: false,
        password: args
            .take_key("password")
            .map(|text| HashedPassword { salt: [0; 16], hash: password(text) }),
        is_among_peers: args.take_key("peers").is_some(),
        transport: "auto".into(),
        pack_lock: args.take_key("packs").map(Into::into),
        asset_lock: None,
        auto_start: Added::default(),
        terms: terms(args)?,
    })
}

fn show_private_room(
    out: &mut String,
    machine: &Machine,
    code: &PrivateRoomCode,
) -> Result<(), ScriptError> {
    let Some(private_room) = machine.private_room(code) else {
        writeln!(out, "no such private room")?;
        return Ok(());
    };
    writeln!(
        out,
        "{} host={} {:?}",
        private_room.config.rule_set, private_room.host, private_room.stage
    )?;
    for (role, members) in [("plays", &private_room.players), ("watches", &private_room.spectators)]
    {
        for member in members {
            let ready = if member.is_ready { " ready" } else { "" };
            let team = if member.team.is_some() { " has a team" } else { "" };
            let away = if member.is_connected() { "" } else { " away" };
            writeln!(out, "{role} {}{ready}{team}{away}", member.session)?;
        }
    }
    Ok(())
}
