//! The limits on games, and on the packs that they keep.

use serverv2_machine::limits::{GAMES_MAX, PACKS_STORED_MAX};
use serverv2_machine::{
    Blob, ChangeGames, Digest, GameChange, GameId, LATEST_LEVEL, OfferGames, PackRef, PacksView,
    RaiseLevel, Rejection, StorePack,
};

use crate::{Fixture, pack};

fn game(number: usize) -> GameId {
    format!("game-{number}").parse().unwrap()
}

fn rules(game: usize, version: usize) -> PackRef {
    let mut digest = [0; 32];
    digest[..8].copy_from_slice(&(1_000 * game as u64 + version as u64).to_be_bytes());
    PackRef { engine: "js/1".into(), digest: Digest(digest) }
}

fn store(world: &mut Fixture, pack: PackRef) {
    world.ok(StorePack { pack, part: 0, parts: 1, bytes: Blob([7].into()) });
}

/// Returns a cluster whose only game is number 0.
fn with_games() -> Fixture {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    world.ok(OfferGames { first: (game(0), pack(0)), others: Vec::new() });
    world
}

#[test]
fn game_over_the_limit_replaces_a_retired_one_but_never_the_first() {
    let mut world = with_games();
    let add = |number| GameChange::Activate { game: game(number), pack: pack(0) };
    world.ok(ChangeGames { changes: (1..GAMES_MAX).map(add).collect() });
    let changes = vec![GameChange::MakeDefault(game(1)), GameChange::Retire(game(0))];
    world.ok(ChangeGames { changes });
    world.assert_rejected(ChangeGames { changes: vec![add(GAMES_MAX)] }, &Rejection::TooManyGames);
    world.ok(ChangeGames { changes: vec![GameChange::Retire(game(7)), add(GAMES_MAX)] });
    let games: Vec<_> = world.machine.games().map(|it| it.id).collect();
    assert!(games.len() == GAMES_MAX && games.contains(&game(0)) && !games.contains(&game(7)));
}

#[test]
fn hundred_games_are_deployed_at_once_and_keep_their_previous_versions() {
    let mut world = with_games();
    for version in 1..4 {
        (0..100).for_each(|number| store(&mut world, rules(number, version)));
        let activate = |it| GameChange::Activate { game: game(it), pack: rules(it, version) };
        world.ok(ChangeGames { changes: (0..100).map(activate).collect() });
    }
    // Uploads that nobody activates evict the older versions, and then each other.
    (0..GAMES_MAX + 100).for_each(|version| store(&mut world, rules(100, version)));
    let packs = PacksView::new(&world.records);
    assert!(
        (0..100).all(|it| packs.is_complete(&rules(it, 2)) && packs.is_complete(&rules(it, 3)))
    );
    assert!(packs.list().len() <= 2 * 100 + GAMES_MAX + PACKS_STORED_MAX + 1);
}
