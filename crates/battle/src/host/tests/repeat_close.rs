//! Tests for the end of a battle with clients that may not have recovered from a reconnect.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use serverv2_machine::{JoinQueue, LogTime, Seat, WallTime};
use tokio::time::{sleep, timeout};

use super::{
    CAUSE, COORDINATOR, DEADLINE, HostFixture, Received, Socket, append, battle,
    create_replicated_battle, session_of, socket_of,
};
use crate::builtin::testing::sample_setup;
use crate::host::{CommittedEnd, OpenReplica, SeatSocket};
use crate::replica::AfterReady;

/// Waits for the next `roomClosed` without blocking other tasks.
async fn closed(receiver: &Receiver<Received>) {
    let closing = async {
        loop {
            match receiver.try_recv() {
                Ok(Received::Closed) => return,
                Ok(_) => {}
                Err(TryRecvError::Empty) => sleep(Duration::from_millis(20)).await,
                Err(TryRecvError::Disconnected) => panic!("all senders were dropped"),
            }
        }
    };
    // The repeated event comes after 16 s.
    timeout(3 * DEADLINE, closing).await.expect("the room is closed in time");
}

/// Both players rejoin a battle, B's client reports that it has loaded, and the battle ends.
async fn end_after_rejoin(fixture: &HostFixture, sockets: [&Arc<Socket>; 2]) {
    let inputs = battle();
    let (room, setup) = create_replicated_battle(fixture, &inputs[..2]).await;
    let returned = |socket: &Arc<Socket>| SeatSocket { subscriber: socket.clone(), returned: true };
    let audience = sockets.map(|socket| Some(returned(socket))).into();
    let request = OpenReplica {
        setup: setup.clone(),
        inputs: inputs[..2].to_vec(),
        coordinator: COORDINATOR,
        audience,
    };
    fixture.host.open(room, request);
    let client = sockets[1].clone();
    let (loaded, is_loaded) = tokio::sync::oneshot::channel();
    fixture.host.with_replica(room, move |replica| {
        replica.unwrap().loaded(
            Seat::B,
            client.as_ref(),
            AfterReady::Recovers,
            (LogTime(0), WallTime(0)),
        );
        loaded.send(()).unwrap();
    });
    // Wait for the query first. If it were pending together with the end, it would run after the end.
    is_loaded.await.unwrap();
    append(fixture, room, &setup, &inputs[2..]).await;
    // The players are free only once the end is in the replicated state.
    let end = crate::host::room::abort(room, inputs.last().unwrap().number);
    fixture.node.cluster.submit(fixture.node.cluster.next_request(), end, None).await.unwrap();
    inputs[2..].iter().for_each(|input| fixture.host.input(room, input.clone(), CAUSE));
    fixture.host.ended(room, CommittedEnd::default());
}

#[tokio::test]
async fn only_possibly_frozen_client_gets_room_closed_again() {
    let fixture = HostFixture::new().await;
    let (frozen, frozen_rx) = Socket::new("frozen");
    let (healthy, healthy_rx) = Socket::new("healthy");
    end_after_rejoin(&fixture, [&frozen, &healthy]).await;
    closed(&frozen_rx).await;
    closed(&healthy_rx).await;
    closed(&frozen_rx).await;
    assert!(!healthy_rx.try_iter().any(|received| received == Received::Closed));
}

#[tokio::test]
async fn room_closed_is_not_repeated_after_player_queues_again() {
    let fixture = HostFixture::new().await;
    let (frozen, frozen_rx) = Socket::new("frozen");
    let (other, _other_rx) = Socket::new("other");
    end_after_rejoin(&fixture, [&frozen, &other]).await;
    closed(&frozen_rx).await;
    let setup = sample_setup();
    let session = session_of(&setup, Seat::A);
    let (socket, team) = (socket_of(session.player), setup.players[Seat::A].team.clone());
    let join = JoinQueue { session, socket, team, clocks: setup.clocks };
    fixture.node.cluster.propose(join, None).await.unwrap();
    // The task that would repeat the event holds a weak reference to the socket until it exits.
    let released = async {
        while Arc::weak_count(&frozen) > 0 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, released).await.expect("the task exits");
    assert!(!frozen_rx.try_iter().any(|received| received == Received::Closed));
}
