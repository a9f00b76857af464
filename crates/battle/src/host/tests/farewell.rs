//! Tests for the end of a battle with clients that may not have recovered from a reconnect.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::Duration;

use serverv2_machine::{JoinQueue, LogTime, Seat, WallTime};
use tokio::time::{sleep, timeout};

use super::{
    CAUSE, DEADLINE, HOME, Heard, Socket, Stage, append, battle, replicated, session_of, socket_of,
};
use crate::builtin::testing::sample_setup;
use crate::host::{Ending, Opening, Watcher};

/// Waits for the next `roomClosed` without blocking other tasks.
async fn closed(ear: &Receiver<Heard>) {
    let closing = async {
        loop {
            match ear.try_recv() {
                Ok(Heard::Closed) => return,
                Ok(_) => {}
                Err(TryRecvError::Empty) => sleep(Duration::from_millis(20)).await,
                Err(TryRecvError::Disconnected) => panic!("all senders were dropped"),
            }
        }
    };
    timeout(DEADLINE, closing).await.expect("the room is closed in time");
}

/// Both players rejoin a battle, B's client reports that it has loaded, and the battle ends.
async fn end_after_a_return(stage: &Stage, sockets: [&Arc<Socket>; 2]) {
    let inputs = battle();
    let (room, setup) = replicated(stage, &inputs[..2]).await;
    let returned = |socket: &Arc<Socket>| Watcher { audience: socket.clone(), returned: true };
    let audience = sockets.map(|socket| Some(returned(socket)));
    let opening =
        Opening { setup: setup.clone(), inputs: inputs[..2].to_vec(), home: HOME, audience };
    stage.host.open(room, opening);
    let page = sockets[1].clone();
    let (loaded, is_loaded) = tokio::sync::oneshot::channel();
    stage.host.visit(room, move |replica| {
        replica.unwrap().loaded(Seat::B, page.as_ref(), LogTime(0), WallTime(0));
        loaded.send(()).unwrap();
    });
    // Wait for the query first. If it were pending together with the end, it would run after the end.
    is_loaded.await.unwrap();
    append(stage, room, &setup, &inputs[2..]).await;
    inputs[2..].iter().for_each(|input| stage.host.input(room, input.clone(), CAUSE));
    stage.host.ended(room, Ending { digest: None, audience: Vec::new(), before: None });
}

#[tokio::test]
async fn a_page_that_may_be_frozen_is_told_of_the_closing_once_more_and_no_other_is() {
    let stage = Stage::new().await;
    let (frozen, hears_frozen) = Socket::new("frozen");
    let (healthy, hears_healthy) = Socket::new("healthy");
    end_after_a_return(&stage, [&frozen, &healthy]).await;
    closed(&hears_frozen).await;
    closed(&hears_healthy).await;
    closed(&hears_frozen).await;
    assert!(!hears_healthy.try_iter().any(|heard| heard == Heard::Closed));
}

#[tokio::test]
async fn who_has_queued_again_is_told_no_more_of_his_last_battle() {
    let stage = Stage::new().await;
    let (frozen, hears_frozen) = Socket::new("frozen");
    let (other, _hears_other) = Socket::new("other");
    end_after_a_return(&stage, [&frozen, &other]).await;
    closed(&hears_frozen).await;
    let setup = sample_setup();
    let session = session_of(&setup, Seat::A);
    let (socket, team) = (socket_of(session.player), setup.players[0].team.clone());
    let join = JoinQueue { session, socket, team, clocks: setup.clocks };
    stage.node.cluster.propose(join, None).await.unwrap();
    // The task that would repeat the event holds a weak reference to the socket until it exits.
    let forgotten = async {
        while Arc::weak_count(&frozen) > 0 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(DEADLINE, forgotten).await.expect("the task exits");
    assert!(!hears_frozen.try_iter().any(|heard| heard == Heard::Closed));
}
