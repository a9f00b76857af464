//! Random steps over a small number of players, sessions, nodes and rooms, so that they interact.

use proptest::collection::vec;
use proptest::prelude::*;

use crate::bans::{self, BanStep};
use crate::codes::{self, CodeStep};
use crate::correspondence::{self, CorrespondenceStep, DAY_MS};
use crate::packs::{self, PackStep};
use crate::private_rooms::{self, PrivateRoomStep};
use crate::queues::{self, QueueStep};
use crate::reports::{self, ReportStep};

pub(crate) const NODES: u64 = 3;

/// One random step. Its numbers select from small fixed sets of values.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Up {
        node: u64,
    },
    Gone {
        by: u64,
        node: u64,
    },
    Create {
        player: u8,
    },
    Open {
        actor: Actor,
        socket: u8,
        address: u8,
        client_chose_id: bool,
        authenticated: bool,
    },
    /// Closes the session's current socket, or one that may be older.
    Close {
        actor: Actor,
        socket: Option<u8>,
        grace_ms: u64,
    },
    Join {
        actor: Actor,
        key: Option<u8>,
    },
    Leave {
        actor: Actor,
    },
    Abandon {
        actor: Actor,
    },
    Input {
        actor: Actor,
        room: usize,
        kind: u8,
    },
    TickBattle {
        room: usize,
        wrong_after: bool,
    },
    End {
        room: usize,
        wrong_after: bool,
        winner: u8,
    },
    Abort {
        room: usize,
        wrong_after: bool,
        with_message: bool,
    },
    /// Ends one or all of a player's sessions.
    EndSessions {
        actor: Actor,
        all: bool,
        grace_ms: u64,
    },
    /// Creates a guest with tokens.
    CreateGuest {
        player: u8,
    },
    /// Refreshes one of the newest tokens, or one that was never issued.
    Refresh {
        player: u8,
        token: usize,
        remaining_ms: u64,
    },
    Revoke {
        token: usize,
        remaining_ms: u64,
    },
    /// Verification codes and email addresses.
    Code(CodeStep),
    /// Battle reports.
    Report(ReportStep),
    /// Stored packs.
    Pack(PackStep),
    /// Queues, ratings and blocks.
    Queue(QueueStep),
    /// Private rooms.
    PrivateRoom(PrivateRoomStep),
    /// Correspondence battles, webhooks and links.
    Correspondence(CorrespondenceStep),
    /// Bans, player erasure and guest expiry.
    Ban(u8, BanStep),
    Tick,
    /// Repeats an earlier proposal.
    Repeat {
        which: usize,
    },
    /// Advances a node's deduplication floor to `lag` below its latest sequence number.
    Floor {
        node: u64,
        lag: u64,
    },
    /// A command that a correct node never proposes.
    Hostile {
        selector: u8,
        actor: Actor,
        room: usize,
        id_kind: RequestIdKind,
    },
}

/// The kind of request id that a hostile proposal uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RequestIdKind {
    /// A normal, unused id.
    Fresh,
    /// A sequence number that was already used or may be used later.
    Sequence(u64),
    /// An id of an earlier process.
    FormerProcess,
    /// An id of a process that has not started yet.
    NextProcess,
    /// An id of an unknown node.
    UnknownNode,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Actor {
    pub(crate) player: u8,
    pub(crate) session: u8,
    pub(crate) node: u64,
    /// Whether to act through the wrong node or socket. Rare, or hardly any command would succeed.
    pub(crate) is_misrouted: bool,
}

/// A step, its delay after the previous one, and whether it starts a new entry.
pub(crate) type TimedStep = (Step, u64, bool);

pub(crate) fn actor() -> impl Strategy<Value = Actor> {
    (0..4u8, 0..3u8, 1..=NODES, prop::bool::weighted(0.05)).prop_map(
        |(player, session, node, is_misrouted)| Actor { player, session, node, is_misrouted },
    )
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let grace =
        || prop_oneof![1 => Just(0u64), 2 => Just(700), 3 => Just(5_000), 1 => any::<u64>()];
    prop_oneof![
        3 => (1..=NODES).prop_map(|node| Step::Up { node }),
        1 => (1..=NODES, 1..=NODES).prop_map(|(by, node)| Step::Gone { by, node }),
        1 => (0..5u8).prop_map(|player| Step::Create { player }),
        12 => (actor(), 0..3u8, 0..2u8, any::<bool>(), any::<bool>()).prop_map(
            |(actor, socket, address, client_chose_id, authenticated)| {
                Step::Open { actor, socket, address, client_chose_id, authenticated }
            }
        ),
        5 => (actor(), prop::option::weighted(0.3, 0..3u8), grace())
            .prop_map(|(actor, socket, grace_ms)| Step::Close { actor, socket, grace_ms }),
        12 => (actor(), prop::option::weighted(0.1, 0..9u8))
            .prop_map(|(actor, key)| Step::Join { actor, key }),
        1 => actor().prop_map(|actor| Step::Leave { actor }),
        3 => actor().prop_map(|actor| Step::Abandon { actor }),
        10 => (actor(), any::<usize>(), 0..9u8)
            .prop_map(|(actor, room, kind)| Step::Input { actor, room, kind }),
        2 => (any::<usize>(), prop::bool::weighted(0.2))
            .prop_map(|(room, wrong_after)| Step::TickBattle { room, wrong_after }),
        3 => (any::<usize>(), prop::bool::weighted(0.2), 0..3u8)
            .prop_map(|(room, wrong_after, winner)| Step::End { room, wrong_after, winner }),
        1 => (any::<usize>(), prop::bool::weighted(0.2), any::<bool>())
            .prop_map(|(room, wrong_after, with_message)| Step::Abort { room, wrong_after, with_message }),
        1 => (actor(), any::<bool>(), grace())
            .prop_map(|(actor, all, grace_ms)| Step::EndSessions { actor, all, grace_ms }),
        1 => (4..12u8).prop_map(|player| Step::CreateGuest { player }),
        4 => (4..12u8, any::<usize>(), lifetime())
            .prop_map(|(player, token, remaining_ms)| Step::Refresh { player, token, remaining_ms }),
        1 => (any::<usize>(), lifetime())
            .prop_map(|(token, remaining_ms)| Step::Revoke { token, remaining_ms }),
        12 => codes::step().prop_map(Step::Code),
        5 => reports::step().prop_map(Step::Report),
        5 => packs::step().prop_map(Step::Pack),
        12 => queues::step().prop_map(Step::Queue),
        16 => private_rooms::step().prop_map(Step::PrivateRoom),
        5 => (0..5u8, bans::step()).prop_map(|(player, step)| Step::Ban(player, step)),
        2 => Just(Step::Tick),
        2 => any::<usize>().prop_map(|which| Step::Repeat { which }),
        1 => (1..=NODES, 0..4u64).prop_map(|(node, lag)| Step::Floor { node, lag }),
        8 => (any::<u8>(), actor(), any::<usize>(), id_kind())
            .prop_map(|(selector, actor, room, id_kind)| Step::Hostile { selector, actor, room, id_kind }),
    ]
}

