//! Fuzz tests: any event payload is either rejected with a typed error or yields a value that all later stages accept.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serde_json::{Value, json};
use serverv2_base::events::Event;
use serverv2_battle::arcadia::selection;
use serverv2_battle::arcadia::starter::sample_team;
use serverv2_battle::arcadia::team::{self, Team, TeamError};
use serverv2_battle::engine::message::Message;
use serverv2_battle::engine::{
    AnimationRequest, Battle, BattleEngine, CallContext, Selection, Sink, Viewer, Visible,
};
use serverv2_battle::{BuiltinEngine, Pack};
use serverv2_machine::limits::{ANIMATION_TEXT_MAX, SELECTION_BYTES_MAX, TEAM_BYTES_MAX};
use serverv2_machine::{BattleSetup, Clocks, LogTime, NanoId, PlayerId, Seat, SetupSeat, WallTime};
use serverv2_testkit::fuzz::{any_json, json_mutations, mutate_json, mutate_text, text_mutations};

use super::arguments::{
    BadArguments, EVENT_BYTES_MAX, VALUE_BYTES, arguments, bytes_max, whole_team,
};
use super::battle::parse_animation;

const ANN: &str = "V1StGXR8_Z5jdHi6B-myT";
const PET: &str = "pQ7rS8tU9vW0xY1zA2bC3";
/// Maximum size of an error text in bytes: 300 messages of maximum length.
const ERROR_BYTES_MAX: usize = 300 * 512;

static ENGINE: LazyLock<BuiltinEngine> =
    LazyLock::new(|| BuiltinEngine::new(Arc::new(Pack::starter())));

fn ann() -> PlayerId {
    ANN.parse().unwrap()
}

fn event() -> impl Strategy<Value = Event> {
    prop::sample::select(&Event::ALL[..])
}

/// JSON fragments used for mutations.
const FRAGMENTS: &[&str] = &[
    "[",
    "]",
    "{",
    "}",
    ",",
    ":",
    "\"",
    "\\",
    "\\u",
    "\\ud800",
    "null",
    "1e999",
    "-",
    "0x1",
    "NaN",
    "\u{0}",
    "\u{feff}",
    "[[[[[[[[",
    "{\"a\":{\"a\":",
    "/*",
    "9999999999999999999999",
];

fn id_generator() -> impl FnMut() -> NanoId {
    let mut count = 0;
    move || {
        count += 1;
        format!("{count:021}").parse().unwrap()
    }
}

/// Checks that a team is either rejected with a readable error or is usable by the queue, the Raft log and a battle.
fn check_team(payload: &Value) -> Result<(), TestCaseError> {
    let text = match team::normalize(Some(payload), ann(), &mut id_generator()) {
        Ok(text) => text,
        Err(TeamError::PlayerIdMismatch) => return Ok(()),
        Err(error) => {
            let message = error.to_string();
            prop_assert!(
                message.starts_with("Invalid player data: ") && message.len() > 25,
                "{message}"
            );
            prop_assert!(message.len() <= ERROR_BYTES_MAX, "{} bytes", message.len());
            return Ok(());
        }
    };
    prop_assert!(text.len() <= TEAM_BYTES_MAX);
    let read: Team = serde_json::from_str(&text).unwrap();
    prop_assert_eq!(read.id, ann());
    let ids: BTreeSet<NanoId> = read.team.iter().map(|pet| pet.id).collect();
    prop_assert_eq!(ids.len(), read.team.len(), "two pets have the same id");
    // Normalisation is idempotent.
    let again = serde_json::from_str(&text).unwrap();
    let again = team::normalize(Some(&again), ann(), &mut id_generator());
    prop_assert_eq!(again.as_ref(), Ok(&text));
    if ENGINE.knows_team(&text) {
        let mut battle = ENGINE.init(&setup(&text)).unwrap();
        battle.start(call(1), &mut NullSink);
        for number in 2..6 {
            for seat in [Seat::A, Seat::B] {
                if let Some(choice) = battle.available(seat).first() {
                    battle.submit(seat, choice, call(number), &mut NullSink);
                }
                serde_json::to_string(&battle.view(Viewer::Player(seat))).unwrap();
            }
        }
    }
    Ok(())
}

struct NullSink;

impl Sink for NullSink {
    fn message(&mut self, message: Message, state: &dyn Visible) {
        assert!(!format!("{message:?}").is_empty());
        state.view(Viewer::Unrestricted);
    }
}

fn call(input: u32) -> CallContext {
    let now = u64::from(input) * 1_000;
    CallContext { now: LogTime(now), wall: WallTime(now), input }
}

/// Returns a battle setup of the given team against a valid one.
fn setup(text: &str) -> BattleSetup {
    let opponent: PlayerId = PET.parse().unwrap();
    let good = sample_team(opponent, "opponent", 3);
    let good = team::normalize(Some(&good), opponent, &mut id_generator()).unwrap();
    let seat = |player, team: &str| SetupSeat {
        player,
        session: "s".parse().unwrap(),
        name: "someone".into(),
        team: team.into(),
    };
    BattleSetup {
        pack: ENGINE.reference().clone(),
        seed: [3; 16],
        players: [seat(ann(), text), seat(opponent, &good)].into(),
        clocks: Clocks::live(30, 900, 20_000),
        at: LogTime(0),
        wall: WallTime(0),
        level: Default::default(),
        options: Default::default(),
    }
}

fn started() -> Box<dyn Battle> {
    let text =
        team::normalize(Some(&sample_team(ann(), "Ann", 0)), ann(), &mut id_generator()).unwrap();
    let mut battle = ENGINE.init(&setup(&text)).unwrap();
    battle.start(call(1), &mut NullSink);
    battle
}

