//! Histories of one battle with a total of 4 s, a grace period of 2 s and 3 s to get ready. Times are in milliseconds.

use serde_json::{Value, json};

use super::*;
use crate::evidence::applied_log::tests::line;
use crate::record::log::LogLine;

/// A player's ledger. Its entries are for the socket that was opened last.
#[derive(Clone)]
struct Player {
    name: &'static str,
    socket: u32,
    lines: Vec<Value>,
}

impl Player {
    fn matched(name: &'static str) -> Self {
        Self { name, socket: 0, lines: Vec::new() }
            .with(0, "terms", &json!({"grace_ms": 2000, "ready_ms": 3000}))
            .opens(0)
            .at(0, "matched")
    }

    /// A player who is on turn from time 0, and knows their choices.
    fn on_turn(name: &'static str) -> Self {
        let ready = Self::matched(name).sends(0, &json!("ready")).answered(0, true);
        ready.clock(0, "running", 0).sends(0, &json!("offers")).answered(0, true)
    }

    fn with(mut self, ms: u64, what: &str, fields: &Value) -> Self {
        let mut line = json!({"ev": "ledger", "t": ms * MS, "player": self.name, "session": "s",
                              "socket": self.socket.to_string(), "what": what});
        for (key, value) in fields.as_object().into_iter().flatten() {
            line[key] = value.clone();
        }
        self.lines.push(line);
        self
    }

    fn at(self, ms: u64, what: &str) -> Self {
        self.with(ms, what, &Value::Null)
    }

    fn opens(mut self, ms: u64) -> Self {
        self.socket += 1;
        self.with(ms, "opened", &json!({"node": 0}))
    }

    fn sends(self, ms: u64, request: &Value) -> Self {
        self.with(ms, "sent", &json!({"ack": 1, "request": request}))
    }

    fn chooses(self, ms: u64, id: &str) -> Self {
        self.sends(ms, &json!({"choice": id}))
    }

    fn answered(self, ms: u64, is_successful: bool) -> Self {
        self.with(ms, "answered", &json!({"ack": 1, "is_successful": is_successful}))
    }

    /// Shows a clock that has been charged this much for the turns that are over.
    fn clock(self, ms: u64, state: &str, charged: u64) -> Self {
        let limit = |left_ms: u64| json!({"ms": 4000, "left_ms": left_ms});
        let clock = json!({"state": state, "turn": limit(4000), "total": limit(4000 - charged)});
        self.with(ms, "clock", &clock)
    }

    /// Makes a move that is accepted at once, and is then shown this charge.
    fn moves(self, ms: u64, charged: u64) -> Self {
        self.chooses(ms, "move").answered(ms, true).clock(ms, "paused", charged)
    }
}

fn evidence(lines: Vec<Value>) -> Evidence {
    let line = |it| serde_json::from_value(it).expect("a valid history line");
    Evidence::from_lines(lines.into_iter().map(line).collect())
}

fn is_fair(player: Player) -> bool {
    let findings = examine(&evidence(player.lines));
    assert!(findings.items + findings.violations.len() > 0, "nothing was examined");
    findings.violations.is_empty()
}

/// Whether the ledgers cover this end: each player with their status and place. Without places, it is an abort.
fn is_fair_end(ms: u64, seats: &[(&Player, &str, u64)], more: &[Value]) -> bool {
    let result = |(it, status, place): &(&Player, _, _)| json!({"player": it.name, "status": status, "place": place});
    let results: Vec<_> = seats.iter().map(result).collect();
    let is_aborted = seats.iter().all(|(.., place)| *place == 0);
    let end =
        json!({"ev": "result", "t": 0, "room": "r", "is_aborted": is_aborted, "seats": results});
    let ledgers = seats.iter().flat_map(|(it, ..)| it.lines.clone());
    let mut evidence = evidence(ledgers.chain(more.iter().cloned()).chain([end]).collect());
    let ended = LogLine { at: ms * MS, ..line(1, 2, "battle-aborted r") };
    evidence.logs = vec![vec![line(1, 1, "room-opened r A=ann B=bob coordinator=n1"), ended]];
    evidence.analyse_logs();
    examine(&evidence).violations.is_empty()
}

fn is_fair_loss(ms: u64, player: &Player, status: &str) -> bool {
    is_fair_end(ms, &[(player, status, 2)], &[])
}

fn pause(node: &str) -> Value {
    json!({"ev": "fault-begins", "t": 0, "fault": 1, "kind": "pause-any", "lane": "nodes", "nodes": [node]})
}

#[test]
fn wait_for_an_ack_is_not_charged_whatever_the_fault() {
    let waits = Player::on_turn("ann").chooses(1000, "a").answered(3000, true);
    assert!(is_fair(waits.clone().clock(3000, "paused", 1500)));
    assert!(!is_fair(waits.clone().clock(3000, "paused", 1600)));
    assert!(!is_fair(waits.clone().clock(3000, "running", 1600)), "the next turn has begun");
    let mut paused = waits.clock(3000, "paused", 1600);
    paused.lines.push(pause("1"));
    assert!(!is_fair(paused));
    let overtaken = Player::on_turn("ann").chooses(1000, "a").clock(3000, "paused", 1600);
    assert!(!is_fair(overtaken.answered(3000, true)), "the clock came before the ack");
}

