//! Independent reference model. It restates the rules for the queue, rooms and battles as simply as possible, and
//! replays the logged effects against them. It shares no logic with the server.
//!
//! The effects are the `Display` output of `Effect` in `machine/src/effect.rs`. There, `counted-out`
//! means marked dead.

use std::collections::{BTreeMap, BTreeSet};

use super::applied_log::AppliedLog;
use super::battle_result::BattleResult;
use super::private_rooms::PrivateRooms;

/// A rule of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ModelRule {
    /// A session has at most one live room.
    OneRoom,
    /// Only a session with a ticket is matched, and each ticket only once.
    TicketOnce,
    /// A room id is never reused.
    RoomIdOnce,
    /// A room is opened and all of its players are matched in one entry, and they are different players.
    MatchAtomic,
    /// A battle's inputs are numbered without gaps or duplicates.
    InputsContiguous,
    /// A battle ends once, and has no inputs after its end.
    EndsOnce,
    /// A private room has one host, who is a member, and no session is in two private rooms.
    OneHost,
    /// Every logged effect is known to the model.
    KnownEffect,
}

/// A violation of a rule at a log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RuleViolation {
    pub(crate) rule: ModelRule,
    pub(crate) index: u64,
    pub(crate) what: String,
}

/// The history of a room.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoomHistory {
    pub(crate) opened: u64,
    /// The session in each seat, in the order in which they were matched.
    pub(crate) seats: Vec<String>,
    pub(crate) players: Vec<String>,
    /// Log index, request id and text of each input, by input number.
    pub(crate) inputs: BTreeMap<u64, (u64, String, String)>,
    pub(crate) ended: Option<u64>,
    /// The result, unless the battle was aborted.
    pub(crate) result: Option<BattleResult>,
    /// Request id under which the battle's abort was logged.
    pub(crate) aborted_by: Option<String>,
    /// The seats whose players are disconnected or have left.
    absent: BTreeSet<usize>,
    /// Code of the private room that the battle belongs to, if any.
    pub(crate) private_room: Option<String>,
    /// Whether the room's history is complete, with no gap since it was opened.
    is_complete: bool,
}

impl RoomHistory {
    /// Returns the number of players who have sent `ready`.
    pub(crate) fn ready_players(&self) -> usize {
        let ready = self.inputs.values().filter_map(|(_, _, text)| text.strip_prefix("ready "));
        ready.collect::<BTreeSet<_>>().len()
    }

    /// Whether some players have sent `ready`, and wait for another.
    pub(crate) fn is_partly_ready(&self) -> bool {
        (1..self.players.len().max(2)).contains(&self.ready_players())
    }

    /// Whether all players are absent, or a gap in the log may hide that they are.
    pub(crate) fn may_all_be_absent(&self) -> bool {
        self.absent.len() == self.players.len() || !self.is_complete
    }

    /// Whether all of its players were matched from the queue.
    pub(crate) fn is_from_queue(&self) -> bool {
        self.private_room.is_none()
            && !self.seats.is_empty()
            && self.seats.len() == self.players.len()
    }
}

/// Returns the index of a seat, which the log names by a letter from A on.
pub(crate) fn seat_index(letter: &str) -> usize {
    letter.bytes().last().map_or(0, |letter| usize::from(letter.saturating_sub(b'A')))
}

/// Location of a player's choice in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Choice<'a> {
    pub(crate) room: &'a str,
    pub(crate) number: u64,
    pub(crate) index: u64,
}

/// State and violations from replaying the log.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    pub(crate) violations: Vec<RuleViolation>,
    pub(crate) rooms: BTreeMap<String, RoomHistory>,
    /// The rooms of each session, in order.
    pub(crate) matched: BTreeMap<String, Vec<String>>,
    pub(crate) revoked: BTreeSet<String>,
    pub(crate) private_rooms: PrivateRooms,
    tickets: BTreeSet<String>,
    /// The live room of each session.
    live_room: BTreeMap<String, String>,
    /// Index of the latest gap. After it, any session that has not been seen since may have a ticket.
    last_gap: Option<u64>,
    seen_since: BTreeSet<String>,
    /// Rooms opened by the current entry.
    opened_in_entry: Vec<String>,
    /// The room opened by the immediately preceding effect.
    just_opened: Option<String>,
}

