//! Battle set-ups for tests, in this crate and in the crates that depend on it.

#![allow(clippy::unwrap_used, reason = "only tests call this code")]

use std::sync::{Arc, LazyLock};

use serde_json::Value;
use serverv2_machine::{BattleSetup, Clocks, LogTime, NanoId, PlayerId, Seat, SetupSeat, WallTime};

use super::TwoSeats as _;
use crate::arcadia::starter::sample_team;
use crate::arcadia::team::normalize;
use crate::{BuiltinEngine, Pack};

pub(crate) static PACK: LazyLock<Arc<Pack>> = LazyLock::new(|| Arc::new(Pack::starter()));
pub(crate) static ENGINE: LazyLock<BuiltinEngine> =
    LazyLock::new(|| BuiltinEngine::new(PACK.clone()));

pub(crate) const CLOCKS: Clocks = Clocks::live(30, 1500, 20_000);

pub(crate) fn player(seat: Seat) -> PlayerId {
    seat.to_string().repeat(21).parse().unwrap()
}

/// Builds a set-up from two team payloads as clients send them.
pub(crate) fn setup(
    engine: &BuiltinEngine,
    teams: &[Value; 2],
    seed: u64,
    clocks: Clocks,
) -> BattleSetup {
    let players = Seat::BOTH.map(|seat| {
        // Client ids are unique only within their team.
        let mut count = 0_u32;
        let mut new_id = || {
            count += 1;
            format!("pet-{count:017}").parse::<NanoId>().unwrap()
        };
        let team = normalize(Some(&teams[seat.index()]), player(seat), &mut new_id).unwrap();
        assert!(engine.knows_team(&team));
        SetupSeat {
            player: player(seat),
            session: "s".parse().unwrap(),
            name: "account".into(),
            team: team.into(),
        }
    });
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    BattleSetup {
        pack: engine.reference().clone(),
        seed: bytes,
        players: players.into(),
        clocks,
        at: LogTime(0),
        wall: WallTime(1_750_000_000_000),
        level: Default::default(),
        options: Default::default(),
    }
}

/// Returns a set-up with two sample teams.
pub fn sample_setup() -> BattleSetup {
    let teams = Seat::BOTH.map(|seat| sample_team(player(seat), "n", seat.index()));
    setup(&ENGINE, &teams, 1, CLOCKS)
}
