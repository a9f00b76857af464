//! Tests that a worker does not wait for a slow scripted battle.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::channel;

use serverv2_machine::{BattleSetup, Input, Seat};

use super::{
    COORDINATOR, DEADLINE, HostFixture, Socket, assert_complete_sequence, numbered,
    receive_until_marker, room, seat_socket,
};
use crate::builtin::testing::sample_setup;
use crate::engines::Engines;
use crate::host::OpenReplica;

#[tokio::test]
async fn other_rooms_are_served_while_a_scripted_one_is_busy() {
    let engines = Engines::load(Some(Path::new("../../examples/words"))).unwrap();
    let pack = engines.packs().iter().find(|pack| pack.is_scripted()).unwrap().clone();
    let fixture = HostFixture::with_engines(&engines).await;
    let (a, a_rx) = Socket::new("a");
    let (setup, audience) = (
        Arc::new(BattleSetup { pack, ..sample_setup() }),
        [Some(seat_socket(a.clone())), None].into(),
    );
    fixture.host.open(
        room('r'),
        OpenReplica { setup, inputs: Vec::new(), coordinator: COORDINATOR, audience },
    );
    let release = fixture.block_worker();
    fixture.inputs(&numbered([
        Input::Ready(Seat::A),
        Input::Ready(Seat::B),
        Input::Surrender(Seat::B),
    ]));
    fixture.ended(&[&a]);
    fixture.send_marker(&[&a]);

    let (done, is_done) = channel();
    fixture
        .host
        .mailbox(room('r'))
        .write(room('s'), |work| work.callbacks.push(Box::new(move || done.send(()).unwrap())));
    is_done.recv_timeout(DEADLINE).expect("the same worker serves another room");
    assert!(a_rx.try_recv().is_err(), "the busy room's later work waits");
    drop(release);
    assert_complete_sequence(&receive_until_marker(&a_rx), 0);
}

#[tokio::test]
async fn answer_to_a_query_is_flushed_before_the_next_may_call_the_rules() {
    let engines = Engines::load(Some(Path::new("../../examples/words"))).unwrap();
    let pack = engines.packs().iter().find(|pack| pack.is_scripted()).unwrap().clone();
    let (note, notes) = channel();
    let flushed = note.clone();
    let batcher = move |emit: &mut dyn FnMut()| _ = (emit(), flushed.send("flush"));
    let fixture = HostFixture::with_batcher(&engines, Arc::new(batcher)).await;
    let setup = Arc::new(BattleSetup { pack, ..sample_setup() });
    let (inputs, audience) = Default::default();
    fixture.host.open(room('r'), OpenReplica { setup, inputs, coordinator: COORDINATOR, audience });
    let release = fixture.block_worker();
    for name in ["first", "second"] {
        let note = note.clone();
        fixture.host.with_replica(room('r'), move |_| note.send(name).unwrap());
    }
    drop(release);
    let mut notes = std::iter::repeat_with(|| notes.recv_timeout(DEADLINE).unwrap());
    assert_eq!(notes.by_ref().skip_while(|it| *it != "first").nth(1), Some("flush"));
}
