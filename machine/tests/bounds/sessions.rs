//! Tests of the limits on accounts and sessions.

use serverv2_machine::limits::{PLAYERS_MAX, SESSIONS_MAX, SESSIONS_PER_PLAYER_MAX};
use serverv2_machine::{
    Added, CloseSession, CreatePlayer, OpenSession, Records, Rejection, SessionKey,
};

use super::{Fixture, session};

fn open(key: &SessionKey) -> OpenSession {
    OpenSession {
        session: key.clone(),
        socket: "k".parse().unwrap(),
        address: "home".into(),
        client_chose_id: true,
        authenticated: false,
        token_expires: Default::default(),
        replaces: Default::default(),
    }
}

#[test]
fn account_over_limit_is_rejected() {
    let mut world = Fixture::new();
    let create = |number| CreatePlayer { player: session(number).player, name: "p".into() };
    world.ok(create(0));
    // Creating millions of accounts would be slow, so set the counter directly.
    let is_count = |value: &[u8]| *value == 1_u64.to_be_bytes();
    let (counter, _) = world.records.all().find(|(_, value)| is_count(value)).unwrap();
    world.records.set(counter, Some((PLAYERS_MAX - 1).to_be_bytes()[..].into()));
    world.ok(create(SESSIONS_PER_PLAYER_MAX));
    world.assert_rejected(create(2 * SESSIONS_PER_PLAYER_MAX), &Rejection::PlayersFull);
}

#[test]
fn session_over_limit_is_rejected_until_one_closes() {
    let mut world = Fixture::new();
    let keys = world.connect(SESSIONS_MAX);
    let newcomer = session(SESSIONS_MAX);
    let is_existing_player = keys.iter().any(|key| key.player == newcomer.player);
    assert!(!is_existing_player, "the new session must not hit the per-player limit");
    world.ok(CreatePlayer { player: newcomer.player, name: "p".into() });
    world.assert_rejected(open(&newcomer), &Rejection::SessionsFull);
    let socket = "k".parse().unwrap();
    world.ok(CloseSession {
        session: keys[0].clone(),
        socket,
        grace_ms: 0,
        was_isolated: Added::default(),
        lag_ms: Added::default(),
    });
    world.ok(open(&newcomer));
}