fn lifetime() -> impl Strategy<Value = u64> {
    prop_oneof![4 => 0..3_000_000u64, 1 => any::<u64>()]
}

fn id_kind() -> impl Strategy<Value = RequestIdKind> {
    prop_oneof![
        6 => Just(RequestIdKind::Fresh),
        1 => (0..60u64).prop_map(RequestIdKind::Sequence),
        1 => Just(RequestIdKind::FormerProcess),
        1 => Just(RequestIdKind::NextProcess),
        1 => Just(RequestIdKind::UnknownNode),
    ]
}

fn pause() -> impl Strategy<Value = u64> {
    prop_oneof![40 => 0..50u64, 5 => 500..6_000u64, 1 => 50_000..700_000u64]
}

pub(crate) fn steps() -> impl Strategy<Value = Vec<TimedStep>> {
    vec((step(), pause(), any::<bool>()), 1..300)
}

/// Generates steps in which most players are connected and most activity is in queues and private rooms.
pub(crate) fn matchmaking_steps() -> impl Strategy<Value = Vec<TimedStep>> {
    let open = |actor| open(actor, false);
    let step = prop_oneof![
        6 => step(),
        6 => actor().prop_map(open),
        10 => queues::step().prop_map(Step::Queue),
        24 => private_rooms::step().prop_map(Step::PrivateRoom),
        2 => (actor(), prop_oneof![Just(0), Just(5_000)])
            .prop_map(|(actor, grace_ms)| Step::Close { actor, socket: None, grace_ms }),
        5 => (any::<usize>(), 0..3u8)
            .prop_map(|(room, winner)| Step::End { room, wrong_after: false, winner }),
        1 => Just(Step::Tick),
    ];
    connected(vec((step, pause(), any::<bool>()), 1..150), false)
}

/// Generates steps in which most activity is in correspondence battles, and days pass.
pub(crate) fn correspondence_steps() -> impl Strategy<Value = Vec<TimedStep>> {
    let step = prop_oneof![
        8 => step(),
        3 => actor().prop_map(|actor| open(actor, true)),
        24 => correspondence::step().prop_map(Step::Correspondence),
        4 => (actor(), any::<usize>()).prop_map(|(actor, room)| Step::Input { actor, room, kind: 0 }),
        1 => (0..4u8, bans::step()).prop_map(|(player, step)| Step::Ban(player, step)),
        2 => (any::<usize>(), 0..3u8)
            .prop_map(|(room, winner)| Step::End { room, wrong_after: false, winner }),
        3 => Just(Step::Tick),
    ];
    let pause =
        prop_oneof![20 => pause(), 8 => Just(10_000), 2 => 0..4 * DAY_MS, 1 => 0..40 * DAY_MS];
    connected(vec((step, pause, any::<bool>()), 1..80), true)
}

fn open(actor: Actor, authenticated: bool) -> Step {
    Step::Open { actor, socket: 0, address: 0, client_chose_id: true, authenticated }
}

/// Connects two sessions of each player before the steps.
fn connected(
    steps: impl Strategy<Value = Vec<TimedStep>>,
    authenticated: bool,
) -> impl Strategy<Value = Vec<TimedStep>> {
    steps.prop_map(move |steps| {
        let all_sessions =
            (0..4u8).flat_map(|player| (0..2u8).map(move |session| (player, session)));
        let connect = |(player, session)| {
            let node = 1 + u64::from(player) % NODES;
            (open(Actor { player, session, node, is_misrouted: false }, authenticated), 0, false)
        };
        // An even number of steps selects the latest feature level.
        let last = (!steps.len().is_multiple_of(2)).then_some((Step::Tick, 0, false));
        all_sessions.map(connect).chain(steps).chain(last).collect()
    })
}