#[test]
fn only_a_request_that_the_player_needs_stops_their_time() {
    let is_fair_after = |request: Value, charged| {
        is_fair(
            Player::on_turn("ann").sends(0, &request).answered(2000, false).moves(2000, charged),
        )
    };
    assert!(is_fair_after(json!({"choice": "refused"}), 500));
    assert!(!is_fair_after(json!({"choice": "refused"}), 2000));
    assert!(is_fair_after(json!("other"), 2000));
    assert!(is_fair_after(json!("offers"), 2000), "it is the second query");
    let first = Player::matched("ann").clock(0, "running", 0).sends(0, &json!("offers"));
    assert!(!is_fair(first.answered(2000, true).moves(2000, 2000)));
}

#[test]
fn waits_beyond_the_allowance_are_own_time() {
    let refused = Player::on_turn("ann").chooses(0, "a").answered(21_000, false);
    assert!(is_fair(refused.moves(21_000, 3000)));
}

#[test]
fn repeated_ack_does_not_end_the_next_turn() {
    let next = Player::on_turn("ann").moves(0, 0).clock(0, "running", 0);
    let repeats = next.chooses(0, "move").answered(0, true);
    assert!(is_fair(repeats.chooses(2000, "b").answered(2000, true).clock(2000, "paused", 2000)));
}

#[test]
fn starved_client_counts_the_delay_as_its_own() {
    let is_fair_if_late = |late_ms: u64| {
        let waiting = Player::on_turn("ann").moves(0, 0);
        is_fair_loss(
            4000,
            &waiting.with(5000, "prompted", &json!({"late_ms": late_ms})),
            "timed_out",
        )
    };
    assert!(is_fair_if_late(5000));
    assert!(!is_fair_if_late(30));
}

#[test]
fn absence_is_own_time_only_if_the_player_chose_it() {
    let returns = |how| Player::on_turn("ann").at(0, how).opens(2000).clock(2000, "running", 0);
    assert!(is_fair(returns("closed").moves(2000, 2000)));
    assert!(!is_fair(returns("lost").moves(2000, 2000)));
    let away = |how| Player::on_turn("ann").at(0, how);
    assert!(is_fair_loss(2000, &away("closed"), "left"));
    assert!(!is_fair_loss(1000, &away("closed"), "left"));
    assert!(!is_fair_loss(2000, &away("lost"), "left"));
    assert!(is_fair_loss(2000, &away("lost").at(0, "gave-up"), "left"));
    assert!(is_fair_loss(60_000, &away("lost"), "left"), "no hold lasts longer");
}

#[test]
fn new_socket_counts_once_it_has_the_seat() {
    let returns = Player::on_turn("ann").at(0, "closed").opens(100);
    assert!(is_fair_loss(2000, &returns, "left"));
    assert!(!is_fair_loss(2000, &returns.at(200, "seated"), "left"));
    let second_tab = Player::on_turn("ann").opens(100).chooses(100, "a");
    assert!(is_fair_loss(4000, &second_tab, "timed_out"), "the first tab still holds the prompt");
    assert!(!is_fair_loss(4000, &second_tab.at(200, "seated"), "timed_out"));
}

#[test]
fn timeout_needs_the_whole_limit() {
    let thinks = Player::on_turn("ann");
    assert!(is_fair_loss(4000, &thinks, "timed_out"));
    assert!(!is_fair_loss(4000, &thinks.clone().chooses(3000, "a"), "timed_out"));
    assert!(!is_fair_loss(4000, &Player::matched("ann").sends(0, &json!("ready")), "timed_out"));
    assert!(!is_fair(thinks.chooses(3000, "a").clock(4000, "timeout", 0)));
}

#[test]
fn no_show_needs_the_whole_deadline() {
    let (ann, bob) = (Player::matched("ann"), Player::matched("bob"));
    assert!(is_fair_loss(3000, &ann, "no_show"));
    let waits = ann.sends(100, &json!("ready"));
    assert!(!is_fair_loss(3000, &waits, "no_show"));
    let seats = [(&waits, "no_show", 0), (&bob.at(0, "closed"), "left", 0)];
    assert!(is_fair_end(2000, &seats, &[]), "Bob has ended the battle");
}

#[test]
fn abort_needs_a_player_who_explains_it() {
    let (ann, bob) = (Player::on_turn("ann"), Player::on_turn("bob"));
    let seats = [(&ann, "played", 0), (&bob, "played", 0)];
    assert!(is_fair_end(4000, &seats, &[]));
    assert!(!is_fair_end(1000, &seats, &[]));
}

#[test]
fn thinking_is_charged_unless_a_fault_explains_it() {
    let thinks = |charged| {
        Player::on_turn("ann").with(3000, "thought", &json!({"ms": 3000})).moves(3000, charged)
    };
    assert!(is_fair(thinks(2000)));
    assert!(!is_fair(thinks(100)));
    let mut paused = thinks(100);
    paused.lines.push(pause("1"));
    assert!(is_fair(paused));
}

#[test]
fn equally_idle_seats_share_a_place() {
    let [ann, bob] = ["ann", "bob"].map(|it| Player::on_turn(it).at(0, "idles"));
    assert!(is_fair_end(4000, &[(&ann, "timed_out", 3), (&bob, "timed_out", 3)], &[]));
    let seats = [(&ann, "timed_out", 2), (&bob, "played", 1)];
    assert!(!is_fair_end(4000, &seats, &[]));
    assert!(!is_fair_end(4000, &seats, &[pause("2")]));
    assert!(is_fair_end(4000, &seats, &[pause("1")]), "their node had trouble");
}

#[test]
fn battle_must_end_after_healing() {
    assert!(!is_fair(Player::on_turn("ann").at(120_000, "stuck")));
}
