//! Every origin against every rule, with each player connected, reconnecting and offline.

use serverv2_machine::*;

use crate::world::{DAYS, GRACE_MS, LIVE, World, assign, join, player, rule_set, session, sides};

const ORIGINS: [Origin; 5] =
    [Origin::Queue, Origin::PrivateRoom, Origin::Invitation, Origin::Backend, Origin::Rematch];

/// What is the matter with one of the players 0 and 1. Player 0 is the host.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Obstacle {
    None,
    Banned,
    Erased,
    ClusterFull,
    /// The other one has blocked them.
    Blocked,
    InOtherBattle,
}

/// That player's connection, between their own request and the start.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Connection {
    Connected,
    Reconnecting,
    Offline,
}

fn obstruct(world: &mut World, obstacle: Obstacle, who: usize) {
    let target = player(who);
    match obstacle {
        Obstacle::None => world.ok(Tick),
        Obstacle::Banned => world.ok(PutBan {
            target: BanTarget::Player(target),
            until: None,
            reason: "".into(),
            by: "".into(),
        }),
        Obstacle::Erased => world.ok(AdvanceErasure { step: ErasureStep::Begin(target) }),
        Obstacle::ClusterFull => world.ok(LimitBattles { limit: Some(0) }),
        Obstacle::Blocked => world.ok(BlockPlayer { by: player(1 - who), target, blocked: true }),
        Obstacle::InOtherBattle => {
            world.connect(SessionKey { player: target, session: "2".parse().unwrap() }).unwrap();
            world.ok(assign(&[who, 5], LIVE))
        }
    };
}

/// Makes a player's request for a battle of the players 0 to 2.
fn request(world: &mut World, origin: Origin, number: usize) -> Result<Reply, Rejection> {
    let ticket = |clocks| join(session(number), rule_set(3), clocks);
    match origin {
        Origin::Queue => world.apply(ticket(LIVE)),
        Origin::Rematch => {
            world.apply(JoinChecked { rematch_of: Added(Some(world.rooms[0])), ..ticket(LIVE) })
        }
        Origin::PrivateRoom => {
            match number {
                0 => world.open_room(3, Sides::default(), true)?,
                _ => world.enter(session(number))?,
            };
            world.get_ready(session(number))
        }
        Origin::Invitation => {
            let host = world.machine.all_tickets().next().map(|it| it.session.clone());
            let opponent = host.map_or(WantedOpponent::Invited, WantedOpponent::Inviter);
            let terms = Added(Terms::new(rule_set(3).seating.range, None));
            world.apply(PostTicket { request: ticket(DAYS), opponent, terms })
        }
        Origin::Backend if number == 2 => world.apply(assign(&[0, 1, 2], LIVE)),
        Origin::Backend => world.apply(Tick),
    }
}

/// Returns the world if the battle has started. A late obstacle follows the requests of the players 0 and 1.
fn attempt(
    origin: Origin,
    (obstacle, is_late): (Obstacle, bool),
    who: usize,
    connection: Connection,
) -> Option<World> {
    let mut world = World::new();
    world.ok(assign(&[0, 1, 2], LIVE));
    world.end(&[1, 2, 3], Sides::default());
    obstruct(&mut world, if is_late { Obstacle::None } else { obstacle }, who);
    request(&mut world, origin, 0).and_then(|_| request(&mut world, origin, 1)).ok()?;
    obstruct(&mut world, if is_late { obstacle } else { Obstacle::None }, who);
    let before = world.rooms.len();
    if connection != Connection::Connected {
        world.disconnect(who);
        world.wait(if connection == Connection::Offline { GRACE_MS } else { 1 });
    }
    request(&mut world, origin, 2).ok()?;
    if connection == Connection::Reconnecting {
        // A banned or erased player is refused.
        let _ = world.connect(session(who));
    }
    if origin == Origin::PrivateRoom {
        world.start_room(LIVE).ok()?;
    }
    (world.rooms.len() > before).then_some(world)
}

