//! Decides once for a version of the rules whether spectators get a view.
//!
//! A view that is withheld only while it has a secret reveals that secret. The host therefore withholds every view after
//! the first such one, and this module looks for one before any spectator has seen a real battle.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;
use serde_json::value::to_raw_value;

use super::matchups::Matchups;
use super::play::{FuzzPolicy, SeededRng, opening};
use crate::battle_handle::RulesContext;
use crate::call::{Reply, RulesCommand};
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::Record;

/// The search stops at the first of these limits.
const BATTLES_MAX: u64 = 16;
const BATTLE_STEPS_MAX: usize = 200;
const CPU_MAX: Duration = Duration::from_millis(150);
const TIME_MAX: Duration = Duration::from_secs(2);

/// Returns the path of something that spectators would see, and a player does not. It uses a process of its own, and blocks.
pub fn find_secret(pool: &Pool) -> Option<String> {
    let pool = pool.fresh_copy().ok()?;
    pool.set_deadline(Instant::now() + TIME_MAX);
    let matchups = Matchups::checked(&pool, 0).unwrap_or_else(|_| Matchups::unchecked(&pool));
    let mut cpu_left = CPU_MAX;
    (0..BATTLES_MAX).find_map(|number| {
        let mut rng = SeededRng::new(0, number);
        let record = opening(&pool, &matchups, &mut rng, number);
        let latent = (number == 0).then(|| in_changed_start(&pool, &record)).flatten();
        latent.or_else(|| in_battle(&pool, &record, FuzzPolicy::new(rng), &mut cpu_left))
    })
}

/// Changes the values of a first state, which finds a secret that random players would not reach.
fn in_changed_start(pool: &Arc<Pool>, record: &Record) -> Option<String> {
    #[derive(Deserialize)]
    struct Found {
        secret: Option<String>,
    }
    impl Reply for Found {}
    let (players, rule_set) =
        (to_raw_value(&record.players).ok()?, to_raw_value(&record.rule_set).ok()?);
    let context = RulesContext {
        seed: &record.seed,
        now: record.start.at,
        views: &[],
        state: false,
        check: false,
        lazy: false,
    };
    let mut handle = pool.battle_handle().with_seats(record.players.len());
    handle
        .execute(&RulesCommand::Start { players: &players, rule_set: &rule_set }, &context)
        .ok()?;
    handle.set_time_limit(CPU_MAX);
    handle.send_tentatively::<Found>(&json!({"op": "secret"}), false, &context).ok()?.secret
}

fn in_battle(
    pool: &Arc<Pool>,
    record: &Record,
    mut policy: FuzzPolicy,
    cpu_left: &mut Duration,
) -> Option<String> {
    if cpu_left.is_zero() {
        return None;
    }
    let (mut battle, _) = LocalBattle::replay(pool.clone(), record).ok()?;
    for _ in 0..BATTLE_STEPS_MAX {
        if let Some(secret) =
            battle.last().broken.as_ref().and_then(|it| it.spectator_secret.as_ref())
        {
            return Some(secret.clone());
        }
        let goes_on = battle.end().is_none() && battle.cpu() < *cpu_left;
        let step = goes_on.then(|| policy.patient_step(&mut battle)).flatten();
        if step.is_none_or(|step| battle.apply(step).is_err()) {
            break;
        }
        battle.drop_history();
    }
    *cpu_left = cpu_left.saturating_sub(battle.cpu());
    None
}
