//! Tests that a choice is played on the question that its player saw.

use super::*;

/// Both players are asked. `next` opens another question, and `wait` does not.
const QUIZ: &str = "module.exports = {
  replicate: 'MODE',
  start: () => ({ question: 0 }),
  choices: ({ question }) => ['next', 'wait', question],
  choose: (state, seat, choice) => void (state.question += Number(choice === 'next')),
  end: () => null,
};";

#[test]
fn answer_is_refused_once_another_player_has_changed_the_choices() {
    let cases = [("choices", DEFAULTS_LEVEL), ("state", DEFAULTS_LEVEL), ("state", LENIENT_LEVEL)];
    for (mode, level) in cases {
        let mut pair = Pair::at_level(QUIZ.replace("MODE", mode), level);
        let answers = |pair: &Pair, prompt: u32| {
            let (selection, prompt) = (Selection::Own(r#""wait""#.into()), Some(prompt.into()));
            pair.owner.replica.resolve(Choice { seat: Seat::B, selection, prompt }).is_ok()
        };
        let turn = |pair: &Pair| pair.owner.replica.record_turn(0).turn.prompts[Seat::B];
        let (seen, first_turn) = (pair.follower.replica.prompt(Seat::B), turn(&pair));
        pair.play(pair.word("wait"));
        assert!(answers(&pair, seen));
        pair.play(pair.word("next"));
        // Nodes of the last release number the prompts of an older battle without regard to the choices.
        assert_eq!(answers(&pair, seen), level == LENIENT_LEVEL);
        assert!(answers(&pair, pair.follower.replica.prompt(Seat::B)));
        assert_eq!(turn(&pair), first_turn);

        let mut copy = on_new_node(&pair.source, level).replica;
        copy.load(&pair.owner.replica.copy().unwrap().bytes).unwrap();
        assert_eq!(copy.prompt(Seat::B), pair.owner.replica.prompt(Seat::B));
    }
}