#[test]
fn every_origin_follows_the_table_in_the_manual() {
    let manual = include_str!("../../../docs/starts.md");
    for (column, origin) in ORIGINS.into_iter().enumerate() {
        let cell = |title: &str| {
            let row = manual.lines().find(|it| it.starts_with(&format!("| {title} |"))).unwrap();
            row.split('|').nth(column + 2).unwrap().trim()
        };
        for (obstacle, title) in [
            (Obstacle::None, ""),
            (Obstacle::Banned, "A player is banned or erased"),
            (Obstacle::Erased, "A player is banned or erased"),
            (Obstacle::ClusterFull, "The cluster is full"),
            (Obstacle::Blocked, "A player has blocked another"),
            (Obstacle::InOtherBattle, "A player is at `battles_at_once`"),
        ] {
            for (who, is_late) in [(0, false), (1, false), (0, true), (1, true)] {
                let is_allowed = obstacle == Obstacle::None
                    || match cell(title) {
                        "the host's blocks keep them from joining" => who == 0 || is_late,
                        text => text.starts_with("starts"),
                    };
                for connection in
                    [Connection::Connected, Connection::Reconnecting, Connection::Offline]
                {
                    let case = format!(
                        "{origin:?}: player {who} {obstacle:?} {connection:?}, late: {is_late}"
                    );
                    let is_there = connection != Connection::Offline
                        || cell("A player is offline").starts_with("starts");
                    let started = attempt(origin, (obstacle, is_late), who, connection);
                    assert_eq!(started.is_some(), is_allowed && is_there, "{case}");
                    let Some(world) = started else { continue };
                    let (battle, mode) = (world.battle(), world.battle().mode.unwrap());
                    assert_eq!(*mode.origin, Some(origin), "{case}");
                    assert_eq!(mode.rating.is_some(), cell("Rated") != "no", "{case}");
                    let audience = match cell("[Audience](#audience)") {
                        "members" => Audience::Members { lists_report: false },
                        "by link" => Audience::ByLink,
                        _ => Audience::Listed,
                    };
                    assert_eq!(
                        world.machine.audience(&world.records, battle.id),
                        Some(audience),
                        "{case}"
                    );
                    let is_seated =
                        origin != Origin::Invitation && connection != Connection::Offline;
                    assert_eq!(
                        world.machine.live_seat_of(&session(who)).is_some(),
                        is_seated,
                        "{case}"
                    );
                }
            }
        }
    }
}

#[test]
fn player_who_connects_later_leaves_queue_and_room_and_cannot_forfeit_the_unseen_battle() {
    let mut world = World::new();
    world.open_room(2, Sides::default(), false).unwrap();
    world.ok(join(session(1), rule_set(2), LIVE));
    (0..2).for_each(|it| world.disconnect(it));
    world.ok(assign(&[0, 1], LIVE));
    for number in 0..2 {
        world.connect(session(number)).unwrap();
        world.ok(AbandonBattle { session: session(number), socket: "k".parse().unwrap() });
    }
    assert_eq!((world.machine.private_room_count(), world.machine.all_tickets().count()), (0, 0));
    assert!(world.battle().is_live() && world.battle().inputs.is_empty());

    world.disconnect(0);
    world.wait(GRACE_MS);
    assert_eq!(world.battle().end.map(|it| it.result), Some(None));
}

#[test]
fn rematches_keep_partners_and_stay_unlisted() {
    let mut world = World::new();
    let mut start = assign(&[0, 1, 2, 3], LIVE);
    (start.assignment.is_listed, start.queue.seating.sides) = (false, sides(&[&[0, 1], &[2, 3]]));
    world.ok(start.clone());
    for expected in [[2, 3, 1, 0], [1, 0, 3, 2], [3, 2, 0, 1], [0, 1, 2, 3]] {
        world.end(&[1, 1, 3, 3], Sides::default());
        let rematch_of = Added(Some(world.battle().id));
        for number in 0..4 {
            world
                .ok(JoinChecked { rematch_of, ..join(session(number), start.queue.clone(), LIVE) });
        }
        assert_eq!(world.seating(), expected);
        assert_eq!(world.machine.listed_rooms(&world.records).count(), 0);
    }
}
