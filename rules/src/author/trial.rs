//! Plays a few random battles before a deployment, to find the mistakes for which a cluster would end them unrated.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::matchups::Matchups;
use super::play::{FuzzPolicy, SeededRng, opening};
use crate::call::RulesError;
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::Record;

/// The trial stops at the first of these limits.
const BATTLES_MAX: u64 = 8;
const STEPS_MAX: usize = 200;
const DURATION_MAX: Duration = Duration::from_secs(1);

/// Looks for a `start` that always throws, data that JSON loses, a `validate` that fails for every value, and an `end`
/// that names nobody. Any other failure only stops its battle, because the sample teams and random moves may be to blame.
pub fn trial(pool: &Arc<Pool>) -> Result<(), RulesError> {
    let Ok(matchups) = Matchups::checked(pool, 0) else { return Ok(()) };
    check_starts(pool, &matchups)?;
    let until = Instant::now() + DURATION_MAX;
    (0..BATTLES_MAX).take_while(|_| Instant::now() < until).try_for_each(|number| {
        let mut rng = SeededRng::new(0, number);
        let record = opening(pool, &matchups, &mut rng, number);
        play(pool, &record, FuzzPolicy::new(rng), until)
    })
}

/// Looks for data that JSON loses at the start of a battle, for which a cluster would fail it before any move.
pub fn trial_of_start(pool: &Arc<Pool>) -> Result<(), RulesError> {
    let Ok(matchups) = Matchups::checked(pool, 0) else { return Ok(()) };
    let record = opening(pool, &matchups, &mut SeededRng::new(0, 0), 0);
    LocalBattle::replay(pool.clone(), &record).map_or(Ok(()), |(battle, _)| check_sound(&battle))
}

/// Fails if none of the trial's battles starts, unless the rules need a team and have no sample.
fn check_starts(pool: &Arc<Pool>, matchups: &Matchups) -> Result<(), RulesError> {
    let mut outcome = Ok(());
    if !pool.info().teamless && pool.info().teams.iter().all(serde_json::Value::is_null) {
        return outcome;
    }
    for number in 0..BATTLES_MAX {
        let record = opening(pool, matchups, &mut SeededRng::new(0, number), number);
        match LocalBattle::unobserved(pool.clone(), &record) {
            Err(error @ RulesError::Thrown { .. }) => outcome = Err(error),
            _ => return Ok(()),
        }
    }
    outcome
}

fn check_sound(battle: &LocalBattle) -> Result<(), RulesError> {
    let mistake = battle.last().broken.as_ref().and_then(|it| it.unsound.as_ref());
    mistake.map_or(Ok(()), |it| Err(RulesError::thrown(it)))
}

fn play(
    pool: &Arc<Pool>,
    opening: &Record,
    mut policy: FuzzPolicy,
    until: Instant,
) -> Result<(), RulesError> {
    let Ok((mut battle, _)) = LocalBattle::replay(pool.clone(), opening) else { return Ok(()) };
    for _ in 0..STEPS_MAX {
        check_sound(&battle)?;
        if battle.end().is_some() || battle.record().remaining(usize::MAX).is_some() {
            break;
        }
        for seat in 0..opening.players.len() {
            if let Err(error @ RulesError::Thrown { .. }) = battle.probe_validate(seat) {
                return Err(error);
            }
        }
        let step = policy.patient_step(&mut battle).filter(|_| Instant::now() < until);
        if step.is_none_or(|step| battle.apply(step).is_err()) {
            break;
        }
        battle.drop_history();
    }
    Ok(())
}
