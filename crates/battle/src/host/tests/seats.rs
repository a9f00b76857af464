//! Tests for sockets that join and leave while the worker is blocked.

use std::sync::Arc;

use serverv2_machine::Seat;

use super::{
    COORDINATOR, HostFixture, Received, Socket, assert_complete_sequence, battle,
    receive_until_marker, room,
};
use crate::builtin::testing::sample_setup;
use crate::host::{OpenReplica, SeatSocket};

#[tokio::test]
async fn socket_joining_blocked_worker_gets_messages_from_join_point() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    let (b, b_rx) = Socket::new("b");
    let (later, later_rx) = Socket::new("later");
    let release = fixture.block_worker();
    fixture.open(&[], [Some(&a), Some(&b)]);
    let inputs = battle();
    fixture.inputs(&inputs[..2]);
    fixture.host.detach(room('r'), Seat::A, a.id.clone());
    fixture.open(&inputs[..2], [Some(&later), None]);
    fixture.inputs(&inputs[2..]);
    fixture.ended(&[&later, &b]);
    fixture.send_marker(&[&later, &b]);
    drop(release);

    let (all, rest) = (receive_until_marker(&b_rx), receive_until_marker(&later_rx));
    assert_complete_sequence(&all, 0);
    let start = all
        .iter()
        .position(|received| matches!(received, Received::Event(_, kind) if kind == "TURN_START"));
    assert_complete_sequence(&rest, i64::try_from(start.unwrap()).unwrap());
    assert_eq!(a_rx.try_iter().count(), 0, "the socket left before any message was sent");
}

#[tokio::test]
async fn socket_leaving_blocked_worker_gets_no_more_messages() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    let (b, b_rx) = Socket::new("b");
    let inputs = battle();
    fixture.open(&inputs[..1], [Some(&a), Some(&b)]);
    let release = fixture.block_worker();
    fixture.inputs(&inputs[1..]);
    fixture.host.detach(room('r'), Seat::A, a.id.clone());
    fixture.ended(&[&b]);
    fixture.send_marker(&[&b]);
    drop(release);
    assert_complete_sequence(&receive_until_marker(&b_rx), 0);
    assert_eq!(a_rx.try_iter().count(), 0);
}

/// Attaches a socket that rejoins its battle.
fn rejoin(fixture: &HostFixture, socket: &Arc<Socket>) {
    let seat_socket = SeatSocket { subscriber: socket.clone(), returned: true };
    let (setup, inputs) = (Arc::new(sample_setup()), battle()[..2].to_vec());
    fixture.host.open(
        room('r'),
        OpenReplica {
            setup,
            inputs,
            coordinator: COORDINATOR,
            audience: [Some(seat_socket), None].into(),
        },
    );
}

#[tokio::test]
async fn socket_rejoining_blocked_worker_gets_the_state() {
    let fixture = HostFixture::new().await;
    let (older, older_rx) = Socket::new("older");
    let (newer, newer_rx) = Socket::new("newer");
    fixture.open(&battle()[..2], [Some(&older), None]);
    fixture.send_marker(&[&older]);
    receive_until_marker(&older_rx);

    // The player's newer tab is first on another node, then on this one.
    let release = fixture.block_worker();
    fixture.host.detach(room('r'), Seat::A, older.id.clone());
    rejoin(&fixture, &older);
    fixture.send_marker(&[&older]);
    drop(release);
    assert_eq!(receive_until_marker(&older_rx), [Received::State]);
    let release = fixture.block_worker();
    rejoin(&fixture, &newer);
    rejoin(&fixture, &older);
    fixture.inputs(&battle()[2..]);
    fixture.ended(&[&older]);
    fixture.send_marker(&[&older]);
    drop(release);
    let received = receive_until_marker(&older_rx);
    assert_eq!(received[0], Received::State);
    assert!(received.ends_with(&[Received::Closed]), "{received:?}");
    assert_eq!(newer_rx.try_iter().count(), 0, "the socket left before any message was sent");
}

#[tokio::test]
async fn socket_rejoining_before_room_is_opened_gets_the_state() {
    let fixture = HostFixture::new().await;
    let (socket, received) = Socket::new("a");
    let release = fixture.block_worker();
    fixture.open(&battle()[..2], [Some(&socket), None]);
    fixture.host.detach(room('r'), Seat::A, socket.id.clone());
    rejoin(&fixture, &socket);
    fixture.send_marker(&[&socket]);
    drop(release);
    assert_eq!(receive_until_marker(&received), [Received::State]);
}
