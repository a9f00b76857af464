//! Parses the script commands for queues, ratings, blocks and private rooms.
//!
//! `line ann/1 ranked` joins the queue of that rule set. `casual` is first come, first served; `ranked` pairs by rating
//! and allows one battle per player at a time; `steady` uses Glicko-2. Private rooms are named p1, p2, … in creation
//! order. With `for=PACK`, a join or a start names the pack against which its teams were validated.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use serverv2_machine::{
    BlockPlayer, ChangeParty, CheckedTeam, Clocks, CodeHash, Command, JoinChecked, JoinLine,
    JoinParty, JoinQueue, KeepRatings, Line, Machine, OpenParty, Pairing, PartyChange, PartyCode,
    PartyConfig, Password, Rating, RatingSystem, RatingsView, Readmission, RecheckTicket,
    RuleSetChoice, RuleSetId, SessionKey, StartCheckedParty, StartParty, WallTime, Window,
};

use crate::packs::pack;
use crate::world::{Failure, World, number, positional};

const CLOCKS: Clocks = Clocks { turn_s: 30, total_s: 900, animation_max_ms: 10_000 };

fn line(name: &str) -> Result<Line, Failure> {
    let window = Window { initial: 100, per_second: 15, max: 400, patience_s: 180 };
    let (pairing, battles_at_once) = match name {
        "casual" => (Pairing::FirstCome, 0),
        _ => (Pairing::ByRating(window), 1),
    };
    let rating = match name {
        "steady" => Some(RatingSystem::Glicko2),
        "unrated" => None,
        _ => Some(RatingSystem::Elo),
    };
    Ok(Line { rule_set: name.parse()?, pairing, rating, battles_at_once })
}

fn password(text: &str) -> CodeHash {
    let mut hash = [0; 32];
    hash.iter_mut().zip(text.bytes()).for_each(|(slot, byte)| *slot = byte);
    CodeHash(hash)
}

