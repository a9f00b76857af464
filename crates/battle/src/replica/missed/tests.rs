//! Tests for the messages that are kept for viewers, and for their form in a checkpoint.

use super::*;
use crate::engine::message::Recipients;

const VIEWERS: [Viewer; 3] = [Viewer::Player(Seat::A), Viewer::Player(Seat::B), Viewer::Spectator];

fn empty(is_correspondence: bool) -> Missed {
    Missed::new(&Seats::from([(), ()]), is_correspondence)
}

/// Numbers messages with these recipients and types as a battle does.
fn numbered<'a>(told: impl IntoIterator<Item = (Option<Seat>, &'a str)>) -> Vec<Message> {
    let (mut recipients, battle_id) = (Recipients::default(), "b".repeat(21).parse().unwrap());
    let mut messages = Vec::new();
    for (sequence_id, (only, kind)) in (0..).zip(told) {
        recipients.only = only;
        let event = AnyEvent::Scripted { kind: kind.into(), data: "{}".into() };
        messages.push(Message { sequence_id, battle_id, event, recipients, end_reason: None });
        if let Some(seat) = only {
            recipients.private_count += 1;
            recipients.hidden_counts[Seat::ALL[1 - seat.index()]] += 1;
        }
    }
    messages
}

fn reloaded(missed: &Missed) -> Missed {
    let text = serde_json::to_string(&missed.save()).unwrap();
    let (history, correspondence) = serde_json::from_str(&text).unwrap();
    let mut loaded = empty(missed.is_correspondence);
    loaded.load(history, correspondence);
    loaded
}

fn text(messages: &[MissedMessage]) -> String {
    messages.iter().map(|it| format!("{}{}", it.sequence_id, it.kind)).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_viewer_gets_only_their_messages_across_checkpoints() {
    for is_correspondence in [false, true] {
        let mut missed = empty(is_correspondence);
        for message in
            numbered([(None, "x"), (Some(Seat::A), "a"), (None, "y"), (Some(Seat::B), "b")])
        {
            missed.add(&message);
            missed = reloaded(&missed);
        }
        assert_eq!(VIEWERS.map(|it| text(&missed.between(it, 1, 3).0)), ["1a 2y", "1y 2b", "1y"]);
        assert_eq!(
            text(&missed.since_choice(Seat::B)),
            if is_correspondence { "0x 1y 2b" } else { "" }
        );
    }
}

#[test]
fn messages_to_one_seat_evict_only_that_seats() {
    let large = "a".repeat(KEPT_BYTES_MAX / 2 - "{}".len());
    for (kind, count) in [("a", KEPT_MAX), (&*large, 2)] {
        let mut missed = empty(false);
        let told = [(None, "x")].into_iter().chain(vec![(Some(Seat::A), kind); count]);
        numbered(told).iter().for_each(|it| missed.add(it));
        let missed = reloaded(&missed);
        assert_eq!(missed.between(VIEWERS[0], 0, count as u64 + 1).1.lost, 1);
        assert_eq!(VIEWERS.map(|it| text(&missed.between(it, 0, 1).0)), ["", "0x", "0x"]);
    }
}

#[test]
fn a_checkpoint_without_a_history_keeps_the_messages_since_the_last_choice() {
    let released =
        r#"{"by_seat":[[{"type":"x","sequenceId":1,"data":{}}],[]],"news":[],"input":3}"#;
    let mut missed = empty(true);
    missed.load(SavedHistory::default(), serde_json::from_str(released).unwrap());
    assert_eq!(serde_json::to_string(&missed.save().1).unwrap(), released);
    let told = ["BATTLE_START", "x", "TURN_ACTION", "y", "TURN_ACTION"].map(|it| (None, it));
    numbered(told)[3..].iter().for_each(|it| missed.add(it));
    let missed = reloaded(&missed);
    assert_eq!(text(&missed.since_choice(Seat::A)), "1x 3y");
    let (messages, resumed) = missed.between(VIEWERS[0], 0, 5);
    assert_eq!((&*text(&messages), resumed.lost), ("1x 3y 4TURN_ACTION", 2));
}
