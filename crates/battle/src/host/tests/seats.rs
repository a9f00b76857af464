//! Tests for sockets that join and leave while the worker is blocked.

use std::sync::Arc;

use serverv2_machine::Seat;

use super::{HOME, Heard, Socket, Stage, assert_whole_story, battle, listen, room};
use crate::builtin::testing::sample_setup;
use crate::host::{Opening, Watcher};

#[tokio::test]
async fn who_comes_back_while_a_worker_hangs_watches_from_there_and_the_other_from_the_start() {
    let stage = Stage::new().await;
    let (a, hears_a) = Socket::new("a");
    let (b, hears_b) = Socket::new("b");
    let (later, hears_later) = Socket::new("later");
    let release = stage.hang();
    stage.open(&[], [Some(&a), Some(&b)]);
    let inputs = battle();
    stage.inputs(&inputs[..2]);
    stage.host.detach(room('r'), Seat::A, a.id.clone());
    stage.open(&inputs[..2], [Some(&later), None]);
    stage.inputs(&inputs[2..]);
    stage.ended(&[&later, &b]);
    stage.sequel(&[&later, &b]);
    drop(release);

    let (all, rest) = (listen(&hears_b), listen(&hears_later));
    assert_whole_story(&all, 0);
    let start =
        all.iter().position(|heard| matches!(heard, Heard::Event(_, kind) if kind == "TURN_START"));
    assert_whole_story(&rest, i64::try_from(start.unwrap()).unwrap());
    assert_eq!(hears_a.try_iter().count(), 0, "the socket left before any message was sent");
}

#[tokio::test]
async fn who_leaves_while_a_worker_hangs_hears_no_more() {
    let stage = Stage::new().await;
    let (a, hears_a) = Socket::new("a");
    let (b, hears_b) = Socket::new("b");
    let inputs = battle();
    stage.open(&inputs[..1], [Some(&a), Some(&b)]);
    let release = stage.hang();
    stage.inputs(&inputs[1..]);
    stage.host.detach(room('r'), Seat::A, a.id.clone());
    stage.ended(&[&b]);
    stage.sequel(&[&b]);
    drop(release);
    assert_whole_story(&listen(&hears_b), 0);
    assert_eq!(hears_a.try_iter().count(), 0);
}

/// Attaches a socket that rejoins its battle.
fn comes_back(stage: &Stage, socket: &Arc<Socket>) {
    let watcher = Watcher { audience: socket.clone(), returned: true };
    let (setup, inputs) = (Arc::new(sample_setup()), battle()[..2].to_vec());
    stage
        .host
        .open(room('r'), Opening { setup, inputs, home: HOME, audience: [Some(watcher), None] });
}

#[tokio::test]
async fn who_leaves_and_comes_back_while_a_worker_hangs_is_told_how_things_stand() {
    let stage = Stage::new().await;
    let (older, hears_older) = Socket::new("older");
    let (newer, hears_newer) = Socket::new("newer");
    stage.open(&battle()[..2], [Some(&older), None]);
    stage.sequel(&[&older]);
    listen(&hears_older);

    // The player's newer tab is first on another node, then on this one.
    let release = stage.hang();
    stage.host.detach(room('r'), Seat::A, older.id.clone());
    comes_back(&stage, &older);
    stage.sequel(&[&older]);
    drop(release);
    assert_eq!(listen(&hears_older), [Heard::State]);
    let release = stage.hang();
    comes_back(&stage, &newer);
    comes_back(&stage, &older);
    stage.inputs(&battle()[2..]);
    stage.ended(&[&older]);
    stage.sequel(&[&older]);
    drop(release);
    let heard = listen(&hears_older);
    assert_eq!(heard[0], Heard::State);
    assert!(heard.ends_with(&[Heard::Closed]), "{heard:?}");
    assert_eq!(hears_newer.try_iter().count(), 0, "the socket left before any message was sent");
}

#[tokio::test]
async fn a_socket_that_returns_before_the_worker_has_opened_its_room_gets_the_state() {
    let stage = Stage::new().await;
    let (socket, heard) = Socket::new("a");
    let release = stage.hang();
    stage.open(&battle()[..2], [Some(&socket), None]);
    stage.host.detach(room('r'), Seat::A, socket.id.clone());
    comes_back(&stage, &socket);
    stage.sequel(&[&socket]);
    drop(release);
    assert_eq!(listen(&heard), [Heard::State]);
}
