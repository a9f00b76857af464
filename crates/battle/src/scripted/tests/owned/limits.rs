//! Tests of steps and players that reach a size limit.

use super::*;

/// Returns rules whose state gets this many new random numbers with each word for which the condition holds.
fn noisy(condition: &str, numbers: u32) -> String {
    WORDS.replace("MODE", "state").replace(
        "choose({ words }, seat, word, tell) {",
        &format!(
            "choose(state, seat, word, tell) {{ const {{ words }} = state;
             if ({condition}) state.noise = Array.from({{ length: {numbers} }}, Math.random);"
        ),
    )
}

/// Plays until the battle fails or a word is refused, and returns the error or the refusal.
fn play_to_the_limit(pair: &mut Pair, word: &str) -> Result<String, String> {
    let stop = (0..100).find_map(|_| match pair.prepare(pair.word(word)) {
        Ok(step) => {
            pair.commit(step);
            pair.follower.replica.error().map(|it| Ok(it.to_owned()))
        }
        Err(NoStep::Refused(refusal)) => Some(Err(refusal)),
        Err(other) => panic!("{other:?}"),
    });
    stop.unwrap()
}

#[test]
fn battle_that_outgrows_a_limit_fails_without_running_a_clock() {
    let mut pair = Pair::new(noisy("true", 12_000));
    let error = play_to_the_limit(&mut pair, "pass").unwrap();
    assert!(error.contains("has reached the limit of 2097152 bytes"));
    assert_eq!(pair.owner.replica.progress().wake_at, None);
}

#[test]
fn player_who_alone_nears_the_limit_is_told_and_can_make_smaller_moves() {
    let source = noisy("seat === 0 && word === 'big'", 24_000).replace(
        "timeout: ({ words }) =>",
        "timeout: (state) => void (state.noise = Array.from({ length: 24000 }, Math.random), state.words.push(0)), unused: ({ words }) =>",
    );
    let mut pair = Pair::new(source);
    let refusal = play_to_the_limit(&mut pair, "big").unwrap_err();
    assert!(refusal.contains("would pass the limit of 2 MiB"), "{refusal}");
    pair.play(pair.word("pass"));
    pair.play(pair.word("pass"));

    // A timeout is not refused, and takes the player past the limit.
    pair.owner.now += 30_000;
    pair.play(Intent::Due);
    pair.play(pair.word("pass"));
    let selection = Selection::Own(r#""pass""#.into());
    let resolved = pair.owner.replica.resolve(Choice { seat: Seat::A, selection, prompt: None });
    assert!(matches!(resolved, Err(InputResult::Refused(it)) if it.contains("limit of 2 MiB")));
    pair.owner.now += 30_000;
    pair.append(Input::Tick, None);
    let (outcome, _) = pair.follower.replica.end().unwrap();
    assert_eq!(
        (outcome.sole_winner(), outcome.reason),
        (Some(Seat::B), EndReason::TotalTimeTimeout)
    );
}

#[test]
fn battle_without_clocks_fails_when_one_player_reaches_the_limit() {
    let source = noisy("seat === 0", 24_000);
    let nodes = [(); 2].map(|()| {
        let engine = ScriptedEngine::new(bundle(&source)).unwrap();
        TestBattle::with_clocks(&engine, DEFAULTS_LEVEL, Clocks::live(0, 0, 20_000))
    });
    let error = play_to_the_limit(&mut Pair::started(source, nodes), "pass").unwrap();
    assert!(error.contains("player 0 has reached the limit of 2097152 bytes"), "{error}");
}

#[test]
fn value_that_is_too_large_to_store_is_refused_and_a_move_that_always_is_fails_the_battle() {
    let refusal = play_to_the_limit(&mut Pair::new(noisy("word === '!'", 40_000)), "!");
    assert!(refusal.unwrap_err().contains("248 KiB"));
    let error = play_to_the_limit(&mut Pair::new(noisy("true", 40_000)), "innocent");
    assert!(error.unwrap().contains("248 KiB"));
}