impl World {
    pub(crate) fn company_command(
        &mut self,
        name: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, Failure> {
        let first = positional(args)?;
        if let "block" | "unblock" = name {
            let (by, whom) = (self.player(first), self.player(positional(args)?));
            return Ok(BlockPlayer { by, whom, blocked: name == "block" }.into());
        }
        if name == "keep-ratings" {
            let rule_set: RuleSetId = positional(args)?.parse()?;
            let games = number(positional(args)?)?;
            let kept = vec![(self.player(first), rule_set, games)];
            return Ok(KeepRatings { kept, found: Vec::new() }.into());
        }
        if name == "found-rating" {
            let rule_set: RuleSetId = positional(args)?.parse()?;
            let value = number(positional(args)?)?;
            let wins = number(positional(args)?)?;
            // The creation time is earlier than that of any rating created here.
            let rating = Rating { value, highest: value, wins, ..Rating::new(WallTime(0)) };
            let found = vec![(self.player(first), rule_set, rating)];
            return Ok(KeepRatings { kept: Vec::new(), found }.into());
        }
        let session = self.session(first)?;
        Ok(match name {
            "line" => self.join_line(session, args)?,
            "open-party" => {
                let config = config(args)?;
                OpenParty { session, config }.into()
            }
            "join-party" => {
                let code = self.party_code(positional(args)?)?;
                let password = args.take_key("password").map(password);
                let packs = args.take_key("packs").map(Into::into);
                let watches = args.next_pos().is_some();
                JoinParty { session, code, password, packs, assets: None, watches }.into()
            }
            "start-party" => {
                let team = args.take_key("team").map(Into::into);
                let rule_set = args.take_key("rules").unwrap_or("casual").parse()?;
                let start = StartParty { session, team, rule_set, clocks: CLOCKS };
                let Some(pack) = args.take_key("for").map(pack) else { return Ok(start.into()) };
                // `checked=TEXT` is the other player's team as the host's node saw it.
                let stored = args.take_key("checked").unwrap_or("[]");
                let other = self.player(positional(args)?);
                let others = vec![CheckedTeam::new(other, stored, "[2]".into())];
                StartCheckedParty { start, pack, others }.into()
            }
            "recheck" => {
                let pack = pack(args.take_key("for").ok_or("for=PACK is missing")?);
                let current = self.machine.ticket(&session).map_or(0, |ticket| ticket.place);
                let place = args.take_key("place").map_or(Ok(current), number)?;
                let verdict = match positional(args)? {
                    "refused" => Err("no".to_owned()),
                    name => {
                        let (team, line) = ("[2]".into(), line(name)?);
                        Ok(Readmission { team, clocks: CLOCKS, line, known: None })
                    }
                };
                RecheckTicket::new(session, place, pack, verdict).into()
            }
            _ => {
                let change = self.party_change(args)?;
                ChangeParty { session, change }.into()
            }
        })
    }

    fn join_line(
        &mut self,
        session: SessionKey,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<Command, Failure> {
        let line = line(positional(args)?)?;
        let socket = session.to_string().replace(':', "-").parse()?;
        let join = JoinQueue { session, socket, team: "[]".into(), clocks: CLOCKS };
        let known = args.take_key("known").map(number::<u32>).transpose()?;
        let known = known.map(|value| Rating { value, wins: 40, ..Rating::new(WallTime(1)) });
        let choice = RuleSetChoice::Named(line.rule_set.clone());
        let join = JoinLine { join, line, known };
        Ok(match args.take_key("for").map(pack) {
            Some(pack) => JoinChecked { join, pack, choice }.into(),
            None => join.into(),
        })
    }

    fn party_change(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<PartyChange, Failure> {
        let rule_set = args.take_key("rules").unwrap_or("casual").to_owned();
        Ok(match positional(args)? {
            "leave" => PartyChange::Leave,
            "ready" => {
                PartyChange::GetReady { team: Some("[]".into()), rule_set: rule_set.parse()? }
            }
            "unready" => PartyChange::GetReady { team: None, rule_set: rule_set.parse()? },
            "watch" => PartyChange::Watch,
            "play" => PartyChange::Play { team: "[]".into() },
            "return" => PartyChange::Return,
            "rules" => PartyChange::SetRules { rule_set: positional(args)?.parse()? },
            "host" => PartyChange::HandOver { to: self.player(positional(args)?) },
            "kick" => PartyChange::Kick { player: self.player(positional(args)?) },
            "configure" => {
                let config = PartyConfig { rule_set: rule_set.parse()?, ..config(args)? };
                PartyChange::Configure { config, anew: true }
            }
            other => return Err(format!("unknown change {other}").into()),
        })
    }

    pub(crate) fn party_code(&self, name: &str) -> Result<PartyCode, Failure> {
        let number: usize = number(name.strip_prefix('p').ok_or("expected pN")?)?;
        Ok(self.parties.get(number - 1).cloned().unwrap_or("NONE22".parse()?))
    }

    pub(crate) fn show_company(
        &mut self,
        what: &str,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String, Failure> {
        let mut out = String::new();
        match what {
            "wait" => {
                let session = self.session(positional(args)?)?;
                match self.machine.wait_of(&self.records, &session) {
                    None => writeln!(out, "does not wait")?,
                    Some(wait) => {
                        let accepts =
                            wait.accepts.map_or_else(|| "any".into(), |width| width.to_string());
                        let (set, rating, others) = (&wait.line.rule_set, wait.rating, wait.others);
                        let why = wait.why;
                        writeln!(out, "{set} {rating}±{accepts} others={others}: {why:?}")?;
                    }
                }
            }
            "party" => {
                let code = self.party_code(positional(args)?)?;
                show_party(&mut out, &self.machine, &code)?;
            }
            "ratings" => {
                let player = self.player(positional(args)?);
                let view = RatingsView::of(&self.records);
                for (set, rating) in view.of_player(player) {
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
                for (player, set, rating) in RatingsView::of(&self.records).unkept(9) {
                    writeln!(out, "{player} {set} {} after {}", rating.value, rating.games())?;
                }
            }
            _ => {
                let set: RuleSetId = positional(args)?.parse()?;
                let offset = args.take_key("offset").map_or(Ok(0), number)?;
                for (player, rating) in RatingsView::of(&self.records).board(&set, offset, 9) {
                    writeln!(out, "{player} {} after {}", rating.value, rating.games())?;
                }
            }
        }
        Ok(out)
    }
}

fn config(args: &mut ArgumentConsumer<'_>) -> Result<PartyConfig, Failure> {
    Ok(PartyConfig {
        rule_set: args.take_key("rules").unwrap_or("casual").parse()?,
        is_private: false,
        password: args
            .take_key("password")
            .map(|text| Password { salt: [0; 16], hash: password(text) }),
        is_among_peers: args.take_key("peers").is_some(),
        transport: "auto".into(),
        pack_lock: args.take_key("packs").map(Into::into),
        asset_lock: None,
    })
}

fn show_party(out: &mut String, machine: &Machine, code: &PartyCode) -> Result<(), Failure> {
    let Some(party) = machine.party(code) else {
        writeln!(out, "no such party")?;
        return Ok(());
    };
    writeln!(out, "{} host={} {:?}", party.config.rule_set, party.host, party.stage)?;
    for (role, members) in [("plays", &party.players), ("watches", &party.spectators)] {
        for member in members {
            let ready = if member.is_ready { " ready" } else { "" };
            let team = if member.team.is_some() { " has a team" } else { "" };
            let away = if member.is_here() { "" } else { " away" };
            writeln!(out, "{role} {}{ready}{team}{away}", member.session)?;
        }
    }
    Ok(())
}
