//! Tests for sweeping and deleting orphaned reports, which only a bug could leave behind.

use super::*;
use crate::accounts::AccountsLocation;
use crate::accounts::external::SetAccountsLocation;
use crate::battles::input::{BattleSetup, Clocks, Digest, PackRef, SetupSeat};
use crate::clock::LogTime;
use crate::limits::REPORTS_WAITING_MAX;
use crate::records::{MemoryRecords, Records, counter_key, number};
use crate::reports::ReportsView;
use crate::state::test_context as ctx;

const DAY_MS: u64 = 86_400_000;

/// Inserts an open report without a room, as a bug could leave it.
fn insert_orphaned_report(records: &mut MemoryRecords, number: usize, opened: u64) {
    let room = format!("{:-<21}", format!("room{number}")).parse().unwrap();
    let players = ["ann", "bob"].map(|name| format!("{name:_<21}").parse().unwrap()).into();
    ReportsWriter(records).insert(ReportRow {
        room,
        players,
        names: ["Ann".into(), "Bob".into()].into(),
        started: WallTime(opened),
        opened: LogTime(opened),
        numbers: Default::default(),
        is_unlisted: Default::default(),
        unlisted_before: Default::default(),
        end: None,
        messages: ReportMessages::None,
    });
}

#[test]
fn old_orphaned_report_is_closed_as_abandoned() {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    for (number, opened) in [0, 10, DAY_MS].into_iter().enumerate() {
        insert_orphaned_report(&mut records, number, opened);
    }
    let sweep = CloseStaleReports { older_than_ms: DAY_MS, from: 0 };
    let swept = sweep.apply(&mut machine, &mut ctx(&mut records, DAY_MS + 9)).unwrap();
    assert_eq!(swept, Swept { affected: 1, next: None });
    let view = ReportsView::new(&records);
    let oldest = view.newest(2, 1).remove(0);
    let end = oldest.end.unwrap();
    assert_eq!(end.result, ReportResult::Abandoned { timeout: true });
    assert_eq!((end.at, end.seconds), (WallTime(DAY_MS + 9), 86_400));
    assert_eq!(view.open_count(10), 2);
    assert_eq!(
        view.stats(oldest.players[crate::Seat::A]),
        None,
        "an abandoned battle does not count in the statistics"
    );
}

#[test]
fn sweep_resumes_where_it_stopped() {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    let all = 2 * REPORTS_SWEPT_MAX + 1;
    (0..all as usize).for_each(|number| insert_orphaned_report(&mut records, number, 0));
    let (mut from, mut closed) = (Some(0), 0);
    while let Some(start) = from {
        let sweep = CloseStaleReports { older_than_ms: 1, from: start };
        let swept = sweep.apply(&mut machine, &mut ctx(&mut records, DAY_MS)).unwrap();
        assert!(swept.affected <= REPORTS_SWEPT_MAX);
        (from, closed) = (swept.next, closed + swept.affected);
    }
    assert_eq!(closed, all);
    assert_eq!(ReportsView::new(&records).open_count(10), 0);
}

#[test]
fn report_never_ends_before_its_start_despite_clock_skew() {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    insert_orphaned_report(&mut records, 0, 5_000);
    let mut ctx = ctx(&mut records, 5_100);
    ctx.wall = WallTime(1);
    let sweep = CloseStaleReports { older_than_ms: 0, from: 0 };
    sweep.apply(&mut machine, &mut ctx).unwrap();
    let row = ReportsView::new(&records).newest(0, 1).remove(0);
    assert_eq!(row.end.map(|end| (end.at, end.seconds)), Some((WallTime(5_000), 1)));
}

