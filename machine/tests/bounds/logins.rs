//! Limits on logins and revocations, and their move from memory to the records.

use serverv2_machine::limits::{
    LOGINS_PER_PLAYER_MAX, LOGINS_TICK_MAX, REFRESH_REPEAT_MS, REVOCATIONS_MAX, SECRET_IDS_MAX,
    TOKEN_FAMILIES_MAX,
};
use serverv2_machine::{
    AccessChange, ChangeAccess, CreatePlayer, LATEST_LEVEL, LogTime, MemoryRecords, PlayerId,
    RaiseLevel, Records, RefreshTokens, Rejection, RevokeToken, SecretId, Tick, TokenId,
    TokenLifetimes,
};

use crate::{Fixture, session};

#[test]
fn oldest_token_family_is_evicted_but_revocations_are_not() {
    let mut world = Fixture::new();
    let lifetimes = TokenLifetimes { access_ms: 1_000_000_000, refresh_ms: 1_000_000_000 };
    let player = session(0).player;
    world.ok(CreatePlayer { player, name: "p".into() });
    let refresh = |number: usize| {
        let token = token(number);
        RefreshTokens::new((player, token), 1_000_000_000, lifetimes, 1)
    };
    for number in 0..TOKEN_FAMILIES_MAX {
        world.now += 1;
        world.ok(refresh(number));
    }
    assert_eq!(world.machine.token_counts(&world.records), (TOKEN_FAMILIES_MAX, 0));
    // One more family evicts the first. The second is still known to have been exchanged.
    world.now += REFRESH_REPEAT_MS;
    world.ok(refresh(TOKEN_FAMILIES_MAX));
    assert_eq!(world.machine.token_counts(&world.records), (TOKEN_FAMILIES_MAX, 0));
    world.assert_rejected(refresh(1), &Rejection::TokenReused);
    world.ok(refresh(0));

    let revoke = |number: usize| RevokeToken {
        token: token(10_000_000 + number),
        remaining_ms: 2_000_000_000,
    };
    for number in 1..REVOCATIONS_MAX {
        world.ok(revoke(number));
    }
    world.assert_rejected(revoke(0), &Rejection::RevocationsFull);
    world.ok(revoke(1));
    // No tokens are issued while they could not be revoked.
    world.assert_rejected(refresh(2), &Rejection::RevocationsFull);
    assert!([1, 10_000_001].iter().all(|it| world.machine.is_revoked(&world.records, token(*it))));
    world.now += 3_000_000_000;
    world.ok(revoke(0));
    assert_eq!(world.machine.token_counts(&world.records), (0, 1));
}

/// Starts a login with a token of another server.
fn log_in(world: &mut Fixture, player: usize, number: usize) {
    let (player, lifetimes) = (player_id(player), TokenLifetimes { access_ms: 1, refresh_ms: 1 });
    world.apply(CreatePlayer { player, name: "p".into() });
    world.now += 1;
    world.ok(RefreshTokens::new((player, token(number)), 1_000_000, lifetimes, 1));
}

#[test]
fn oldest_login_of_a_player_is_evicted() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    log_in(&mut world, 1, 1_000);
    (0..=LOGINS_PER_PLAYER_MAX).for_each(|number| log_in(&mut world, 0, number));
    let logins = world.machine.logins_of(&world.records, player_id(0));
    let newest = (1..=LOGINS_PER_PLAYER_MAX).rev().map(|number| token(number).family());
    assert!(logins.map(|login| login.family).eq(newest));
    assert_eq!(world.machine.token_counts(&world.records), (LOGINS_PER_PLAYER_MAX + 1, 0));
}

#[test]
fn logins_move_to_the_records_in_steps_and_read_the_same_meanwhile() {
    let mut world = Fixture::new();
    for number in 0..2 * LOGINS_TICK_MAX {
        log_in(&mut world, number % 10, number);
        world.ok(RevokeToken { token: token(10_000 + number), remaining_ms: 1_000_000 });
    }
    let read = |Fixture { machine, records, .. }: &Fixture| {
        let (mut logins, mut revoked, mut last) = (Vec::new(), Vec::new(), None);
        while let players @ [.., _] = &machine.logged_in_after(records, last, 3)[..] {
            logins.extend(players.iter().flat_map(|player| machine.logins_of(records, *player)));
            last = players.last().copied();
        }
        while revoked.len() < machine.token_counts(records).1 {
            let after = revoked.last().map(|(token, _)| *token);
            revoked.extend(machine.revocations_after(records, after, 7));
        }
        (logins, revoked, machine.token_counts(records))
    };
    let before = read(&world);
    assert_eq!((before.0.len(), before.1.len()), (2 * LOGINS_TICK_MAX, 2 * LOGINS_TICK_MAX));
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    for _ in 0..4 {
        assert_eq!(world.machine.next_deadline(&world.records), Some(LogTime(world.now)));
        world.ok(Tick);
        assert_eq!(read(&world), before);
    }
    assert_eq!(world.machine.next_deadline(&world.records), None);
    assert_eq!(world.machine.token_counts(&MemoryRecords::default()), (0, 0), "none is in memory");

    world.now += 2_000_000;
    (0..4).for_each(|_| drop(world.ok(Tick)));
    assert_eq!(world.records.all().count(), 11, "only the accounts and their count remain");
}

fn player_id(number: usize) -> PlayerId {
    format!("{number:_<21}").parse().unwrap()
}

fn token(number: usize) -> TokenId {
    format!("{number:_<21}").parse().unwrap()
}

#[test]
fn oldest_secret_id_of_a_player_is_evicted() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    let player: PlayerId = "ann__________________".parse().unwrap();
    world.ok(CreatePlayer { player, name: "Ann".into() });
    let secrets = (0..=SECRET_IDS_MAX).map(|at| SecretId::from_entropy(&[at as u8; 32]));
    for secret in secrets.clone() {
        world.ok(ChangeAccess { player, change: AccessChange::AddSecret(secret.hash()) });
    }
    let holders: Vec<_> = secrets.map(|secret| secret.player(&world.records)).collect();
    assert_eq!(holders, [vec![None], vec![Some(player); SECRET_IDS_MAX]].concat());
}
