//! Tests of the limit on the memory for pending work.

use serverv2_platform::shares::Share;

use super::*;
use crate::engine::Selection;
use crate::host::ForwardedChoice;
use crate::replica::Choice;

#[tokio::test]
async fn removed_room_without_memory_for_its_inputs_is_only_closed() {
    static SHARE: Share = Share::new(1);
    let _others = SHARE.charge(SHARE.bytes());
    // Whether the worker has built the replica before it stalls.
    for has_replica in [false, true] {
        let fixture = HostFixture::new().await;
        let (a, a_rx) = Socket::new("a");
        if has_replica {
            fixture.open(&[], [Some(&a), None]);
        }
        let release = fixture.block_worker();
        fixture.open(&[], [Some(&a), None]);
        fixture.inputs(&battle());
        fixture.ended(&[&a]);
        fixture.send_marker(&[&a]);
        fixture.host.mailbox(room('r')).write(room('r'), |work| work.remove(&SHARE));
        drop(release);
        assert_eq!(receive_until_marker(&a_rx), [Received::Closed], "{has_replica}");
    }
}

#[test]
fn inputs_of_a_removed_room_count_until_they_are_processed() {
    static SHARE: Share = Share::new(1);
    let _others = SHARE.charge(SHARE.bytes() - 30_000);
    let removed = || {
        let inputs = numbered([Input::Select(Seat::ALL[0], "x".repeat(20_000).into())]);
        let mut work = RoomWork { inputs, ..RoomWork::default() };
        work.remove(&SHARE);
        work
    };
    let first = removed();
    assert_eq!((first.inputs.len(), removed().inputs.len()), (1, 0));
    drop(first);
    assert_eq!(removed().inputs.len(), 1);
}

#[tokio::test]
async fn only_large_choices_are_dropped_while_their_memory_is_used_up() {
    static SHARE: Share = Share::new(1);
    let _others = SHARE.charge(SHARE.bytes() - 20_000);
    let fixture = HostFixture::new().await;
    let charged = |bytes: usize| {
        let (seat, selection) = (Seat::ALL[0], Selection::Own("1".repeat(bytes).into()));
        let (choice, sender) =
            (Choice { seat, selection, prompt: None }, (session_of(&sample_setup(), seat), None));
        ForwardedChoice::new(&fixture.node.cluster, room('r'), &choice, sender, None)
            .charged(&SHARE)
    };
    let first = charged(19_900).unwrap();
    assert!(charged(2_000).is_none() && charged(1_000).is_some());
    drop(first);
    assert!(charged(2_000).is_some());
}
