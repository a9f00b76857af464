//! Finds the time since which owners keep failing at a battle's next step.

use serverv2_machine::{Input, LogTime, NumberedInput};

/// Time for which a resumed battle has to run before earlier failures no longer count, in milliseconds. A step that kills
/// its rules process fails again sooner, although each rebuild succeeds.
const RECOVERED_AFTER_MS: u64 = 60_000;

/// Returns the time of the first failure since the battle last took a step or recovered.
pub(super) fn stalled_since(inputs: &[NumberedInput], now: LogTime) -> Option<LogTime> {
    // No input can follow a forfeit, so its failures are not recorded.
    let forfeit =
        inputs.last().filter(|it| matches!(it.input, Input::Leave(..) | Input::Surrender(_)));
    let (mut since, mut ran_until) = (forfeit.map(|it| it.at), now);
    for it in inputs.iter().rev().take_while(|it| it.owned_step().is_none()) {
        match it.input {
            Input::Resume if ran_until.ms_since(it.at) >= RECOVERED_AFTER_MS => break,
            Input::Suspend { failed_on, .. } => {
                ran_until = it.at;
                since = failed_on.map(|_| it.at).or(since);
            }
            _ => {}
        }
    }
    since
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{NodeId, Seat, WallTime};

    use super::*;

    const FAILURE: Input = Input::Suspend { credit_ms: 0, failed_on: Some(NodeId(1)) };
    const REBUILD: Input = Input::Suspend { credit_ms: 0, failed_on: None };

    /// Takes and returns seconds.
    fn since(inputs: &[(u64, Input)], now: u64) -> Option<u64> {
        let numbered = |(number, (at, input)): (u32, &(u64, Input))| {
            NumberedInput::new(number, LogTime(at * 1_000), WallTime(0), input.clone())
        };
        let inputs: Vec<_> = (1..).zip(inputs).map(numbered).collect();
        stalled_since(&inputs, LogTime(now * 1_000)).map(|it| it.0 / 1_000)
    }

    #[test]
    fn failures_count_until_the_battle_has_run_for_a_minute() {
        let after = |next: (u64, Input)| [(5, FAILURE), (20, Input::Resume), next];
        assert_eq!(since(&after((79, FAILURE)), 400), Some(5));
        assert_eq!(since(&after((79, REBUILD)), 400), Some(5));
        assert_eq!(since(&after((80, FAILURE)), 400), Some(80));
        assert_eq!(since(&after((80, REBUILD)), 400), None);
        assert_eq!(since(&after((390, Input::Surrender(Seat::A))), 400), Some(390));
        assert_eq!(since(&[(5, FAILURE), (20, Input::Resume)], 400), None);
        assert_eq!(since(&[(5, FAILURE), (9, FAILURE)], 400), Some(5));
    }
}