/// Checks that a choice is either rejected or round-trips through the Raft log and gets a result from a battle.
fn check_choice(payload: &Value) -> Result<(), TestCaseError> {
    let Ok(choice) = selection::parse(payload, ann()) else { return Ok(()) };
    let text = choice.to_log();
    prop_assert!(text.len() <= SELECTION_BYTES_MAX);
    let again = Selection::from_log(&text);
    prop_assert_eq!(again.as_ref(), Some(&choice));
    prop_assert_eq!(&serde_json::to_value(choice.on_wire(ann())).unwrap(), payload);
    let mut battle = started();
    let predicted = battle.check(Seat::A, &choice);
    let (result, _) = battle.submit(Seat::A, &choice, call(2), &mut NullSink);
    prop_assert_eq!(predicted, result);
    Ok(())
}

fn check_animation(payload: &Value) -> Result<(), TestCaseError> {
    let Some((source, expected_ms, owner)) = parse_animation(payload) else { return Ok(()) };
    prop_assert!((1..=ANIMATION_TEXT_MAX).contains(&source.len()));
    prop_assert!(expected_ms > 0);
    prop_assert_eq!(payload["ownerId"].as_str(), Some(owner.as_str()));
    let mut battle = started();
    let (by, owner) = (Seat::B, Seat::A);
    let animation = AnimationRequest { by, owner, source: &source, expected_ms };
    battle.start_animation(&animation, call(2), &mut NullSink);
    battle.end_animation(&source, call(3), &mut NullSink);
    Ok(())
}

/// Counts the JSON values in `value`, including itself.
fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count_values).sum(),
        Value::Object(fields) => fields.values().map(count_values).sum(),
        _ => 0,
    }
}

fn choice() -> impl Strategy<Value = Value> {
    prop::sample::select(vec![
        json!({"type": "use-skill", "player": ANN, "skill": PET, "target": "opponent"}),
        json!({"type": "use-skill", "player": ANN, "skill": PET, "target": "self"}),
        json!({"type": "switch-pet", "player": ANN, "pet": PET}),
        json!({"type": "do-nothing", "player": ANN}),
        json!({"type": "surrender", "player": ANN}),
    ])
}

#[test]
fn animation_payload_must_be_an_object() {
    assert!(
        parse_animation(&json!({"source": PET, "expectedDuration": 5, "ownerId": ANN})).is_some()
    );
    assert!(parse_animation(&json!([PET, 5, ANN])).is_none());
}

proptest! {
    #[test]
    fn event_text_is_parsed_or_rejected(
        event in event(),
        values in vec(any_json(), 0..4),
        mutations in prop::option::of(text_mutations(FRAGMENTS)),
    ) {
        let mut all = vec![json!(event.name())];
        all.extend(values);
        let whole = Value::Array(all.clone()).to_string();
        let text = mutations.as_ref().map_or_else(|| whole.clone(), |mutations| mutate_text(&whole, mutations));
        match arguments(event, &text) {
            Ok(found) => {
                let team = event == Event::JoinMatchmaking;
                prop_assert!(team || text.len() <= bytes_max(event));
                prop_assert!(event.has_payload() || found.payload.is_none());
                let _ = whole_team(&text);
                if mutations.is_none() && event.has_payload() {
                    let sent: Vec<Value> = serde_json::from_str(&whole).unwrap();
                    let (found, sent) = (found.payload.as_ref(), sent.get(1));
                    if team {
                        let read = |payload| team::normalize(payload, ann(), &mut id_generator());
                        prop_assert_eq!(read(found), read(sent), "filtering must not drop team keys");
                    } else {
                        prop_assert_eq!(found, sent);
                    }
                }
            }
            Err(_) if mutations.is_some() => {}
            Err(BadArguments::TooLarge) => {
                let counted = if event == Event::JoinMatchmaking { count_values(&all.into()) } else { 0 };
                prop_assert!(whole.len() + counted * VALUE_BYTES > EVENT_BYTES_MAX);
            }
            Err(_) => prop_assert!(whole.contains("requestId") || whole.contains("\\u0000")),
        }
    }

    #[test]
    fn arbitrary_text_does_not_panic_the_parser(event in event(), text in ".{0,200}") {
        let _ = (arguments(event, &text), whole_team(&text));
    }

    #[test]
    fn arbitrary_json_is_rejected_or_a_valid_team(payload in any_json()) {
        check_team(&payload)?;
        check_team(&json!({"playerSchema": payload}))?;
    }

    #[test]
    fn mutated_team_is_rejected_or_valid(variant in 0..9usize, changes in json_mutations()) {
        let payload = mutate_json(sample_team(ann(), "Ann", variant), &changes);
        check_team(&payload)?;
    }

    #[test]
    fn arbitrary_json_is_rejected_or_a_valid_choice_or_animation(payload in any_json()) {
        check_choice(&payload)?;
        check_animation(&payload)?;
    }

    #[test]
    fn mutated_choice_is_rejected_or_valid(payload in choice(), changes in json_mutations()) {
        check_choice(&payload)?;
        check_choice(&mutate_json(payload, &changes))?;
    }

    #[test]
    fn mutated_animation_is_rejected_or_valid(
        duration in any::<f64>(),
        changes in json_mutations(),
    ) {
        let good = json!({"source": PET, "expectedDuration": duration, "ownerId": ANN});
        check_animation(&good)?;
        check_animation(&mutate_json(good, &changes))?;
    }
}
