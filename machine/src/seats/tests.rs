//! Tests that every stored type holds 1 to 8 seats, and that two seats keep their released bytes.

use proptest::prelude::*;

use super::*;
use crate::codec::{decode_record, encode};
use crate::commands::CommandHandler as _;
use crate::records::{self, Counter};
use crate::starts::{BattlePlan, PlannedSeat};
use crate::state::test_context;
use crate::{
    Clocks, CorrespondenceView, Digest, EndBattle, EndReason, Fingerprint, LATEST_LEVEL, Machine,
    MemoryRecords, Origin, Outcome, PackRef, PauseClocks, PlayerId, PrivateRoomResult, QueueConfig,
    RatingSystem, Records as _, Rejection, ReportId, ReportResult, ReportsView, RoomId, Score,
    SessionKey, Snapshot, Standing, Turn, WallTime, WebhooksView,
};

fn player(seat: Seat) -> PlayerId {
    seat.to_string().repeat(21).parse().unwrap()
}

/// Returns a state with one rated battle of these players.
fn battle_of(players: &Seats<PlayerId>, clocks: Clocks) -> (Machine, MemoryRecords, RoomId) {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    (machine.level, machine.reports.enabled) = (LATEST_LEVEL, true);
    records::count(&mut records, Counter::WebhooksEnabled, 1);
    let seats =
        players.clone().map(|it| PlannedSeat { session: SessionKey::away(it), team: "[]".into() });
    let pack = PackRef { engine: "js/1".into(), digest: Digest([1; 32]) };
    let (rule_set, rating) = ("rated".parse().unwrap(), Some(RatingSystem::Elo));
    let rule_set = QueueConfig { rule_set, rating, ..QueueConfig::casual() };
    let plan = BattlePlan {
        origin: Origin::Queue,
        pack,
        rule_set,
        clocks,
        options: None,
        audience: None,
        seats,
    };
    let room = machine.start(&mut test_context(&mut records, 1), plan);
    (machine, records, room)
}

fn assert_snapshot_restores(machine: &Machine, records: &MemoryRecords) {
    let bytes = Snapshot::take(machine, records).encode();
    let (restored, restored_records) = Snapshot::decode(&bytes).unwrap().restore();
    assert_eq!((&restored, restored_records), (machine, records.all().collect()));
}

fn standings() -> impl Strategy<Value = Seats<Standing>> {
    let score = proptest::sample::select(vec![Score::Won, Score::Lost, Score::Drew]);
    let standing = (1..=8_u8, score).prop_map(|(place, score)| Standing { place, score });
    proptest::collection::vec(standing, 1..=SEATS_MAX).prop_map(|it| Seats::new(it).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn battle_is_stored_with_any_number_of_seats(standings in standings()) {
        let players = standings.map_seats(player);
        let outcome = Outcome::with_standings(&standings, EndReason::Rules);
        let (mut machine, mut records, room) = battle_of(&players, Clocks::correspondence(9, 0));
        prop_assert_eq!(machine.counts().players_in_rooms, players.count());
        assert_snapshot_restores(&machine, &records);

        // The room moves to the records and back, and then the battle ends.
        let (mut ctx, after) = (test_context(&mut records, 2), players.seats().count() as u32);
        let turn = Turn { after, prompts: (0..after).map(Some).collect(), ..Turn::default() };
        machine.record_turn(&mut ctx, room, turn, &[]);
        machine.remove_room(&mut ctx, room);
        machine.open_correspondence(&mut ctx, room, None);
        let end = EndBattle { room, after, outcome, digest: Digest([2; 32]) };
        end.apply(&mut machine, &mut ctx).unwrap();

        let battle = CorrespondenceView::new(&records).get(room).unwrap();
        prop_assert_eq!((&battle.players, battle.turn), (&players, turn));
        prop_assert_eq!(battle.end.unwrap().0.outcome, Some(outcome));
        let report = ReportsView::new(&records).find(ReportId::for_room(room)).unwrap();
        prop_assert_eq!(&report.players, &players);
        prop_assert_eq!(report.end.unwrap().result, ReportResult::Played(outcome));
        for (seat, standing) in standings.entries() {
            let stats = ReportsView::new(&records).stats(players[seat]).unwrap();
            prop_assert_eq!((stats.battles(), stats.wins), (1, (standing.score == Score::Won).into()));
        }
        let webhooks = WebhooksView::new(&records).list(0, 99);
        prop_assert_eq!(webhooks.len(), players.count() + 2);
        prop_assert!(webhooks.iter().all(|(_, it)| matches!(&it.subject, crate::Subject::Battle(it) if it.players == players)));

        let views = players.seats().map(|seat| Some(seat.index() as u64)).collect();
        let result = PrivateRoomResult { room, players, outcome: Some(outcome), at: WallTime(1), record: crate::Added(None) };
        let others = (end, Fingerprint { events: None, views }, result);
        prop_assert_eq!(decode_record(1, &encode(1, &others)), Ok(others));
    }
}

#[test]
fn only_two_seats_do_without_a_count() {
    let seats = |count: u8| Seats::new((1..=count).collect()).unwrap();
    assert_eq!(encode(1, &seats(2)), [1, 1, 2]);
    assert_eq!(encode(1, &(seats(2), seats(1))), [0x81, 12, 2, 1, 2, 1, 1]);
    assert_eq!(encode(1, &PerSeat::from([7_u8, 0])), [1, 7, 0]);
    assert_eq!(encode(1, &PerSeat::from_iter([7_u8, 0, 9])), [0x81, 12, 3, 7, 0, 9]);
    assert!(decode_record::<Seats<u8>>(1, &[0x81, 12, 0]).is_err());
    assert!(decode_record::<Seats<u8>>(1, &[0x81, 12, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0]).is_err());
}

#[test]
fn outcome_of_two_seats_is_stored_as_its_winner() {
    let reason = EndReason::Surrender;
    assert_eq!(encode(1, &Outcome::new(2, None, reason)), [1, 0, 1]);
    assert_eq!(encode(1, &Outcome::lost_by(2, Seat::A, reason)), [1, 1, 1, 1]);
    assert!(decode_record::<Outcome>(1, &[1, 1, 2, 1]).is_err());
    assert_eq!(
        Outcome::lost_by(3, Seat::B, reason).to_string(),
        "places 1 won 3 lost 1 won: Surrender"
    );
}

#[test]
fn commands_for_other_seats_than_the_battle_has_are_rejected() {
    let players = [Seat::A, Seat::B].map(player).into();
    let (mut machine, mut records, room) = battle_of(&players, Clocks::live(9, 0, 0));
    let mut ctx = test_context(&mut records, 2);
    let outcome = Outcome::new(3, None, EndReason::Rules);
    let end = EndBattle { room, after: 0, outcome, digest: Digest([2; 32]) };
    assert_eq!(end.apply(&mut machine, &mut ctx), Err(Rejection::InputInvalid));
    let pause = PauseClocks { room, seat: Seat::C, ms: 1 };
    assert_eq!(pause.apply(&mut machine, &mut ctx), Err(Rejection::InputInvalid));
}
