//! Checkpoints of long battles, in both replication modes.

use std::path::Path;

use serverv2_machine::Checkpoint;

use super::*;

/// The players take turns to add to a number.
const SUM: &str = "module.exports = {
  replicate: 'MODE',
  start: () => ({ sum: 0, turn: 0 }),
  choices: ({ turn }, seat) => (seat === turn ? ['one'] : []),
  choose(state) { state.sum += 1; state.turn = 1 - state.turn; },
  end: () => null,
  save: (state) => state,
  load: (saved) => saved,
};";

fn correspondence(mode: &str, level: u32) -> Pair {
    let source = SUM.replace("MODE", mode);
    let node = |()| {
        let engine = ScriptedEngine::new(bundle(&source)).unwrap();
        TestBattle::with_clocks(&engine, level, Clocks::correspondence(86_400, 0))
    };
    let nodes = [(); 2].map(node);
    Pair::started(source, nodes)
}

/// Makes this many moves, and more until a checkpoint is due.
fn checkpoint_after(pair: &mut Pair, moves: usize) -> Checkpoint {
    let mut checkpoints = (1..moves + 1_000).filter_map(|made| {
        pair.play(pair.word("one"));
        (made >= moves).then(|| pair.owner.replica.checkpoint_if_due())?
    });
    checkpoints.next().expect("a checkpoint becomes due")
}

fn resume(pair: &Pair, checkpoint: &Checkpoint) -> Replica {
    let engine = ScriptedEngine::new(bundle(&pair.source)).unwrap();
    let (room, setup) = (pair.owner.replica.room(), pair.owner.replica.setup());
    let replica = Replica::resume(room, setup, None, &engine, Some(checkpoint)).unwrap();
    assert_eq!(replica.last_input(), checkpoint.after);
    replica
}

fn sum(replica: &Replica) -> Value {
    json!(replica.battle().view(Viewer::Player(Seat::A)))["sum"].clone()
}

#[test]
fn checkpoint_does_not_grow_and_a_new_owner_continues_from_it() {
    for mode in ["choices", "state"] {
        let mut pair = correspondence(mode, DEFAULTS_LEVEL);
        let [early, late] = [(); 2].map(|()| checkpoint_after(&mut pair, 450));
        let sizes = [early.bytes.len(), late.bytes.len()];
        assert!(sizes[1] < sizes[0] * 6 / 5, "{mode}: {sizes:?}");
        for later_moves in [0, 3] {
            (0..later_moves).for_each(|_| pair.play(pair.word("one")));
            let mut replica = resume(&pair, &late);
            replica.replay(&pair.inputs).unwrap();
            assert!(replica.has_rules() && replica.trouble().is_none());
            assert_eq!(sum(&replica), sum(&pair.owner.replica));
            replica.succeed(&mut pair.owner.replica, (LogTime(pair.owner.now), WallTime(0)));
            pair.owner.replica = replica;
            pair.play(pair.word("one"));
            assert_eq!(pair.owner.replica.digest(), pair.follower.replica.digest());
        }
    }
}

#[test]
fn battle_that_began_before_an_upgrade_keeps_its_format() {
    let mut pair = correspondence("choices", LENIENT_LEVEL);
    let checkpoint = checkpoint_after(&mut pair, 20);
    assert_eq!(checkpoint.bytes[0], 1);
    assert_eq!(resume(&pair, &checkpoint).battle().record(), pair.owner.replica.battle().record());
    let mut pair = correspondence("state", LENIENT_LEVEL);
    (0..20).for_each(|_| pair.play(pair.word("one")));
    assert_eq!(pair.owner.replica.checkpoint_if_due(), None);
}

/// `UPDATE_GOLDENFILES=1` writes a missing file, and changes none.
#[test]
fn stored_checkpoints_stay_readable() {
    for (format, mode, level) in [
        (1, "choices", LENIENT_LEVEL),
        (2, "choices", DEFAULTS_LEVEL),
        (2, "state", DEFAULTS_LEVEL),
    ] {
        let mut pair = correspondence(mode, level);
        let name = format!("src/scripted/tests/owned/checkpoint-{format}-{mode}.bin");
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        if !path.exists() && std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            std::fs::write(&path, checkpoint_after(&mut pair, 20).bytes).unwrap();
        }
        let bytes = std::fs::read(path).unwrap();
        assert_eq!(bytes[0], format);
        let replica = resume(&pair, &Checkpoint { after: 23, bytes });
        assert_eq!(sum(&replica), 20);
    }
}