impl Replay {
    pub(crate) fn from_applied_log(applied_log: &AppliedLog) -> Self {
        let mut replay = Self::default();
        for (index, effects) in &applied_log.merged {
            if applied_log.gaps.contains(index) {
                replay.reset_after_gap(*index);
            }
            for effect in effects {
                replay.apply(*index, &effect.request, &effect.text);
            }
            replay.finish_entry(*index);
        }
        replay
    }

    /// Returns the violations of one rule.
    pub(crate) fn of_rule(&self, rule: ModelRule) -> impl Iterator<Item = &RuleViolation> {
        self.violations.iter().filter(move |violation| violation.rule == rule)
    }

    /// Returns the players' choices by request id. Excludes expired deadlines, which are logged under the request of
    /// whichever entry comes next.
    pub(crate) fn choices(&self) -> BTreeMap<&str, Vec<Choice<'_>>> {
        let mut choices: BTreeMap<&str, Vec<Choice<'_>>> = BTreeMap::new();
        for (room, history) in &self.rooms {
            for (number, (index, request, text)) in &history.inputs {
                if text.starts_with("select ") || text.starts_with("surrender ") {
                    let choice = Choice { room, number: *number, index: *index };
                    choices.entry(request).or_default().push(choice);
                }
            }
        }
        choices
    }

    fn add_violation(&mut self, rule: ModelRule, index: u64, what: impl Into<String>) {
        self.violations.push(RuleViolation { rule, index, what: what.into() });
    }

    /// Handles a gap before this entry, after which tickets and live rooms are unknown.
    fn reset_after_gap(&mut self, index: u64) {
        self.last_gap = Some(index);
        self.tickets.clear();
        self.live_room.clear();
        self.seen_since.clear();
        self.private_rooms.reset_after_gap();
        self.rooms.values_mut().for_each(|room| room.is_complete = false);
    }

    fn apply(&mut self, index: u64, request: &str, text: &str) {
        let words: Vec<&str> = text.split(' ').collect();
        let just_opened = self.just_opened.take();
        match words.as_slice() {
            ["ticket-added", session] => {
                self.tickets.insert((*session).to_owned());
                self.seen_since.insert((*session).to_owned());
            }
            ["ticket-removed", session] => {
                self.tickets.remove(*session);
                self.seen_since.insert((*session).to_owned());
            }
            ["room-opened", room, rest @ ..] => self.open(index, room, rest),
            ["match-found", session, room, seat, _] => self.matched(index, session, room, seat),
            ["seat-bound", room, seat, "to", session] => self.rebind_seat(room, seat, session),
            ["seat-lost", room, seat] => self.set_disconnected(room, seat, true),
            ["seat-back", room, seat] => self.set_disconnected(room, seat, false),
            ["seat-left", room, seat, session] => {
                self.set_disconnected(room, seat, true);
                self.live_room.retain(|it, live| it != session || live != room);
            }
            ["input", room, number, rest @ ..] => {
                let number = number.trim_start_matches('#').parse().unwrap_or_default();
                self.input(index, room, number, (request, &rest.join(" ")));
            }
            ["battle-ended", room, how @ ..] => self.end(index, room, how),
            ["battle-aborted", room, ..] => {
                self.end(index, room, &[]);
                let known = self.rooms.entry((*room).to_owned()).or_default();
                known.aborted_by = Some(request.to_owned());
            }
            ["private-room-changed", code, changes @ ..] => {
                // A private room's battle is opened directly before a change to that room is logged.
                if let Some(room) = just_opened.and_then(|room| self.rooms.get_mut(&room)) {
                    room.private_room = Some((*code).to_owned());
                }
                let violated = self.private_rooms.apply(code, changes);
                violated.into_iter().for_each(|(rule, what)| self.add_violation(rule, index, what));
            }
            ["tokens-revoked", token] => drop(self.revoked.insert((*token).to_owned())),
            [
                "session-opened" | "session-closed" | "session-ended" | "digest-stated"
                | "report-closed" | "coordinator-moved" | "room-removed" | "node-counted-out"
                | "player-proved" | "player-erased" | "ticket-rechecked" | "queue-held"
                | "match-changed" | "match-chat",
                ..,
            ] => {}
            _ => self.add_violation(ModelRule::KnownEffect, index, text),
        }
    }

    fn open(&mut self, index: u64, room: &str, fields: &[&str]) {
        let seats =
            fields.iter().filter_map(|it| it.split_once('=')).filter(|(key, _)| key.len() == 1);
        let players: Vec<String> = seats.map(|(_, player)| player.to_owned()).collect();
        if players.iter().collect::<BTreeSet<_>>().len() < players.len() {
            self.add_violation(
                ModelRule::MatchAtomic,
                index,
                format!("{room}: a player is matched against themselves"),
            );
        }
        self.opened_in_entry.push(room.to_owned());
        self.just_opened = Some(room.to_owned());
        let new =
            RoomHistory { opened: index, players, is_complete: true, ..RoomHistory::default() };
        if let Some(previous) = self.rooms.insert(room.to_owned(), new) {
            let what = format!("{room} was already opened at {}", previous.opened);
            self.add_violation(ModelRule::RoomIdOnce, index, what);
        }
    }

    fn matched(&mut self, index: u64, session: &str, room: &str, seat: &str) {
        let had_ticket = self.tickets.remove(session);
        let may_have_had = self.last_gap.is_some() && !self.seen_since.contains(session);
        if !had_ticket && !may_have_had {
            self.add_violation(
                ModelRule::TicketOnce,
                index,
                format!("{session} had no ticket for {room}"),
            );
        }
        self.seen_since.insert(session.to_owned());
        if let Some(other) = self.live_room.insert(session.to_owned(), room.to_owned()) {
            self.add_violation(
                ModelRule::OneRoom,
                index,
                format!("{session} is in both {other} and {room}"),
            );
        }
        self.matched.entry(session.to_owned()).or_default().push(room.to_owned());
        let opened = self.rooms.entry(room.to_owned()).or_default();
        let seat_index = seat_index(seat);
        let is_next = opened.opened == index && opened.seats.len() == seat_index;
        let is_seated_player = opened.players.get(seat_index).is_some_and(|player| {
            session.strip_prefix(player.as_str()).is_some_and(|rest| rest.starts_with(':'))
        });
        opened.seats.push(session.to_owned());
        if !is_next || !is_seated_player {
            let what = format!("{session} was matched into {room} in the wrong entry or seat");
            self.add_violation(ModelRule::MatchAtomic, index, what);
        }
    }

    /// Checks that each room opened by this entry has all its matches. A private room's battle must have none.
    fn finish_entry(&mut self, index: u64) {
        self.just_opened = None;
        for room in std::mem::take(&mut self.opened_in_entry) {
            let seats = |opened: &RoomHistory| {
                if opened.private_room.is_some() { 0 } else { opened.players.len() }
            };
            if self.rooms.get(&room).is_none_or(|opened| opened.seats.len() != seats(opened)) {
                self.add_violation(
                    ModelRule::MatchAtomic,
                    index,
                    format!("{room} does not have all its players"),
                );
            }
        }
    }

    fn set_disconnected(&mut self, room: &str, seat: &str, is_disconnected: bool) {
        if let Some(known) = self.rooms.get_mut(room) {
            if is_disconnected {
                known.absent.insert(seat_index(seat));
            } else {
                known.absent.remove(&seat_index(seat));
            }
        }
    }

    fn rebind_seat(&mut self, room: &str, seat: &str, session: &str) {
        self.set_disconnected(room, seat, false);
        let Some(known) = self.rooms.get_mut(room) else { return };
        if let Some(previous) = known.seats.get_mut(seat_index(seat)) {
            self.live_room.remove(previous.as_str());
            session.clone_into(previous);
            self.live_room.insert(session.to_owned(), room.to_owned());
        }
    }

    fn input(&mut self, index: u64, room: &str, number: u64, (request, text): (&str, &str)) {
        let known = self.rooms.entry(room.to_owned()).or_default();
        let last = known.inputs.last_key_value().map(|(number, _)| *number);
        let is_next = number == last.map_or(1, |last| last + 1);
        let is_repeat = known.inputs.contains_key(&number);
        let (is_known, ended) = (known.is_complete, known.ended);
        let first = known.inputs.entry(number);
        first.or_insert_with(|| (index, request.to_owned(), text.to_owned()));
        if is_repeat || (is_known && !is_next) {
            let what = format!("{room} got #{number} after {last:?}");
            self.add_violation(ModelRule::InputsContiguous, index, what);
        }
        if let Some(ended) = ended {
            let what = format!("{room} got #{number} after it ended at {ended}");
            self.add_violation(ModelRule::EndsOnce, index, what);
        }
    }

    fn end(&mut self, index: u64, room: &str, how: &[&str]) {
        let known = self.rooms.entry(room.to_owned()).or_default();
        known.result = BattleResult::parse(how, known.players.len());
        let before = known.ended.replace(index);
        let seats = known.seats.clone();
        for session in seats {
            if self.live_room.get(&session).is_some_and(|live| live == room) {
                self.live_room.remove(&session);
            }
        }
        if let Some(before) = before {
            self.add_violation(
                ModelRule::EndsOnce,
                index,
                format!("{room} already ended at {before}"),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::applied_log::tests::line;
    use super::*;

    const MATCH: [&str; 5] = [
        "ticket-added ann:1",
        "ticket-added bob:1",
        "room-opened r A=ann B=bob coordinator=n1",
        "match-found ann:1 r seat=A opponent=bob",
        "match-found bob:1 r seat=B opponent=ann",
    ];

    /// Replays one node's log, given as one slice of effects per entry.
    fn replay(entries: &[&[&str]]) -> Vec<ModelRule> {
        let numbered = (1..).zip(entries);
        let log =
            numbered.flat_map(|(index, texts)| texts.iter().map(move |it| line(1, index, it)));
        let applied_log = AppliedLog::read(&[log.collect()], true);
        Replay::from_applied_log(&applied_log)
            .violations
            .into_iter()
            .map(|violation| violation.rule)
            .collect()
    }

    #[test]
    fn valid_match_and_battle_violate_no_rule() {
        let battle = ["input r #1 ready A", "input r #2 ready B", "battle-ended r A wins"];
        assert_eq!(replay(&[&MATCH, &battle, &["room-removed r"]]), []);
    }

    #[test]
    fn private_room_battle_needs_no_match() {
        let battle = "room-opened r A=ann B=bob coordinator=n1";
        let end = "battle-ended r B wins: Surrender, private-room-changed p fought in r: B wins: Surrender";
        let joined = "private-room-changed p joined=bob:1";
        assert_eq!(replay(&[&[joined], &[battle, "private-room-changed p"], &[end]]), []);
        assert_eq!(replay(&[&[joined], &[battle]]), [ModelRule::MatchAtomic]);
        assert_eq!(
            replay(&[&["private-room-changed p", battle]]),
            [ModelRule::MatchAtomic],
            "the change must follow the opening"
        );
    }

    #[test]
    fn detects_a_violation_of_each_rule() {
        let cases: [(&[&str], ModelRule); 8] = [
            (&["match-found ann:1 r seat=A opponent=bob"], ModelRule::TicketOnce),
            (&["room-opened r A=cid B=dan coordinator=n1"], ModelRule::RoomIdOnce),
            (&["room-opened s A=cid B=dan coordinator=n1"], ModelRule::MatchAtomic),
            (&["input r #2 ready A"], ModelRule::InputsContiguous),
            (&["input r #1 ready A", "input r #1 ready A"], ModelRule::InputsContiguous),
            (&["battle-ended r A wins", "input r #1 tick"], ModelRule::EndsOnce),
            (&["battle-ended r A wins", "battle-aborted r"], ModelRule::EndsOnce),
            (&["something-new r"], ModelRule::KnownEffect),
        ];
        for (then, rule) in cases {
            assert!(replay(&[&MATCH, then]).contains(&rule), "{then:?}");
        }
        let again = [
            "ticket-added ann:1",
            "ticket-added cid:1",
            "room-opened s A=ann B=cid coordinator=n1",
        ];
        let both =
            ["match-found ann:1 s seat=A opponent=cid", "match-found cid:1 s seat=B opponent=ann"];
        let second: Vec<&str> = again.into_iter().chain(both).collect();
        assert_eq!(replay(&[&MATCH, &second]), [ModelRule::OneRoom]);
        assert_eq!(replay(&[&MATCH, &["battle-aborted r"], &second]), []);
    }

    #[test]
    fn events_lost_in_a_gap_are_not_violations() {
        let log = vec![line(1, 1, "ticket-added ann:1"), line(2, 9, "input r #7 tick")];
        let more = vec![line(2, 10, "input r #8 tick"), line(2, 11, "input r #8 tick")];
        let applied_log = AppliedLog::read(&[log.into_iter().chain(more).collect()], true);
        let violations = Replay::from_applied_log(&applied_log).violations;
        let rules: Vec<_> =
            violations.iter().map(|violation| (violation.rule, violation.index)).collect();
        assert_eq!(
            rules,
            [(ModelRule::InputsContiguous, 11)],
            "effects after the gap are checked again"
        );
    }
}
