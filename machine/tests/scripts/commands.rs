//! Parses the commands of test scripts.
//!
//! `main.rs` explains the naming conventions and the words that scripts use.

use std::sync::Arc;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    AbandonBattle, AbortBattle, AccessChange, ActivatePack, Added, AppendInput, BanTarget, Blob,
    ChangeAccess, ClaimGuest, Clocks, CloseSession, Command, CreateGuestWithTokens, CreatePlayer,
    Digest, DrainNode, EndBattle, EndBattleWithReason, EndReason, EndSessions, ErasePlayer,
    FailBattle, ForgetNode, HoldAbsentSeats, Incarnation, Input, JoinQueue, LATEST_LEVEL,
    LeaveQueue, LeaveReason, LiftBan, LimitBattles, MoveBattles, NanoId, NodeGone, NodeUp,
    OpenSession, Outcome, PauseClocks, ProtectGuest, PutBan, QueueConfig, RaiseLevel,
    ReassignBattles, RefreshTokens, RenamePlayer, RevokeToken, RuleSetChoice, SaveCheckpoint,
    Score, Seat, Seats, Serving, SetEngines, SocketId, Spectate, Standing, StateDigest, Tick,
    TickBattle, TokenLifetimes, WallTime,
};

use crate::games::{change_games, offer_games};
use crate::packs::{pack, store_pack};
use crate::world::{ScriptError, World, node_id, number, positional};

