//! A small change to a large state, in the Raft log and in transcripts.

use super::*;

/// The players take turns to mark a cell of a board that both see.
const BOARD: &str = "module.exports = {
  replicate: 'MODE',
  start: () => ({ moves: 0, board: Array.from({ length: 300 }, (_, at) => ({ at, owner: null })) }),
  choices: ({ moves }, seat) => (seat === moves % 2 ? ['mark', 'other'] : []),
  choose(state, seat, word) { state.board[state.moves++].owner = word; },
  end: () => null,
  view: ({ board }, seat) => ({ seat, board }),
};";

fn relayed_bytes(step: &PreparedStep) -> usize {
    let replies = step.transcript.replies.iter().flatten().map(|it| it.0.len());
    replies.chain(step.transcript.views.values().map(String::len)).sum()
}

#[test]
fn patches_are_relayed_and_stored_only_from_their_level() {
    for (mode, level) in
        ["choices", "state"].into_iter().flat_map(|it| [(it, LENIENT_LEVEL), (it, DEFAULTS_LEVEL)])
    {
        let mut pair = Pair::at_level(BOARD.replace("MODE", mode), level);
        for _ in 0..3 {
            let step = pair.prepare(pair.word("mark")).unwrap();
            let has_patches = level == DEFAULTS_LEVEL;
            assert_eq!(relayed_bytes(&step) < 500, has_patches, "{mode}");
            assert_eq!(step.step.result.0[0] == 2, has_patches && mode == "state");
            pair.commit(step);
        }
        assert_eq!(pair.follower.clients[1].copy.lock()["board"][2]["owner"], "mark");
        let mut rebuilt = on_new_node(&pair.source, level);
        rebuilt.replica.replay(&pair.inputs).unwrap();
        assert_eq!(received(&rebuilt), received(&pair.owner));
    }
}

#[test]
fn discarded_step_is_the_base_of_no_patch() {
    for mode in ["choices", "state"] {
        let mut pair = Pair::new(BOARD.replace("MODE", mode));
        pair.prepare(pair.word("other")).unwrap();
        pair.owner.replica.discard();
        (0..2).for_each(|_| pair.play(pair.word("mark")));
        let board = pair.follower.clients[0].copy.lock()["board"].clone();
        assert_eq!(
            [0, 1, 2].map(|at| board[at]["owner"].as_str()),
            [Some("mark"), Some("mark"), None]
        );
    }
}

#[test]
fn replayed_battle_follows_patches_and_one_with_other_views_does_not() {
    for mode in ["choices", "state"] {
        let mut pair = Pair::new(BOARD.replace("MODE", mode));
        pair.play(pair.word("mark"));
        let step = pair.prepare(pair.word("mark")).unwrap();
        for (inputs, follows) in [(pair.inputs.len(), true), (pair.inputs.len() - 1, false)] {
            let engine = ScriptedEngine::new(bundle(&pair.source)).unwrap();
            let (room, setup) = (pair.owner.replica.room(), pair.owner.replica.setup());
            let mut replica = Replica::resume(room, setup, None, &engine, None).unwrap();
            replica.replay(&pair.inputs[..inputs]).unwrap();
            assert_eq!(replica.owned_mut().unwrap().follow(&step.transcript), follows, "{mode}");
        }
    }
}