#[test]
fn expiring_all_reports_leaves_only_counters() {
    let (mut machine, mut records) = (Machine::new(), MemoryRecords::default());
    (0..5).for_each(|number| insert_orphaned_report(&mut records, number, 0));
    let sweep = CloseStaleReports { older_than_ms: 0, from: 0 };
    sweep.apply(&mut machine, &mut ctx(&mut records, 1)).unwrap();
    let expire = ExpireReports { before: WallTime(1), older_than_ms: 9, at_most: 3 };
    let swept = expire.apply(&mut machine, &mut ctx(&mut records, 1)).unwrap();
    assert_eq!(swept, Swept { affected: 3, next: Some(3) });
    let swept = expire.apply(&mut machine, &mut ctx(&mut records, 1)).unwrap();
    assert_eq!(swept, Swept { affected: 2, next: None });
    let left: Vec<_> = records.all().map(|(key, _)| key[0]).collect();
    assert_eq!(left, [b'c', b'c'], "only the two report counters remain");
}

fn setup() -> BattleSetup {
    let seat = |name: &str| SetupSeat {
        player: format!("{name:_<21}").parse().unwrap(),
        session: "tab".parse().unwrap(),
        name: name.into(),
        team: "{}".into(),
    };
    BattleSetup {
        pack: PackRef { engine: "builtin/1".into(), digest: Digest([1; 32]) },
        seed: [0; 16],
        players: [seat("ann"), seat("bob")].into(),
        clocks: Clocks::live(0, 0, 0),
        at: LogTime(0),
        wall: WallTime(0),
        level: Default::default(),
        options: Default::default(),
    }
}

/// Returns a state machine that uses an external database, with `waiting` reports pending for it.
fn machine_with_database(records: &mut MemoryRecords, waiting: u64) -> Machine {
    let mut machine = Machine::new();
    let location = AccountsLocation::Database([1; 16]);
    SetAccountsLocation { location }.apply(&mut machine, &mut ctx(records, 0)).unwrap();
    SetReports { enabled: true }.apply(&mut machine, &mut ctx(records, 0)).unwrap();
    records.set(counter_key(Counter::PendingReports), Some(number(waiting)));
    machine
}

#[test]
fn new_battles_get_no_report_while_database_backlog_is_full() {
    let room: RoomId = "room-________________".parse().unwrap();
    for (waiting, reports) in [(REPORTS_WAITING_MAX - 1, 1), (REPORTS_WAITING_MAX, 0)] {
        let mut records = MemoryRecords::default();
        let machine = machine_with_database(&mut records, waiting);
        machine.open_report(&mut ctx(&mut records, 0), room, &setup());
        assert_eq!(ReportsView::new(&records).open_count(2), reports, "{waiting}");
    }
}

#[test]
fn abandoned_report_stays_pending_until_database_stores_it() {
    let mut records = MemoryRecords::default();
    let mut machine = machine_with_database(&mut records, 0);
    let room: RoomId = "room-________________".parse().unwrap();
    machine.open_report(&mut ctx(&mut records, 0), room, &setup());
    let before = ReportsView::new(&records).unwritten();
    assert_eq!(before, [ReportId::for_room(room)]);
    let sweep = CloseStaleReports { older_than_ms: DAY_MS, from: 0 };
    let swept = sweep.apply(&mut machine, &mut ctx(&mut records, DAY_MS)).unwrap();
    assert_eq!(swept, Swept { affected: 1, next: None });
    let view = ReportsView::new(&records);
    assert_eq!((view.open_count(1), view.pending_count()), (0, (1, 0)));
    let (number, pending) = view.pending_from(0, 9).remove(0);
    assert_eq!((pending.room, view.unwritten()), (room, before));
    assert!(view.pending_battle(&pending).is_none(), "there is nothing to render");
    assert!(view.pending_from(number + 1, 9).is_empty());

    let stored = StoreReport { room, rendered: Rendered::InDatabase };
    stored.apply(&mut machine, &mut ctx(&mut records, DAY_MS)).unwrap();
    let left: Vec<_> = records.all().map(|(key, _)| key[0]).collect();
    assert_eq!(left, [b'c', b'c'], "only the two report counters remain");
}