impl World {
    pub(crate) fn command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        Ok(match name {
            "up" | "gone" | "drain" | "reassign" => self.node_command(name, args)?,
            "serving" => {
                Serving { behind_ms: args.take_key("behind").map_or(Ok(0), number)? }.into()
            }
            "hold" => HoldAbsentSeats { since_ms: 3_000 }.into(),
            "limit" => {
                LimitBattles { limit: args.take_key("battles").map(number).transpose()? }.into()
            }
            "move" => {
                MoveBattles { to: node_id(positional(args)?)?, count: number(positional(args)?)? }
                    .into()
            }
            "activate" => ActivatePack { pack: pack(positional(args)?) }.into(),
            "offer-games" => offer_games(args)?,
            "match" => self.match_command(args)?,
            "change-games" => change_games(args)?,
            "engines" => {
                SetEngines { engines: args.next_pos().map(pack).into_iter().collect() }.into()
            }
            "forget" => ForgetNode { node: node_id(positional(args)?)? }.into(),
            "raise" => RaiseLevel { level: number(positional(args)?)? }.into(),
            "create" | "rename" => {
                let short = positional(args)?;
                let name_given = args.take_key("name").unwrap_or(short);
                let length = args.take_key("length").map(number::<usize>).transpose()?;
                let text: Arc<str> =
                    length.map_or_else(|| name_given.into(), |n| "é".repeat(n).into());
                let player = self.player(short);
                if name == "create" {
                    CreatePlayer { player, name: text }.into()
                } else {
                    RenamePlayer { player, name: text }.into()
                }
            }
            "open" | "close" | "join" | "leave" | "abandon" => self.session_command(name, args)?,
            "ready" | "select" | "surrender" | "animate" | "end-animation" | "forge" => {
                self.input(name, args)?
            }
            "end-sessions" => {
                let target = positional(args)?;
                let grace_ms = args.take_key("grace").map_or(Ok(0), number)?;
                match target.split_once('/') {
                    Some((player, id)) => {
                        let (player, session) = (self.player(player), Some(id.parse()?));
                        EndSessions { player, session, grace_ms }.into()
                    }
                    None => {
                        EndSessions { player: self.player(target), session: None, grace_ms }.into()
                    }
                }
            }
            "spectate" => {
                let session = self.session(positional(args)?)?;
                let room = args.next_pos().map(|room| self.room(room)).transpose()?;
                Spectate { session, room }.into()
            }
            "tick" => Tick.into(),
            "code" | "check" | "bind" | "recover" | "unbind" => self.code_command(name, args)?,
            "reports" | "store" | "expire" | "sweep" => self.report_command(name, args)?,
            "create-holder" | "access" | "protect" | "claim" | "refresh" | "revoke" => {
                self.token_command(name, args)?
            }
            "records" | "open-outside" | "issue" | "refresh-outside" => {
                self.external_command(name, args)?
            }
            "ban" | "lift" => {
                let target = self.ban_target(positional(args)?);
                if name == "lift" {
                    return Ok(LiftBan { target }.into());
                }
                let until = args.take_key("until").map(number::<u64>).transpose()?;
                let until = until.map(|until| WallTime(1_700_000_000_000 + until));
                let reason = match args.take_key("length") {
                    Some(length) => "x".repeat(number(length)?).into(),
                    None => args.take_key("reason").unwrap_or("cheats").into(),
                };
                PutBan { target, until, reason, by: "ops".into() }.into()
            }
            "erase" => ErasePlayer { player: self.player(positional(args)?) }.into(),
            "tick-battle" | "end" | "abort" | "fail" | "state-digest" | "checkpoint" | "pause" => {
                self.battle_command(name, args)?
            }
            "post"
            | "open-correspondence"
            | "leave-correspondence"
            | "turn"
            | "webhooks"
            | "deliver"
            | "give-up"
            | "link"
            | "log-in" => self.correspondence_command(name, args)?,
            "epoch" | "archive" | "adopt" => self.epoch_command(name, args)?,
            "confirm" | "step" | "commit" | "suspend" | "resume" => {
                self.step_command(name, args)?
            }
            "store-pack" => store_pack(args)?,
            "queue" | "decline" | "block" | "unblock" | "keep-ratings" | "found-rating"
            | "open-private-room" | "join-private-room" | "start-private-room" | "private-room"
            | "recheck" => self.matchmaking_command(name, args)?,
            _ => return Err(format!("unknown command {name}").into()),
        })
    }

    /// Parses a ban target: a player such as `ann`, or a network such as `192.0.2.0/24`.
    pub(crate) fn ban_target(&mut self, text: &str) -> BanTarget {
        match text.parse() {
            Ok(network) => BanTarget::Network(network),
            Err(_) => BanTarget::Player(self.player(text)),
        }
    }

    fn node_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let grace_ms = args.take_key("grace").map_or(Ok(0), number)?;
        if name != "up" {
            let gone = node_id(positional(args)?)?;
            let incarnation = self.incarnations.get(&gone).copied().unwrap_or(1);
            let incarnation = args.take_key("process").map_or(Ok(incarnation), number)?;
            let incarnation = Incarnation(incarnation);
            return Ok(match name {
                "reassign" => ReassignBattles { node: gone, incarnation }.into(),
                "drain" => DrainNode { node: gone, incarnation }.into(),
                _ => NodeGone { node: gone, incarnation, grace_ms }.into(),
            });
        }
        let packs = args.take_key("packs").unwrap_or("starter");
        let packs = packs.split('/').filter(|name| !name.is_empty()).map(pack).collect();
        let level = args.take_key("level").map_or(Ok(LATEST_LEVEL), number)?;
        Ok(NodeUp { packs, level, grace_ms }.into())
    }

    fn session_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let text = positional(args)?;
        let session = self.session(text)?;
        if name == "leave" {
            return Ok(LeaveQueue { session }.into());
        }
        let socket: SocketId = match args.take_key("socket") {
            Some(socket) => socket.parse()?,
            None => text.replace('/', "-").parse()?,
        };
        Ok(match name {
            "open" => {
                let address = args.take_key("from").unwrap_or("default").into();
                let expires = args.take_key("expires").map(number::<u64>).transpose()?;
                let replaces = args.take_key("replaces").map(str::parse).transpose()?;
                let flags: Vec<&str> = std::iter::from_fn(|| args.next_pos()).collect();
                OpenSession {
                    replaces: Added(replaces),
                    session,
                    socket,
                    address,
                    client_chose_id: !flags.contains(&"made-up"),
                    authenticated: flags.contains(&"token"),
                    token_expires: Added(expires.map(|ms| WallTime(self.wall().0 + ms))),
                }
                .into()
            }
            "close" => {
                let grace_ms = args.take_key("grace").map_or(Ok(0), number)?;
                let lag_ms = Added(args.take_key("lag").map_or(Ok(0), number)?);
                let was_isolated = Added(args.next_pos() == Some("isolated"));
                CloseSession { session, socket, grace_ms, was_isolated, lag_ms }.into()
            }
            "join" => {
                let team = match args.take_key("team-length") {
                    Some(length) => "t".repeat(number(length)?).into(),
                    None => args.take_key("team").unwrap_or("[]").into(),
                };
                let turn_s = args.take_key("turn").map_or(Ok(30), number)?;
                let clocks = Clocks::live(turn_s, 900, 20_000);
                let join = JoinQueue { session, socket, team, clocks };
                self.join(join, (QueueConfig::casual(), RuleSetChoice::Legacy), args)?
            }
            "abandon" => AbandonBattle { session, socket }.into(),
            _ => return Err(format!("unknown command {name}").into()),
        })
    }

    fn input(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let session = self.session(positional(args)?)?;
        let room = self.room(positional(args)?)?;
        let own =
            self.machine.room(room).and_then(|view| view.seats.find(|it| *it.session == session));
        let by = match args.take_key("seat") {
            Some(text) => seat(text)?,
            None => own.unwrap_or(Seat::A),
        };
        let forced_length = args.take_key("length").map(number::<usize>).transpose()?;
        let mut text = |default: &str| -> Arc<str> {
            match forced_length {
                Some(length) => "x".repeat(length).into(),
                None => args.next_pos().unwrap_or(default).into(),
            }
        };
        let input = match name {
            "ready" => Input::Ready(by),
            "surrender" => Input::Surrender(by),
            "select" => Input::Select(by, text("do-nothing")),
            "animate" => {
                let source = text("pet_fox");
                Input::StartAnimation { by, source, expected_ms: 500, owner: by }
            }
            "end-animation" => Input::EndAnimation { by, id: NanoId::from_entropy(&[3; 32]) },
            _ => match positional(args)? {
                "leave" => Input::Leave(by, LeaveReason::GraceExpired),
                _ => Input::Tick,
            },
        };
        Ok(AppendInput { session, room, input, reading: Added::default() }.into())
    }

    /// Parses `create-holder NAME`, `refresh NAME tN` and `revoke tN`. `t2` is the second token ever issued, and
    /// `old-x` is a token from the Node server.
    fn token_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let mut ms = |key, default: u64| args.take_key(key).map_or(Ok(default), number::<u64>);
        let lifetimes =
            TokenLifetimes { access_ms: ms("access", 20_000)?, refresh_ms: ms("refresh", 50_000)? };
        let remaining_ms = ms("left", 10_000)?;
        if name == "revoke" {
            let token = self.token(positional(args)?)?;
            return Ok(RevokeToken { token, remaining_ms }.into());
        }
        let short = positional(args)?;
        let player = self.player(short);
        if name == "access" {
            let change = match positional(args)? {
                "unproven" => AccessChange::MarkUnproven,
                "revoke" => AccessChange::RevokeUnproven,
                "used" => AccessChange::TokenUsed(self.token(positional(args)?)?),
                secret => AccessChange::AddSecret([number(secret)?; 32]),
            };
            return Ok(ChangeAccess { player, change }.into());
        }
        if name == "protect" {
            return Ok(ProtectGuest { player }.into());
        }
        if name == "claim" {
            let login =
                args.take_key("login").map(|it| format!("{it:_<21}").parse()).transpose()?;
            let guest = self.external_player(short, short);
            return Ok(ClaimGuest::new(guest, lifetimes, login, self.machine.level()).into());
        }
        if name == "create-holder" {
            let guest = CreatePlayer { player, name: short.into() };
            return Ok(CreateGuestWithTokens { guest, lifetimes }.into());
        }
        let token = self.token(positional(args)?)?;
        Ok(RefreshTokens::new((player, token), remaining_ms, lifetimes, self.machine.level())
            .into())
    }

    fn battle_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, ScriptError> {
        let room = self.room(positional(args)?)?;
        if name == "state-digest" {
            let number = number(args.take_key("number").ok_or("number= is missing")?)?;
            let rebuilt = args.next_pos().is_some();
            return Ok(StateDigest { room, number, digest: Digest([7; 32]), rebuilt }.into());
        }
        if name == "pause" {
            let (seat, ms) = (seat(positional(args)?)?, number(positional(args)?)?);
            return Ok(PauseClocks { room, seat, ms }.into());
        }
        let after = number(args.take_key("after").ok_or("after= is missing")?)?;
        Ok(match name {
            "tick-battle" => TickBattle { room, after, reading: Added::default() }.into(),
            "checkpoint" => {
                let bytes = vec![b'c'; number(args.take_key("bytes").ok_or("bytes= is missing")?)?];
                SaveCheckpoint { room, after, bytes: Blob(bytes.into()) }.into()
            }
            "abort" => AbortBattle { room, after }.into(),
            "fail" => FailBattle { room, after, why: positional(args)?.into() }.into(),
            _ => {
                let winner = args.take_key("winner").map(seat).transpose()?;
                let reason = match args.take_key("reason") {
                    Some("rules") => EndReason::Rules,
                    _ => EndReason::Surrender,
                };
                let seats = self.machine.room(room).map_or(2, |it| it.seats.count());
                let outcome = match args.take_key("places") {
                    Some(places) => ranked(places, reason)?,
                    None => Outcome::new(seats, winner, reason),
                };
                let end = EndBattle { room, after, outcome, digest: Digest([9; 32]) };
                match args.take_key("because") {
                    Some(reason) => EndBattleWithReason { end, reason: reason.into() }.into(),
                    None => end.into(),
                }
            }
        })
    }
}

fn seat(text: &str) -> Result<Seat, ScriptError> {
    Ok(Seat::ALL.into_iter().find(|it| it.to_string() == text).ok_or("invalid seat")?)
}

/// Returns the outcome with one digit for each seat's place, of which the first wins.
fn ranked(places: &str, reason: EndReason) -> Result<Outcome, ScriptError> {
    let standing = |digit: u8| Standing {
        place: digit - b'0',
        score: if digit == b'1' { Score::Won } else { Score::Lost },
    };
    let standings = Seats::new(places.bytes().map(standing).collect()).ok_or("invalid places")?;
    Ok(Outcome::with_standings(&standings, reason))
}
