//! Black-box tests of the built-in rules, through the same calls that the host makes.
//!
//! `testscripts/` plays specific battles and shows every message. `random.rs` plays many random battles and checks
//! invariants. Both receive messages through the simulated clients in `client.rs`.

mod client;
mod custom_pack;
mod random;
mod script;

use serverv2_machine::{LogTime, Seat, WallTime};

use self::client::{CheckLevel, Clients};
use super::testing::{CLOCKS, ENGINE, PACK, player, sample_setup, setup};
use crate::engine::{AnimationRequest, AnimationStart, BattleEngine, CallContext, Viewer};

fn animation(by: Seat, owner: Seat, expected_ms: u32) -> AnimationRequest<'static> {
    AnimationRequest { by, owner, source: "source", expected_ms }
}

fn call(now_ms: u64, input: u32) -> CallContext {
    CallContext { now: LogTime(now_ms), wall: WallTime(1_750_000_000_000 + now_ms), input }
}

#[test]
fn invalid_setup_is_rejected_without_panic() {
    let good = sample_setup();
    assert!(ENGINE.init(&good).is_ok());
    let rejection = |team: &str| {
        let mut bad = good.clone();
        bad.players[Seat::B].team = team.into();
        assert!(!ENGINE.knows_team(team));
        ENGINE.init(&bad).err().expect("refused").0
    };
    for team in ["", "null", "[]", "{}", "{\"team\": []}", "\u{0}", &"[".repeat(16_384)] {
        assert!(rejection(team).starts_with("team of player B: "), "{team}");
    }
    let text = &good.players[Seat::B].team;
    assert_eq!(
        rejection(&text.replace("pet_", "pet_no_")),
        "team of player B: uses content that is not in this pack"
    );
    let skill = text.replacen("\"skill_", "\"skill_no_", 1);
    assert_eq!(rejection(&skill), "team of player B: uses content that is not in this pack");
    let mark = text.replace("mark_ability_", "mark_no_");
    assert_eq!(rejection(&mark), "team of player B: uses content that is not in this pack");

    let mut foreign = good.clone();
    foreign.players = [Seat::B, Seat::A].map(|seat| foreign.players[seat].clone()).into();
    foreign.players[Seat::A].player = player(Seat::A);
    let error = ENGINE.init(&foreign).err().expect("refused").0;
    assert_eq!(error, "team of player A: belongs to another player");
    let mut other = good;
    other.pack.engine = "builtin/0".into();
    assert!(ENGINE.init(&other).is_err());
}

#[test]
fn pet_ids_are_unique_across_teams() {
    let battle = ENGINE.init(&sample_setup()).unwrap();
    let view = battle.view(Viewer::Unrestricted).into_pets().unwrap();
    let ids = |seat: Seat| view.players[seat.index()].team.iter().map(|pet| pet.id);
    assert!(ids(Seat::A).all(|id| ids(Seat::B).all(|other| other != id)));
    // The older ticket's pets keep the ids that its client sent.
    assert_eq!(ids(Seat::A).next().unwrap().as_str(), "pet-00000000000000001");
}

#[test]
fn player_cannot_exhaust_opponents_animation_limit() {
    let mut battle = ENGINE.init(&sample_setup()).unwrap();
    let mut clients = Clients::new(CheckLevel::ViewsOnly);
    clients.check_initial_state(&*battle);
    battle.start(call(0, 1), &mut clients);
    let mut try_start = |by, owner, input| {
        let (start, _) =
            battle.start_animation(&animation(by, owner, 1_000), call(0, input), &mut clients);
        let AnimationStart::Started { id } = start else { return false };
        battle.end_animation(&id, call(0, input + 1), &mut clients);
        true
    };
    let started = (1..1_000).take_while(|round| try_start(Seat::A, Seat::B, 2 * round)).count();
    assert_eq!(started, 64, "the per-turn limit applies to the requester, regardless of the owner");
    assert!(try_start(Seat::B, Seat::B, 2_000));
}
