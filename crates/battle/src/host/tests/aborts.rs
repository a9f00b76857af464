//! Tests of the commands that end a battle without a result.

use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::limits::INPUTS_MAX;
use serverv2_machine::{BeginEpoch, DEFAULTS_LEVEL, Input, LogTime, RaiseLevel, RoomId, Seat};

use super::{COORDINATOR, HostFixture, append, create_replicated_battle, numbered, room};
use crate::builtin::testing::sample_setup;
use crate::engines::Engines;
use crate::host::restored::abort_for_absence;
use crate::host::room::{Due, HostedRoom, abort};
use crate::replica::Replica;

const READY: [Input; 2] = [Input::Ready(Seat::A), Input::Ready(Seat::B)];

fn replica_after(id: RoomId, inputs: impl IntoIterator<Item = Input>) -> Replica {
    let (engines, setup) = (Engines::load(None).unwrap(), Arc::new(sample_setup()));
    let engine = engines.get(&setup.pack).unwrap();
    let mut replica = Replica::new(id, setup, None, engine.as_ref()).unwrap();
    replica.replay(&numbered(inputs)).unwrap();
    replica
}

#[tokio::test]
async fn timeout_aborts_a_restored_battle_until_the_late_players_have_chosen() {
    let fixture = HostFixture::new().await;
    let cluster = &fixture.node.cluster;
    cluster.propose(RaiseLevel { level: DEFAULTS_LEVEL }, None).await.unwrap();
    let (id, setup) = create_replicated_battle(&fixture, &numbered(READY)).await;
    let replica = replica_after(id, READY);
    let deadline = replica.progress().wake_at.unwrap();
    cluster.propose(BeginEpoch::new([1; 16], DEFAULTS_LEVEL), None).await.unwrap();
    assert_eq!(abort_for_absence(cluster, &replica, deadline), None);

    cluster.propose(BeginEpoch::new([2; 16], DEFAULTS_LEVEL), None).await.unwrap();
    let restored_by = cluster.log_time();
    assert_eq!(abort_for_absence(cluster, &replica, LogTime(deadline.0 - 1)), None);
    while cluster.log_time() <= restored_by {
        tokio::task::yield_now().await;
    }
    for seat in [Seat::A, Seat::B] {
        assert_eq!(abort_for_absence(cluster, &replica, deadline), Some(abort(id, 2)));
        append(&fixture, id, &setup, &numbered([Input::Select(seat, "{}".into())])).await;
    }
    assert_eq!(abort_for_absence(cluster, &replica, deadline), None);
}

#[test]
fn battle_ends_as_soon_as_it_can_take_no_further_input() {
    let with_inputs = |count: u32| {
        let inputs = READY.into_iter().chain(std::iter::repeat(Input::Tick));
        HostedRoom::new(replica_after(room('r'), inputs.take(count as usize)), COORDINATOR)
    };
    assert_ne!(with_inputs(INPUTS_MAX - 1).time_until_due(LogTime(0), 0), Some(Duration::ZERO));
    let mut full = with_inputs(INPUTS_MAX);
    assert_eq!(full.time_until_due(LogTime(0), 0), Some(Duration::ZERO));
    assert_eq!(full.due(room('r')), Some(Due::Command(abort(room('r'), INPUTS_MAX))));
}
